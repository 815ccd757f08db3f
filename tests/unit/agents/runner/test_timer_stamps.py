"""The last run of a persistent timer only moves forward, and never into the future."""

import time

from agents.runner.systemd import timer_stamps

EARLY, LATE = 1_600_000_000 * 10**9, 1_700_000_000 * 10**9


def test_the_later_run_wins_and_a_timer_without_one_has_no_file(tmp_path):
    folder = tmp_path / "timers"
    timer_stamps.advance({"a.timer": EARLY, "b.timer": LATE}, folder)
    timer_stamps.advance({"a.timer": LATE, "b.timer": EARLY}, folder)
    assert timer_stamps.read(["a.timer", "b.timer", "c.timer"], folder) == {"a.timer": LATE, "b.timer": LATE}


def test_a_run_by_a_clock_that_is_ahead_counts_as_now(tmp_path):
    timer_stamps.advance({"a.timer": time.time_ns() + 3600 * 10**9}, tmp_path)
    assert LATE < timer_stamps.read(["a.timer"], tmp_path)["a.timer"] <= time.time_ns()
