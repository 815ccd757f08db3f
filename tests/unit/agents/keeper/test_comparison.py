"""A copy that was set back to a snapshot younger than the floor is found by a comparison with the others."""

import pytest

from agents.common.formats.replication_record import Condition, ReplicationRecord
from agents.keeper import facts, rules
from agents.keeper.comparison import PATIENCE_S, Comparison, with_position
from agents.keeper.facts import NOWHERE, Copy, Notes, Past, Position, Report, Source
from agents.keeper.rules import Knowledge

PAIR = ReplicationRecord("db", 7, 3, "n1", ("n2",), True)
KNOWN = Knowledge(PAIR, Position(1, 100), True, True, None, frozenset())
NOTES = Notes(PAIR, era=7)
RUNNING = Report(PAIR, running=True)


def copy_at(lsn: int, **more: object) -> Copy:
    return Copy("db", Position(1, lsn), lsn)._replace(**more)


def report_of(node: str, copy: Copy, notes: Notes = NOTES, report: Report = RUNNING) -> dict[str, Report | None]:
    told = with_position(report, node, KNOWN, notes, copy, Condition.ENTITLED)
    return {node: facts.parse_report(facts.text_of(told))}


class Keeper:
    def __init__(self, me: str, copy: Copy, notes: Notes = NOTES) -> None:
        self.me, self.copy, self.notes, self.comparison = me, copy, notes, Comparison(me)

    def hears(self, reports, now_s: float = 0, known: Knowledge = KNOWN) -> Condition:
        return rules.condition(self.me, self.comparison.add_to(known, reports, reports, now_s), self.notes, self.copy)


def test_a_last_primary_with_less_than_its_standby_is_old_even_when_that_stops():
    n1 = Keeper("n1", copy_at(500))
    assert n1.hears(report_of("n2", copy_at(501))) is Condition.OLD
    assert n1.hears({"n2": Report(PAIR)}, 10 * PATIENCE_S) is Condition.OLD
    assert (
        Keeper("n2", copy_at(501)).hears(report_of("n1", n1.copy, report=RUNNING._replace(broken=True))) == "entitled"
    )


@pytest.mark.parametrize("lsn", [400, 500])
def test_after_an_ordinary_boot_the_last_primary_is_entitled_at_once(lsn):
    assert Keeper("n1", copy_at(500)).hears(report_of("n2", copy_at(lsn))) is Condition.ENTITLED


def test_the_last_primary_does_not_wait_for_a_standby_that_waits_for_it():
    waiting = report_of("n2", copy_at(500), report=RUNNING._replace(unready=True))
    assert Keeper("n1", copy_at(500)).hears(waiting) is Condition.ENTITLED


def test_a_primary_that_still_replays_is_not_old():
    assert Keeper("n1", copy_at(500, rereading=True)).hears(report_of("n2", copy_at(600))) is Condition.RECOVERING


def test_the_checkpoint_of_a_shutdown_is_no_difference():
    n1 = Keeper("n1", copy_at(500), NOTES._replace(past=Past(end=Position(1, 500))))
    assert n1.hears(report_of("n2", copy_at(620))) is Condition.ENTITLED


@pytest.mark.parametrize(
    ("me", "other"),
    [
        ("n1", report_of("n2", copy_at(400, rereading=True))),
        ("n2", report_of("n1", Copy("db"))),
        ("n2", {"n1": Report(PAIR)}),
        ("n1", {}),
        ("n2", report_of("n1", copy_at(500), report=RUNNING._replace(unready=True))),
    ],
    ids=[
        "the standby replays",
        "the primary starts",
        "its keeper has yet to start",
        "the standby boots",
        "the primary still compares",
    ],
)
def test_a_copy_waits_for_the_other_one_but_not_for_ever(me, other):
    keeper = Keeper(me, copy_at(500))
    assert [keeper.hears(other, now_s) for now_s in (0, PATIENCE_S)] == [Condition.RECOVERING, Condition.ENTITLED]


def test_a_standby_does_not_wait_for_an_absent_primary():
    assert Keeper("n2", copy_at(500)).hears({}) is Condition.ENTITLED


@pytest.mark.parametrize("ahead", ["n1", "n3"])
def test_a_standby_with_less_leaves_the_promotion_to_the_other_copy_and_then_has_to_fetch_the_rest(ahead):
    trio = PAIR._replace(standbys=("n2", "n3"))
    reports = {ahead: Report(trio, running=True, reached=Position(1, 600))}
    n2, known = Keeper("n2", copy_at(500)), KNOWN._replace(record=trio)
    assert [n2.hears(reports, now_s, known) for now_s in (0, PATIENCE_S)] == ["overtaken", "entitled"]
    known = n2.comparison.add_to(known, reports, reports, PATIENCE_S)
    assert rules.needs_votes("n2", known, Past(), n2.copy)
    for lsn, is_promoted in ((500, False), (600, True)):
        steps = rules.promote("n2", known, NOTES, copy_at(lsn), rules.Mode.SYNC, chosen=False, now_s=0)
        assert bool(steps) is is_promoted


def test_only_a_promotion_that_was_compared_with_all_copies_is_checked():
    own = report_of("n2", copy_at(500))
    both = own | report_of("n1", copy_at(500))
    assert [Comparison("n2").add_to(KNOWN, each, each, 0).uncompared for each in (own, both)] == [True, False]


def test_after_an_unchecked_promotion_a_copy_keeps_what_the_primary_lacks():
    heard = facts.parse_report(facts.text_of(RUNNING._replace(unchecked=(7, 3))))
    notes = facts.parse_notes(facts.text_of(rules.learn(NOTES, [heard])))
    assert notes.unchecked == (7, 3) and not rules.is_superseded(PAIR, notes, copy_at(500))
    assert rules.is_superseded(PAIR, notes, copy_at(500, surplus=facts.Surplus.NONE))
    assert rules.is_superseded(PAIR, rules.learn(notes._replace(past=Past()), [heard]), copy_at(500))


def test_a_standby_that_has_seen_its_primary_serve_takes_over_at_once():
    n2 = Keeper("n2", copy_at(500))
    n2.hears({}, known=KNOWN._replace(source=Source(Position(1, 500), (), 0, ("n2",), True)))
    assert n2.hears(report_of("n1", copy_at(600))) is Condition.ENTITLED


@pytest.mark.parametrize(
    "notes",
    [NOTES._replace(era=6), NOTES._replace(past=Past(outside=True)), NOTES._replace(past=Past(failed=True))],
    ids=["another era", "written by hand", "failed promotion"],
)
def test_a_copy_with_wal_of_its_own_tells_no_position(notes):
    assert report_of("n2", copy_at(900), notes)["n2"].reached == NOWHERE


def test_neither_a_report_without_a_position_nor_another_record_makes_the_primary_old():
    earlier = report_of("n2", copy_at(900), report=RUNNING._replace(record=PAIR._replace(serial=2)))
    assert Keeper("n1", copy_at(500)).hears({"n2": RUNNING}) is Condition.ENTITLED
    n1 = Keeper("n1", copy_at(500))
    assert [n1.hears(earlier, now_s) for now_s in (0, PATIENCE_S)] == [Condition.RECOVERING, Condition.ENTITLED]
