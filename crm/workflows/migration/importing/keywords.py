"""The keywords of another cluster manager, and what the import does with each.

Theory of operation. A table has the keywords of the other cluster manager's manual, by the block that contains them.
Each has a fate:

  =   translated: the import writes it as a setting of Vigil
  .   not needed: the import reports this, with the line
  !   by hand: the import explains what to do instead, with the line

A reader marks the settings that it has translated. `Remainder` gets the others, looks up their keywords and collects
the notes. So a setting that no reader knows is reported too, and none is lost without a message. The reference pages
(docs/reference/import-*.md) are made from the same tables.
"""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Final

from crm.workflows.migration.importing.result import Note, Place

MAX_NAMED: Final = 40
"""Number of lines that a note lists. The note only counts the others."""


class Fate(StrEnum):
    TRANSLATED = "="
    UNNEEDED = "."
    BY_HAND = "!"


@dataclass(frozen=True, slots=True)
class Keyword:
    name: str
    fate: Fate
    text: str


@dataclass(frozen=True, slots=True)
class Table:
    """The keywords of a manual by the name of their block. `""` has the keywords outside of all blocks."""

    title: str
    manual: str
    blocks: Mapping[str, Mapping[str, Keyword]]

    def find(self, block: str, name: str) -> Keyword | None:
        """Return the entry of a keyword. A name with * in the table stands for all matching keywords."""
        keywords = self.blocks.get(block, {})
        if name in keywords:
            return keywords[name]
        return next((each for pattern, each in keywords.items() if _matches(pattern, name)), None)


def _matches(pattern: str, name: str) -> bool:
    return "*" in pattern and re.fullmatch(re.escape(pattern).replace(r"\*", ".*"), name) is not None


def table(title: str, manual: str, text: str) -> Table:
    """Read a table: `[BLOCK...]`, then lines `SIGN KEYWORD...: TEXT`. An indented line continues the previous text."""
    blocks: dict[str, dict[str, Keyword]] = {}
    current: tuple[str, ...] = ("",)
    for line in re.sub(r"\n[ \t]+", " ", text.strip()).splitlines():
        if line.startswith("["):
            current = tuple(name.strip() for name in line.strip("[] ").split(","))
        elif line.strip():
            sign, _, rest = line.partition(" ")
            names, _, meaning = rest.partition(": ")
            for block in current:
                for name in names.split():
                    blocks.setdefault(block, {})[name] = Keyword(name, Fate(sign), meaning.strip())
    return Table(title, manual, blocks)


@dataclass(slots=True)
class Remainder:
    """Notes about settings that no reader has translated.

    Each setting that needs work by hand has its own note. Settings that are not needed share one note for each reason.
    Each node has a file, so a setting that is the same in several files has only a note for the first one.
    """

    table: Table
    _by_hand: list[Note] = field(default_factory=list)
    _unneeded: dict[tuple[str, str], dict[str, int]] = field(default_factory=dict)
    _first_files: dict[tuple[str, str], str] = field(default_factory=dict)

    def add(self, place: Place, block: str, name: str, shown: str = "", *, of: str = "") -> bool:
        """Report a setting, and return whether the table has its keyword.

        `shown`: its text in the file; `of`: the block around it.
        """
        known = self.table.find(block, name)
        said = shown or name
        if of:
            said = f"{said} of {of}"
        if self._first_files.setdefault((block, said), place.file) != place.file:
            return known is not None
        if known is None:
            why = f"not a keyword of {self.table.manual}"
            if any(name in keywords for other, keywords in self.table.blocks.items() if other):
                why += " in this place"
            self._by_hand.append(Note(place, f"{said}: {why}, left out"))
        elif known.fate is Fate.UNNEEDED:
            self._unneeded.setdefault((place.file, known.text), {}).setdefault(name, place.line)
        elif known.fate is Fate.BY_HAND:
            self._by_hand.append(Note(place, f"{said}: {known.text}"))
        else:
            self._by_hand.append(Note(place, f"{said}: nothing uses it, left out"))
        return known is not None

    def differs(self, place: Place, shown: str, other: Place, taken: str) -> None:
        """Report a setting that has another value in another node's file. That value counts for all nodes."""
        self._by_hand.append(Note(place, f"{shown}: {other} has  {taken}, which holds for all nodes here"))

    def notes(self) -> Iterator[Note]:
        """Yield notes that need work by hand, in the order of the file, and then those about settings that are not
        needed.
        """
        yield from dict.fromkeys(self._by_hand)
        for (file, reason), keywords in self._unneeded.items():
            named = list(keywords.items())
            (first, line), others = named[0], named[1:MAX_NAMED]
            said = "; ".join((first, *(f"line {number}: {name}" for name, number in others)))
            more = f"; and {len(named) - MAX_NAMED} others" if len(named) > MAX_NAMED else ""
            yield Note(Place(file, line), f"{said}{more}: not needed: {reason}", needed=False)
