"""What makes the keepers checkable: the invariant of the record, their log, and their clock."""

import ast
from pathlib import Path
from types import SimpleNamespace

import pytest

import agents
from agents.common.formats.replication_record import ReplicationRecord
from agents.keeper import decision_log, files, rules
from agents.keeper.clock import Clock
from agents.keeper.cluster import Breach, Cluster
from agents.keeper.facts import Copy, Notes, Position, Report
from agents.keeper.last_words import LastWords
from agents.keeper.rules import Knowledge

LAST = ReplicationRecord("db", 7, 3, "n1", ("n2",), True)
NEXT = LAST._replace(serial=4)
PROMOTED = NEXT._replace(primary="n2", standbys=())


@pytest.mark.parametrize(
    ("me", "last", "new"),
    [
        ("n1", None, ReplicationRecord("db", 7, 1, "n1", (), True)),
        ("n1", LAST, NEXT._replace(standbys=("n2", "n3"), slack=1)),
        ("n1", LAST, rules.begun_anew(LAST, 0)),
        ("n2", LAST, PROMOTED),
        ("n2", PROMOTED, rules.given_back(PROMOTED, LAST)),
        ("n3", LAST, ReplicationRecord("other", 8, 1, "n3", (), True)),
    ],
)
def test_the_steps_of_the_rules_keep_the_invariant(me, last, new):
    assert rules.breach(me, last, new) == ""


@pytest.mark.parametrize(
    ("me", "new", "why"),
    [
        ("n1", LAST._replace(standbys=()), "not later"),
        ("n1", NEXT._replace(era=6, standbys=()), "not later"),
        ("n1", NEXT._replace(standbys=("n1",)), "twice"),
        ("n1", NEXT._replace(slack=2), "slack"),
        ("n1", NEXT._replace(era=8), "an era"),
        ("n1", PROMOTED, "hands a primary"),
        ("n2", PROMOTED._replace(standbys=("n1",)), "only this node"),
        ("n2", NEXT, "only this node"),
        ("n3", PROMOTED._replace(primary="n3"), "not entitled"),
    ],
)
def test_a_record_that_breaks_the_invariant_never_reaches_the_cluster(me, new, why):
    calls = []
    cluster = Cluster(SimpleNamespace(node=me, instance="db"), SimpleNamespace(call=calls.append))
    with pytest.raises(Breach, match=why):
        cluster.succeed(LAST, new, None)
    assert not calls


def test_a_decision_names_the_record_the_own_copy_and_the_others():
    known = Knowledge(LAST, Position(1, 40), True, True, None, frozenset())
    reports = {"n1": Report(running=True, broken=True), "n2": Report(running=True), "n3": Report()}
    assert decision_log.of_copy(
        "n2", known, Notes(era=7), Copy("db", Position(1, 50), 60, unreplayed=True), reports
    ) == (
        f"the record is {LAST.text()}, informed, agreed; the floor is 1:40; "
        "this copy of era 7 is at 1:50, received 60, ready, unreplayed; n1 is running, broken; n3 is stopped"
    )


def test_a_loop_of_symbolic_links_is_an_error_of_the_file(tmp_path):
    (tmp_path / "conf").symlink_to("conf")
    with pytest.raises(OSError, match="Too many levels of symbolic links"):
        files.write(tmp_path / "conf" / "pg_hba.conf", "")


def test_decisions_do_not_hide_the_last_error_of_a_server(tmp_path):
    log = tmp_path / "log"
    log.write_text("FATAL: no room\n")
    for _ in range(10):
        files.log(log, f"{files.DECIDED}n1 is failed", Clock())
    assert files.last_lines(log) == ["FATAL: no room"]


def test_an_error_that_the_server_has_outlived_is_none_of_its_last_words(tmp_path):
    log = tmp_path / "log"
    words = LastWords(log)
    assert words.lines() == []
    log.write_text("FATAL: an old timeout\n")
    words.forget(words.place())
    assert words.lines() == []
    log.write_text("FATAL: an old timeout\nPANIC: no room\n")
    assert words.lines() == ["PANIC: no room"]
    log.write_text("PANIC: rotated\n")
    assert words.lines() == ["PANIC: rotated"]


WITH_OWN_TIME = {
    "keeper/clock.py": "is the clock",
    "keeper/actions.py": "runs in the agent",
    "storage/mirror/files_step.py": "runs for a command",
    "storage/mirror/inventory.py": "runs for a wizard",
    "storage/mirror/embedded_databases.py": "waits only for a wizard",
    "storage/mirror/trash.py": "writes and reads dates, and gets the time from the keeper",
    "storage/mirror/local_edits.py": "asks the kernel when it has booted",
    "storage/mirror/tree.py": "lets its cache of user names expire",
}


def test_no_keeper_has_a_time_besides_its_clock():
    top = Path(agents.__file__).parent
    folders = ("keeper", "databases/postgresql", "databases/mariadb", "storage/mirror", "storage/mirror/databases")
    files = {path for each in folders for path in (top / each).glob("*.py")}
    assert {top / each for each in WITH_OWN_TIME} < files
    for path in files - {top / each for each in WITH_OWN_TIME}:
        nodes = list(ast.walk(ast.parse(path.read_text())))
        imported = {alias.name for each in nodes if isinstance(each, ast.Import) for alias in each.names}
        imported |= {each.module for each in nodes if isinstance(each, ast.ImportFrom)}
        assert imported.isdisjoint({"time", "datetime"}), path
