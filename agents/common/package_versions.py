"""Compares the versions of packages, by the rules of deb-version(7). Those of rpm differ only in rare characters."""

import re
from collections.abc import Iterable
from functools import cmp_to_key
from itertools import zip_longest


def is_older(version: str, other: str) -> bool:
    return _compare(version, other) < 0


def is_older_release(version: str, other: str) -> bool:
    """Leave the distribution's revision out. It has fixes, which change no format of data."""
    return _compare_parts(_split(version)[:2], _split(other)[:2]) < 0


def newest(versions: Iterable[str]) -> str:
    return max(versions, key=cmp_to_key(_compare), default="")


def _split(version: str) -> tuple[str, str, str]:
    epoch, _, rest = version.partition(":") if ":" in version else ("0", "", version)
    release, _, revision = rest.rpartition("-") if "-" in rest else (rest, "", "")
    return epoch, release, revision


def _compare(version: str, other: str) -> int:
    return _compare_parts(_split(version), _split(other))


def _compare_parts(own: Iterable[str], theirs: Iterable[str]) -> int:
    for first, second in zip(own, theirs, strict=True):
        for one, other in zip_longest(_pieces(first), _pieces(second), fillvalue=((0,), 0)):
            if one != other:
                return -1 if one < other else 1
    return 0


def _pieces(text: str) -> list[tuple[tuple[int, ...], int]]:
    """Return each run of other characters with the number after it. A tilde sorts even before the end."""

    def weight(character: str) -> int:
        return -1 if character == "~" else ord(character) + 256 * (not character.isalpha())

    found = re.findall(r"([^0-9]*)([0-9]*)", text)
    return [((*map(weight, letters), 0), int(digits or 0)) for letters, digits in found]
