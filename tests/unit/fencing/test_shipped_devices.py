"""The shipped fence devices as processes: manual fencing, and a poison pill on a disk that no watcher reads."""

import asyncio
from pathlib import Path

import pytest

from agents.runner.core import Runner
from agents.runner.metadata import check_parameters, load
from agents.runner.paths import AgentPaths
from agents.types import AgentId, Operation, OperationResult
from fencing.poison.disk import Disk, create, update_slot
from fencing.poison.layout import Sign, Slot, State
from fencing.poison.times import Times


def run(agent: str, action: str, timeout_ms: int = 10_000, **parameters: str) -> OperationResult:
    operation = Operation(AgentId("stonith", "", agent), action, "device", parameters, timeout_ms=timeout_ms)
    return asyncio.run(Runner(AgentPaths()).run(operation))


@pytest.fixture
def disk(tmp_path: Path) -> str:
    path = str(tmp_path / "disk")
    with create(path, Times(watchdog_s=2, msgwait_s=4, allocate_s=0)) as made:
        made.allocate("n1")
    return path


@pytest.mark.parametrize("agent", ["meatware", "fence_vigil_sbd"])
def test_a_device_describes_what_it_can_do(agent: str) -> None:
    found = load(AgentId("stonith", "", agent))

    assert found.action_names == {"off", "reboot", "list", "monitor", "metadata"}
    assert check_parameters(found, {"hostlist": "n1"} if agent == "meatware" else {}) == []


def test_manual_fencing_without_an_answer_is_no_confirmation() -> None:
    result = run("meatware", "off", timeout_ms=1000, hostlist="n1 n2", plug="n1")

    assert not result.ok
    assert result.exit_reason.endswith(
        "nobody has said that n1 is off: make sure that it is, then run crm node clearstate n1"
    )


def test_manual_fencing_covers_the_nodes_of_its_list() -> None:
    assert run("meatware", "monitor", hostlist="n1 n2").ok
    assert run("meatware", "list", hostlist="n1,n2").stdout == "n1,n1\nn2,n2\n"
    assert "hostlist is empty" in run("meatware", "monitor").exit_reason


def test_a_pill_for_a_node_without_a_watcher_is_no_confirmation(disk: str) -> None:
    result = run("fence_vigil_sbd", "reboot", devices=disk, plug="n1")

    assert not result.ok
    assert "no watcher has ever run on n1" in result.exit_reason


def test_a_timeout_shorter_than_msgwait_is_reported_at_once(disk: str) -> None:
    with Disk(disk) as opened:
        update_slot(opened, 0, Slot("n1", Sign(State.WATCHING)))

    result = run("fence_vigil_sbd", "off", timeout_ms=3000, devices=disk, plug="n1")

    assert "msgwait is 4 s" in result.exit_reason
    assert "must be at least 5 s" in result.exit_reason


def test_the_list_of_nodes_comes_from_the_slots_on_the_disks(disk: str, tmp_path: Path) -> None:
    assert run("fence_vigil_sbd", "list", devices=disk).stdout == "n1,n1\n"
    assert run("fence_vigil_sbd", "monitor", devices=disk).ok
    missing = run("fence_vigil_sbd", "monitor", devices=f"{disk},{tmp_path}/none")
    assert "none cannot be opened: No such file or directory" in missing.exit_reason
