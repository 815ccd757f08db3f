"""Virtual time: a queue of events, and the clocks of the nodes, which drift from it."""

import heapq
from collections import deque
from collections.abc import Callable
from typing import Any

from crm.simulator.violation import Violation as Violation

PPM = 1_000_000


class Clock:
    """A clock of virtual milliseconds. Events that are due at the same moment happen in the order of their requests."""

    def __init__(self) -> None:
        self.now = 1000
        self._later: list[tuple[int, int, Callable[..., None], tuple[Any, ...]]] = []
        self._soon: deque[tuple[Callable[..., None], tuple[Any, ...]]] = deque()
        """Events that are due now. They come after those in `_later` for this moment, which were requested earlier."""
        self._asked = 0

    def at(self, when: int, what: Callable[..., None], *arguments: Any) -> None:
        if when <= self.now:
            self._soon.append((what, arguments))
            return
        self._asked += 1
        heapq.heappush(self._later, (when, self._asked, what, arguments))

    def after(self, delay_ms: int, what: Callable[..., None], *arguments: Any) -> None:
        self.at(self.now + delay_ms, what, *arguments)

    def run_until(self, when: int) -> None:
        later, soon, pop = self._later, self._soon, heapq.heappop
        while True:
            while soon:
                what, arguments = soon.popleft()
                what(*arguments)
            if not later or later[0][0] > when:
                break
            self.now = moment = later[0][0]
            while later and later[0][0] == moment:
                _, _, what, arguments = pop(later)
                what(*arguments)
        self.now = when


def local_time(now: int, offset_ms: int, drift_ppm: int) -> int:
    """Return what a node's monotonic clock shows."""
    return offset_ms + now * (PPM + drift_ppm) // PPM


def virtual_time(local: int, offset_ms: int, drift_ppm: int) -> int:
    """Return the first virtual millisecond at which a node's clock shows at least `local`."""
    return -(-(local - offset_ms) * PPM // (PPM + drift_ppm))
