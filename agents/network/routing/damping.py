"""Decides from the results of a check whether a route is announced. It has no I/O, and counts checks instead of time.

Each change of a route makes the routers spread the connections anew. So a route that was withdrawn returns only after
`rise` good checks in a row. Each further withdrawal doubles that number, until the route has been stable again.
The first announcement does not wait, so that a failover is not delayed.
"""

from typing import Final

from agents.common.formats.routing_attributes import RECOVERING

MOST_RISE: Final = 60
"""The doubling ends at this number of checks."""
STABLE: Final = 120
"""Earlier withdrawals are forgotten when the route has stayed for this number of checks."""


class Damping:
    def __init__(self, fall: int, rise: int) -> None:
        self._fall = fall
        self._rise = rise
        self._announced_for = self._failures = self._successes = self._needed = 0

    def on_check(self, problem: str) -> str:
        """Take a check's problem, or "" for a success. Return why the route is withdrawn, or ""."""
        self._failures, self._successes = (self._failures + 1, 0) if problem else (0, self._successes + 1)
        if self._announced_for and self._failures >= self._fall:
            doubled = min(2 * self._needed, MOST_RISE) if self._announced_for < STABLE else 0
            self._announced_for, self._needed = 0, max(self._rise, doubled)
        if self._announced_for or (not problem and self._successes >= self._needed):
            self._announced_for += 1
            return ""
        return problem or RECOVERING
