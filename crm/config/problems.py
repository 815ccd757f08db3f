"""Collects the problems of a file with their lines, so that all are shown at once."""

import json
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any
lazy from difflib import get_close_matches

_INTEGER = re.compile(r"-?[0-9]{1,15}")


@dataclass(frozen=True, slots=True)
class Problem:
    """One problem. `line` is 0 when it has no place, for example because a key is missing."""

    line: int
    key: str
    message: str


class ConfigError(Exception):
    """Raised if a file has problems. Its text has a line for each problem."""

    def __init__(self, path: str, problems: Sequence[Problem]) -> None:
        self.path = path
        self.problems = tuple(sorted(problems, key=lambda problem: (problem.line, problem.key)))
        super().__init__("\n".join(self._lines()))

    def _lines(self) -> Iterator[str]:
        for problem in self.problems:
            where = f"{self.path}:{problem.line}" if problem.line else self.path
            yield f"{where}: {problem.key}: {problem.message}" if problem.key else f"{where}: {problem.message}"


class Problems:
    """Collects problems. `lines` has the line of each key."""

    def __init__(self, lines: dict[str, int]) -> None:
        self.found: list[Problem] = []
        self._lines = lines

    def add(self, key: str, message: str) -> None:
        """Add a problem at the line of its key, or at the line of the table around it."""
        at = key
        while at and at not in self._lines:
            at = at.rpartition(".")[0]
        self.found.append(Problem(self._lines.get(at, 0), key, message))


def quotes_hint(expected: str, value: Any) -> str:
    """Return how to write a value that only has quotes or brackets too many or too few. Return "" if it has another
    fault.

    `expected` is the kind of fault that pydantic names: `int_type`, `bool_type`, `string_type` or `list_type`.
    """
    word = value.strip() if isinstance(value, str) else ""
    if expected == "int_type" and _INTEGER.fullmatch(word):
        return f"; write it without quotes: {int(word)}"
    if expected == "bool_type" and word.lower() in ("true", "false"):
        return f"; write it without quotes: {word.lower()}"
    if expected == "string_type" and isinstance(value, int) and not isinstance(value, bool):
        return f'; write it in quotes: "{value}"'
    if expected == "list_type" and word and len(word) <= 60:
        return f'; write it in brackets: ["{word}"]'
    return ""


def expected(name: str, known: Sequence[str]) -> str:
    """Return the known names for a message about an unknown one, with the one that is probably meant."""
    close = get_close_matches(name.lower().replace("-", "_"), known, 1)
    meant = f"did you mean {close[0]}? " if close else ""
    return f"{meant}expected one of {', '.join(known)}"


def shown(value: Any) -> str:
    text = json.dumps(value, default=str) if not isinstance(value, str) else f'"{value}"'
    return text if len(text) <= 60 else text[:57] + "..."
