"""Storage fencing beside a power device: Debian's `fence_scsi` and `fence_mpath` against a disk with reservations,
emulated by our stand-ins for the commands that they use.
"""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest
from fence_endpoints import Plugs, loop_device, snmp_switch
from fence_room import Room, device

from agents.runner.paths import SHIPPED_FENCE, AgentPaths
from fencing.topology import Level

pytestmark = pytest.mark.needs("root", "loop devices", "fence_scsi", "snmpd")

HELPERS = SHIPPED_FENCE.parent / "helpers"
AGENTS = {
    "fence_scsi": {
        "pcmk_host_list": "n1,n2",
        **{f"{tool}_path": str(HELPERS / tool) for tool in ("sg_persist", "sg_turs")},
    },
    "fence_mpath": {"pcmk_host_map": "n1:1;n2:2", "mpathpersist_path": str(HELPERS / "mpathpersist")},
}
OWN_RUN = """#!/bin/sh
# Each node has a /run of its own; the agent keeps its key there.
mkdir -p {folder}/"$VIGIL_SCSI_INITIATOR"
exec unshare --mount sh -c 'mount --bind "$0" /run && exec /usr/sbin/{agent} "$@"' {folder}/"$VIGIL_SCSI_INITIATOR" "$@"
"""


@pytest.fixture
def disk(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[str]:
    """Provide a disk that both nodes share, and the data for `corosync-cmapctl`."""
    monkeypatch.setenv("VIGIL_SCSI_STATE", str(tmp_path / "reservations"))
    monkeypatch.setenv("VIGIL_RUN_DIR", str(tmp_path))
    nodes = [{"id": 1, "name": "n1"}, {"id": 2, "name": "n2"}]
    (tmp_path / "resolved.json").write_text(json.dumps({"cluster": {"name": "web"}, "nodes": nodes}))
    with loop_device() as path:
        yield path


@pytest.fixture
def paths(tmp_path: Path) -> AgentPaths:
    agents = tmp_path / "agents"
    agents.mkdir()
    for agent in AGENTS:
        (agents / agent).write_text(OWN_RUN.format(folder=tmp_path / "run", agent=agent))
        (agents / agent).chmod(0o755)
    return AgentPaths(fence_search=(agents, *AgentPaths().fence_search), run_dir=tmp_path)


@pytest.mark.parametrize("agent", AGENTS)
def test_each_node_unfences_itself_and_loses_the_disk_before_its_power(
    agent: str, disk: str, paths: AgentPaths, tmp_path: Path
) -> None:
    plugs = Plugs(tmp_path / "plugs", "n1", "n2")

    def keys() -> dict[str, int]:
        """Return the registered key of each node."""
        (state,) = (tmp_path / "reservations").iterdir()
        found: dict[str, int] = json.loads(state.read_text())["keys"]
        return found

    with snmp_switch(plugs, {1: "n1", 2: "n2"}) as access:
        storage = device("scsi", agent, devices=disk, **AGENTS[agent])
        power = device("strip", "fence_apc_snmp", pcmk_host_map="n1:1;n2:2", **access)
        room = Room([storage, power], [Level(1, ("scsi", "strip"), pattern="n[12]")], paths)

        for node in ("n1", "n2"):
            answer = room.fence(node, "on")
            assert answer.confirmed, (answer.text, room.results)
        registered = keys()
        assert registered.keys() == {"n1", "n2"}
        assert registered["n1"] != registered["n2"]
        assert plugs.journal == [], "unfencing does not use the power device"

        answer = room.fence("n2")
        assert answer.confirmed, (answer.text, room.results)

    assert keys() == {"n1": registered["n1"]}
    assert plugs.journal == ["off n2", "on n2"]
    fencing = [(name, action) for name, action, _ in room.results[2:]]
    assert fencing == [("scsi", "off"), ("strip", "off"), ("strip", "on")]


@pytest.mark.parametrize("agent", AGENTS)
def test_a_node_that_is_cut_off_can_be_cut_off_again(agent: str, disk: str, paths: AgentPaths) -> None:
    """The cluster repeats such a fencing after it has unfenced another node."""
    room = Room([device("scsi", agent, devices=disk, **AGENTS[agent])], [], paths)
    for node, action in [("n1", "on"), ("n2", "on"), ("n2", "off"), ("n1", "on"), ("n2", "off")]:
        answer = room.fence(node, action)
        assert answer.confirmed, (answer.text, room.results)
    assert [action for _, action, _ in room.results if action != "status"] == ["on", "on", "off", "on", "off"]
