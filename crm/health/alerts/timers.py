"""Measures how long each state has lasted over a series of pictures. Its times are milliseconds since the epoch."""

from collections.abc import Hashable
from typing import Final

from crm.health.availability.from_events import LEAST_RANGE_MS

BUSY_MS: Final = 10_000
"""Time after which an outage or the loss of a node is told, although the cluster still works on it."""
STEADY_MS: Final = 5000
"""Time for which a problem has to stay away."""


class Timers:
    """`due_ms`: when the next picture is needed, even if nothing happens."""

    def __init__(self, deadtime_ms: int = 0) -> None:
        self._deadtime_ms = deadtime_ms
        self.now_ms = 0
        self.due_ms: int | None = None
        self._before: dict[Hashable, int] = {}
        self._since: dict[Hashable, int] = {}

    def on_picture(self, now_ms: int) -> None:
        self.now_ms, self._before, self._since, self.due_ms = now_ms, self._since, {}, None

    def pause(self) -> None:
        self._since, self.due_ms = {}, None

    def since(self, *state: Hashable) -> int:
        """Return since when a state was asked for in every picture."""
        return self._since.setdefault(state, min(self.now_ms, self._before.get(state, self.now_ms)))

    def had(self, *state: Hashable) -> bool:
        """Return whether the previous picture had a state."""
        return state in self._before

    def has_lasted(self, since_ms: int, length_ms: int) -> bool:
        due_ms = since_ms + length_ms
        if due_ms > self.now_ms:
            self.due_ms = min(due_ms, self.due_ms or due_ms)
        return due_ms <= self.now_ms

    def has_held(self, since_ms: int, length_ms: int) -> bool:
        """Return whether a repair has lasted. A node that has died since still counts as online for `deadtime`."""
        return self.has_lasted(since_ms, max(length_ms, STEADY_MS + self._deadtime_ms))


def span(length_ms: int) -> str:
    """Return a length of time as people say it: `4 s`, `12 min`, `3 h 5 min`."""
    seconds = max(1, round(length_ms / 1000))
    hours, minutes = divmod(round(seconds / 60), 60)
    return f"{seconds} s" if seconds < 120 else f"{hours} h {minutes} min" if hours else f"{minutes} min"


def span_between(shortest_ms: int, longest_ms: int) -> str:
    """Return a length that is not known exactly: `42 to 52 s`, `90 s to 3 min`. A narrow range is its longer end."""
    shortest, longest = span(shortest_ms), span(longest_ms)
    if longest_ms - shortest_ms < LEAST_RANGE_MS or shortest == longest:
        return longest
    number, _, unit = shortest.partition(" ")
    return f"{number if unit == longest.partition(' ')[2] else shortest} to {longest}"
