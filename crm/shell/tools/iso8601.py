"""`iso8601`: converts dates, periods and durations, as rules understand them, to other forms."""

import sys
import time
from datetime import UTC, datetime, timedelta, timezone
from typing import Final

from crm.admin.verbs.times import amounts, shifted
from crm.cib.dates import offset_of, parse_date
from crm.shell.tools import exits
from crm.shell.tools.command import Failure, Given, Table, run, usage

NAME: Final = "iso8601"
PURPOSE: Final = "Display and parse ISO 8601 dates and times"
TABLE: Final[Table] = (
    "Commands:",
    ("n", "now", "", "Display the current date/time"),
    ("d", "date", "DATE", "Parse an ISO 8601 date/time (for example, '2019-09-24 00:30:00 +01:00' or '2019-040')"),
    ("p", "period", "PERIOD", "Parse an ISO 8601 period with start time (for example, '2005-040/2005-043')"),
    ("D", "duration", "DURATION", "Parse an ISO 8601 duration (for example, 'P1M')"),
    ("E", "expected", "TEXT", "Exit with error status if result does not match this text. Requires: -n or -d"),
    "Output modifiers:",
    ("s", "seconds", "", "Show result as a seconds since 0000-001 00:00:00Z"),
    ("S", "epoch", "", "Show result as a seconds since EPOCH (1970-001 00:00:00Z)"),
    ("L", "local", "", "Show result as a 'local' date/time"),
    ("O", "ordinal", "", "Show result as an 'ordinal' date/time"),
    ("W", "week", "", "Show result as an 'calendar week' date/time"),
)
YEAR_ZERO_S: Final = 62_135_596_800
"""Seconds from the beginning of year 1, where `--seconds` starts, to 1970."""
_NAMES: Final = {"Y": ("year", 4), "M": ("month", 2), "D": ("day", 2)}
"""Words for the units of a duration, and the width of their numbers as in Pacemaker."""


def work(given: Given) -> int:
    now, result = int(time.time()), ""
    start: int | None = None
    offset_s = 0
    if given.has("now"):
        offset_s = time.localtime(now).tm_gmtoff
        result = shown(now, given, offset_s)
        start = now
        print(f"Current date/time: {result}")
    if given.has("date"):
        start, offset_s = _date(given.text("date"), now)
        result = shown(start, given, offset_s)
        print(f"Date: {result}")
    if given.has("duration"):
        print(f"Duration: {duration(given.text('duration'))}")
        if start is not None:
            end = after(start, given.text("duration"), offset_s)
            result = shown(end, given, offset_s)
            print(f"Duration ends at: {shown(end, given, offset_s, local=True)}")
    if given.has("period"):
        start_text, end_text = (shown(*each) for each in period(given, now))
        print(f"Period: {start_text} to {end_text}")
    if not given.has("now", "date", "duration", "period"):
        usage("nothing to do; --help shows the commands")
    return exits.OK if start is None or given.get("expected") in (None, result) else exits.ERROR


def _date(text: str, now: int) -> tuple[int, int]:
    """Return a point in time, and the UTC offset of its text in seconds."""
    found = parse_date(text, now)
    if found is None:
        raise Failure(f"Invalid date/time specified: {text}", exits.INVALID_PARAM)
    return found, offset_of(text, found)


def shown(epoch_s: int, given: Given, offset_s: int = 0, *, local: bool = False) -> str:
    """Return a time in the format that the options select.

    `local`: use its own time zone, even without the option for this.
    """
    if given.has("seconds"):
        return str(epoch_s + YEAR_ZERO_S)
    if given.has("epoch"):
        return str(epoch_s)
    local = (local or given.has("local")) and offset_s != 0
    zone = timezone(timedelta(seconds=offset_s)) if local else UTC
    when = datetime.fromtimestamp(epoch_s, zone)
    week = when.isocalendar()
    day = f"{when:%Y-%m-%d}"
    if given.has("week"):
        day = f"{week.year}-W{week.week:02}-{week.weekday}"
    elif given.has("ordinal"):
        day = f"{when:%Y-%j}"
    zone_text = f"{when:%z}"
    end = f" {zone_text[:3]}:{zone_text[3:5]}" if local else "Z"
    return f"{day} {when:%H:%M:%S}{end}"


def after(start: int, text: str, offset_s: int, sign: int = 1) -> int:
    """Return the end of a duration by the calendar.

    With `sign` -1, return the beginning of one that ends at `start`.
    """
    end = shifted(start, text, offset_s, sign)
    if end is None:
        raise Failure(f"Invalid duration specified: {text}", exits.INVALID_PARAM)
    return end


def duration(text: str) -> str:
    """Return a duration in words. Times in seconds also appear in hours, minutes and seconds."""
    found = _counts(text)
    words = [f"{_counted(found[unit], name, width)} " for unit, (name, width) in _NAMES.items() if found[unit]]
    seconds = found["S"]
    if seconds or not words:
        size = abs(seconds)
        parts = zip((size // 3600, size // 60 % 60, size % 60), ("hour", "minute", "second"), strict=True)
        inner = " ".join(_counted(number, name) for number, name in parts if number)
        words.append(f"{_counted(seconds, 'second')}" + (f" ({inner})" if size >= 60 else ""))
    return "".join(words)


def _counts(text: str) -> dict[str, int]:
    """Return years, months, days (including weeks) and seconds of a duration. Raise Failure if it is invalid."""
    found = amounts(text)
    if found is None:
        raise Failure(f"Invalid duration specified: {text}", exits.INVALID_PARAM)
    return {
        "Y": found["years"],
        "M": found["months"],
        "D": 7 * found["weeks"] + found["days"],
        "S": 3600 * found["hours"] + 60 * found["minutes"] + found["seconds"],
    }


def _counted(number: int, noun: str, width: int = 0) -> str:
    return f"{number:{width}} {noun}{'' if number == 1 else 's'}"


def period(given: Given, now: int) -> tuple[tuple[int, Given, int], tuple[int, Given, int]]:
    """Return start and end of `START/END`, `START/DURATION` or `DURATION/END`, as the parameters of `shown`."""
    text = given.text("period")
    first, slash, second = text.partition("/")
    if not slash or not first or not second or (first[0] == "P" and second[0] == "P"):
        raise Failure(f"Invalid interval specified: {text}", exits.INVALID_PARAM)
    if first[0] == "P":
        end, offset_s = _date(second, now)
        return (after(end, first, offset_s, -1), given, offset_s), (end, given, offset_s)
    start, offset_s = _date(first, now)
    if second[0] == "P":
        return (start, given, offset_s), (after(start, second, offset_s), given, offset_s)
    end, end_offset_s = _date(second, now)
    return (start, given, offset_s), (end, given, end_offset_s)


def main(argv: list[str] | None = None) -> int:
    return run(NAME, PURPOSE, TABLE, work, argv, quoted=True)


if __name__ == "__main__":
    sys.exit(main())
