"""Periodic work begins at moments that all daemons share, and never later than its period says."""

from hypothesis import given
from hypothesis import strategies as st

from agents.common.ticks import Ticks

TIMES = st.integers(0, 1 << 42)
PERIODS = st.integers(1, 60_000)


@given(TIMES, TIMES, PERIODS)
def test_the_next_tick_is_later_by_at_most_the_period(phase_ms, now_ms, period_ms):
    assert now_ms < Ticks(phase_ms).after(now_ms, period_ms) <= now_ms + period_ms


@given(TIMES, TIMES, TIMES, PERIODS)
def test_machines_that_have_booted_at_different_times_tick_at_the_same_time_of_day(one, other, wall_ms, period_ms):
    ticks = {Ticks(phase_ms).after(wall_ms - phase_ms, period_ms) + phase_ms for phase_ms in (one, other)}
    assert len(ticks) == 1


def test_a_late_wake_up_does_not_move_the_following_ticks():
    assert [Ticks(150).after(now_ms, 400) for now_ms in (250, 253, 649)] == [650] * 3
