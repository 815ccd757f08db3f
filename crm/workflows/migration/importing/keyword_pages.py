"""Writes the reference pages of the keyword tables (docs/reference/import-*.md)."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from crm.workflows.migration.importing.keywords import Fate, Keyword, Table

MEANING: Final = {Fate.TRANSLATED: "becomes", Fate.BY_HAND: "by hand", Fate.UNNEEDED: "not needed"}
MANY_SECTIONS: Final = 5
"""A row that so many sections have is written once, in a section for all of them."""


def render(table: Table) -> str:
    """Return the page as Markdown, with a table for each block. Keywords that are treated alike share a row."""
    head = (
        f"# {table.title}: what becomes of each keyword\n\n"
        f"`crm import` translates a keyword (*becomes*), tells what to do instead (*by hand*), "
        f"or says why nothing is missing (*not needed*). "
        f"The last two are reported with the line of your file. Keywords are those of {table.manual}. "
        f"This page is made of the tables that the import reads.\n"
    )
    return head + "".join(_blocks(table))


def _blocks(table: Table) -> Iterator[str]:
    done: dict[tuple[tuple[str, str], ...], list[str]] = {}
    for block, keywords in table.blocks.items():
        done.setdefault(tuple((each.name, each.text) for each in keywords.values()), []).append(block)
    sections = [(blocks, list(_rows(table.blocks[blocks[0]]))) for blocks in done.values()]
    counts = Counter(row for _, rows in sections for row in rows)
    for blocks, rows in sections:
        yield _section(blocks, [row for row in rows if counts[row] < MANY_SECTIONS])
    shared: dict[tuple[str, ...], list[str]] = {}
    for row, count in counts.items():
        if count >= MANY_SECTIONS:
            owners = tuple(block for blocks, rows in sections if row in rows for block in blocks)
            shared.setdefault(owners, []).append(row)
    yield from (_section(owners, rows) for owners, rows in shared.items())


def _section(blocks: Sequence[str], rows: Sequence[str]) -> str:
    title = ", ".join(f"`{block}`" for block in blocks if block) or "Outside of all blocks"
    return f"\n## {title}\n\n| keyword | | |\n|---|---|---|\n" + "".join(rows)


def _rows(keywords: Mapping[str, Keyword]) -> Iterator[str]:
    together: dict[tuple[Fate, str], list[str]] = {}
    for each in keywords.values():
        together.setdefault((each.fate, each.text), []).append(f"`{each.name}`" if each.name != "*" else "others")
    for (fate, text), names in together.items():
        yield f"| {' '.join(names)} | {MEANING[fate]} | {text.replace('|', chr(92) + '|')} |\n"
