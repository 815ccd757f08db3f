"""Looks at the simulated machines: what runs on them, and whether they have come to rest."""

from collections import Counter
from collections.abc import Iterable
from typing import Final, NamedTuple

from lxml.etree import _Element

from crm.policy.values import base_name
from crm.simulator.cluster.box import PROMOTED, Box
from crm.simulator.cluster.crm import awaited_operations
from crm.simulator.cluster.world import ClusterWorld

STEP_MS: Final = 100
QUIET_MS: Final = 400
"""Time for which all daemons must be idle."""
LIMIT_MS: Final = 90_000
"""Time after which a busy cluster counts as stuck. By then, each member has tried to reach a dead remote machine."""


class Instance(NamedTuple):
    name: str
    node: str
    promoted: bool

    def __str__(self) -> str:
        return f"{self.name}{' promoted' if self.promoted else ''} on {self.node}"


def running(boxes: Iterable[Box]) -> Counter[Instance]:
    """Return what runs on these machines."""
    return Counter(
        Instance(base_name(name), box.name, role == PROMOTED) for box in boxes for name, role in box.running.items()
    )


def services(cib: _Element) -> dict[str, set[str]]:
    """Return each top-level resource with its primitives, except fence devices and connections."""
    found = {
        top.get("id", ""): {each.get("id", "") for each in top.iter("primitive") if each.get("provider") == "sim"}
        for top in cib.iterfind("configuration/resources/*")
    }
    return {name: parts for name, parts in found.items() if parts}


def members(world: ClusterWorld) -> list[Box]:
    """Return the machines whose crm runs."""
    return [box for box in world.boxes.values() if box.crm_up and box.node is not None]


def quorate(world: ClusterWorld) -> list[Box]:
    """Return the members that have quorum."""
    return [box for box in members(world) if box.node and box.node.controller.view and box.node.controller.view.quorate]


def side_of(world: ClusterWorld, box: Box) -> list[Box]:
    """Return the members that a member reaches, including itself."""
    return [other for other in members(world) if (box.node_id, other.node_id) not in world.network.cut]


def in_reach(world: ClusterWorld, side: Iterable[Box]) -> list[Box]:
    """Return these members, and the remote machines to which they are connected."""
    side = list(side)
    held = {name for box in side if box.node is not None for name in box.node.executing.core.active_resources()}
    return [*side, *(box for box in world.remotes.boxes.values() if box.name in held)]


def come_to_rest(world: ClusterWorld) -> bool:
    """Let time pass until all members are idle. Return False if they stay busy, as with fencing that cannot work."""
    began = busy_at = world.now
    while world.now - busy_at < QUIET_MS + world.cluster_swarm.messaging.watchdog_ms:
        if world.now - began > LIMIT_MS:
            return False
        world.run_for(STEP_MS)
        if any(_is_busy(world, box) for box in members(world)):
            busy_at = world.now
    return True


def _is_busy(world: ClusterWorld, box: Box) -> bool:
    assert box.node is not None
    controller = box.node.controller
    if controller.view is None or controller.view.group != {each.node_id for each in side_of(world, box)}:
        return True
    at_work = bool(awaited_operations(box.node)) or box.node.remotes.resuming
    return at_work or controller.busy or not controller.synced or bool(box.node.fencing.core.pending())


def listed(items: Iterable[object]) -> str:
    return ", ".join(sorted(map(str, items))) or "nothing"
