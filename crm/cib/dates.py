"""Reads dates, durations and intervals in the format of the CIB.

Theory of operation. A point in time is an integer: seconds since 1970 in UTC. As in Pacemaker, `date_spec` and times
without an offset mean the local time of the machine that decides (the DC), and a date without a time begins at midnight
UTC. The time zone is the only thing that the policy engine reads from its machine. Intervals are in milliseconds.
Parsers return None for invalid text. `interval_ms` and `timeout_ms` return the documented default instead.

Spec: Intervals and timeouts; Dates; Date expressions.
"""

import calendar
import re
import time
from datetime import date, timedelta
from functools import lru_cache
from typing import Final

lazy from lxml.etree import _Element

from agents.common.durations import iso_seconds, loosely
from crm.cib.integers import parse_integer, to_integer
from crm.cib.options import OPERATION_META

DAY: Final = 86400
MAX_INTERVAL_MS: Final = 2**32 - 1
DEFAULT_TIMEOUT_MS: Final = loosely(OPERATION_META["timeout"].default) or 0
_KNOWN: Final = 1024
"""Number of duration texts that are cached.

A configuration has few different ones, but each decision reads them thousands of times.
"""
_MAX_ISO_SECONDS: Final = 4_294_967
EARLIEST: Final = -62_135_596_800  # the year 1
LATEST: Final = 253_402_300_799  # the end of the year 9999
_EPOCH: Final = date(1970, 1, 1).toordinal()


_DATE = re.compile(
    r"([0-9]{4})(?:-W([0-9]{2})-([0-9])|-([0-9]{2})-([0-9]{2})|-([0-9]{3})|([0-9]{2})([0-9]{2}))(?=[ T]|\Z)"
)
_TIME = re.compile(
    r"([0-9]{2})(?::?([0-9]{2})(?::?([0-9]{2}))?)?"
    r"\s*(?:(Z)|([+-])([0-9]{2})(?::?([0-9]{2}))?)?\s*\Z"
)


_OFFSET = re.compile(r"(?<=[0-9:])\s*(?:Z|([+-])([0-9]{2})(?::?([0-9]{2}))?)\s*\Z")
"""Matches the UTC offset at the end of a time."""

# --- intervals --------------------------------------------------------------------------------------------------------


@lru_cache(maxsize=_KNOWN)
def parse_interval_ms(text: str | None) -> int | None:
    """Return an interval in ms (spec: Intervals and timeouts); None for invalid text."""
    if not text:
        return None
    if text[0] == "P":
        seconds = iso_seconds(text)
        return None if seconds is None else min(max(seconds, 0), _MAX_ISO_SECONDS) * 1000
    milliseconds = loosely(text)
    return None if milliseconds is None else min(max(milliseconds, 0), MAX_INTERVAL_MS)


def interval_ms(text: str | None) -> int:
    """Return an interval in ms; 0 when absent or invalid."""
    if text == "0":
        return 0
    return parse_interval_ms(text) or 0


@lru_cache(maxsize=_KNOWN)
def timeout_ms(text: str | None) -> int:
    """Return an action timeout in ms; the default when missing, invalid or not positive. Timeouts have no ISO form."""
    value = loosely(text) if text else None
    return DEFAULT_TIMEOUT_MS if value is None or value <= 0 else min(value, MAX_INTERVAL_MS)


def seconds(milliseconds: int) -> int:
    """Return whole seconds. Halves are rounded up, and a positive time never becomes 0."""
    if milliseconds <= 0:
        return 0
    return 1 if milliseconds < 1000 else (milliseconds + 500) // 1000


# --- points in time ---------------------------------------------------------------------------------------------------


def parse_date(text: str | None, now: int = 0) -> int | None:
    """Return the seconds since 1970 of an ISO 8601 date, time (of the day of `now`), or both; None when invalid."""
    if not text:
        return None
    text = text.strip()
    if text.lower() == "epoch":
        return 0
    match = _DATE.match(text)
    if match is None:
        if text[:1] == "T":
            clock = _parse_time(text[1:])
        else:
            clock = _parse_time(text) if ":" in text[:3] else None
        if clock is None:
            return None
        today = now + (ahead_of_utc(now) if _is_local(text) else 0)
        return _from_text(text, today - today % DAY + clock)
    day = _day_of(match)
    if day is None:
        return None
    rest = text[match.end() :].lstrip(" T")
    clock = _parse_time(rest) if rest else 0
    if clock is None:
        return None
    moment = (day - _EPOCH) * DAY + clock
    return _from_text(rest, moment) if rest else moment


def ahead_of_utc(moment: int) -> int:
    """Return the UTC offset of this machine's local time at a moment, in seconds. 0 outside the years that its C
    library knows.
    """
    try:
        return time.localtime(moment).tm_gmtoff
    except OverflowError, OSError, ValueError:
        return 0


def offset_of(text: str, moment: int) -> int:
    """Return the UTC offset of a date and time, in seconds. `moment`: the same time in seconds since 1970."""
    date_part = _DATE.match(text.strip())
    clock = text.strip()[date_part.end() :] if date_part else text
    if not clock or text.strip().lower() == "epoch":
        return 0
    match = _OFFSET.search(clock)
    if match is None:
        return ahead_of_utc(moment)
    sign, hours, minutes = match.groups()
    return 0 if sign is None else (int(hours) * 3600 + int(minutes or 0) * 60) * (-1 if sign == "-" else 1)


def _is_local(text: str) -> bool:
    """Return whether a text that contains a time has no UTC offset."""
    return _OFFSET.search(text) is None


def _from_text(text: str, moment: int) -> int:
    """Convert a moment from local time to UTC, unless its text names an offset."""
    if not _is_local(text):
        return moment
    # The offset may change between the two moments, when the clocks do.
    return moment - ahead_of_utc(moment - ahead_of_utc(moment))


def _day_of(match: re.Match[str]) -> int | None:
    year, week, weekday, month, day, yday, month2, day2 = match.groups()
    try:
        if week is not None:
            return date.fromisocalendar(int(year), int(week), int(weekday)).toordinal()
        if yday is not None:
            number = int(yday)
            if not 1 <= number <= 365 + calendar.isleap(int(year)):
                return None
            return date(int(year), 1, 1).toordinal() + number - 1
        return date(int(year), int(month or month2), int(day or day2)).toordinal()
    except ValueError:
        return None


def _parse_time(text: str) -> int | None:
    """Return the seconds since midnight, minus the UTC offset if there is one.

    The result may be negative or more than a day.
    """
    match = _TIME.match(text)
    if match is None:
        return None
    hour, minute, second = (int(part or 0) for part in match.groups()[:3])
    if (hour, minute, second) != (24, 0, 0) and not (hour < 24 and minute < 60 and second < 60):
        return None
    offset = 0
    if match.group(5):
        hours, minutes = int(match.group(6)), int(match.group(7) or 0)
        if hours > 23 or minutes > 59:
            return None
        offset = (hours * 3600 + minutes * 60) * (-1 if match.group(5) == "-" else 1)
    return hour * 3600 + minute * 60 + second - offset


def add_duration(start: int, duration: _Element, offset: int = 0) -> int | None:
    """Return `start` plus a `duration` element: years, months, weeks, ... in this order (spec: Date expressions); None
    when out of range.

    `offset`: the time zone in which months and years are counted, as seconds ahead of UTC.
    """
    start += offset
    amounts = {
        unit: parse_integer(duration.get(unit)) or 0
        for unit in ("years", "months", "weeks", "days", "hours", "minutes", "seconds")
    }
    try:
        day = date.fromordinal(_EPOCH + start // DAY)
        if amounts["years"]:  # keeps the day of the year
            day = date(day.year + amounts["years"], 1, 1) + timedelta(days=day.timetuple().tm_yday - 1)
        if amounts["months"]:
            month = day.year * 12 + day.month - 1 + amounts["months"]
            year, month = month // 12, month % 12 + 1
            day = date(year, month, min(day.day, calendar.monthrange(year, month)[1]))
    except ValueError, OverflowError:
        return None
    result = (day.toordinal() - _EPOCH) * DAY + start % DAY - offset
    result += (amounts["weeks"] * 7 + amounts["days"]) * DAY
    return result + amounts["hours"] * 3600 + amounts["minutes"] * 60 + amounts["seconds"]


# --- date_spec --------------------------------------------------------------------------------------------------------

_RANGE = re.compile(r"([0-9]+)?(-)?([0-9]+)?\Z")
SPEC_UNITS = (
    "years",
    "months",
    "monthdays",
    "hours",
    "minutes",
    "seconds",
    "yeardays",
    "weekyears",
    "weeks",
    "weekdays",
)


def in_text_range(text: str, value: int) -> bool:
    """Return whether a value is in a range such as `X-Y`, `X-`, `-Y` or `Z` (spec: Versions, names, roles, ranges).

    Both ends belong to the range.
    """
    match = _RANGE.match(text)
    if match is None or text in ("", "-"):
        return False
    low, dash, high = match.groups()
    if dash is None:
        return value == to_integer(low)
    return (low is None or value >= to_integer(low)) and (high is None or value <= to_integer(high))


def matches_spec(spec: _Element, now: int) -> bool:
    """Return whether the local time matches every range of a `date_spec`. An empty `date_spec` matches any time."""
    now += ahead_of_utc(now)
    day = date.fromordinal(_EPOCH + now // DAY)
    clock = now % DAY
    week_year, week, weekday = day.isocalendar()
    values = {
        "years": day.year,
        "months": day.month,
        "monthdays": day.day,
        "hours": clock // 3600,
        "minutes": clock // 60 % 60,
        "seconds": clock % 60,
        "yeardays": day.timetuple().tm_yday,
        "weekyears": week_year,
        "weeks": week,
        "weekdays": weekday,
    }
    return all(in_text_range(spec.get(unit, ""), values[unit]) for unit in SPEC_UNITS if spec.get(unit) is not None)


def show_utc(epoch: int) -> str:
    """Return a time as text, such as `2020-01-06 21:59:11Z`."""
    epoch = max(EARLIEST, min(LATEST, epoch))
    day = date.fromordinal(_EPOCH + epoch // DAY)
    clock = epoch % DAY
    return f"{day.isoformat()} {clock // 3600:02}:{clock // 60 % 60:02}:{clock % 60:02}Z"
