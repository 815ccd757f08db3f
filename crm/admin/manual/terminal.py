"""Lays the manual's Markdown out for a terminal. No command is broken or cut, so each can be copied."""

import re
import textwrap
from collections.abc import Iterable, Iterator
from typing import Final

from crm.admin.manual.sections import LINK, Section, target_of
from crm.admin.manual.topics import Topic

_BLOCK: Final = re.compile(r"^```.*?^```|[^\n].*?(?=\n\n|\n?\Z)", re.MULTILINE | re.DOTALL)
_ITEM: Final = r" *(?:-|\d+\.) "


def render(topic: Topic, width: int) -> str:
    """Return the text in lines of `width` columns. A link becomes the command that shows its page."""
    return "\n\n".join("\n".join(_lines(block, topic.page, width)) for block in _BLOCK.findall(topic.markdown))


def list_hits(hits: Iterable[Section], width: int) -> str:
    """Return each hit's title, its beginning, and the command that shows it."""
    entries = (
        (_filled(hit.label, width, f"{place}. "), _filled(hit.summary, width, "   "), f"   crm help {hit.address}")
        for place, hit in enumerate(hits, 1)
    )
    return "\n\n".join("\n".join(filter(None, lines)) for lines in entries)


def _lines(block: str, page: str, width: int) -> Iterator[str]:
    if block.startswith(("    ", "```")):
        yield block
        return
    text = LINK.sub(lambda link: _reference(link, page), block)
    text = re.sub(r"\*\*(\w[^*]*)\*\*", r"\1", text)
    if text.startswith("#"):
        title = text.lstrip("# ")
        yield from (title, "-" * min(len(title), width))
    elif text.lstrip().startswith("|"):
        yield from _table(text, width)
    else:
        for item in re.split(f"\n(?={_ITEM})", text):
            mark = match[0] if (match := re.match(_ITEM, item)) else ""
            yield _filled(item.removeprefix(mark), width, mark)


def _reference(link: re.Match[str], page: str) -> str:
    if "://" in link[2]:
        return f"{link[1]} ({link[2]})"
    address = target_of(link, page)
    return f"{link[1]} (`crm help {address}`)" if address and link[2] else link[1]


def _table(text: str, width: int) -> Iterator[str]:
    """Yield each row as a list, because most tables are too wide for a terminal."""
    rows = [
        [cell.strip().replace(r"\|", "|") for cell in re.split(r"(?<!\\)\|", line)[1:-1]] for line in text.splitlines()
    ]
    for row in rows[2:]:
        for column, (title, cell) in enumerate(zip(rows[0], row, strict=False)):
            if cell:
                yield _filled(f"{title}: {cell}" if title and column else cell, width, "    " if column else "- ")


def _filled(text: str, width: int, mark: str) -> str:
    glued = re.sub(r"`[^`]*`", lambda code: code[0].replace(" ", "\0"), " ".join(text.split()))
    wrapper = textwrap.TextWrapper(width, mark, " " * len(mark), break_long_words=False, break_on_hyphens=False)
    return wrapper.fill(glued).replace("\0", " ")
