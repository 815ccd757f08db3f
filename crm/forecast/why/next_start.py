"""Finds the time at which a resource starts without a command: a date begins or ends, or failures expire.

Theory of operation. The policy engine knows when its next decision may differ (`recheck_by`). This does not include a
`date_spec`, which repeats. So the coming minutes, hours or days are checked one by one. At each time found, the cluster
is simulated until it is idle.
"""

from collections.abc import Callable, Iterator
from copy import deepcopy
from typing import Final

from lxml.etree import _Element

from crm.cib.dates import DAY, ahead_of_utc, matches_spec
from crm.policy.schedule import schedule

MAX_TIMES: Final = 12
"""Maximum number of times at which the cluster is simulated."""
_HOUR: Final = 3600
_MINUTE: Final = 60
_STEPS: Final = ((("minutes", "seconds"), _MINUTE, 2 * DAY), (("hours",), _HOUR, 62 * DAY))
"""Units of a `date_spec`, with the step in which the future is checked and the limit, both in seconds."""
_WHOLE_DAYS: Final = (DAY, 400 * DAY)


def next_time(cib: _Element, now: int, runs: Callable[[int], bool]) -> int | None:
    """Return the first time after `now` at which `runs` is true, in seconds since 1970. None if none is found."""
    specs = list(cib.iterfind("configuration//date_spec"))
    moment = now
    for _ in range(MAX_TIMES):
        due = schedule(deepcopy(cib), moment, masked=False).recheck_by
        ahead = [each for each in (due, *(_next_change(spec, moment) for spec in specs)) if each and each > moment]
        if not ahead:
            return None
        moment = min(ahead)
        if runs(moment):
            return moment
    return None


def _next_change(spec: _Element, now: int) -> int | None:
    """Return the next time at which a `date_spec` begins or ceases to match."""
    matched = matches_spec(spec, now)
    return next((moment for moment in _steps(spec, now) if matches_spec(spec, moment) is not matched), None)


def _steps(spec: _Element, now: int) -> Iterator[int]:
    step, most = next(
        ((step, most) for units, step, most in _STEPS if any(spec.get(unit) is not None for unit in units)),
        _WHOLE_DAYS,
    )
    # Hours and days begin at the local time.
    first = now - (now + ahead_of_utc(now)) % step + step
    yield from range(first, now + most, step)
