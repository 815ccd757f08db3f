"""Reads durations in the forms that people, agents and the CIB use. All parts of Vigil use this module.

Theory of operation. A duration is a number with a unit (`30`, `500ms`, `2 min`, `1h`; seconds without a unit), or an
ISO 8601 duration (`PT5M`). `milliseconds` accepts only complete units, so that typing errors are found. `loosely` reads
a text as Pacemaker reads the CIB: the beginning of a unit is enough. So a configuration has the same meaning in Vigil
and Pacemaker. Both functions ignore a fraction, as Pacemaker does, unless the caller sets `fractions`.

This module imports nothing, because commands that agents call in each monitor use it, too.
"""

from __future__ import annotations

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Final

MAX_MS: Final = 2**63 - 1
_MS: Final = 1000
_UNITS_US: Final[dict[str, int]] = {
    **dict.fromkeys(("us", "usec", "microsecond", "microseconds"), 1),
    **dict.fromkeys(("ms", "msec", "millisecond", "milliseconds"), _MS),
    **dict.fromkeys(("", "s", "sec", "secs", "second", "seconds"), 1000 * _MS),
    **dict.fromkeys(("m", "min", "mins", "minute", "minutes"), 60_000 * _MS),
    **dict.fromkeys(("h", "hr", "hrs", "hour", "hours"), 3_600_000 * _MS),
}
"""Length of each unit in microseconds."""
_DAYS: Final[dict[str, int]] = dict.fromkeys(("d", "day", "days"), 86_400_000 * _MS)
"""Units that people use, but Pacemaker does not know."""
_BEGINNINGS: Final = ("ms", "us", "s", "m", "h")
_ISO_S: Final = {"Y": 365 * 86_400, "M": 30 * 86_400, "W": 7 * 86_400, "D": 86_400, "H": 3600, "S": 1}
_DIGITS: Final = "0123456789"
_LONGEST: Final = 4000
"""Maximum number of digits that are read. Longer numbers would take long to convert, and exceed `MAX_MS` anyway."""
_FINEST: Final = 6
"""Maximum number of digits of a fraction that are read."""


def milliseconds(text: str | None, *, fractions: bool = False, days: bool = False) -> int | None:
    """Return a duration in milliseconds, or None if the text is no duration.

    `fractions`: 1.5s is 1500, not 1000. `days`: accept days such as 3d, for lifetimes that people type.
    """
    words = (text or "").strip()
    if words[:1] in ("P", "p"):
        seconds = iso_seconds(words.upper())
        return None if seconds is None or seconds < 0 else min(seconds * 1000, MAX_MS)
    number, fraction, unit = _parts(words)
    factor = _UNITS_US.get(unit) or (_DAYS.get(unit) if days else None)
    if not number.isdigit() or factor is None:
        return None
    if fractions and fraction.strip("."):
        parts = fraction.strip(".").partition(".")[0][:_FINEST]
        return int(int(number + parts) * factor // 10 ** len(parts)) // _MS
    return min(int(number) * factor // _MS, MAX_MS)


def loosely(text: str) -> int | None:
    """Return a duration such as `30s` in milliseconds, as Pacemaker reads it.

    The result may be negative. It is None if there is no number, or if the unit is unknown.
    """
    number, _, unit = _parts(text.strip())
    if not number.lstrip("+-"):
        return None
    known = next((each for each in _BEGINNINGS if unit.startswith(each)), None) if unit else ""
    if known is None:
        return None
    found = int(number) * _UNITS_US[known] // _MS
    return max(-MAX_MS, min(found, MAX_MS))


def iso_seconds(text: str) -> int | None:
    """Return the seconds of an ISO 8601 duration such as `P1DT2H`. A month has 30 days. None if the text is malformed.

    The T before times may be missing if the unit is clear without it.
    """
    total, in_time, rest = 0, False, text[1:]
    if text[:1] != "P" or not rest:
        return None
    while rest:
        if rest[0] == "T":
            in_time, rest = True, rest[1:]
            continue
        number, rest = _number(rest)
        unit, rest = rest[:1], rest[1:]
        if not number.lstrip("+-") or unit not in _ISO_S or not unit:
            return None
        total += int(number) * (60 if unit == "M" and in_time else _ISO_S[unit])
    return total


def _parts(words: str) -> tuple[str, str, str]:
    """Split a text into its number with the sign, its fraction with the point, and its unit in lower case."""
    number, rest = _number(words)
    unit = rest.lstrip("0123456789.")
    return number, rest[: len(rest) - len(unit)], unit.strip().lower()


def _number(words: str) -> tuple[str, str]:
    sign = words[0] if words[:1] in ("+", "-") else ""
    rest = words[len(sign) :].lstrip(_DIGITS)
    return words[: len(words) - len(rest)][:_LONGEST], rest
