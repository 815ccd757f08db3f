"""Sphinx's settings for the manual's site. install/site builds it."""

import re
import sys
import tomllib
from importlib.metadata import distribution
from pathlib import Path

from sphinx.application import Sphinx

ROOT = Path(__file__).resolve().parents[2]
sys.path[:0] = [str(ROOT), str(ROOT / "docs/site")]  # The build of packages does not install Vigil beside Sphinx.

from crm.admin.manual import index, search, sections  # noqa: E402

project = "Vigil"
release = tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))["project"]["version"]
extensions = ["myst_parser", "sphinx_copybutton", "no_inline"]
root_doc = "README"
suppress_warnings = [
    "toc.not_included",  # The tree leaves out most pages for developers.
    "misc.highlighting_failure",  # Pygments does not know the languages of crm and keepalived.
]
myst_heading_anchors = 6
myst_disable_syntax = ["html_inline", "html_block"]  # <node> is a placeholder.
highlight_language = "none"
smartquotes = False  # They would turn --wait into a dash.

html_theme = "furo"
html_title = f"Vigil {release}"
html_css_files = ["additions.css"]
html_show_copyright = False
templates_path = ["."]
html_static_path = ["static"]
html_favicon = str(ROOT / "crm/console/static/icon.svg")
html_copy_source = False
html_use_index = False

# An example with output has a prompt before its commands. Other lines that begin with "# " are comments.
copybutton_prompt_text = r"\$ |# (?=crm|vigil)|crm\(\w+\)[\w*]*# "
copybutton_prompt_is_regexp = True
copybutton_line_continuation_character = "\\"


def tree_of(contents: str) -> str:
    """Return the tree of pages: a branch for each heading in the table of contents, with the pages that it links."""
    tree, seen = "", {"", root_doc}
    for section in list(sections.split(root_doc, contents))[1:]:
        linked = (sections.target_of(link, root_doc).partition("#")[0] for link in sections.LINK.finditer(section.body))
        pages = [page for page in dict.fromkeys(linked) if page not in seen]
        seen.update(pages)
        tree += "\n".join(("\n```{toctree}", ":hidden:", f":caption: {section.heading}", "", *pages, "```\n"))
    return tree


def prepare(app: Sphinx, name: str, source: list[str]) -> None:
    """Drop links to folders and to pages outside docs/, and add the tree. Sphinx need not index any page."""
    outside = re.escape("../" * (name.count("/") + 1))
    text = re.sub(rf"\[([^\[\]]*)\]\((?:{outside}[^)]*\.md[^)]*|[^):]*/)\)", r"\1", source[0])
    source[0] = f"---\nno-search: true\n---\n{text}{tree_of(text) if name == root_doc else ''}"


def write_index(app: Sphinx, error: Exception | None) -> None:
    def url_of(section: sections.Section) -> str:
        # Sphinx's ids differ from the anchors of Markdown, for example in a heading that begins with a number.
        known = app.env.metadata[section.page]["myst_slugs"]
        return f"{section.page}.html" + (f"#{known[section.anchor][1]}" if section.anchor else "")

    if error is None:
        data = search.for_the_browser(index.of_the_manual(), url_of)
        # It is a script, because a page from file:// may not fetch JSON.
        Path(app.outdir, "_static/index.js").write_text(f"const MANUAL_INDEX = {data};\n", "utf-8")


def write_licences(app: Sphinx, error: Exception | None) -> None:
    """Give the site the licences of its scripts and styles, because it is also published and packed by itself."""
    texts = [
        f"{name}\n\n{file.read_text()}"
        for name in ("furo", "snowballstemmer", "sphinx", "sphinx-basic-ng", "sphinx-copybutton")
        for file in distribution(name).files or ()
        if file.name.startswith(("LICENSE", "COPYING"))
    ]
    Path(app.outdir, "LICENCES.txt").write_text("\n\n".join(texts), "utf-8")


def setup(app: Sphinx) -> None:
    app.connect("source-read", prepare)
    app.connect("build-finished", write_index)
    app.connect("build-finished", write_licences)
