"""Cuts a page of the manual into sections, and finds its links. A section ends at the next heading."""

import posixpath
import re
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

LINK: Final = re.compile(r"!?\[([^\[\]]*)\]\(([^)\s#]*)#?([^)\s]*)\)")
"""Its groups are the text, the file and the anchor."""
SUMMARY_LETTERS: Final = 180

_HEADING_OR_CODE: Final = re.compile(r"^```.*?^```|^(#+) ([^\n]*)", re.MULTILINE | re.DOTALL)


@dataclass(frozen=True, slots=True)
class Section:
    """A heading and its Markdown. The first section of a page has no anchor, and its heading is the page's title."""

    page: str
    title: str
    anchor: str
    level: int
    heading: str
    body: str

    @property
    def address(self) -> str:
        return f"{self.page}#{self.anchor}" if self.anchor else self.page

    @property
    def label(self) -> str:
        return plain(f"{self.title} > {self.heading}" if self.anchor else self.title)

    @property
    def summary(self) -> str:
        """The beginning of its first paragraph, or "" if it has only tables and code."""
        blocks = _HEADING_OR_CODE.sub("", self.body).strip("\n").split("\n\n")
        paragraph = next((each for each in blocks if each[:1] not in " |!"), "")
        text = plain(re.sub(r"(?m)^(?:-|\d+\.) ", "", paragraph))
        return text if len(text) <= SUMMARY_LETTERS else text[:SUMMARY_LETTERS].rpartition(" ")[0] + " ..."


def split(page: str, markdown: str) -> Iterator[Section]:
    """Yield the sections. Their anchors are those of links in Markdown: a repeated heading gets a number."""
    headings = [each for each in _HEADING_OR_CODE.finditer(markdown) if each[1]]
    ends = [*(each.start() for each in headings[1:]), len(markdown)]
    seen: Counter[str] = Counter()
    for found, end in zip(headings, ends, strict=False):
        slug = re.sub(r"[^\w\- ]", "", plain(found[2]).lower()).replace(" ", "-")
        anchor = f"{slug}-{seen[slug]}" if seen[slug] else slug
        yield Section(
            page, headings[0][2], anchor if seen else "", len(found[1]), found[2], markdown[found.end() : end]
        )
        seen[slug] += 1


def plain(markdown: str) -> str:
    """Return the text in one line, without markup."""
    return " ".join(LINK.sub(r"\1", markdown).replace("`", "").replace("**", "").split())


def target_of(link: re.Match[str], page: str) -> str:
    """Return the address to which a link on this page leads, or "" if that is outside the manual."""
    file = posixpath.normpath(posixpath.join(posixpath.dirname(page), link[2])) if link[2] else f"{page}.md"
    if "://" in link[2] or not file.endswith(".md") or file.startswith(".."):
        return ""
    return file.removesuffix(".md") + (f"#{link[3]}" if link[3] else "")
