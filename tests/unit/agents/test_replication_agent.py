"""ocf:vigil:Replication: a standby's delay as a node attribute, from answers of real databases."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from pathlib import Path

import pytest

from agents.paths import AgentPaths
from agents.runner import Runner
from agents.types import AgentId, OcfCode, Operation, OperationResult

REPLICATION = AgentId.parse("ocf:vigil:Replication")
REDIS = "# Replication\r\nrole:{role}\r\nmaster_host:n1\r\nmaster_link_status:{link}\r\nmaster_sync_in_progress:0\r\n"
MARIADB = """*************************** 1. row ***************************
standby: {standby}
*************************** 1. row ***************************
                Slave_IO_State: Waiting for master to send event
         Seconds_Behind_Master: {delay}
       Slave_SQL_Running_State: Slave has read all relay log"""


@dataclass
class Node:
    """Scripts stand in for the tools: the clients print `answer`, and `attrd_updater` records its arguments."""

    folder: Path

    def __post_init__(self) -> None:
        self.write("attrd_updater", f'echo "$2 $3 $4" >> {self.folder}/told')
        for client in ("redis-cli", "mariadb"):
            self.write(client, f"cat {self.folder}/answer")
        self.paths = AgentPaths(rsctmp=self.folder / "state", tools=self.folder)

    def write(self, name: str, script: str) -> None:
        (self.folder / name).write_text(f"#!/bin/sh\n{script}\n")
        (self.folder / name).chmod(0o755)

    def run(self, action: str, service: str, answer: str = "", **parameters: str) -> OperationResult:
        (self.folder / "answer").write_text(answer)
        values = {"resource": "db", "service": service, **parameters}
        return asyncio.run(Runner(self.paths).run(Operation(REPLICATION, action, "d", values, timeout_ms=20_000)))

    @property
    def told(self) -> list[str]:
        path = self.folder / "told"
        return [line.strip() for line in path.read_text().splitlines()] if path.exists() else []


@pytest.fixture
def node(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Node:
    monkeypatch.setenv("PATH", f"{tmp_path}:/usr/bin:/bin")
    return Node(tmp_path)


def test_a_replica_of_redis(node: Node) -> None:
    assert node.run("start", "redis", REDIS.format(role="slave", link="up")).ok
    for link in ("up", "down", "down"):
        assert node.run("monitor", "redis", REDIS.format(role="slave", link=link)).ok
    assert node.told == ["replication-db -U 0", "replication-db -U disconnected"]
    # A primary has no delay, and neither has a database that is stopped.
    assert node.run("monitor", "redis", REDIS.format(role="master", link="down")).ok
    assert node.run("monitor", "redis", "").ok
    assert node.told[2:] == ["replication-db -D"]
    assert node.run("stop", "redis").ok
    assert node.run("monitor", "redis").rc == OcfCode.NOT_RUNNING


def test_the_delay_of_mariadb_has_steps(node: Node) -> None:
    assert node.run("start", "mariadb", MARIADB.format(standby=1, delay=0)).ok
    for delay in ("3", "17", "59", "4000", "NULL"):
        assert node.run("monitor", "mariadb", MARIADB.format(standby=1, delay=delay)).ok
    assert [each.split()[-1] for each in node.told] == ["0", "10", "3600", "disconnected"]
    # A database that accepts changes is no standby, whatever it once replicated.
    assert node.run("monitor", "mariadb", MARIADB.format(standby=0, delay=5)).ok
    assert node.told[-1] == "replication-db -D"


def test_wrong_parameters_are_refused(node: Node) -> None:
    result = node.run("start", "oracle")
    assert result.rc == OcfCode.NOT_CONFIGURED and "expected redis, mariadb or mysql" in result.exit_reason
    assert node.run("start", "redis", resource="").rc == OcfCode.NOT_CONFIGURED
