"""The types of values in the CIB, each with a test and a description of the expected value.

Scores, booleans, intervals and dates follow Pacemaker's syntax. These tests are for checking a configuration, and
stricter than the policy engine, which reads `10abc` as 10. A value that is only partly understood is a mistake.
"""

import re
from collections.abc import Callable
from dataclasses import dataclass
from functools import lru_cache
from typing import Final

from agents.common.durations import milliseconds

TRUE: Final = frozenset({"true", "on", "yes", "y", "1"})
FALSE: Final = frozenset({"false", "off", "no", "n", "0"})
_BOOLEANS: Final = TRUE | FALSE
_INTEGER = re.compile(r"[+-]?[0-9]+\Z")
_NUMBER = re.compile(r"[0-9]+\Z")
_SCORE = re.compile(r"(?:[+-]?INFINITY|[+-]?[0-9]+)\Z")
_RANGE = re.compile(r"(?:[0-9]+|[0-9]+-|-[0-9]+|[0-9]+-[0-9]+)\Z")
NAME: Final = r"[^\W\d][\w.·-]*"
"""Pattern of an XML id: begins with a letter or an underscore, then letters, digits, `.`, `-` and `_`."""
_NAME = re.compile(rf"{NAME}\Z")
_VERSION = re.compile(r"pacemaker-(?:[0-9]+\.[0-9]+|next)\Z")
_PERCENT = re.compile(r"[0-9]+(?:\.[0-9]+)?%?\Z")


@dataclass(frozen=True, slots=True)
class Type:
    """The type of a value, with a check. `expected` describes it in messages, after the word "expected"."""

    expected: str
    accepts: Callable[[str], bool]
    choices: tuple[str, ...] = ()


@lru_cache(maxsize=1000)
def _interval(text: str) -> bool:
    return milliseconds(text) is not None


TEXT: Final = Type("text", lambda text: True)
WORD: Final = Type("text that is not empty", lambda text: bool(text))
ID: Final = Type(
    "an id: a letter or underscore, then letters, digits, '.', '-' or '_'", lambda text: _NAME.match(text) is not None
)
BOOLEAN: Final = Type("true or false", lambda text: text.lower() in _BOOLEANS)
NUMBER: Final = Type("an integer, or INFINITY", lambda text: _SCORE.match(text) is not None)
"""Type of options that Pacemaker reads like scores. INFINITY means no limit."""
INTEGER: Final = Type("an integer", lambda text: _INTEGER.match(text) is not None)
COUNT: Final = Type("a number that is not negative", lambda text: _NUMBER.match(text) is not None)
SCORE: Final = Type("a score: an integer, INFINITY or -INFINITY", lambda text: _SCORE.match(text) is not None)
INTERVAL: Final = Type("a time such as 10, 30s, 500ms, 2min, 1h or PT5M", _interval)
SIGNED_INTERVAL: Final = Type(
    "a time such as 10, 30s or 2min, or -1 for automatic", lambda text: _interval(text.removeprefix("-"))
)
RANGE: Final = Type("a number or a range such as 9-17", lambda text: _RANGE.match(text) is not None)
PERCENT: Final = Type("a percentage such as 80%", lambda text: _PERCENT.match(text) is not None)
SCHEMA: Final = Type(
    "a schema such as pacemaker-4.0, or none", lambda text: text == "none" or _VERSION.match(text) is not None
)


def one_of(*choices: str, ignore_case: bool = False) -> Type:
    if ignore_case:
        folded = frozenset(choice.lower() for choice in choices)
        return Type(f"one of {', '.join(choices)}", lambda text: text.lower() in folded, choices)
    exact = frozenset(choices)
    return Type(f"one of {', '.join(choices)}", lambda text: text in exact, choices)


def either(first: Type, second: Type) -> Type:
    return Type(
        f"{first.expected}, or {second.expected}",
        lambda text: first.accepts(text) or second.accepts(text),
        first.choices + second.choices,
    )
