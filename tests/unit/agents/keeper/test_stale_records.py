"""A database whose resource was removed, and has come back."""

import pytest

from agents.common.formats.replication_record import Condition, ReplicationRecord
from agents.keeper import rules, stale_record
from agents.keeper.facts import Copy, Notes, Position, Report

PAIR, NODES = ReplicationRecord("old", 7, 3, "n1", ("n2",), True), ("n1", "n2")
SOUND = Report(PAIR, running=True, informed=True, database="old")


def knowledge(notes, reports):
    return stale_record.doubt("n1", rules.know("n1", PAIR, notes, reports, 2), notes, NODES, reports)


@pytest.mark.parametrize(
    ("other", "expected"),
    [
        (SOUND, Condition.ENTITLED),
        (SOUND._replace(running=False), Condition.UNINFORMED),
        (SOUND._replace(broken=True), Condition.OUTRANKED),
        (SOUND._replace(rogue=True), Condition.OUTRANKED),
        (SOUND._replace(broken=True, database=""), Condition.ENTITLED),
    ],
)
def test_the_last_primary_goes_on_only_if_no_other_copy_may_have_served(other, expected):
    notes = Notes(PAIR, era=7)
    known = knowledge(notes, {"n1": SOUND, "n2": other})
    assert rules.condition("n1", known, notes, Copy("old", Position(1, 9), 9)) is expected
    assert not known.agreed


def test_without_notes_the_void_record_entitles_nobody():
    assert knowledge(Notes(), {"n2": Report(running=True, database="old")}).record is None


@pytest.mark.parametrize(
    ("first", "databases", "allowed"),
    [
        ("n1", ("new", ""), True),
        ("n2", ("", "old"), True),
        ("n1", ("old", "old"), True),
        ("n2", ("old", "old"), False),
        ("n1", ("new", "old"), False),
        ("n1", ("new",), False),
    ],
)
def test_first_primary_is_not_adopted_over_a_copy_that_may_be_newer(first, databases, allowed):
    reports = {node: Report(running=True, database=each) for node, each in zip(NODES, databases, strict=False)}
    assert stale_record.may_adopt(first, PAIR, NODES, reports) is allowed
    assert stale_record.may_adopt(first, None, NODES, reports)
