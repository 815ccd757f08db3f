"""Computes new values of attributes: `value++`, `value+=5`, or just a value.

As with Pacemaker's tools, the word `value` stands for the attribute's current value (0 when it has none, or when it is
not a number). Results stay between -INFINITY and INFINITY. Any other text is stored unchanged.
"""

import re
from typing import Final

INFINITY: Final = 1_000_000
_STEP = re.compile(r"value(\+\+|--|[+-]=(\d+|INFINITY))\Z")
_NUMBER = re.compile(r"[+-]?(\d+|INFINITY)\Z")
_LONGEST: Final = 20
"""Number of characters of a number that are read. All longer numbers exceed a score, and `int` refuses huge ones."""


def evaluate(text: str, old: str | None) -> str:
    """Return the value to store for a client's text, such as `value++`. `old`: the attribute's current value."""
    match = _STEP.match(text)
    if match is None:
        return text
    step = 1 if match.group(2) is None else number(match.group(2))
    total = number(old) + (step if match.group(1)[0] == "+" else -step)
    return show(max(-INFINITY, min(INFINITY, total)))


def for_cib(text: str) -> str:
    """Return a counting value (`value++`, `value-=2`) in the form that the CIB supports. The CIB can only add."""
    if text == "value--":
        return "value+=-1"
    return f"value+=-{text[7:]}" if text.startswith("value-=") and text[7:].isdigit() else text


def counts(text: str) -> bool:
    """Return whether the new value depends on the old one."""
    return _STEP.match(text) is not None


def number(text: str | None) -> int:
    """Return a score as a number; 0 for invalid text."""
    if text is None or _NUMBER.match(text) is None:
        return 0
    if text.endswith("INFINITY"):
        return -INFINITY if text.startswith("-") else INFINITY
    return max(-INFINITY, min(INFINITY, int(text[:_LONGEST])))


def show(value: int) -> str:
    if value >= INFINITY:
        return "INFINITY"
    return "-INFINITY" if value <= -INFINITY else str(value)
