"""The moments at which the daemons do their periodic work.

Theory of operation. A process that wakes finds the processor's caches cold, and that costs more than most of its work.
So periodic work begins at the multiples of its period, and all that is due at such a *tick* shares one wake-up. The
multiples are those of the time of day, which gives both daemons and all nodes the same ticks.

Timers still run on the monotonic clock, and the time of day is read only once. If it is wrong, only the saving is lost.
"""

from typing import NamedTuple


class Ticks(NamedTuple):
    """`phase_ms`: how far the time of day is ahead of the monotonic clock."""

    phase_ms: int = 0

    def after(self, now_ms: int, period_ms: int) -> int:
        """Return the next tick of a period. It is later than now, but by no more than the period."""
        return now_ms + period_ms - (now_ms + self.phase_ms) % period_ms
