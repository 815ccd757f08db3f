"""Repeats a measurement beside the keeper's rounds, because the thing that it measures may hang."""

import threading
from collections.abc import Callable

from agents.keeper.clock import Clock


class BackgroundProbe:
    """At most one run is under way, so a hung server or disk never collects more of them."""

    def __init__(self, work: Callable[[], None], interval_s: float, clock: Clock) -> None:
        self._clock = clock
        self._work = work
        self._interval_s = interval_s
        self._thread: threading.Thread | None = None
        self._began_s = float("-inf")

    @property
    def running_s(self) -> float:
        """The age of the run that is under way; 0 if there is none."""
        return self._clock.steady_s() - self._began_s if self._thread and self._thread.is_alive() else 0.0

    def repeat(self) -> None:
        if not self.running_s and self._clock.steady_s() > self._began_s + self._interval_s:
            self._began_s, self._thread = self._clock.steady_s(), threading.Thread(target=self._work, daemon=True)
            self._thread.start()
