"""What ocf:vigil:PostgreSQL proves about a copy: who has made it writable, its replay, and its start."""

import sys

import pytest

from agents.common.formats.replication_record import Condition, ReplicationRecord
from agents.databases.postgresql import promotion_origin, replay
from agents.databases.postgresql.control_file import ControlFile
from agents.databases.postgresql.promotion_origin import Start, Traces
from agents.databases.postgresql.replay import Replay
from agents.keeper import facts, rules
from agents.keeper.facts import NOWHERE, Copy, Hold, Notes, Past, Position, Report, Source
from agents.keeper.rules import Knowledge, Mode, Repair

END = Position(2, 900)
CLOSED = ControlFile("shut down", END, limits={"max_connections": 100, "max_wal_senders": 10})
CRASHED = CLOSED._replace(state="in production")
FOLLOWED = CLOSED._replace(state="shut down in recovery")
PRIMARY, STANDBY = Past(led=True, timeline=2), Past(led=False, timeline=2)
PAIR = ReplicationRecord("db", 7, 3, "n1", ("n2",), True)
IDLE = Knowledge(PAIR, NOWHERE, True, True, None, frozenset())
SOURCE = Source(Position(3, 2000), (Position(1, 100), Position(2, 500)), 0, ("n2",), True)
SERVED = IDLE._replace(record=PAIR._replace(standbys=()), source=SOURCE)
COPY = Copy("db", END, END.lsn)


def notes(past=STANDBY, **changes):
    return Notes(PAIR, era=7, past=past._replace(**changes))


@pytest.mark.parametrize(
    ("past", "traces", "outside", "doubtful"),
    [
        (PRIMARY, Traces(CLOSED), False, False),
        (PRIMARY, Traces(CRASHED), False, False),
        (STANDBY, Traces(FOLLOWED), False, False),
        (Past(), Traces(CRASHED), False, False),
        (Past(led=False), Traces(CRASHED, backup_label=True), False, False),
        (STANDBY, Traces(CRASHED, backup_label=True), False, True),
        (STANDBY, Traces(FOLLOWED, foreign=True), False, True),
        (STANDBY, Traces(CLOSED), True, True),
        (STANDBY, Traces(CRASHED), True, True),
        (STANDBY, Traces(FOLLOWED._replace(recovered=Position(3, 950)), foreign=True), True, True),
        (PRIMARY, Traces(CLOSED, foreign=True), True, True),
        (PRIMARY, Traces(CRASHED, standby_signal=False), True, True),
        (PRIMARY._replace(end=Position(2, 700)), Traces(CLOSED), True, True),
        (Past(), Traces(CLOSED, foreign=True), True, True),
    ],
)
def test_the_traces_of_work_by_hand(past, traces, outside, doubtful):
    found = promotion_origin.examined(past, traces)
    assert (found.outside, found.doubtful) == (outside, doubtful)
    assert promotion_origin.examined(found, traces) == found


def test_a_stranger_stays_one_when_it_runs_as_a_standby_again():
    past = promotion_origin.running(
        promotion_origin.running(STANDBY, END, writable=True, foreign=False), END, writable=False, foreign=False
    )
    assert rules.condition("n2", IDLE, notes(past), COPY) is Condition.STRANGER
    assert rules.repair("n2", SERVED, notes(past), Copy("db")) is Repair.COPY
    assert not rules.is_superseded(PAIR, notes(past), COPY)


def test_the_last_primary_goes_first_after_work_by_hand_unless_it_was_set_back():
    own = notes(PRIMARY, outside=True)
    assert rules.claims(IDLE, own, rules.condition("n1", IDLE, own, COPY), chosen=False)
    older = notes(PRIMARY, outside=True, end=Position(2, 901))
    assert not rules.claims(IDLE, older, rules.condition("n1", IDLE, older, COPY), chosen=False)
    known = rules.know("n2", PAIR, notes(), {"n1": Report(PAIR, running=True, claims=True)}, 2)
    assert rules.condition("n2", known, notes(), COPY) is Condition.OUTRANKED


def test_only_writes_that_were_never_acknowledged_are_rewound():
    assert rules.repair("n2", SERVED, notes(PRIMARY), COPY) is Repair.REWIND
    assert rules.repair("n2", SERVED, notes(promotion_origin.leading(PRIMARY, 2, lowered=True)), COPY) is Repair.COPY


def test_a_standby_from_before_the_adoption_may_not_be_ahead_of_the_adopted_copy():
    known = SERVED._replace(source=SOURCE._replace(resumed=1000))
    found = [rules.repair("n2", known, Notes(PAIR), Copy("db", Position(3, lsn))) for lsn in (900, 1120, 1900)]
    assert found == [None, None, Repair.COPY]


def test_no_step_of_a_promotion_comes_before_the_replay_of_all_confirmed_wal():
    assert rules.promote("n2", IDLE, notes(), COPY._replace(unreplayed=True), Mode.SYNC, chosen=False, now_s=9) == ()
    assert rules.condition("n2", IDLE, notes(stuck=END.lsn), COPY) is Condition.OLD
    assert rules.condition("n2", IDLE, notes(stuck=END.lsn - 8), COPY) is Condition.ENTITLED


@pytest.mark.parametrize(
    ("hold", "targeted", "ready"),
    [(Hold.PAUSE, True, True), (Hold.NO_WAL, True, False), (Hold.NO_WAL, False, True), (Hold.ARCHIVE, False, False)],
)
def test_a_restore_is_promoted_at_its_end(hold, targeted, ready):
    found = rules.condition("n2", IDLE, notes(restoring=True), COPY._replace(hold=hold, targeted=targeted), chosen=True)
    assert found is (Condition.ENTITLED if ready else Condition.RECOVERING)


def test_a_promotion_that_is_likely_to_fail_is_the_last_resort():
    for own, copy in ((notes(failed=True), COPY), (notes(), COPY._replace(full=True))):
        found = rules.condition("n2", IDLE, own, copy)
        assert rules.score("n2", IDLE, found) == rules.RESERVE_SCORE
        assert rules.score("n2", IDLE._replace(replaceable=True), found) == rules.NEVER


@pytest.mark.parametrize(
    ("control", "began", "watched", "expected"),
    [
        (FOLLOWED, False, False, True),
        (FOLLOWED, True, True, True),
        (FOLLOWED, True, False, False),
        (CRASHED, False, True, False),
        (CLOSED, False, True, True),
        (CLOSED._replace(checkpoint=Position(2, 990)), False, True, False),
    ],
)
def test_the_entitlement_is_given_back_only_with_a_proof(control, began, watched, expected):
    assert (
        promotion_origin.never_writable(PRIMARY._replace(end=END), control, began_timeline=began, watched=watched)
        is expected
    )


def test_a_take_over_is_not_given_back():
    assert rules.given_back(ReplicationRecord("db", 8, 1, "n2", (), True), PAIR) is None


def test_targets_count_only_in_a_restore_and_limits_are_raised_only_for_a_recovery():
    lower = {"max_connections": 60, "max_wal_senders": 12}
    found = {start: promotion_origin.overrides(start, CLOSED, lower) for start in Start}
    assert [start for start in Start if "recovery_target_time" not in found[start]] == [Start.RESTORE]
    assert [found[start].get("max_connections") for start in Start] == ["100", "100", None]
    assert promotion_origin.needs_direct_start(CLOSED, lower, unlogged=False)
    assert not promotion_origin.needs_direct_start(CLOSED, CLOSED.limits, unlogged=False)


@pytest.mark.parametrize(
    ("length", "previous", "received", "expected"),
    [
        (20000, 8200, 16384, True),
        (8000, 8200, 16384, False),
        (20000, 8200, 16000, False),
        (20000, 99999, 16384, False),
        (0xFFFFFFFF, 8200, 16384, False),
        (0, 0, 16384, False),
    ],
)
def test_only_the_beginning_of_a_true_record_is_a_fragment(length, previous, received, expected):
    header = length.to_bytes(4, sys.byteorder) + bytes(4) + previous.to_bytes(8, sys.byteorder)
    assert replay.is_fragment(8384, header, received) is expected


def test_a_busy_standby_does_not_lag_and_a_held_one_is_not_starved():
    busy, held, lost = Replay(5), Replay(5), Replay(5)
    for now_s in range(8):
        busy.see(now_s, 100 * now_s, 100 * now_s + 150, Hold.NONE, unreplayed=True)
        held.see(now_s, 100, 200, Hold.DELAY, unreplayed=True)
        lost.see(now_s, 100, 200, Hold.NO_WAL, unreplayed=True)
    assert [(each.lagging, each.starved) for each in (busy, held, lost)] == [
        (False, False),
        (True, False),
        (True, True),
    ]


def test_notes_that_the_first_version_has_stored_are_read():
    known = f'"record":"{PAIR.text()}","floor":[2,900]'
    old = f'{{{known},"era":7,"stage":"ready","wal":"","tablespaces":[],"superseded":[]}}'
    assert facts.parse_notes(old) == Notes(PAIR, END, 7)


def test_a_restarted_copy_is_not_old_before_it_has_replayed_its_disk_unless_a_primary_counts_on_it():
    later, restarted = Position(2, 901), COPY._replace(rereading=True)
    for known, own in ((IDLE._replace(floor=later), notes()), (IDLE, notes(end=later))):
        assert rules.condition("n2", known, own, restarted) is Condition.RECOVERING
        assert rules.promote("n2", known, own, restarted, Mode.SYNC, chosen=False, now_s=0) == ()
        assert rules.condition("n2", known, own, COPY) is Condition.OLD
        served = known._replace(source=SOURCE._replace(position=later, forks=()))
        assert rules.condition("n2", served, own, restarted) is Condition.OLD
    assert rules.condition("n2", IDLE, notes(stuck=END.lsn), restarted) is Condition.OLD


def test_the_rereading_ends_for_good_at_the_end_of_the_wal_and_for_now_at_a_standstill():
    run = replay.Rereading(10)
    looks = (
        (0, 5, False),
        (9, 6, False),
        (18, 6, False),
        (19, 6, False),
        (20, 7, False),
        (21, 8, True),
        (22, 9, False),
    )
    assert [now_s for now_s, lsn, ended in looks if run.goes_on(now_s, lsn, ended=ended)] == [0, 9, 18, 20]


@pytest.mark.parametrize(
    ("voter", "ballot", "candidate"),
    [
        (Condition.RECOVERING, "", Condition.UNCONFIRMED),
        (Condition.RECOVERING, "begun", Condition.ENTITLED),
        (Condition.UNCONFIRMED, "", Condition.ENTITLED),
    ],
)
def test_an_election_does_not_begin_with_a_recovering_voter_but_outlasts_its_restart(voter, ballot, candidate):
    record = PAIR._replace(standbys=("n2", "n3"), slack=1)
    own, reports = notes()._replace(record=record), {"n2": Report(record, running=True, ballot=ballot)}
    sent = Report(record, running=True, unready=rules.is_unready(voter, reports))
    reports["n3"] = facts.parse_report(facts.text_of(sent))
    assert rules.condition("n2", rules.know("n2", record, own, reports, 3), own, COPY) is candidate
