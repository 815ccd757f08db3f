"""Repeats a measurement beside the keeper's rounds, because the thing that it measures may hang."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable


class BackgroundProbe:
    """At most one run is under way, so a hung server or disk never collects more of them."""

    def __init__(self, work: Callable[[], None], interval_s: float) -> None:
        self._work = work
        self._interval_s = interval_s
        self._thread: threading.Thread | None = None
        self._began_s = float("-inf")

    @property
    def running_s(self) -> float:
        """The age of the run that is under way; 0 if there is none."""
        return time.monotonic() - self._began_s if self._thread and self._thread.is_alive() else 0.0

    def repeat(self) -> None:
        if not self.running_s and time.monotonic() > self._began_s + self._interval_s:
            self._began_s, self._thread = time.monotonic(), threading.Thread(target=self._work, daemon=True)
            self._thread.start()
