"""Vigil's assumptions about `list` and `status` of fence agents. They are checked against the library that nearly all
agents use (Debian's fence-agents-common).

Source: FenceAgentAPI.md of ClusterLabs/fence-agents. The device is a file; everything else is the library's.
"""

import asyncio
from pathlib import Path

import pytest
from fence_room import Room, device

from agents.runner.core import Runner
from agents.runner.paths import AgentPaths
from agents.types import AgentId, Operation, OperationResult
from fencing.abilities import from_metadata
from fencing.core import STATUS_OFF, STATUS_ON, parse_list

LIBRARY = Path("/usr/share/fence/fencing.py")
AGENT = """#!/usr/bin/python3
import sys
sys.path.append("/usr/share/fence")
from fencing import *
STATE = {state!r}
def get(_, options): return open(STATE).read().strip()
def put(_, options): open(STATE, "w").write(options["--action"])
def plugs(_, options): return {{"7": ("n1", "on"), "8": ("n2", "off")}}
wanted = ["port", "no_login", "no_password"]
options = check_input(wanted, process_input(wanted))
show_docs(options, {{"shortdesc": "A file", "longdesc": "A file", "vendorurl": ""}})
sys.exit(fence_action(None, options, put, get, plugs))
"""

pytestmark = [pytest.mark.integration, pytest.mark.needs("/usr/share/fence/fencing.py", "fence_ipmilan")]


@pytest.fixture
def paths(tmp_path: Path) -> AgentPaths:
    (tmp_path / "state").write_text("on")
    agent = tmp_path / "fence_file"
    agent.write_text(AGENT.format(state=str(tmp_path / "state")))
    agent.chmod(0o755)
    return AgentPaths(fence_search=(tmp_path,))


async def _run(paths: AgentPaths, action: str) -> OperationResult:
    agent = AgentId("stonith", "", "fence_file")
    return await Runner(paths).run(Operation(agent, action, "file", {"plug": "8"}, timeout_ms=20_000))


def run(paths: AgentPaths, action: str) -> OperationResult:
    return asyncio.run(_run(paths, action))


def test_status_ends_with_0_for_on_and_2_for_off(paths: AgentPaths, tmp_path: Path) -> None:
    assert run(paths, "status").rc == STATUS_ON
    (tmp_path / "state").write_text("off")
    assert run(paths, "status").rc == STATUS_OFF


def test_list_names_plugs_and_their_aliases(paths: AgentPaths) -> None:
    for action in ("list", "list-status"):
        result = run(paths, action)
        assert result.ok, result.exit_reason
        assert {"7", "n1", "8", "n2"} <= parse_list(result.stdout)
        assert not {"on", "off"} & parse_list(result.stdout)


@pytest.mark.parametrize(("agent", "one"), [("fence_ipmilan", True), ("fence_powerman", False), ("fence_apc", False)])
def test_metadata_tell_which_agents_control_one_machine_only(agent: str, one: bool) -> None:
    """fence_ipmilan(8) has `--port-as-ip` and no `list`: it answers for its own machine, whatever the plug is."""
    operation = Operation(AgentId("stonith", "", agent), "metadata", "x", timeout_ms=60_000)
    abilities = from_metadata(asyncio.run(Runner().run(operation)).stdout)
    assert abilities is not None
    assert abilities.one_machine is one


def test_a_device_without_a_list_of_nodes_fences_by_the_agents_list(paths: AgentPaths, tmp_path: Path) -> None:
    found = device("file", "fence_file", pcmk_host_check="dynamic-list")
    answer = Room([found], paths=paths).fence("n2", "off")
    assert answer.confirmed, answer.text
    assert (tmp_path / "state").read_text() == "off"
    assert not Room([found], paths=paths).fence("n3", "off").confirmed
