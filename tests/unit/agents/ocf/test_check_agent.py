"""ocf:vigil:Check: a command's result as a node attribute, also when the command hangs."""

import asyncio
import os
import shutil
import signal
import subprocess
from dataclasses import dataclass
from itertools import groupby
from pathlib import Path

import pytest

from agents.runner.core import Runner
from agents.runner.paths import AgentPaths
from agents.types import AgentId, OcfCode, Operation, OperationResult
from crm.daemon.base.saved_state import SavedState

CHECK = AgentId.parse("ocf:vigil:Check")


@dataclass
class Node:
    """A script stands in for `attrd_updater` and records its arguments."""

    folder: Path

    def __post_init__(self) -> None:
        tool = self.folder / "attrd_updater"
        tool.write_text(f'#!/bin/sh\nshift 2\necho "$@" >> {self.folder}/told\n')
        tool.chmod(0o755)
        self.paths = AgentPaths(rsctmp=self.folder / "state", tools=self.folder, run_dir=self.folder)

    def run(self, action: str, command: str, interval_ms: int = 0, **parameters: str) -> OperationResult:
        operation = Operation(
            CHECK, action, "c", {"command": command, **parameters}, timeout_ms=20_000, interval_ms=interval_ms
        )
        return asyncio.run(Runner(self.paths).run(operation))

    @property
    def told(self) -> list[str]:
        """The changes of the attribute."""
        path = self.folder / "told"
        return [line for line, _ in groupby(path.read_text().splitlines())] if path.exists() else []


@pytest.fixture
def node(tmp_path: Path) -> Node:
    return Node(tmp_path)


def test_a_command_that_hangs_has_failed_and_the_check_goes_on(node: Node) -> None:
    hang = f"[ ! -e {node.folder}/hang ] || {{ sleep 1000 & wait; }}"
    assert node.run("start", hang, timeout="1", fall="2").ok
    (node.folder / "hang").touch()
    first = node.run("monitor", hang, timeout="1", fall="2")
    assert first.ok and "did not end within 1 s" in first.stderr and node.told == ["-U 1"]
    assert node.run("monitor", hang, timeout="1s", fall="2").ok
    assert node.told == ["-U 1", "-U 0"]
    (node.folder / "hang").unlink()
    assert node.run("monitor", hang, timeout="1").ok
    assert node.told[2:] == ["-U 1"]
    assert node.run("stop", hang).ok
    assert node.told[3:] == ["-D"]
    assert node.run("monitor", hang).rc == OcfCode.NOT_RUNNING


@pytest.mark.parametrize(("command", "limit", "hangs"), [("tail -f /dev/null", "1", True), ("exit 125", "16", False)])
def test_the_code_125_of_uutils_timeout_is_a_hang_only_at_the_limit(
    node: Node, command: str, limit: str, hangs: bool
) -> None:
    stand_in = node.folder / "timeout"
    stand_in.write_text(f'#!/bin/sh\ntouch "$0.used"\n{shutil.which("timeout")} "$@" || exit 125\n')
    stand_in.chmod(0o755)
    result = node.run("start", command, timeout=limit)
    assert result.ok and node.told == ["-U 0"] and stand_in.with_suffix(".used").exists()
    assert ("did not end within" in result.stderr) is hangs


def test_a_check_starts_while_its_command_hangs(node: Node) -> None:
    assert node.run("start", "sleep 1000", timeout="1").ok
    assert node.told == ["-U 0"]


def test_a_command_that_cannot_be_killed_is_not_started_again(node: Node) -> None:
    count = f"echo x >> {node.folder}/count"
    assert node.run("start", count).ok
    undead = subprocess.Popen(["sleep", "1000"], start_new_session=True)
    try:
        (node.folder / "state" / "Check-c.hangs").write_text(f"{undead.pid}\n")
        assert node.run("monitor", count).ok
        assert (node.told, (node.folder / "count").read_text()) == (["-U 1", "-U 0"], "x\n")
    finally:
        os.killpg(undead.pid, signal.SIGKILL)
        undead.wait()
    assert node.run("monitor", count).ok
    assert node.told[2:] == ["-U 1"]


@pytest.mark.parametrize("interval_ms", [0, 2000])
def test_a_result_that_the_cluster_has_forgotten_is_written_again(node: Node, interval_ms: int) -> None:
    assert node.run("start", "false").ok
    (node.folder / "told").unlink()
    assert node.run("monitor", "false", interval_ms).ok
    assert node.told == ["-U 0"]


@pytest.mark.parametrize(
    ("known", "told"), [({"check": "0"}, []), ({"check": "1"}, ["-U 0"]), ({"recheck": "0"}, ["-U 0"])]
)
def test_a_monitor_writes_unless_the_cluster_has_its_result(node: Node, known: dict[str, str], told: list[str]) -> None:
    assert node.run("start", "false").ok
    (node.folder / "told").unlink()
    SavedState(node.folder).attributes.save(known)
    assert node.run("monitor", "false", 2000).ok
    assert node.told == told


@pytest.mark.needs("pgrep")
def test_a_search_for_a_process_does_not_find_the_check(node: Node) -> None:
    assert node.run("start", f"pgrep -f no-such-service-{os.getpid()}").ok
    assert node.told == ["-U 0"]


def test_the_check_of_a_missing_user_has_failed(node: Node) -> None:
    assert "there is no user no-such-user" in node.run("start", "true", user="no-such-user").stderr
    assert node.told == ["-U 0"]


def test_an_invalid_time_limit_is_refused(node: Node) -> None:
    for wrong in ("0", "soon", "-1"):
        result = node.run("start", "true", timeout=wrong)
        assert result.rc == OcfCode.NOT_CONFIGURED and f"timeout is '{wrong}'" in result.exit_reason
