"""Read and write points in time, in the formats of Pacemaker's commands and of people.

`agents.common.durations` reads durations. A duration from a point in time follows the calendar, as in Pacemaker: one
month after 31 January is the last day of February. Only intervals and timeouts count each month as 30 days.
"""

lazy import re
lazy import time
lazy from typing import Final

lazy from lxml import etree

lazy from agents.common.durations import iso_seconds, milliseconds
lazy from crm.cib.dates import LATEST, add_duration, ahead_of_utc

_MAX_DIGITS: Final = 20
"""Maximum number of digits that are read of each number. A longer one exceeds every calendar."""
_UNITS: Final = {"Y": "years", "M": "months", "W": "weeks", "D": "days", "H": "hours", "S": "seconds"}
_DATES: Final = (
    *(
        "%Y-%m-%d %H:%M:%S",
        "%Y-%m-%d %H:%M",
        "%Y-%m-%dT%H:%M:%S",
        "%Y-%m-%d",
        "%Y/%m/%d %H:%M:%S",
        "%Y/%m/%d %H:%M",
        "%Y/%m/%d",
    ),
    *("%d%b%y %H:%M", "%d-%b-%y %H:%M", "%d %b %Y %H:%M", "%d %b %Y"),
)
_CLOCKS: Final = ("%H:%M:%S", "%H:%M", "%I%p", "%I:%M%p")


def moment(epoch_s: int) -> str:
    """Return a local time such as `Fri Dec 18 04:58:49 2026`."""
    return time.strftime("%a %b %e %H:%M:%S %Y", time.localtime(epoch_s))


def amounts(duration: str) -> dict[str, int] | None:
    """Return the numbers of an ISO 8601 duration by their unit (`years`, ... `seconds`). None if it is invalid."""
    if iso_seconds(duration) is None:
        return None
    found = dict.fromkeys((*_UNITS.values(), "minutes"), 0)
    in_time = False
    for mark, number, unit in re.findall(r"(T)?([+-]?[0-9]+)([YMWDHS])", duration):
        in_time = in_time or bool(mark)
        found["minutes" if unit == "M" and in_time else _UNITS[unit]] += int(number[:_MAX_DIGITS])
    return found


def shifted(start_s: int, duration: str, offset_s: int = 0, sign: int = 1) -> int | None:
    """Return the end of an ISO 8601 duration that begins at a point in time. None if it is invalid or out of range.

    `offset_s`: the UTC offset of the calendar that counts. `sign` -1: return the beginning of a duration with this end.
    """
    found = amounts(duration)
    if found is None:
        return None
    return add_duration(
        start_s, etree.Element("duration", {unit: str(sign * each) for unit, each in found.items()}), offset_s
    )


def _span_ms(span: str) -> int | None:
    """Return the length of a span as people type it: `2h`, `P1D`, or several parts such as `1h30m`."""
    part = r"[0-9]+ *[A-Za-z]+"
    parts = re.findall(part, span) if re.fullmatch(f"(?:{part} *)+", span) else [span]
    lengths = [milliseconds(each, days=True) for each in parts]
    return None if None in lengths else sum(filter(None, lengths))


def after(now_s: int, span: str) -> int | None:
    """Return the end of a span such as `2h`, `1d` or `P1M` from now. None if the text is no span, or an empty one."""
    words = span.strip().upper()
    length_ms = _span_ms(words)
    if not length_ms:
        return None
    if words.startswith("P"):
        end_s = shifted(now_s, words, ahead_of_utc(now_s))
        return LATEST if end_s is None else end_s
    return now_s - (-length_ms // 1000)


def past(text: str, now_s: float) -> float | None:
    """Return a past time as seconds since the epoch, or None if the text is no time.

    The text is a span (`10m`, `2 hours ago`), a time of day (`14:30`, `2pm`; yesterday if it is still to come), or a
    local date.
    """
    words = text.strip()
    span = words.removesuffix("ago").strip().upper()
    ago_ms = None if words.isdigit() else _span_ms(span)
    if ago_ms is not None and span.startswith("P"):
        begin_s = shifted(int(now_s), span, ahead_of_utc(int(now_s)), -1)
        return 0 if begin_s is None else begin_s
    if ago_ms is not None:
        return now_s - ago_ms / 1000
    for form in _DATES:
        try:
            return time.mktime(time.strptime(words, form))
        except ValueError, OverflowError:
            continue
    today = time.localtime(now_s)
    for form in _CLOCKS:
        try:
            clock = time.strptime(words, form)
        except ValueError:
            continue
        found = time.mktime((*today[:3], *clock[3:6], 0, 0, -1))
        return found if found <= now_s else time.mktime((today[0], today[1], today[2] - 1, *clock[3:6], 0, 0, -1))
    return None
