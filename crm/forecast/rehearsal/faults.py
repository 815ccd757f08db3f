"""List the possible faults: of one node, one resource, the tie-breaker, or the network between any two halves."""

from collections.abc import Iterator
from dataclasses import dataclass
from itertools import combinations
from typing import Final

from crm.policy.model import ClusterState, NodeKind, OpConfig, Primitive, Role

MAX_SPLITS: Final = 64
"""Maximum number of splits.

Their number doubles with each node. Larger clusters only get the splits that cut off one or two nodes.
"""
HALF_DEAD: Final = {
    "cable": "{} loses its cable, but not its second link",
    "disk": "the disks of {} fail",
    "hung-disk": "the disks of {} hang",
}
"""The kinds of faults after which a node keeps its heartbeats, with their words."""


@dataclass(frozen=True, slots=True, order=True)
class Fault:
    """One fault. `kind`: node, resource, tie-breaker, network, or one of `HALF_DEAD`.

    `what`: its name; for the network, the nodes of one half, separated by commas.
    """

    kind: str
    what: str
    node: str = ""
    interval_ms: int = 0

    def __str__(self) -> str:
        match self.kind:
            case "node":
                return f"node {self.what} dies"
            case "resource":
                return f"{self.what} fails on {self.node}"
            case "network":
                return f"{self.what.replace(',', ' and ')} cut off from the others"
        return HALF_DEAD.get(self.kind, "the tie-breaker is lost").format(self.what)


@dataclass(frozen=True, slots=True)
class Unwatched:
    """Resource whose failure the cluster would not notice."""

    resource: str


def of(state: ClusterState, *, tie_breaker: bool) -> tuple[list[Fault], list[Unwatched]]:
    """Return every single fault of an idle cluster, and the resources without a monitor."""
    nodes = sorted(node.name for node in state.nodes if node.connection is None and node.online)
    found = [Fault("node", name) for name in nodes]
    for node in state.nodes:
        if node.kind is NodeKind.REMOTE and node.online and isinstance(node.connection, Primitive):
            monitor = _monitor(node.connection)
            found.append(Fault("node", node.name, interval_ms=monitor.interval_ms if monitor else 0))
    if tie_breaker:
        found.append(Fault("tie-breaker", "tie-breaker"))
    found += [Fault("network", ",".join(half)) for half in _halves(nodes)]
    resources, unwatched = _resources(state)
    return [*found, *resources], unwatched


def _halves(nodes: list[str]) -> Iterator[tuple[str, ...]]:
    """Yield one half of each split.

    If both halves have the same size, only the one with the first node counts, because both are the same split.
    """
    largest = len(nodes) // 2
    if 2 ** (len(nodes) - 1) > MAX_SPLITS:
        largest = min(largest, 2)
    for size in range(1, largest + 1):
        for half in combinations(nodes, size):
            if 2 * size < len(nodes) or nodes[0] in half:
                yield half


def _resources(state: ClusterState) -> tuple[list[Fault], list[Unwatched]]:
    """Return the faults of the primitives.

    A clone has one for its first instance, and one for its first promoted instance.
    """
    faults: dict[tuple[str, Role], Fault] = {}
    unwatched: dict[str, Unwatched] = {}
    for rsc in state.all_resources:
        if (
            not isinstance(rsc, Primitive)
            or rsc.is_internal
            or rsc.removed
            or rsc.standard == "stonith"
            or not any(node.online for node in rsc.active_nodes)
        ):
            continue
        if not rsc.managed:
            continue
        monitor = _monitor(rsc)
        if monitor is None:
            unwatched.setdefault(rsc.config_id, Unwatched(rsc.config_id))
            continue
        key = (rsc.config_id, rsc.role if rsc.role is Role.PROMOTED else Role.STARTED)
        faults.setdefault(
            key,
            Fault(
                "resource",
                rsc.config_id if rsc.instance is None else rsc.id,
                rsc.active_nodes[0].name,
                monitor.interval_ms,
            ),
        )
    return list(faults.values()), list(unwatched.values())


def _monitor(rsc: Primitive) -> OpConfig | None:
    wanted = {"promoted", "master"} if rsc.role is Role.PROMOTED else {"started", "unpromoted", "slave", ""}
    recurring = [
        operation
        for operation in rsc.ops
        if operation.name == "monitor" and operation.interval_ms and operation.enabled
    ]
    matching = [operation for operation in recurring if (operation.xml.get("role") or "").lower() in wanted]
    return min(matching or recurring, key=lambda operation: operation.interval_ms, default=None)
