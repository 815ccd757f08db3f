"""The real keeper of folders keeps its promises in seeded histories of three nodes, which find planted faults."""

import math
from collections import Counter

import pytest
from folder_rests import live_sleepily
from folder_world import live
from keeper_cluster import broken_promise

from agents.common.formats.mirror_attributes import Condition
from agents.storage.mirror import rules
from agents.storage.mirror.keeper import Keeper
from agents.storage.mirror.lookout import MirrorLookout
from agents.storage.mirror.rules import Health, Work
from agents.storage.mirror.spare import LagMeter

SEEDS = range(20)
MORE_SEEDS = range(100, 400)


def test_histories_keep_all_promises_and_have_something_to_check():
    counts = sum((live(seed).counts for seed in SEEDS), Counter())
    assert min(counts["promotion"] - len(SEEDS), counts["planned move"], counts["by hand"]) >= len(SEEDS) // 2


@pytest.mark.long
@pytest.mark.extended
def test_many_histories_keep_all_promises():
    assert all(live(seed).is_whole() for seed in MORE_SEEDS)


def test_resting_keepers_keep_all_promises():
    counts = live_sleepily(1).counts + live_sleepily(2).counts
    assert counts["fault in a rest"] >= 6
    assert min(counts["promotion"] - 2, counts["answer"]) > 0


@pytest.mark.long
@pytest.mark.extended
def test_many_histories_of_resting_keepers_keep_all_promises():
    assert all(live_sleepily(seed).is_whole() for seed in range(100, 160))


def with_rule(name, change):
    """Return a fault that changes the calls of a rule. `change` gets the real rule and its arguments."""
    real = getattr(rules, name)
    return [(rules, name, lambda *given, **named: change(real, *given, **named))]


def without_lag(real, named, spares, running, max_lag_s, end):
    return real(named, spares, running, 1e9, end)


def without_end(real, named, spares, running, max_lag_s, end):
    return real(named, spares, running, max_lag_s, None)


def without_work(real, *given):
    return real(*given)._replace(work=Work.NONE)


def without_losses(real, *given):
    found = real(*given)
    return found._replace(health=Health.SOUND) if found.health is Health.OLD else found


def without_record(real, *given):
    return Condition.ENTITLED if (found := real(*given)) is Condition.BEHIND else found


def nobody(*_):
    return []


def without_growth(keeper, _):
    keeper._lag_s = 1  # noqa: SLF001


PLANTED = {
    "a spare that lags stays in the record": (4, "safe files", with_rule("standbys", without_lag)),
    "a demotion keeps a spare without the last files": (11, "safe files", with_rule("standbys", without_end)),
    "an emptied disk counts as sound": (8, "safe files", with_rule("judge", without_losses)),
    "work by hand is overlooked": (15, "work by hand", with_rule("judge", without_work)),
    "a spare outside the record gets a score": (0, "invariant", with_rule("condition", without_record)),
    "an older spare serves": (2, "newest copy", with_rule("givers", nobody) + with_rule("rivals", nobody)),
    "a promotion stores no record": (0, "record", [(Keeper, "_store", lambda *_: None)]),
    "a crash is said to lose only a second": (5, "loss", [(Keeper, "_note_lag", without_growth)]),
}
"""The seed at which the search begins only saves time. A change of the keeper can alter its course."""


@pytest.mark.parametrize("name", PLANTED)
def test_the_histories_find_a_planted_fault(monkeypatch, name):
    first, promise, fault = PLANTED[name]
    for each in fault:
        monkeypatch.setattr(*each)
    assert promise in (broken_promise(live, seed) for seed in range(first, first + 100))


def always(*_):
    return True


def source_without_spares(keeper, sight, real=Keeper._quiet_role):  # noqa: SLF001
    # Otherwise the source notes that no spare follows it, and that ends the rest, too.
    keeper._copy.followed_until = math.inf  # noqa: SLF001
    return bool(keeper._source) or real(keeper, sight)  # noqa: SLF001


def at_once(meter, spare, question, real=LagMeter.measure):
    return real(meter, spare, question)._replace(answer=int(question or 0))


PLANTED_IN_RESTS = {
    "a resting spare overlooks a silent source": (1, "notice", (MirrorLookout, "is_unchanged", always)),
    "a resting keeper overlooks a new file": (0, "waking", (MirrorLookout, "is_unchanged", always)),
    "a resting source overlooks a silent spare": (5, "notice", (Keeper, "_quiet_role", source_without_spares)),
    "a rest counts as a time in which no spare follows": (0, "patience", (Keeper, "_goes_on", always)),
    "a question is answered before the files are there": (1, "answer", (LagMeter, "measure", at_once)),
    "a keeper never rests": (0, "resting", (Keeper, "_quiet_state", lambda _: None)),
}
IN_CI = 1
"""`.ci/run` has only the first ones."""


@pytest.mark.parametrize(
    "name",
    [pytest.param(name, marks=pytest.mark.extended if at >= IN_CI else ()) for at, name in enumerate(PLANTED_IN_RESTS)],
)
def test_the_histories_of_resting_keepers_find_a_planted_fault(monkeypatch, name):
    first, promise, fault = PLANTED_IN_RESTS[name]
    monkeypatch.setattr(*fault)
    assert promise in (broken_promise(live_sleepily, seed) for seed in range(first, first + 60))
