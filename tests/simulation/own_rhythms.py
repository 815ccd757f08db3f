"""Replays the seeds that were found while each node had its own rhythm of heartbeats.

Common ticks change the course of a seed, so that it would no longer reach the fault for which it is kept.
"""

from unittest import mock

from crm.simulator import course, world


class OwnRhythm:
    """Stands in for `Ticks`: each period begins when the last one has ended."""

    def __init__(self, offset_ms: int = 0) -> None:
        pass

    def after(self, now_ms: int, period_ms: int) -> int:
        return now_ms + period_ms


def run_in_own_rhythms(seed: int, trace: bool = False) -> course.Outcome:
    with mock.patch.object(world, "Ticks", OwnRhythm):
        return course.run(seed, trace)
