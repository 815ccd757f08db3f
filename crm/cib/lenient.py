"""Reads scores, counts, booleans and versions as leniently as Pacemaker does (spec: Primitive values).

Existing configurations rely on that. The parsers read numbers at the beginning of a text, ignore case, and reduce
values to the allowed range. `crm.cib.values` has the stricter tests for a new configuration.
"""

import re
from typing import Final

from crm.cib.integers import parse_integer, to_integer
from crm.cib.values import FALSE, TRUE

INFINITY: Final = 1_000_000
_VERSION: Final = re.compile(r"\s*([0-9]+(?:\.[0-9]+)*)")
_WHOLE: Final = re.compile(r"[+-]?[0-9]{1,18}")


def whole_number(text: str | None) -> int | None:
    """Return a number, or a million for INFINITY; None if the text has anything else.

    The text comes from users. `int` raises an exception for many texts for which `str.isdigit` is true, such as "²" or
    a number with thousands of digits. An exception here would end the crm of every node.
    """
    word = (text or "").strip()
    if word.lstrip("+-").upper() == "INFINITY":
        return -INFINITY if word.startswith("-") else INFINITY
    return int(word) if _WHOLE.fullmatch(word) else None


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
    if word in TRUE:
        return True
    return False if word in FALSE else None


def truthy(text: str | None) -> bool:
    return text is not None and text.lower() in TRUE


def compare_versions(a: str, b: str) -> int:
    def numbers(text: str) -> list[int]:
        match = _VERSION.match(text)
        return [to_integer(part) for part in match.group(1).split(".")] if match else []

    left, right = numbers(a), numbers(b)
    length = max(len(left), len(right))
    left += [0] * (length - len(left))
    right += [0] * (length - len(right))
    return (left > right) - (left < right)
