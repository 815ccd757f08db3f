"""The time of a keeper. A test gives it another clock, and so decides what happens while the keeper waits."""

import time
from collections.abc import Iterable

from agents.common.process.input_wait import readable


class Clock:
    def steady_s(self) -> float:
        """Return the monotonic time. The deadlines of the agent's requests are in it, too."""
        return time.monotonic()

    def epoch_s(self) -> float:
        return time.time()

    def local_text(self, form: str) -> str:
        """Return the local time in a form of strftime(3)."""
        return time.strftime(form, time.localtime(self.epoch_s()))

    def sleep(self, seconds: float) -> None:
        time.sleep(seconds)

    def wait(self, descriptors: Iterable[int], within_s: float) -> set[int]:
        """Return the descriptors that have input; none if the time is over."""
        return readable(descriptors, within_s)
