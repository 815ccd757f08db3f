"""Finds the text of `crm help TOPIC`. A topic is a page of the manual, or the code of a finding.

docs/ is the only source. setup.py copies its pages into the wheel, and a checkout reads them where they are.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from pathlib import Path
from typing import Final

CHECKOUT: Final = Path(__file__).resolve().parents[2]
FINDINGS: Final = "guide/troubleshooting"
"""The page that has a section `### CODE` for each finding."""

_PACKAGED: Final = Path(__file__).with_name("pages")
_ENTRY: Final = re.compile(r"^### (\S+)\n.*?(?=^#|\Z)", re.MULTILINE | re.DOTALL)


@dataclass(frozen=True, slots=True)
class Topic:
    """A page, or a part of it. `page` is the name to which its links are relative."""

    page: str
    markdown: str


def pages() -> dict[str, Path]:
    """Return the file of each page by its name, such as `guide/quorum`."""
    folder = _PACKAGED if _PACKAGED.is_dir() else CHECKOUT / "docs"
    return {path.relative_to(folder).with_suffix("").as_posix(): path for path in sorted(folder.rglob("*.md"))}


def entries() -> dict[str, str]:
    """Return the Markdown of each finding's entry by its code."""
    page = pages().get(FINDINGS)
    return {match[1]: match[0] for match in _ENTRY.finditer(page.read_text("utf-8"))} if page else {}


def find(word: str) -> Topic | None:
    """Return the topic of that name, or None.

    `manual` is the table of contents. A page needs no folder if no other has its name. Messages of older members say
    `docs/guide/quorum.md`, so that works too.
    """
    if entry := entries().get(word):
        return Topic(FINDINGS, entry)
    known = pages()
    name = "README" if word == "manual" else word.removeprefix("docs/").removesuffix(".md")
    names = [name] if name in known else [each for each in known if each.endswith(f"/{name}")]
    return Topic(names[0], known[names[0]].read_text("utf-8")) if len(names) == 1 else None


def similar(word: str) -> list[str]:
    """Return the topics that a misspelt or ambiguous word may mean."""
    from difflib import get_close_matches

    namesakes = [each for each in pages() if each.endswith(f"/{word}")]
    return namesakes or get_close_matches(word, [*entries(), *pages()], cutoff=0.8)
