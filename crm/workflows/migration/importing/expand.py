"""Expands the text of keepalived.conf like keepalived: included files, conditions, definitions, sequences and lists.

    include FILE...                            patterns, relative to the file that has them
    @NAME text      @^NAME text                only for the node NAME, or for all others
                                               (keepalived's config-id, by default the host's name)
    $NAME=value                                $NAME before a blank, or ${NAME}, later in the text;
                                               with \\ at the end of its lines: several lines
    ~SEQ(VAR, START, STEP, END) text           the text once for each number; ~SEQx: in hexadecimal
    ~LST(VAR, VALUE, ...) text                 the text once for each value; ~LST({A, B}, {1, 2}, ...):
                                               several at a time

A comment begins with # or !, except within quotes. Black-box runs of `keepalived -t` 2.2.7 have confirmed this, and
that `$NAME.7` stays as it is.
"""

import os
import re
from collections.abc import Callable, Iterator
from typing import Final

from crm.workflows.migration.importing.result import Note, NotUnderstoodError, Place, Source
from crm.workflows.migration.importing.texts import without_comment

MAX_INCLUDES: Final = 200
MAX_LINE: Final = 64 * 1024
MAX_LINES: Final = 200_000
"""Maximum number of lines after the expansion."""
MAX_STEPS: Final = 5 * MAX_LINES
"""Maximum number of texts that are expanded. A repetition counts even if it gives no line."""
MAX_DEPTH: Final = 40
"""Maximum depth of nested definitions and sequences."""

INCLUDE: Final = re.compile(r"include[rmwba]?\s+(.+)")
CONDITION: Final = re.compile(r"@(\^?)([^\s]*)\s*(.*)", re.DOTALL)
DEFINITION: Final = re.compile(r"\$([A-Za-z_]\w*)\s*=(.*)", re.DOTALL)
OF_THE_PROCESS: Final = re.compile(r"\$\{_(?:ENV|RANDOM)\b[^{}]*\}")
USE: Final = re.compile(r"\$(?:\{([A-Za-z_]\w*)(?:\s[^}]*)?\}|([A-Za-z_]\w*)(?=\s|$))")
REPEATED: Final = re.compile(r"~(SEQx?|LST)\s*\(((?:[^(){}]|\{[^{}]*\})*)\)\s*(.*)", re.DOTALL)
Includes = Callable[[str, str], list[Source]]
"""Function that returns the files for a pattern in an `include`.

Its first argument is the name of the including file.
"""


def nodes_of(source: Source) -> list[str]:
    """Return the node names in the file's conditions, in their order. Such a file is for several nodes."""
    return list(dict.fromkeys(re.findall(r"(?:^[ \t]*|=)@\^?([\w.-]+)", source.text, re.MULTILINE)))


class Expansion:
    """Expands a file for one node. `lines` yields each resulting line with its place in the user's files."""

    def __init__(self, includes: Includes, node: str = "") -> None:
        self._includes = includes
        self._node = node
        self._defined: dict[str, str] = {}
        self._given = 0
        self._steps = 0
        self.notes: list[Note] = []

    def lines(self, source: Source, above: tuple[str, ...] = ()) -> Iterator[tuple[Place, str]]:
        """Yield the expanded lines, without comments. Raise NotUnderstoodError for an error in a file."""
        if len(above) > MAX_INCLUDES:
            raise NotUnderstoodError(f"{source.name}: more than {MAX_INCLUDES} files include one another")
        folder = os.path.dirname(source.name) or "."  # noqa: PTH120 (the text as it was given)
        self._defined |= {"_PWD": folder, "_INSTANCE": self._node or "${_INSTANCE}", "_HASH": "#", "_BANG": "!"}
        for place, text in _joined(source):
            include = INCLUDE.fullmatch(text)
            if include is None:
                # Only here, a definition may span several lines. Its value is later read line by line.
                if not self._defines(text):
                    yield from self._expanded(text, place, 0)
                continue
            for pattern in include[1].split():
                files = self._includes(source.name, pattern.strip("\"'"))
                if not files:
                    self.notes.append(
                        Note(
                            place,
                            f"{text}: there is no such file here, so its settings are missing; put it beside this one",
                            unread=re.search(r"[*?[{]", pattern) is None,  # A pattern may stand for an empty folder.
                        )
                    )
                for file in files:
                    if file.name in (*above, source.name):
                        raise NotUnderstoodError(f"{place}: {file.name} includes itself")
                    yield from self.lines(file, (*above, source.name))
                    self._defined["_PWD"] = folder

    def _expanded(self, text: str, place: Place, depth: int) -> Iterator[tuple[Place, str]]:
        if depth > MAX_DEPTH:
            raise NotUnderstoodError(f"{place}: more than {MAX_DEPTH} definitions inside one another")
        self._steps += 1
        if self._steps > MAX_STEPS:
            raise NotUnderstoodError(f"{place}: sequences and definitions need more than {MAX_STEPS} steps")
        if "\n" in text:
            for line in text.split("\n"):
                yield from self._expanded(line, place, depth + 1)
            return
        text = text.strip()
        if not text or self._defines(text):
            return
        if text.startswith("@"):
            condition = CONDITION.fullmatch(text)
            assert condition is not None, "every text that begins with @ has this form"
            if (condition[2] == self._node) != bool(condition[1]):
                yield from self._expanded(condition[3], place, depth + 1)
            return
        if repeated := REPEATED.fullmatch(text):
            for values in _values(repeated[1], self._filled(repeated[2], place), place):
                self._defined |= values
                yield from self._expanded(repeated[3], place, depth + 1)
            return
        filled = self._filled(text, place)
        if filled != text:
            yield from self._expanded(filled, place, depth + 1)
            return
        self._given += 1
        if self._given > MAX_LINES:
            raise NotUnderstoodError(f"{place}: the configuration has more than {MAX_LINES} lines")
        for use in OF_THE_PROCESS.findall(text):
            self.notes.append(Note(place, f"{use}: only keepalived knows its value; write that here, and import again"))
        yield place, text

    def _defines(self, text: str) -> bool:
        """Store a definition. Return whether the text is one."""
        definition = DEFINITION.fullmatch(text)
        if definition is not None:
            self._defined[definition[1]] = definition[2].strip()
        return definition is not None

    def _filled(self, text: str, place: Place) -> str:
        """Replace uses of definitions by their values.

        Undefined names stay, since they may be variables of a script.
        """
        filled = USE.sub(lambda use: self._defined.get(use[1] or use[2], use[0]), text)
        if len(filled) > MAX_LINE:
            raise NotUnderstoodError(f"{place}: a definition makes a line of more than {MAX_LINE // 1024} KiB")
        return filled


def _joined(source: Source) -> Iterator[tuple[Place, str]]:
    """Yield lines without comments.

    A backslash at the end joins a line with the next. Definitions keep their line breaks.
    """
    text, begun = "", 0
    for number, raw in enumerate(source.text.split("\n"), start=1):
        line = without_comment(raw, "#!", anywhere=True).rstrip()
        begun = begun or number
        goes_on = line.endswith("\\")
        text += line[:-1] if goes_on else line
        if len(text) > MAX_LINE:
            raise NotUnderstoodError(f"{source.at(begun)}: the line has more than {MAX_LINE // 1024} KiB")
        if goes_on:
            text += "\n" if text.lstrip().startswith("$") else " "
            continue
        if text.strip():
            yield source.at(begun), text.strip()
        text, begun = "", 0
    if text.strip():
        yield source.at(begun), text.strip()


def _values(kind: str, inside: str, place: Place) -> Iterator[dict[str, str]]:
    """Yield the values of the variables for each repetition."""
    words = [word.strip() for word in re.findall(r"\{[^{}]*\}|[^,{}]+", inside) if word.strip()]
    if kind == "LST":
        names = _listed(words[0]) if words else []
        for word in words[1:]:
            yield dict(zip(names, _listed(word), strict=False))
        return
    try:
        name, *numbers = words
        given = [int(number, 0) for number in numbers]
        end = given[-1]
        start = given[0] if len(given) > 1 else (1 if end > 0 else -1)
        step = given[1] if len(given) > 2 else (1 if end >= start else -1)
        counted = range(start, end + (1 if step > 0 else -1), step)
    except ValueError, IndexError:
        raise NotUnderstoodError(f"{place}: ~{kind}({inside}); expected ~{kind}(VARIABLE, START, STEP, END)") from None
    for number in counted:
        yield {name: f"{number:x}" if kind == "SEQx" else str(number)}


def _listed(word: str) -> list[str]:
    return [part.strip() for part in word.strip("{} ").split(",")]
