"""ocf:vigil:Notify runs one command for each change of state. So does the alert that earlier imports use."""

import asyncio
import os
import subprocess
from dataclasses import dataclass
from pathlib import Path

import pytest

from agents.runner.core import Runner
from agents.runner.paths import SHIPPED_ALERTS, AgentPaths
from agents.types import AgentId, OcfCode, Operation, OperationResult


@dataclass
class Node:
    folder: Path

    def run(self, action: str, **more: str) -> OperationResult:
        values = {"file": f"{self.folder}/master", "checks": "web:0:fault web:1:5", "name": "V"}
        values |= {"notify": f"echo >> {self.folder}/told", **more}
        operation = Operation(AgentId.parse("ocf:vigil:Notify"), action, "n", values, timeout_ms=60_000)
        return asyncio.run(Runner(AgentPaths(rsctmp=self.folder)).run(operation))

    def told(self, action: str, *, master: bool, check: str = "1 0\n") -> list[str]:
        """Return the states and priorities that an action tells."""
        (self.folder / "master").unlink(missing_ok=True)
        if master:
            (self.folder / "master").touch()
        (self.folder / "Check-web").write_text(check)
        (self.folder / "told").write_text("")
        assert self.run(action).ok
        return [line.removeprefix("INSTANCE V ") for line in (self.folder / "told").read_text().splitlines()]


def test_each_change_is_told_once(tmp_path: Path) -> None:
    node = Node(tmp_path)
    assert node.told("start", master=False, check="") == []
    assert node.told("monitor", master=False) == ["BACKUP 100"]
    assert node.told("monitor", master=True) == ["MASTER 105"]
    assert node.told("monitor", master=True) == []
    assert node.told("monitor", master=False, check="0 0\n") == ["FAULT 100"]
    assert node.told("monitor", master=True) == ["BACKUP 105", "MASTER 105"]
    assert node.told("stop", master=False) == ["BACKUP 105", "STOP 105"]
    assert node.run("monitor").rc == OcfCode.NOT_RUNNING


def test_a_restart_on_the_master_tells_nothing(tmp_path: Path) -> None:
    node = Node(tmp_path)
    assert node.told("start", master=True) == ["BACKUP 100", "MASTER 105"]
    assert node.told("stop", master=True) == node.told("start", master=True) == []


def test_the_first_priority_has_only_the_weights_of_links(tmp_path: Path) -> None:
    for name in ("web", "link-eth1"):
        (tmp_path / f"Check-{name}").write_text("1 0\n")
    assert Node(tmp_path).run("start", checks="web:1:5 link-eth1:1:-20").ok
    assert (tmp_path / "told").read_text() == "INSTANCE V BACKUP 80\n"


def test_a_command_of_a_missing_user_does_not_run(tmp_path: Path) -> None:
    result = Node(tmp_path).run("start", checks="", notify_user="no-such-user")
    assert result.ok and "there is no user no-such-user" in result.stderr
    assert not (tmp_path / "told").exists()


@pytest.mark.parametrize("checks", ["web", "7", "web:2:fault", "web:0:", "web:0:x", "web:0:08"])
def test_invalid_checks_are_refused(tmp_path: Path, checks: str) -> None:
    result = Node(tmp_path).run("start", checks=checks)
    assert result.rc == OcfCode.NOT_CONFIGURED and f"checks has '{checks}'" in result.exit_reason


@pytest.mark.parametrize(
    ("task", "interval", "said"), [("start", 0, "up\n"), ("monitor", 0, "up\n"), ("monitor", 5000, "")]
)
def test_the_alert_ignores_the_first_result_of_a_recurring_monitor(task: str, interval: int, said: str) -> None:
    event = {"kind": "resource", "rc": 0, "target_rc": 0, "task": task, "interval": interval}
    variables = {"PATH": os.defpath, "started": "echo up"} | {f"CRM_alert_{key}": str(event[key]) for key in event}
    assert subprocess.check_output([SHIPPED_ALERTS / "script"], env=variables, text=True) == said
