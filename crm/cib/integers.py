"""Reads integers as leniently as Pacemaker does: `10abc` is 10."""

import re

_INTEGER = re.compile(r"\s*([+-]?[0-9]+)")
_MAX_INTEGER = 2**63 - 1


def to_integer(digits: str) -> int:
    """Return a number, limited to 64 bits. Text of any length is safe."""
    if len(digits) <= 18:
        return int(digits)
    return max(-_MAX_INTEGER - 1, min(_MAX_INTEGER, int(digits[:4000])))


def parse_integer(text: str | None) -> int | None:
    """Return the decimal number at the beginning of a text. None if there is none."""
    match = _INTEGER.match(text) if text else None
    if match is None:
        return None
    return to_integer(match.group(1))
