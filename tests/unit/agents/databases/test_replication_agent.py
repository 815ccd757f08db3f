"""ocf:vigil:Replication with the answers of several versions. test_replicated_databases.py asks real servers."""

import asyncio
import random
import re
import time
from dataclasses import dataclass
from pathlib import Path

import pytest

from agents.common.formats import replication_lag
from agents.common.formats.replication_lag import ReplicationLag
from agents.runner.core import Runner
from agents.runner.paths import AgentPaths
from agents.types import AgentId, OcfCode, Operation, OperationResult

REPLICATION = AgentId.parse("ocf:vigil:Replication")
REDIS = "role:{}\r\nmaster_link_status:{}\r\nslave_repl_offset:500\r\nmaster_replid:1\r\nmaster_repl_offset:500\r\n"
SLAVE = """      Master_Log_File: bin.000002
  Read_Master_Log_Pos: 500
     Slave_IO_Running: Yes
Seconds_Behind_Master: {}
     Master_Server_Id: 1"""
LOG = "File: bin.000002\nPosition: 500"


@dataclass
class Node:
    """Scripts stand in for the tools. `attrd_updater` keeps each attribute in a file."""

    folder: Path

    def __post_init__(self) -> None:
        change = 'case $3 in -U) echo "$4" > $2 ;; -D) rm -f $2 ;; -Q) cat others ;; esac'
        self.write("attrd_updater", f"cd {self.folder}; {change}")
        self.write("crm_attribute", f'cd {self.folder}; echo "<nvpair name=\\"$6\\" value=\\"$8\\"/>" > $6')
        self.write("cibadmin", f"cat {self.folder}/db-copy-on-* || true")
        self.paths = AgentPaths(rsctmp=self.folder / "state", tools=self.folder, run_dir=self.folder)
        self.service = "redis"
        self.primary(source="1", offset=500)

    def write(self, name: str, script: str) -> None:
        (self.folder / name).write_text(f"#!/bin/sh\n{script}\n")
        (self.folder / name).chmod(0o755)

    def primary(self, source: str = "1", file: int = 0, offset: int = 0, problem: str = "", age_s: int = 0) -> None:
        record = ReplicationLag(int(time.time()) - age_s, not problem, source, file, offset, problem=problem)
        (self.folder / "others").write_text(f'name="measurement-db" host="far" value="{record.text()}"\n')

    def redis(self, answer: str) -> None:
        self.write("redis-cli", f"printf '{answer}'")

    def sql(self, read_only: str, statement: str, answer: str, error: str = "ERROR 1064 (42000)") -> None:
        """Let the server know one statement besides the question for its role."""
        self.service = "mariadb"
        cases = f"*read_only*) echo 'standby: {read_only}\nid: 1' ;; *'{statement}') echo '{answer}' ;;"
        self.write("mariadb", f"case \"$*\" in {cases} *) echo '{error}' >&2; exit 1 ;; esac")

    def run(self, action: str, **parameters: str) -> OperationResult:
        values = {"resource": "db", "service": self.service, **parameters}
        return asyncio.run(Runner(self.paths).run(Operation(REPLICATION, action, "d", values, timeout_ms=60_000)))

    def demoted(self, **parameters: str) -> str:
        """Return the verdict about the node `far` after the notification of a demotion."""
        values = {"resource": "db", "service": self.service, **parameters}
        meta = {"CRM_meta_notify_type": "post", "CRM_meta_notify_operation": "demote", "CRM_meta_timeout": "300"}
        operation = Operation(REPLICATION, "notify", "d", values, meta, timeout_ms=60_000)
        assert asyncio.run(Runner(self.paths).run(operation)).ok
        stored = self.folder / "db-copy-on-far"
        return re.sub(r" since=\d+", "", stored.read_text().split('"')[3]) if stored.exists() else ""

    def standby(self, applied: str | None, verdict: str = "current") -> None:
        """Describe the node `far`. None: it publishes nothing."""
        record = ReplicationLag(0, False, "1", applied=applied or "")
        (self.folder / "others").write_text("" if applied is None else f'host="far" value="{record.text()}"')
        if verdict:
            (self.folder / "db-copy-on-far").write_text(f'<nvpair name="db-copy-on-far" value="{verdict}"/>')

    def delay(self, action: str = "start") -> str | None:
        assert self.run(action).ok
        path = self.folder / "replication-db"
        return path.read_text().strip() if path.exists() else None

    def verdicts(self) -> dict[str, str]:
        """Return the stored verdicts after a monitor. This node is called `here`."""
        self.delay("monitor")
        found = {each.name.removeprefix("db-copy-on-"): each.read_text() for each in self.folder.glob("db-copy-on-*")}
        return {name if name == "far" else "here": text.split('"')[3].split()[0] for name, text in found.items()}

    @property
    def details(self) -> ReplicationLag:
        found = replication_lag.parse((self.folder / "measurement-db").read_text().strip())
        assert found is not None
        return found


@pytest.fixture
def node(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Node:
    monkeypatch.setenv("PATH", f"{tmp_path}:/usr/bin:/bin")
    made = Node(tmp_path)
    made.redis(REDIS.format("slave", "up"))
    return made


def test_a_replica_of_redis(node: Node) -> None:
    assert node.delay() == "0"
    node.redis(REDIS.format("slave", "down"))
    assert node.delay("monitor") == "disconnected"
    node.redis(REDIS.format("master", "down"))
    assert node.delay("monitor") is None and node.details.primary
    assert node.delay("stop") is None
    assert node.run("monitor").rc == OcfCode.NOT_RUNNING


def test_the_delay_is_the_time_since_the_standby_had_everything(node: Node) -> None:
    node.primary(offset=800)
    assert (node.delay(), node.details.lag_bytes) == ("behind", 300)
    node.primary(offset=500, age_s=100)
    assert node.delay("monitor") == "0"
    node.primary(offset=900)
    assert (node.delay("monitor"), node.details.lag_bytes) == ("600", 400)


def test_only_a_measurement_beside_a_primary_changes_the_verdict_of_a_standby(node: Node) -> None:
    node.delay()
    for offset, verdict in ((500, "current"), (800, "behind"), (500, "current")):
        node.primary(offset=offset)
        node.redis(REDIS.format("slave", "up"))
        assert node.verdicts() == {"here": verdict}
        node.redis(REDIS.format("slave", "down"))
        assert node.verdicts() == {"here": verdict}


def test_a_standby_that_has_never_followed_is_behind(node: Node) -> None:
    node.redis(REDIS.format("slave", "down"))
    assert (node.delay(), node.verdicts()) == ("disconnected", {"here": "behind"})


@pytest.mark.parametrize(
    ("connected", "source", "verdict"),
    [(1, "1", "current"), (1, "", "current"), (0, "1", "behind"), (1, None, "behind")],
    ids=["it follows", "it has just connected", "it has just left", "its node is off"],
)
def test_the_primary_judges_a_standby_that_gets_no_changes(
    node: Node, connected: int, source: str | None, verdict: str
) -> None:
    (node.folder / "db-copy-on-far").write_text('<nvpair name="db-copy-on-far" value="current"/>')
    record = f'host="far" value="{ReplicationLag(0, False, source or "").text()}"'
    (node.folder / "others").write_text("" if source is None else record)
    node.redis(REDIS.format("master", "") + f"connected_slaves:{connected}")
    assert (node.delay(), node.verdicts()) == (None, {"here": "current", "far": verdict})


@pytest.mark.parametrize(
    ("applied", "before", "after"),
    [
        ("1-0-500", "current", "current"),
        ("1-0-499", "current", "behind needs=1-0-500"),
        ("1-0-499", "", "behind needs=1-0-500"),
        ("2-0-900", "current", "behind needs=1-0-500"),
        (None, "current", "behind needs=1-0-500"),
        ("", "", ""),
    ],
    ids=["complete", "stalled", "never judged", "another stream", "silent", "0.6.0"],
)
def test_a_demotion_bars_a_standby_without_the_last_write(node: Node, applied: str, before: str, after: str) -> None:
    node.redis(REDIS.format("slave", "down"))
    node.standby(applied, before)
    assert node.demoted() == after
    assert not (node.folder / "measurement-db").exists()  # The meter has stopped before the demotion.


def test_a_demotion_bars_no_copy_of_a_cache(node: Node) -> None:
    node.standby("1-0-499")
    assert node.demoted(disposable="true") == "current"


@pytest.mark.parametrize(("applied", "verdict"), [("1-2-500", "current"), ("1-1-900", "behind needs=1-2-500")])
def test_a_demoted_mariadb_ends_with_its_own_log(node: Node, applied: str, verdict: str) -> None:
    node.sql("1", "SHOW MASTER STATUS", LOG)
    node.standby(applied)
    assert node.demoted() == verdict


def test_a_demoted_primary_that_has_just_stopped_answering_bars_all(node: Node) -> None:
    node.delay()
    node.standby("1-0-500")
    node.redis("BUSY")
    assert node.demoted() == "behind"
    node.delay("monitor")
    node.standby("1-0-500")
    assert node.demoted() == "current"


@pytest.mark.parametrize(("needs", "verdict"), [("1-0-500", "current"), ("1-0-501", "behind"), ("2-0-5", "behind")])
def test_a_standby_that_gets_the_last_write_later_needs_no_primary(node: Node, needs: str, verdict: str) -> None:
    node.delay()
    (stored,) = node.folder.glob("db-copy-on-*")
    stored.write_text(stored.read_text().replace("current", f"behind since=5 needs={needs}"))
    (node.folder / "others").write_text("")
    node.redis(REDIS.format("slave", "down"))
    assert node.verdicts() == {"here": verdict}


def test_a_verdict_that_cannot_be_stored_fails_no_monitor(node: Node) -> None:
    node.write("crm_attribute", "exit 1")
    assert (node.delay(), node.verdicts()) == ("0", {})


def test_an_attribute_that_the_cluster_has_lost_is_back_after_a_monitor(node: Node) -> None:
    assert node.delay() == "0"
    (node.folder / "replication-db").unlink()
    assert node.delay("monitor") == "0"


@pytest.mark.parametrize(
    ("seconds", "expected"), [("0", "0"), ("3", "10"), ("48", "60"), ("4000", "7200"), ("NULL", "disconnected")]
)
def test_the_delay_of_mariadb_is_rounded_up(node: Node, seconds: str, expected: str) -> None:
    node.sql("1", "SHOW SLAVE STATUS", SLAVE.format(seconds))
    assert node.delay() == expected


def test_mariadb_is_behind_although_it_has_applied_all_that_it_has_received(node: Node) -> None:
    node.sql("1", "SHOW SLAVE STATUS", SLAVE.format(0))
    node.primary(file=3, offset=40)
    assert node.delay() == "behind"


def test_mariadb_12_answers_with_words(node: Node) -> None:
    node.sql("ON", "SHOW SLAVE STATUS", SLAVE.format(0))
    assert node.delay() == "0"
    node.sql("OFF", "SHOW MASTER STATUS", LOG)
    assert (node.delay("monitor"), node.details.position) == (None, (2, 500))


def test_mysql_8_4_has_other_statements(node: Node) -> None:
    node.sql("1", "SHOW REPLICA STATUS", SLAVE.format(0).replace("Master", "Source").replace("Slave", "Replica"))
    assert node.delay() == "0"
    node.sql("0", "SHOW BINARY LOG STATUS", LOG)
    assert (node.delay("monitor"), node.details.position) == (None, (2, 500))


def test_a_question_that_fails_is_no_answer(node: Node) -> None:
    node.primary(source="", problem="no login")
    assert (node.delay(), node.details.problem) == ("unknown", "on far: no login")
    node.redis("NOAUTH Authentication required.")
    assert (node.delay("monitor"), node.details.problem) == ("unknown", "NOAUTH Authentication required.")
    node.sql("1", "nothing", "", error="ERROR 1227: you need SLAVE MONITOR")
    assert (node.delay("monitor"), node.details.problem) == ("unknown", "ERROR 1227: you need SLAVE MONITOR")


def test_a_standby_of_another_server_does_not_follow(node: Node) -> None:
    node.primary(source="2")
    assert node.delay() == "unknown"


def test_a_stored_state_counts_and_a_standby_answers_before_its_primary_has_measured(node: Node) -> None:
    (node.folder / "others").unlink()
    (node.folder / "state").mkdir()
    (node.folder / "state" / "Replication-d").write_text("0\n")
    assert node.delay("monitor") == "0"


def test_wrong_parameters_are_refused(node: Node) -> None:
    result = node.run("start", service="oracle")
    assert result.rc == OcfCode.NOT_CONFIGURED and "expected redis, mariadb or mysql" in result.exit_reason
    assert node.run("start", resource="").rc == OcfCode.NOT_CONFIGURED


def test_a_record_keeps_any_text_and_a_damaged_one_is_none_or_a_record() -> None:
    dice = random.Random(1)
    for _ in range(300):
        text = "".join(dice.choices("a1 &=%+\"'\n<é", k=dice.randrange(12)))
        record = ReplicationLag(dice.randrange(2**32), dice.random() < 0.5, text, 0, 7, dice.choice((None, 0, 9)), text)
        written = record.text()
        assert replication_lag.parse(written) == record and not set(written) & set(" \"'\n")
        assert isinstance(replication_lag.parse(written[: dice.randrange(len(written))] + text), ReplicationLag | None)
