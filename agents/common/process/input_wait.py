"""Waits for input, until a deadline that also holds for a throttled process.

Linux does not count the time in which a process is stopped against the timeout of select(2). A keeper that a limiter
lets run for a hundredth of the time would pause a hundred times too long. poll(2) keeps its deadline.
"""

import select
from collections.abc import Iterable


def readable(descriptors: Iterable[int], within_s: float) -> set[int]:
    """Return those that have input, an error, or their end. The result is empty if the time is over."""
    poll = select.poll()
    for each in descriptors:
        poll.register(each, select.POLLIN)
    return {each for each, _ in poll.poll(max(0, within_s) * 1000)}
