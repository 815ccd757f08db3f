"""The one loop that waits for a condition, with a clock that only a pause or a look advances."""

from types import SimpleNamespace

import pytest

from agents.common.process import waiting


@pytest.fixture
def clock(monkeypatch):
    def sleep(seconds):
        made.now += int(seconds * 1000) / 1000  # The simulator rounds like this.

    made = SimpleNamespace(now=0.0, monotonic=lambda: made.now, sleep=sleep)
    monkeypatch.setattr(waiting, "time", made)
    return made


@pytest.mark.parametrize(("limit_s", "looks"), [(5, [0, 2, 4, 5]), (0, [0]), (-1, [0]), (2.0005, [0, 2, 2])])
def test_the_first_look_is_at_once_and_the_last_at_the_limit(clock, limit_s, looks):
    assert [clock.now for _ in waiting.poll(limit_s, 2)] == looks


def test_slow_looks_count_and_can_stretch_the_pauses(clock):
    left = []
    for left_s in waiting.poll(10, lambda _, look_s: 3 * look_s):
        left.append(left_s)
        clock.sleep(1)
    assert left == [10, 6, 2, 0]


@pytest.mark.parametrize(("from_s", "holds", "ends_s"), [(0, True, 0), (3, True, 4), (5, True, 5), (6, False, 5)])
def test_the_wait_ends_with_the_condition_or_the_limit(clock, from_s, holds, ends_s):
    assert (waiting.wait_until(lambda: clock.now >= from_s, 5, 2), clock.now) == (holds, ends_s)
