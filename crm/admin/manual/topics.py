"""Finds the text of `crm help TOPIC`. A topic is a page of the manual, a section, or the code of a finding.

docs/ is the only source. setup.py copies its pages into the wheel, and a checkout reads them where they are.
"""

import re
from collections.abc import Collection
from dataclasses import dataclass
from itertools import takewhile
from pathlib import Path
from typing import Final
lazy from difflib import get_close_matches

from agents.common.code_root import CODE_ROOT
from crm.admin.manual import sections

CONTENTS: Final = "README"
FINDINGS: Final = "guide/troubleshooting"
"""The page that has a section `### CODE` for each finding."""

_PACKAGED: Final = Path(__file__).with_name("pages")
_ENTRY: Final = re.compile(r"^### (\S+)\n.*?(?=^#|\Z)", re.MULTILINE | re.DOTALL)


@dataclass(frozen=True, slots=True)
class Topic:
    """A page, or a part of it. `page` is the name to which its links are relative."""

    page: str
    markdown: str


def _folder() -> Path:
    return _PACKAGED if _PACKAGED.is_dir() else CODE_ROOT / "docs"


def page_file(name: str) -> Path:
    return _folder() / f"{name}.md"


def pages() -> dict[str, Path]:
    """Return the file of each page by its name, such as `guide/quorum`."""
    folder = _folder()
    return {path.relative_to(folder).with_suffix("").as_posix(): path for path in sorted(folder.rglob("*.md"))}


def entries() -> dict[str, str]:
    """Return the Markdown of each finding's entry by its code."""
    page = pages().get(FINDINGS)
    return {match[1]: match[0] for match in _ENTRY.finditer(page.read_text("utf-8"))} if page else {}


def find(word: str) -> Topic | None:
    """Return the topic of that name, or None.

    `manual` is the table of contents. A page needs no folder if it is in the guide, or if no other has its name.
    The path of its file works too, such as `docs/guide/quorum.md`. `PAGE#ANCHOR` is a section.
    """
    if entry := entries().get(word):
        return Topic(FINDINGS, entry)
    known = pages()
    page, _, anchor = word.partition("#")
    name = _full_name(CONTENTS if page == "manual" else page.removeprefix("docs/").removesuffix(".md"), known)
    if name is None:
        return None
    topic = Topic(name, known[name].read_text("utf-8"))
    return _section(topic, anchor) if anchor else topic


def _full_name(name: str, names: Collection[str]) -> str | None:
    """Return the one page that a name with or without its folder means, or None."""
    for each in (name, f"guide/{name}"):
        if each in names:
            return each
    matches = [each for each in names if each.endswith(f"/{name}")]
    return matches[0] if len(matches) == 1 else None


def _section(topic: Topic, anchor: str) -> Topic:
    """Return a section with those below it. Return the whole page if it has no such section."""
    rest = sections.split(topic.page, topic.markdown)
    first = next((each for each in rest if each.anchor == anchor), None)
    if first is None:
        return topic
    parts = (first, *takewhile(lambda each: each.level > first.level, rest))
    return Topic(topic.page, "".join(f"{'#' * each.level} {each.heading}{each.body}" for each in parts))


def similar(word: str) -> list[str]:
    """Return the topics that a misspelt code or name of a page may mean. Ordinary words are left to the search."""
    is_name = re.fullmatch(r"\S+[-/]\S+", word)
    return get_close_matches(word, [*entries(), *pages()], cutoff=0.9) if is_name else []
