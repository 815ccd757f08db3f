"""The real keeper of PostgreSQL keeps its promises in seeded histories, which find planted faults."""

from collections import Counter

import pytest
from database_world import RETURNS, SET_BACK, SITES, SLEEPY, live
from keeper_cluster import broken_promise
from postgresql_servers import Folder, SimulatedAlarms

from agents.databases.postgresql.keeper import Keeper
from agents.databases.postgresql.lookout import PostgresqlLookout
from agents.databases.postgresql.primary import Primary
from agents.databases.postgresql.server import Server
from agents.keeper import rules
from agents.keeper.comparison import Comparison
from agents.keeper.facts import Stage

SEEDS = range(4)
"""Two pairs, three nodes, and three nodes whose commits wait for any one standby."""
MORE_SEEDS = (
    *range(100, 100 + 20 * len(SITES)),
    *range(SLEEPY + 100, SLEEPY + 100 + 10 * len(SITES)),
    *range(SET_BACK + 100, SET_BACK + 124),
)


def test_histories_keep_all_promises_and_have_something_to_check():
    counts = sum((live(seed).counts for seed in SEEDS), Counter())
    assert counts["promotion"] >= 2 * len(SEEDS)
    assert all(counts[each] for each in ("write", "notice", Stage.REWINDING))


def test_resting_keepers_keep_all_promises():
    counts = live(SLEEPY + 3).counts + live(SLEEPY + 4).counts
    assert counts["rest"] >= 10
    assert counts["promotion"] > 2
    assert counts["dated hang"]


@pytest.mark.parametrize("returns", RETURNS)
def test_a_standby_from_a_snapshot_costs_no_row(returns):
    world = live(SET_BACK + len(RETURNS) + RETURNS.index(returns))
    assert world.is_whole()
    assert bool(world.counts[Stage.COPYING] > 2) is (returns == "too late"), "only then are data set aside"


@pytest.mark.long
@pytest.mark.extended
def test_many_histories_keep_all_promises():
    assert all(live(seed).is_whole() for seed in MORE_SEEDS)


@pytest.mark.extended
def test_a_seed_has_one_history():
    assert live(2).story == live(2).story


def with_rule(name, change):
    """Return a fault that changes the calls of a rule. `change` gets the real rule and its arguments."""
    real = getattr(rules, name)
    return rules, name, lambda *given, **named: change(real, *given, **named)


def backwards(real, *given, **named):
    return real(*given, **named)[::-1]


def without_mark(real, known, mode, waited, fit, mark, **named):
    return real(known, mode, (*waited, *sorted(fit.keys() - set(waited))), fit, 0, **named)


def without_rewinds(real, *given):
    return None if (found := real(*given)) is rules.Repair.REWIND else found


def without_mark_of_promotion(real, notes, reports):
    return real(notes, [each._replace(unchecked=(0, 0)) for each in reports])


def never(*_):
    return False


def always(*_):
    return True


def whole_time(*_):
    return 10


PLANTED = {
    "a server starts writable": (0, "one primary", (Folder, "forbid_writable_start", always)),
    "commits stop waiting before the record drops a standby": (4, "acknowledged writes", with_rule("lead", backwards)),
    "the record names a standby for which no commit waits": (0, "acknowledged writes", with_rule("lead", without_mark)),
    "a standby wins an election without the votes": (18, "acknowledged writes", (rules, "is_elected", always)),
    "a server is promoted before its record is stored": (0, "record", with_rule("promote", backwards)),
    "the half of a pair stores before the fencing": (14, "record", (rules, "binds", always)),
    "writes that only one copy has are rewound": (12, "nothing deleted", (rules, "is_superseded", always)),
    "a standby is not compared with the other one": (SET_BACK, "acknowledged writes", (rules, "is_overtaken", never)),
    "nobody waits for a copy that starts later": (SET_BACK + 1, "acknowledged writes", (Comparison, "_expects", never)),
    "a copy that comes too late is rewound": (
        SET_BACK + 7,
        "nothing deleted",
        with_rule("learn", without_mark_of_promotion),
    ),
    "a former primary is never rewound": (0, "healing", with_rule("repair", without_rewinds)),
    "the end of a server wakes no keeper": (16, "notice", (Keeper, "_watched", lambda _: None)),
    "a resting keeper takes no glances": (SLEEPY + 13, "notice", (PostgresqlLookout, "is_unchanged", always)),
    "a hung server gets its whole time after a rest": (
        SLEEPY + 4,
        "notice",
        (PostgresqlLookout, "_patience_s", whole_time),
    ),
    "the round after a glance waits once more": (SLEEPY + 4, "notice", (Server, "note_hang", always)),
    "a resting keeper has no alarms": (SLEEPY, "waking", (SimulatedAlarms, "set", always)),
    "commits count as waiting since the rest began": (SLEEPY + 2, "patience", (Primary, "note_rest", always)),
    "a keeper never rests": (SLEEPY, "resting", (Keeper, "_quiet_state", lambda *_: None)),
}
"""The seed at which the search begins only saves time. A change of the keeper can alter its course."""
IN_CI = 3
"""`.ci/run` has only the first ones."""


@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=pytest.mark.extended if at >= IN_CI else ()) for at, name in enumerate(PLANTED)]
)
def test_the_histories_find_a_planted_fault(monkeypatch, name):
    first, promise, fault = PLANTED[name]
    monkeypatch.setattr(*fault)
    assert promise in (broken_promise(live, seed) for seed in range(first, first + 100))
