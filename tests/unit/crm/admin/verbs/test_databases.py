"""What `crm database` shows, refuses and writes."""

import time
from types import SimpleNamespace

import pytest
from lxml import etree
from test_postgresql_copies import ALONE, PAIR, database
from test_replication import progress

from agents.common.formats import replication_record
from agents.common.formats.replica_status import ReplicaStatus, checksum
from agents.keeper import rules
from agents.keeper.facts import Notes, Report
from crm.admin.commands.costs import Client, Kind, Stance
from crm.admin.commands.switchover import Switchover
from crm.admin.editing.configuration import Configuration
from crm.admin.verbs.problems import VerbError
from crm.admin.verbs.replicas import databases
from crm.admin.verbs.resources import state_in
from crm.forecast.review import problems
from crm.policy import inject
from crm.shell.commands.database import describe
from crm.shell.database_work import Order
from crm.workflows.driver.plan import Run


def data(*given, **parameters):
    return databases.one(state_in(database(*given, **parameters).cib), "datas")


def test_the_table_has_lags_reasons_and_differences():
    seen = {
        "n1": ReplicaStatus(3, 9000, lags={"n2": (0, 2500)}, settings={"work_mem": "8MB", "jit": "on"}, pending=("a",)),
        "n2": ReplicaStatus(3, 6500, True, settings={"jit": "on"}),
    }
    lines = [
        " ".join(each.split()) for each in describe("data", databases.rows(data(), seen), databases.differences(seen))
    ]
    assert lines[2:] == [
        "n1 primary 3 - - takes writes",
        "n2 standby 3 0 bytes 2.5 kB has every committed row",
        "n1 needs a restart for a",
        "work_mem differs: 8MB on n1, default on n2",
    ]
    seen = {"n1": ReplicaStatus(3, 9000), "n2": ReplicaStatus(3, 1000, problem="no pg_hba.conf entry")}
    row = databases.rows(data(ALONE, "disconnected"), seen)[1]
    assert (row.receive_lag, row.replay_lag, row.problem) == (None, 8000, "no pg_hba.conf entry")


def test_copies_that_tell_nothing_have_a_row_without_numbers():
    assert [(row.role, row.timeline) for row in databases.rows(data(), {})] == [("primary", None), ("standby", None)]


def test_what_is_refused():
    paper = database()
    for wrong, text in (
        (lambda: databases.one(state_in(paper.cib), "ip"), "expected one of data"),
        (lambda: databases.check_copy(data(), "n1"), "n1 is the primary"),
        (lambda: databases.check_restore(paper, "data", "n2"), "crm resource stop datas"),
        (lambda: databases.changed_settings(data(), ["port=1"]), "belongs to the agent"),
        (lambda: databases.changed_settings(data(), [], ["jit"]), "has no setting jit"),
    ):
        with pytest.raises(VerbError, match=text):
            wrong()


def test_a_restart_waits_until_the_primary_has_seen_the_settings(monkeypatch):
    paper, seen = database(settings="max_connections=60"), {"n1": ReplicaStatus(applied=checksum(""))}
    monkeypatch.setattr(databases, "sights", lambda *_: seen)
    with pytest.raises(VerbError, match="has not yet got the settings"):
        databases.lowers_limit(paper, "data", 0)
    seen["n1"] = ReplicaStatus(lowers=True, applied=checksum("max_connections=60"))
    assert databases.lowers_limit(paper, "data", 0)


@pytest.mark.parametrize(
    ("report", "words"),
    [
        (None, "has not reported"),
        (ReplicaStatus(), "has not reported"),
        (ReplicaStatus(applied=checksum("jit=on")), "has not reported"),
        (ReplicaStatus(applied=checksum(""), pending=("shared_buffers",)), "needs a restart for shared_buffers"),
        (ReplicaStatus(applied=checksum(""), lowers=True), "keeps a higher limit"),
    ],
)
def test_settings_count_as_in_force_only_after_a_current_report(monkeypatch, report, words):
    seen = {"n1": ReplicaStatus(applied=checksum(""))} | ({"n2": report} if report else {})
    monkeypatch.setattr(databases, "sights", lambda *_: seen)
    [(node, sentence)] = databases.not_in_force(database(), "data", ["n1", "n2"], 0).items()
    assert node == "n2" and words in sentence
    assert databases.not_in_force(database(), "data", ["n1"], 0) == {}


@pytest.mark.parametrize(("behind", "fails"), [("n1", True), ("n2", False)])
def test_a_restart_fails_if_the_primary_keeps_its_former_settings(monkeypatch, behind, fails):
    paper, good = database(), ReplicaStatus(applied=checksum(""))
    monkeypatch.setattr(databases, "sights", lambda *_: {"n1": good, "n2": good, behind: good._replace(lowers=True)})
    monkeypatch.setattr(databases.catching_up, "wait", lambda obstacle, *_: obstacle())
    work = Order(SimpleNamespace(warn=print), "data", 0).restart(paper, Configuration(paper.cib))
    report = work.proof(Run(paper, "crm", print))
    assert (bool(report.failures), bool(report.remaining)) == (fails, not fails)
    assert f"on {behind} keeps a higher limit" in (*report.failures, *report.remaining)[0]


def test_a_failed_start_ends_the_wait_for_a_standby_with_its_reason():
    paper = database(ALONE, None)
    inject.operation(paper.cib, "", inject.parse_spec("data_start_0@n2=1"), int(time.time()))
    paper.cib.find(".//nvpair[@name='fail-count-data#start_0']").set("value", "INFINITY")
    with pytest.raises(VerbError, match=r"does not start on n2: Simulated action result.*database reset"):
        databases.await_standby(paper, "data", "n2", 0)


def test_with_any_one_of_two_standbys_none_is_said_to_have_every_row():
    two = data(PAIR._replace(standbys=("n2", "n3"), slack=1))
    assert databases.rows(two, {})[1].state == "is one of 2 standbys that together have every committed row"
    assert progress(database(PAIR._replace(slack=1)).cib) == "behind"


def test_settings_are_merged():
    assert databases.changed_settings(data(settings="jit=on"), ["Work_Mem=8 MB"]) == "jit=on work_mem='8 MB'"
    assert databases.changed_settings(data(settings="jit=on"), [], ["JIT"]) == ""


def test_a_majority_does_not_trust_the_record_of_a_backup():
    text = databases.doubted(etree.tostring(database().cib, encoding="unicode"))
    assert databases.doubted(text) == text
    [value] = etree.fromstring(text).xpath("//nvpair[@name='data-copies']/@value")
    assert (replication_record.parse(value), value.split()[-1]) == (PAIR, replication_record.DOUBTFUL)
    for heard, informed in (("n3", False), ("n1", True)):
        assert rules.know("n2", PAIR, Notes(), {heard: Report()}, 3, doubtful=True).informed is informed


def test_copies_that_are_never_promoted_cause_no_warning():
    for stored, word, expected in ((PAIR, "witness", "current"), (ALONE, "reader", "follows")):
        paper = database(stored, word)
        assert progress(paper.cib) == expected
        assert "replica-behind" not in paper.findings()


def test_a_primary_is_said_to_take_writes_only_if_nothing_holds_them():
    paper = database()
    paper.set("n1", "data-held", "all connections are in use")
    [row, _] = databases.rows(databases.one(state_in(paper.cib), "data"), {})
    assert row.state == "takes no writes, because all connections are in use"
    assert f"n1 {row.state}" in paper.findings()["writes-suspended"]
    assert f"n1 {row.state}" in " ".join(paper.why("ip").split())


def test_a_promotion_that_still_replays_shows_its_progress():
    [row, _] = databases.rows(
        data(PAIR._replace(primary="n2", standbys=("n1",))), {"n1": ReplicaStatus(problem="9 are left")}
    )
    assert (row.state, row.problem) == ("is being promoted, and takes no writes yet", "9 are left")


@pytest.mark.parametrize(
    ("told", "lines"),
    [((None, None), []), ((None, True), ["is encrypted"]), ((True, False), ["is not encrypted"])],
)
def test_the_status_says_whether_replication_is_encrypted(told, lines):
    seen = {f"n{number}": ReplicaStatus(encrypted=each) for number, each in enumerate(told, 1)}
    assert [*describe("data", [], {}, databases.encryption(seen))][2:] == [f"  replication {each}" for each in lines]


def test_a_switchover_asks_before_it_ends_a_long_write(monkeypatch):
    paper, seen = database(), {"n1": ReplicaStatus(writing_s=1), "n2": ReplicaStatus(writing_s=99)}
    monkeypatch.setattr(databases, "sights", lambda *_: seen)
    assert [*Switchover("data").live_costs(paper.cib, paper)] == []
    seen["n1"] = ReplicaStatus(writing_s=40, writer="UPDATE of app in session 7")
    [cost] = Switchover("datas").live_costs(paper.cib, paper)
    assert "on n1 has had a write open for 40 s (UPDATE of app in session 7)" in cost.text
    assert cost.kind in Client.SHELL.kinds(Stance.ASKS) & Client.CONSOLE.kinds(Stance.ASKS)
    assert cost.kind not in Client.SHELL_IN_SCRIPT.tolerated


def test_no_restart_begins_with_settings_that_have_failed_their_trial(monkeypatch):
    paper = database()
    monkeypatch.setattr(databases, "sights", lambda *_: {"n2": ReplicaStatus(pending=("max_connections",))})
    paper.set("n2", "data-rejected", "jit")
    databases.check_settings(paper, "data")
    paper.set("n2", "data-rejected", "jit, max_connections")
    with pytest.raises(VerbError, match="would not start on n2 with max_connections"):
        databases.check_settings(paper, "data")
    with pytest.raises(VerbError, match="no standby could follow"):
        databases.changed_settings(data(), ["max_wal_senders=0"])


@pytest.mark.parametrize(
    ("parameter", "value", "name"),
    [("never_promoted", "n1,n2", "n1,n2"), ("delayed", "node2=1h", "node2"), ("never_synchronous", "N2", "N2")],
)
def test_a_role_for_no_node_is_refused_and_is_a_finding(parameter, value, name):
    paper, sentence = database(**{parameter: value}), f"{parameter} names {name!r}, which is no node"
    assert sentence in paper.findings()["unknown-copy"]
    found = problems.of_edit(Configuration(database().cib, paper.cib))
    assert [(each.kind, sentence in each.text) for each in found if each.code == "unknown-copy"] == [
        (Kind.MISTAKE, True)
    ]
    assert "unknown-copy" not in database(never_promoted="n2", delayed="n2=1h").findings()


def test_a_copy_that_breaks_a_condition_is_not_current_and_disks_and_events_are_findings():
    paper = database()
    for name, value in (("unsynced", "fsync=off"), ("disks", "/wal: No space left"), ("events", "app.nightly")):
        paper.set("n2", f"data-{name}", value)
    assert progress(paper.cib) == "follows"
    assert "n2 cannot write to /wal" in paper.findings()["database-disk"]
    assert "app.nightly" in paper.findings()["events-not-running"]
