"""Reads simple values of the CIB: scores, booleans, intervals, roles and versions. Also sorts names.

All parsers are lenient, as specified (spec: Primitive values), because existing configurations rely on it. They read
numbers at the beginning of a text, ignore case, and reduce values to the allowed range.
"""

from __future__ import annotations

import re

from crm.cib.integers import parse_integer as parse_integer
from crm.cib.integers import to_integer as to_integer
from crm.policy.model import INFINITY, Role

_VERSION = re.compile(r"\s*([0-9]+(?:\.[0-9]+)*)")
_CHUNKS = re.compile(r"[0-9]+|[^0-9]", re.DOTALL)
_TRUE = frozenset(("true", "on", "yes", "y", "1"))
_FALSE = frozenset(("false", "off", "no", "n", "0"))
_ROLES = {
    "stopped": Role.STOPPED,
    "started": Role.STARTED,
    "unpromoted": Role.UNPROMOTED,
    "slave": Role.UNPROMOTED,
    "promoted": Role.PROMOTED,
    "master": Role.PROMOTED,
}
ROLE_NAMES = {
    Role.UNKNOWN: "Unknown",
    Role.STOPPED: "Stopped",
    Role.STARTED: "Started",
    Role.UNPROMOTED: "Unpromoted",
    Role.PROMOTED: "Promoted",
}


def add_scores(a: int, b: int) -> int:
    """Return the sum of two scores (spec: Scores).

    Minus infinity has precedence over infinity, and both over finite scores. Other sums stay within the limits.
    """
    if a <= -INFINITY or b <= -INFINITY:
        return -INFINITY
    if a >= INFINITY or b >= INFINITY:
        return INFINITY
    total = a + b
    return -INFINITY if total < -INFINITY else INFINITY if total > INFINITY else total


def show_score(score: int) -> str:
    if score >= INFINITY:
        return "INFINITY"
    return "-INFINITY" if score <= -INFINITY else str(score)


def parse_count(text: str | None, default: int) -> int:
    """Return an integer of at least 0.

    Invalid text counts as 0. A number that is too large is reduced to the largest one (spec: Integers).
    """
    if text is None:
        return default
    return max(0, min(parse_integer(text) or 0, 2**31 - 1))


def parse_score(text: str | None, colours: dict[str, int] | None = None) -> int | None:
    """Return a score; None for invalid text. `colours`: the scores of `red`, `yellow` and `green`; 0 if not given."""
    if not text:
        return None
    if text == "-INFINITY":
        return -INFINITY
    if text in ("INFINITY", "+INFINITY"):
        return INFINITY
    word = text.lower()
    if word in ("red", "yellow", "green"):
        return colours.get(word, 0) if colours else 0
    number = parse_integer(text)
    return None if number is None else max(-INFINITY, min(INFINITY, number))


def parse_boolean(text: str | None) -> bool | None:
    """Return True or False; None when absent or invalid."""
    if text is None:
        return None
    word = text.lower()
    if word in _TRUE:
        return True
    return False if word in _FALSE else None


def truthy(text: str | None) -> bool:
    return text is not None and text.lower() in _TRUE


def parse_role(text: str | None) -> Role:
    """Return the role of this name. UNKNOWN if the text is absent or not a role."""
    return _ROLES.get(text.lower(), Role.UNKNOWN) if text else Role.UNKNOWN


def compare_versions(a: str, b: str) -> int:
    def numbers(text: str) -> list[int]:
        match = _VERSION.match(text)
        return [to_integer(part) for part in match.group(1).split(".")] if match else []

    left, right = numbers(a), numbers(b)
    length = max(len(left), len(right))
    left += [0] * (length - len(left))
    right += [0] * (length - len(right))
    return (left > right) - (left < right)


def name_key(name: str) -> tuple[tuple[int, int, int, str], ...]:
    """Return the sort key of a node name (spec: Versions, names, roles, ranges).

    Numbers in it are compared by value, then by length. Other characters are compared in lower case.
    """
    return tuple(
        (ord("0"), to_integer(chunk), len(chunk), "") if "0" <= chunk[0] <= "9" else (ord(chunk.lower()[0]), 0, 0, "")
        for chunk in _CHUNKS.findall(name)
    )


def base_name(resource_id: str) -> str:
    """Return an instance id without its `:NUMBER`."""
    head, colon, tail = resource_id.rpartition(":")
    return head if colon and tail.isascii() and tail.isdigit() else resource_id
