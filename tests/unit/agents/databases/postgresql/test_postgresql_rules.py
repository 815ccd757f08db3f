"""The safety protocol of ocf:vigil:PostgreSQL: in a model with random faults, and in single situations."""

import random
from collections.abc import Callable
from functools import partial
from typing import Any

import pytest
from postgresql_model import World

from agents.common.formats import replication_record
from agents.common.formats.replication_record import Condition, ReplicationRecord
from agents.keeper import facts, rules
from agents.keeper.facts import NOWHERE, Copy, Notes, Past, Position, Report, Source, Stage, Vote
from agents.keeper.rules import Do, Knowledge, Mode, Repair, Store
from agents.keeper.standby_lag import StandbyLag

EVENTS = 1500
NODES = ("n0", "n1")
PAIR = ReplicationRecord("db", 7, 3, "n1", ("n2",), True)
ALONE = PAIR._replace(serial=4, standbys=())
ANY_ONE = PAIR._replace(standbys=("n2", "n3"), slack=1)
SOURCE = Source(Position(3, 900), (Position(1, 100), Position(2, 500)), 300, ("n2",), True)
SERVED = Knowledge(ALONE, NOWHERE, True, True, SOURCE, frozenset())
OURS = Notes(ALONE, era=7)


def at(timeline: int, lsn: int, **more: Any) -> Copy:
    return Copy("db", Position(timeline, lsn), lsn, **more)


@pytest.mark.parametrize("mode", [Mode.SYNC, Mode.STRICT])
@pytest.mark.parametrize("size", [2, 3, 4])
def test_no_acknowledged_write_is_lost_and_all_copies_heal(size: int, mode: Mode) -> None:
    promotions = given_back = 0
    for seed in range(40):
        world = World(seed, size, mode)
        world.run(EVENTS)
        promotions += len(world.timelines) - 2
        given_back += world.given_back
        assert world.acknowledged, f"seed {seed}"
    assert promotions > 100
    assert given_back > 0


MISTAKES: dict[str, tuple[str, Callable[..., Any]]] = {
    "stops waiting before it stores": ("lead", lambda right, *given, **named: right(*given, **named)[::-1]),
    "stores a standby before the mark": ("lead", lambda right, *given, **named: right(*given[:-1], 0, **named)),
    "goes on alone before the fencing": ("binds", lambda *_: True),
    "believes any record": ("know", lambda right, *given: right(*given)._replace(informed=True)),
    "rewinds any copy": ("is_superseded", lambda *_: True),
    "gives back to all": ("given_back", lambda _, now, before: now._replace(serial=now.serial + 1, standbys=NODES)),
    "has no floor": ("know", lambda right, *given: right(*given)._replace(floor=NOWHERE)),
}


@pytest.mark.parametrize("mistake", MISTAKES)
def test_the_model_finds_the_loss_if_a_rule_is_wrong(mistake: str, monkeypatch: pytest.MonkeyPatch) -> None:
    name, wrong = MISTAKES[mistake]
    right = getattr(rules, name)
    monkeypatch.setattr(rules, name, lambda *given, **named: wrong(right, *given, **named))
    assert any(loses(World(seed, 2, Mode.SYNC)) for seed in range(3000))


@pytest.mark.parametrize("mode", [Mode.SYNC, Mode.STRICT])
@pytest.mark.parametrize("size", [3, 4, 5])
def test_no_write_is_lost_that_any_n_standbys_have_confirmed_while_n_and_the_set_change(size: int, mode: Mode) -> None:
    worlds = [World(seed, size, mode, quorum=1) for seed in range(8)]
    for world in worlds:
        world.run(EVENTS)
    assert sum(world.elections for world in worlds) > 5
    assert any(world.fetches for world in worlds)


def hasty(right: Callable[..., Any], known: Knowledge, *given: Any, **named: Any) -> Any:
    steps = right(known, *given, **named)
    if steps == (Do.MARK,) and known.record.slack > named["slack"]:
        return (Store(known.record._replace(serial=known.record.serial + 1, slack=named["slack"])),)
    return steps


QUORUM_MISTAKES: dict[str, tuple[str, Callable[..., Any]]] = {
    "holds no election": ("is_elected", lambda *_: True),
    "counts a copy that is ahead": ("is_elected", lambda _, me, last, __, votes: rules.is_covered(last, {me, *votes})),
    "lowers the slack before the mark": ("lead", hasty),
}


@pytest.mark.parametrize("mistake", QUORUM_MISTAKES)
def test_the_model_finds_the_loss_if_a_rule_for_any_n_is_wrong(mistake: str, monkeypatch: pytest.MonkeyPatch) -> None:
    name, wrong = QUORUM_MISTAKES[mistake]
    monkeypatch.setattr(rules, name, partial(wrong, getattr(rules, name)))
    assert any(loses(World(seed, 3, Mode.SYNC, quorum=1)) for seed in range(1000))


def test_only_a_fresh_vote_of_a_copy_that_knows_its_end_counts() -> None:
    known = SERVED._replace(record=ANY_ONE, source=None)
    assert rules.vote("new", known, OURS, at(3, 600)) is None
    reports = {"n3": Report(vote=rules.vote("new", known, OURS, at(3, 600, drained=True)))}
    assert rules.votes_for("new", ANY_ONE, reports) == {"n3": Position(3, 600)}
    assert not rules.votes_for("newer", ANY_ONE, reports)
    assert not rules.votes_for("new", ANY_ONE._replace(serial=9), reports)


def test_a_record_that_an_earlier_version_has_stored_without_its_slack_misleads_nobody() -> None:
    repeated = replication_record.parse(
        " ".join(word for word in ANY_ONE.text().split() if not word.startswith(("voters", "slack")))
    )
    assert repeated.entitled == ("n1",)
    assert rules.learn(Notes(repeated), [Report(ANY_ONE)]).record == ANY_ONE
    assert rules.know("n2", ANY_ONE, Notes(repeated), {}, 3).record == ANY_ONE


def test_the_model_finds_the_loss_of_asynchronous_replication() -> None:
    assert any(loses(World(seed, 2, Mode.ASYNC)) for seed in range(100))


def loses(world: World) -> bool:
    try:
        world.run(EVENTS)
    except AssertionError as error:
        return "lost writes" in str(error)
    return False


@pytest.mark.parametrize(
    ("notes", "copy", "expected"),
    [
        (OURS, at(2, 500, began=100), None),
        (OURS, at(3, 950, began=500), None),
        (OURS, at(2, 501), Repair.REWIND),
        (OURS, at(4, 600), Repair.REWIND),
        (OURS, at(3, 600, began=450), Repair.REWIND),
        (OURS, at(2, 501, rewinds=rules.MAX_REWINDS), Repair.COPY),
        (OURS, at(2, 200), None),
        (OURS, at(2, 200, stalled=True), Repair.COPY),
        (OURS, Copy(), Repair.COPY),
        (OURS._replace(stage=Stage.REWINDING), at(2, 400), Repair.COPY),
        (OURS._replace(era=0), at(2, 400), None),
        (OURS._replace(era=0), at(2, 501), Repair.COPY),
        (OURS._replace(era=0), Copy("db", independent=True), Repair.COPY),
        (OURS, Copy("db", independent=True), None),
        (OURS._replace(era=6), at(2, 400), Repair.COPY),
    ],
)
def test_the_repair_that_a_copy_needs(notes: Notes, copy: Copy, expected: Repair | None) -> None:
    assert rules.repair("n2", SERVED, notes, copy) is expected


def test_a_copy_is_changed_only_beside_a_primary_that_does_not_count_on_it() -> None:
    assert rules.may_repair("n2", SERVED)
    assert not rules.may_repair("n2", SERVED._replace(source=None))
    assert not rules.may_repair("n2", SERVED._replace(record=PAIR))


def test_a_take_over_outranks_what_the_absent_primary_knows_and_keeps_its_data() -> None:
    known = SERVED._replace(source=None)
    assert rules.promote("n2", known, OURS, at(3, 600), Mode.SYNC, chosen=False, now_s=5) == ()
    store, _, last = rules.promote("n2", known, OURS, at(3, 600), Mode.SYNC, chosen=True, now_s=5)
    assert isinstance(store, Store)
    assert last is Do.PROMOTE
    returned = rules.learn(Notes(ALONE._replace(serial=99), Position(9, 9999), 7), [Report(store.record)])
    assert (returned.record, returned.floor) == (store.record, NOWHERE)
    assert not rules.is_superseded(store.record, returned, at(9, 9999))


def test_strict_mode_keeps_its_last_standby_entitled_unless_that_has_lost_its_data() -> None:
    known = SERVED._replace(record=PAIR)
    assert rules.lead(known, Mode.STRICT, ("n2",), {}, None) == ()
    steps = rules.lead(known._replace(broken=frozenset({"n2"})), Mode.STRICT, ("n2",), {}, None)
    assert steps == (Store(ALONE), rules.WaitFor((rules.NOBODY,)))


def test_a_majority_goes_on_after_all_were_off_but_one_of_a_pair_does_not() -> None:
    notes = Notes(PAIR, era=7)
    for reports, size, expected in (({}, 2, Condition.UNINFORMED), ({"n3": Report()}, 3, Condition.ENTITLED)):
        assert rules.condition("n2", rules.know("n2", PAIR, notes, reports, size), notes, at(3, 600)) is expected


def test_a_forgetful_copy_below_the_floor_is_old_and_not_only_unconfirmed() -> None:
    known = SERVED._replace(record=PAIR, source=None, floor=Position(3, 600))
    found = [rules.condition("n2", known, OURS, at(3, lsn)._replace(forgetful=True)) for lsn in (599, 600)]
    assert found == [Condition.OLD, Condition.UNCONFIRMED]


def test_a_copy_is_old_unless_its_history_has_the_floor() -> None:
    known = SERVED._replace(record=PAIR, source=None, floor=Position(3, 600))
    for copy in (at(3, 599), at(2, 700), at(4, 700, began=599)):
        assert rules.condition("n2", known, OURS, copy) is Condition.OLD
    for copy in (at(3, 600, began=500), at(4, 700, began=600)):
        assert rules.condition("n2", known, OURS, copy) is Condition.ENTITLED


def test_a_frozen_standby_is_dropped_after_the_timeout_and_cannot_return_at_once() -> None:
    pace = StandbyLag(5, None)
    assert [bool(pace.fit(now_s, 200, {"n2": 100}, ["n2"])) for now_s in (0, 4, 5)] == [True, True, False]
    assert [bool(pace.fit(now_s, 200, {"n2": 200}, [])) for now_s in (6, 10)] == [False, True]


def test_an_asynchronous_standby_is_judged_by_its_lag() -> None:
    flushed = {"stays": 900, "goes": 899, "joins": 950, "waits": 949}
    assert StandbyLag(5, 100).fit(0, 1000, flushed, ["stays", "goes"]) == {"stays", "joins"}


def test_stored_texts_are_read_back_and_damaged_ones_raise_nothing() -> None:
    chance = random.Random(1)
    notes = Notes(
        PAIR,
        Position(2, 5),
        7,
        Stage.CLEARING,
        "/w al",
        ("/t",),
        ('/"x',),
        ("/k",),
        Past(True, 2, Position(2, 9), True),
        ALONE,
    )
    report = Report(
        ALONE, Position(2, 5), True, True, False, SOURCE, claims=True, vote=Vote("b", (7, 4), Position(2, 6))
    )
    for value, text, parse in (
        (PAIR, PAIR.text(), replication_record.parse),
        (ANY_ONE, ANY_ONE.text(), replication_record.parse),
        (notes, facts.text_of(notes), facts.parse_notes),
        (report, facts.text_of(report), facts.parse_report),
    ):
        assert parse(text) == value
        for _ in range(1000):
            cut = chance.randrange(len(text))
            found = parse(text[:cut] + chance.choice(['"', "=", "[]", "null", ""]) + text[cut + chance.randrange(9) :])
            assert found is None or type(found) is type(value)
