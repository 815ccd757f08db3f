"""Finds the service that a name means, where it serves, and what keeps it from a node."""

from dataclasses import dataclass

from lxml.etree import _Element

from crm.admin.verbs.constraints import moves
from crm.admin.verbs.problems import NOT_SO, VerbError
from crm.admin.verbs.resources import find
from crm.health.status import spare
from crm.policy import service_parts
from crm.policy.model import Bundle, Clone, ClusterState, Node, Primitive, Resource, Role
from crm.policy.replicas import copies, keepers
from crm.workflows.protect.service import services


@dataclass(frozen=True, slots=True)
class DrilledService:
    """A service. `promoted`: only its primary moves. `pieces`: its essential resources at the top level."""

    name: str
    promoted: bool
    pieces: tuple[str, ...]

    @classmethod
    def of(cls, state: ClusterState, name: str) -> DrilledService:
        """Return the service of a resource, a part or a unit. Raise VerbError if it has no spares by its nature."""
        owners = service_parts.owners(state.cib)
        top = find(state, _resource_of(state.cib, name)).outermost
        top = find(state, owners.get(top.id, top.id))
        clone = top.inner_clone if isinstance(top, Bundle) else top
        promoted = isinstance(clone, Clone) and clone.promotable
        if any(leaf.standard == "stonith" for leaf in top.leaves()):
            raise refusal(f"{top.id} is a fence device; expected a service. To check it:  crm fencing check")
        several = isinstance(top, Clone) or (isinstance(top, Bundle) and len(top.replicas) > 1)
        if (several and not promoted) or len(moves.active_on(top, promoted=True)) > 1:
            raise refusal(f"{top.id} serves on several nodes at once, so it has no failover to prove")
        return cls(top.id, promoted, (top.id, *(part for part, owner in owners.items() if owner == top.id)))

    def leaves(self, state: ClusterState) -> list[Primitive]:
        return [leaf for name in self.pieces for leaf in find(state, name).leaves()]

    def place(self, state: ClusterState) -> str:
        """Return the node on which all pieces serve; "" if there is none."""
        places = {_place(find(state, name)) for name in self.pieces}
        own = (data for name in self.pieces for data in copies.read(state, find(state, name)))
        is_held = any(keepers.blockade(data.name, data.primaries) for data in own)
        return places.pop() if len(places) == 1 and not is_held else ""

    def obstacle(self, state: ClusterState, node: Node) -> str:
        """Return why the cluster would not move the service to a node, if the status shows that at once."""
        if not node.online or node.unclean or node.shutdown:
            return f"{node.name} is not online"
        if node.standby:
            return f"{node.name} is in standby. To end that:  crm node online {node.name}"
        if node.maintenance:
            return f"{node.name} is in maintenance. To end that:  crm maintenance off {node.name}"
        found = (spare.obstacle(state, find(state, name), node) for name in self.pieces)
        return next((f"{reason}. {step}" for reason, step in filter(None, found)), "")


def refusal(text: str) -> VerbError:
    return VerbError(NOT_SO, text, subject="resource")


def _resource_of(cib: _Element, name: str) -> str:
    """Return the id of a resource. People also name the unit, as they do for `crm protect`."""
    if name in service_parts.tops(cib):
        return name
    return next((each.name for each in services(cib) if not {name, f"{name}.service"}.isdisjoint(each.units)), name)


def _place(top: Resource) -> str:
    promoted = moves.active_on(top, promoted=True)
    needed = _needed(top, has_primary=bool(promoted))
    if not all(each.active_nodes and not each.failed and each.changing is None for each in needed):
        return ""
    hosts = [each.container for each in top.replicas] if isinstance(top, Bundle) else needed
    nodes = set(promoted) or {node.name for each in hosts for node in each.active_nodes}
    return nodes.pop() if len(nodes) == 1 else ""


def _needed(top: Resource, *, has_primary: bool) -> list[Primitive]:
    """Return the primitives that have to run. Those behind a member that is stopped on purpose do not."""
    if has_primary or isinstance(top, Clone) or (isinstance(top, Bundle) and len(top.replicas) > 1):
        return [each for each in top.leaves() if each.role is Role.PROMOTED]
    found = []
    for each in top.leaves():
        if each.meta.get("target-role", "").lower() == "stopped":
            break
        found.append(each)
    return found
