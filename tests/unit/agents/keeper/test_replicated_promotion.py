"""What both database agents share: the rule for deletion, and the order of a promotion."""

import time
from types import SimpleNamespace

import pytest

from agents.common.formats import monitor_result, replica_status
from agents.common.formats.monitor_result import MonitorResult
from agents.common.formats.replication_record import ReplicationRecord
from agents.keeper import database_keeper, facts, rules
from agents.keeper.cluster import NotNow, Replaying, View
from agents.keeper.facts import NOWHERE, Copy, Notes, Past, Position, Report, Surplus
from agents.keeper.files import Notebook
from agents.keeper.promotion import Promoting
from agents.keeper.rules import Do, Knowledge, Store, WaitFor
from agents.sdk import AgentFailure, State

PAIR = ReplicationRecord("db", 7, 3, "n1", ("n2",), True)
ALONE = ReplicationRecord("db", 7, 4, "n2", (), True)
STEPS = (Store(ALONE), WaitFor(()), Do.PROMOTE)
VIEW = View(("n1", "n2"), frozenset(("n2",)), PAIR, "1.1.1", {}, {})


def knowing(record):
    return Knowledge(record, NOWHERE, True, True, None, frozenset())


@pytest.mark.parametrize("surplus", Surplus)
def test_a_copy_is_deleted_only_with_proof(surplus):
    notes, copy = Notes(PAIR, era=7), Copy("db", surplus=surplus)
    assert rules.is_superseded(PAIR, notes, copy) is (surplus in (Surplus.NONE, Surplus.UNACKNOWLEDGED))
    for other in (notes._replace(era=6), *(notes._replace(past=Past(**{n: True})) for n in ("outside", "doubtful"))):
        assert not rules.is_superseded(PAIR, other, copy)


def test_superseded_data_are_kept_when_the_database_goes_on_from_other_data():
    notes = Notes(PAIR, era=7, superseded=("/new",), kept=("/old",))
    assert rules.learn(notes, [Report(ALONE)]).superseded == ("/new",)
    restored = rules.learn(notes, [Report(rules.begun_anew(PAIR, 0))])
    assert (restored.superseded, restored.kept) == ((), ("/old", "/new"))


def test_a_copy_that_knows_the_end_of_its_log_votes_before_it_has_replayed_it():
    busy = Copy("db", Position(1, 5), 9)
    assert rules.vote("b", knowing(PAIR), Notes(), busy) is None
    assert rules.vote("b", knowing(PAIR), Notes(), busy, Position(1, 9)).end == Position(1, 9)


def test_reports_of_the_last_release_promise_nothing_new():
    text = '{"timeline":0,"lsn":1,"streaming":true,"problem":"","lags":{},"settings":{},"pending":[],"lowers":false,'
    assert replica_status.parse(text + '"applied":""}') == replica_status.ReplicaStatus(lsn=1, streaming=True)
    told = replica_status.ReplicaStatus(writing_s=12, writer="UPDATE in session 7", encrypted=False)
    assert replica_status.parse(told.text()) == told
    assert facts.parse_report(facts.text_of(Report(replaying=True))).replaying


class Promotion(Promoting):
    def __init__(self, folder, records, *, writable=False, proven=True):
        self.notebook, self.writable, self.proven = Notebook(folder), writable, proven
        cluster = SimpleNamespace(succeed=lambda _last, record, _view: records.append(record))
        super().__init__("n2", cluster, self.notebook, lambda _: None)

    def _stored(self, past):
        return past

    def _wait_for(self, step):
        assert self.notebook.notes.attempt == PAIR

    def _open(self, deadline):
        raise AgentFailure("the keeper is killed here")

    def _succeeded(self, past):
        return past if self.writable else None

    def _halt(self, past, *, watched):
        return past if self.proven else None


@pytest.mark.parametrize(("writable", "proven"), [(False, True), (False, False), (True, True)])
def test_a_later_keeper_gives_a_promotion_back_only_if_it_has_taken_no_write(tmp_path, writable, proven):
    records = []
    with pytest.raises(AgentFailure):
        Promotion(tmp_path, records).carry_out(STEPS, VIEW, knowing(PAIR), 0)
    later = Promotion(tmp_path, records, writable=writable, proven=proven)
    assert later.is_open
    later.settle(VIEW, knowing(ALONE))
    given_back = proven and not writable
    assert records == [ALONE, PAIR._replace(serial=5)][: 1 + given_back]
    notes = Notebook(tmp_path).notes
    assert (notes.record, notes.attempt, notes.past.failed) == (records[-1], None, given_back)


class Keeper(database_keeper.DatabaseKeeper):
    """Its promotion raises `obstacle`, if there is one."""

    def __init__(self, folder, clock, obstacle):
        self.obstacle, self.told, self.file = obstacle, [], folder / "verdict"
        given = SimpleNamespace(node="n2", server_timeout=10, file=lambda _: self.file)
        super().__init__(given, None, Notebook(folder), clock, lambda _: None, None)

    def round(self):
        self._try_round()
        self._write_verdict(MonitorResult(State.RUNNING if self.obstacle else State.PROMOTED))
        return monitor_result.read(self.file, int(self.file.read_text().split()[1])).code

    def serve(self, action, deadline):
        self._pursue(float(deadline), self._promote)

    def _promote(self):
        if self.obstacle:
            raise self.obstacle

    def _watched(self, *_, **__):
        return None

    _give_verdict = _quiet_state = _after_rest = _watched

    def _look(self):
        return VIEW, knowing(PAIR)

    def _work(self, view, known):
        assert not self._awaited

    def _publish(self, view, known):
        self.told.append(self._awaited)


@pytest.fixture
def clock():
    passed = [time.monotonic()]
    return SimpleNamespace(steady_s=lambda: sum(passed), sleep=passed.append)


def test_a_replay_that_works_outlasts_the_action_and_is_published(tmp_path, clock):
    keeper = Keeper(tmp_path, clock, Replaying("9 commits are left"))
    keeper.serve("promote", clock.steady_s() + 20)
    assert set(keeper.told) == {"9 commits are left"}
    clock.sleep(10_000)
    assert keeper.round() == State.PROMOTED
    keeper.obstacle = None
    assert (keeper.round(), keeper.told[-1]) == (State.PROMOTED, "")


def test_a_replay_that_stops_working_fails_after_the_time_of_the_action(tmp_path, clock):
    keeper = Keeper(tmp_path, clock, NotNow("an error"))
    with pytest.raises(AgentFailure, match="n2 is not promoted: an error"):
        keeper.serve("promote", clock.steady_s() + 20)
    keeper.obstacle = Replaying("9 commits are left")
    keeper.serve("promote", clock.steady_s() + 20)
    keeper.obstacle = NotNow("an error")
    assert keeper.round() == State.PROMOTED
    clock.sleep(21)
    assert [keeper.round(), keeper.round()] == [State.FAILED_PROMOTED] * 2


def test_a_verdict_is_written_only_if_it_is_new_or_has_another_end(tmp_path):
    path, good = tmp_path / "verdict", MonitorResult(State.RUNNING)

    def is_written(*given):
        before = path.stat().st_ino
        monitor_result.write(path, *given)
        return path.stat().st_ino != before

    monitor_result.write(path, good, 10_000)
    assert not is_written(good, 10_000)
    assert is_written(good, 20_000)
    assert is_written(good, 10_000)
    assert is_written(MonitorResult(State.FAILED_PROMOTED, "it hangs"), 10_000)
