"""Reads the faults of the nodes (`crm.cib.records.node_faults`), and finds the services that they concern."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from crm.cib.records import node_faults
from crm.cib.records.node_faults import OPTION, Fault
from crm.policy import service_parts
from crm.policy.model import Clone, ClusterState, Node, Resource
from crm.policy.values import truthy


@dataclass(frozen=True, slots=True, eq=False)
class Service:
    """A top-level resource with its essential parts, and the faults that concern them."""

    name: str
    tops: tuple[Resource, ...]
    faults: Mapping[Node, Sequence[Fault]]

    @property
    def leaves_unfit_nodes(self) -> bool:
        return any(truthy(leaf.meta.get(OPTION)) for top in self.tops for leaf in top.leaves())

    def present_faults(self, node: Node) -> list[Fault]:
        return [each for each in self.faults.get(node, ()) if each.is_active]

    def serves_on(self, node: Node) -> bool:
        return any(serves_on(top, node) for top in self.tops)

    def is_held_by(self, node: Node) -> bool:
        """Return whether it cannot serve elsewhere before something has stopped on a node."""
        leaves = [leaf for top in self.tops for leaf in top.leaves()]
        has_primary = any(leaf.promoted_on for leaf in leaves)
        is_stuck = any(node in leaf.active_nodes and (leaf.failed or leaf.changing) for leaf in leaves)
        return self.serves_on(node) or (is_stuck and not has_primary)

    def suffers_from(self, fault: Fault, node: Node) -> bool:
        """Return whether the fault has its data or its address, or one of its resources has failed beside it."""
        has_failed = any(leaf.failed and node in leaf.active_nodes for top in self.tops for leaf in top.leaves())
        return has_failed or any(top.id in fault.holders for top in self.tops)


def faults_of(state: ClusterState) -> dict[Node, list[Fault]]:
    """Return the faults of the members that have any."""
    members = (node for node in state.nodes if node.online and not node.unclean and not node.is_remote)
    return {node: found for node in members if (found := node_faults.read(node.attributes))}


def needing(state: ClusterState, faults: Mapping[Node, Sequence[Fault]]) -> list[Service]:
    """Return the services that need something faulty, whether they leave or not."""
    owners = service_parts.owners(state.cib)
    tops: dict[str, list[Resource]] = {}
    for top in state.resources:
        tops.setdefault(owners.get(top.id, top.id), []).append(top)
    needing: dict[str, dict[Node, list[Fault]]] = {}
    for node, own in faults.items():
        for fault in own:
            for name in dict.fromkeys(owners.get(each, each) for each in fault.users):
                needing.setdefault(name, {}).setdefault(node, []).append(fault)
    return [Service(name, tuple(tops[name]), found) for name, found in needing.items() if name in tops]


def serves_on(top: Resource, node: Node) -> bool:
    """Return whether a resource runs on a node. A standby does not serve."""
    return any(node in leaf.active_nodes and (not has_roles(top) or node in leaf.promoted_on) for leaf in top.leaves())


def has_roles(top: Resource) -> bool:
    return isinstance(top, Clone) and top.promotable


def can_move(top: Resource) -> bool:
    """Return False for a plain clone. The other nodes have their instances already."""
    return has_roles(top) or not isinstance(top, Clone)
