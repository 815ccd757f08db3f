"""Sphinx's settings for the manual's site. install/site builds it."""

import re
import tomllib
from pathlib import Path

from sphinx.application import Sphinx

ROOT = Path(__file__).resolve().parents[2]

project = "Vigil"
release = tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))["project"]["version"]
extensions = ["myst_parser"]
root_doc = "README"
suppress_warnings = [
    "toc.not_included",  # README.md is the table of contents.
    "misc.highlighting_failure",  # Pygments does not know the languages of crm and keepalived.
]
myst_heading_anchors = 4
myst_disable_syntax = ["html_inline", "html_block"]  # <node> is a placeholder.
highlight_language = "none"
smartquotes = False  # They would turn --wait into a dash.

html_theme = "basic"
templates_path = ["."]
html_static_path = ["static"]
html_favicon = str(ROOT / "crm/console/static/icon.svg")
html_copy_source = False
html_use_index = False


def prepare(app: Sphinx, name: str, source: list[str]) -> None:
    """Drop links to folders and to pages outside docs/, and keep the developers' pages out of the search."""
    outside = re.escape("../" * (name.count("/") + 1))
    source[0] = re.sub(rf"\[([^\[\]]*)\]\((?:{outside}[^)]*\.md[^)]*|[^):]*/)\)", r"\1", source[0])
    if name.startswith("internals/"):
        source[0] = f"---\nno-search: true\n---\n{source[0]}"


def setup(app: Sphinx) -> None:
    app.connect("source-read", prepare)
