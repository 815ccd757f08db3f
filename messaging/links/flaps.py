"""Counts the interruptions of one link to one peer, and says whether it flaps. This module has no I/O and no clock.

Theory of operation. The evidence is a gap in the sequence numbers of the heartbeats, together with a silence. A busy
sender is late, but skips no number. A busy receiver finds the heartbeats in its buffer. A peer that restarts begins
with other numbers, and its count begins again. A single lost heartbeat is normal, unless it happens often.
"""

from dataclasses import dataclass

INTERRUPTIONS = 3
"""So many interruptions are flapping. A cable that is plugged into another port has one or two."""
CALM_US = 300_000_000
"""Time without an interruption after which the earlier ones are forgotten."""
SINGLES = 3
SINGLES_SPAN = 16
"""`SINGLES` single losses within so many heartbeats are an interruption, too."""


@dataclass(slots=True)
class Flaps:
    _count: int = 0
    _longest_us: int = 0
    _last_us: int = 0
    _singles: tuple[int, ...] = ()

    def on_gap(self, sequence: int, lost: int, silent_us: int, now_us: int) -> None:
        """Note that a heartbeat has arrived after a silence, and that so many before it are lost."""
        if lost == 1:
            self._singles = (*(each for each in self._singles if sequence - each < SINGLES_SPAN), sequence)
            if len(self._singles) < SINGLES:
                return
            self._singles = ()
        if now_us - self._last_us > CALM_US:
            self._count = self._longest_us = 0
        self._count, self._longest_us, self._last_us = self._count + 1, max(self._longest_us, silent_us), now_us

    def status(self, now_us: int) -> dict[str, int] | None:
        """Return the figures of a link that flaps, else None."""
        if self._count < INTERRUPTIONS or now_us - self._last_us > CALM_US:
            return None
        return {"interruptions": self._count, "longest_ms": self._longest_us // 1000}
