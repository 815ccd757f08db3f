"""The virtual time of a small simulation: a queue of planned calls."""

import heapq
from collections.abc import Callable


class Timeline:
    """Runs the calls that are due. Calls with the same time run in the order in which they were planned."""

    def __init__(self) -> None:
        self.now = 0.0
        self._events: list[tuple[float, int, Callable[[], None]]] = []
        self._order = 0

    def at(self, delay_ms: float, what: Callable[[], None]) -> None:
        self._order += 1
        heapq.heappush(self._events, (self.now + delay_ms, self._order, what))

    def run(self, for_ms: float) -> None:
        end = self.now + for_ms
        while self._events and self._events[0][0] <= end:
            self.now, _, what = heapq.heappop(self._events)
            what()
        self.now = end
