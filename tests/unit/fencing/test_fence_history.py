"""The fencing history merges records in any order, even duplicate or late ones.

A budget limits fencing of live nodes.
"""

import random
from dataclasses import replace

import pytest

from fencing.budget import Budget
from fencing.history import HISTORY_LIMIT, LOST, History
from fencing.types import Event, FenceAction, Outcome


def event(number: int, target: str = "n2", outcome: Outcome = Outcome.DONE, ended: int = 100, **more: str) -> Event:
    return Event(number, target, FenceAction.REBOOT, "test", outcome, "power", "", 50, ended, more.get("origin", "n1"))


@pytest.mark.parametrize("seed", range(20))
def test_whatever_the_order_all_members_end_with_the_same(seed: int) -> None:
    rng = random.Random(seed)
    ends = [event(number, rng.choice(("n1", "n2"))) for number in range(8)]
    news = [*ends, *ends, *(replace(each, outcome=Outcome.PENDING, ended=0) for each in ends)]
    known = []
    for _ in range(3):
        rng.shuffle(news)
        past = History()
        for each in news:
            past.note(each, 0)
        assert not past.pending()
        known.append({each.key: each for each in past.finished()})
    assert known[0] == known[1] == known[2] == {each.key: each for each in ends}


def test_a_late_result_replaces_a_request_that_was_given_up() -> None:
    past = History()
    past.note(event(1, outcome=Outcome.PENDING, ended=0), 0)
    past.give_up(["n2", "n3"], 60, 10)
    assert [each.text for each in past.finished()] == [LOST]
    assert past.note(event(1), 20)
    assert past.finished()[0].outcome is Outcome.DONE


def test_cleared_records_are_not_learnt_again_but_later_ones_are() -> None:
    past = History()
    past.note(event(1), 0)
    past.forget("n2", 200)
    assert not past.note(event(1), 0)
    assert past.note(event(2, "n3"), 0) and past.note(event(3), 201)
    past.forget(None, 300)
    assert past.finished() == []


@pytest.mark.parametrize("ended", [1, 200, 10**10], ids=["slow-clock", "same-number", "fast-clock"])
def test_the_clock_of_another_member_does_not_decide_what_is_cleared(ended: int) -> None:
    past = History()
    past.forget(None, 200)
    assert [past.note(event(at_ms, ended=ended), at_ms) for at_ms in (199, 200, 201)] == [False, True, True]


def test_the_history_is_bounded() -> None:
    past = History()
    for number in range(HISTORY_LIMIT + 5):
        past.note(event(number), number)
    assert [past.finished()[0].identity, len(past.finished())] == [5, HISTORY_LIMIT]


def test_a_success_is_found_by_its_local_time() -> None:
    past = History()
    past.note(event(1), 1000)
    assert past.done_since("n2", FenceAction.REBOOT, 1000) is not None
    assert past.done_since("n2", FenceAction.REBOOT, 1001) is None
    assert past.done_since("n2", FenceAction.OFF, 0) is None


def test_a_success_expires_when_its_target_joins_the_group_or_is_being_unfenced() -> None:
    unfencing = replace(event(9), action=FenceAction.ON)
    for end in (Outcome.PENDING, Outcome.DONE, Outcome.FAILED):
        past = History()
        past.note(event(1), 1000)
        assert past.ended_since("n2", FenceAction.REBOOT, 1000) is not None
        past.note(replace(unfencing, outcome=end), 1500)
        assert past.ended_since("n2", FenceAction.REBOOT, 0) is None
        assert past.done_since("n2", FenceAction.REBOOT, 0) is not None
        past.note(event(2), 1501)
        assert past.ended_since("n2", FenceAction.REBOOT, 0) == event(2)
    past.returned("n3", 2000)
    assert past.ended_since("n2", FenceAction.REBOOT, 0) == event(2)
    past.returned("n2", 2000)
    assert past.ended_since("n2", FenceAction.REBOOT, 0) is None


def test_fencing_an_older_incarnation_answers_no_request() -> None:
    past = History()
    past.note(replace(event(1), life=5), 1000)
    assert past.ended_since("n2", FenceAction.REBOOT, 0, 5) is not None
    assert past.ended_since("n2", FenceAction.REBOOT, 0, 6) is None


def test_a_budget_is_free_again_when_its_window_has_moved_on() -> None:
    budget = Budget(shots=2, window_ms=600_000)
    budget.spend("n1", 0)
    assert budget.refuses("n2", 1) == ""
    budget.spend("n2", 100_000)
    refusal = budget.refuses("n1", 200_000)
    assert refusal.startswith("n1 is alive and is not fenced: within 10 min n1, n2 had to be fenced though alive")
    assert "it goes on in 400 s" in refusal
    assert budget.refuses("n1", 600_000) == ""
    assert Budget(shots=0, window_ms=600_000).refuses("n1", 0) == ""
