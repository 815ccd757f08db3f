"""Records the nodes on which resources are active.

Theory of operation. `add_active_node` adds a node to the active nodes of a resource and its ancestors. It adds the
resource to the node's running primitives, and to its sum of priorities. An unmanaged resource gets a score that keeps
it there. If a resource is active on several nodes, its `multiple-active` option may require that it is banned or
blocked at once. The plan does everything else.

Spec: Sums of priorities; Active nodes.
"""

from collections.abc import Sequence

from crm.policy.history.bans import add_score, replace_by_ban
from crm.policy.history.fencing import container_of
from crm.policy.model import (
    INFINITY,
    Cause,
    Clone,
    ClusterState,
    Kind,
    MultipleActive,
    Needs,
    Node,
    Primitive,
    Resource,
    Role,
)


def needs_fencing(rsc: Resource) -> bool:
    return rsc.needs is Needs.FENCING or rsc.needs is Needs.UNFENCING


def current_node(rsc: Resource) -> Node | None:
    """Return the node on which a resource is active. If there are several, one of them counts (spec: Current node)."""
    active = rsc.active_nodes
    if not active:
        return None
    if isinstance(rsc, Primitive) and rsc.partial_migration_source in active:
        return rsc.partial_migration_source
    if len(active) == 1 or needs_fencing(rsc):
        return active[0]
    return next((node for node in active if node.online and not node.unclean), active[0])


def add_active_node(state: ClusterState, rsc: Resource, node: Node, failed: bool = False) -> None:
    """Record that a resource is active on a node. `failed`: it counts as active only because of a failed operation."""
    if node in rsc.active_nodes:
        return
    rsc.active_nodes.append(node)
    if isinstance(rsc, Primitive):
        node.running.append(rsc)
        if not failed:
            _add_priority(rsc, node)
        _note_maintenance(rsc, node)
    if not rsc.managed:
        if isinstance(rsc, Primitive):
            add_score(state, rsc, node, INFINITY, Cause("unmanaged", rsc.id, "stays where it is"))
        parent = rsc.parent
        while parent is not None:
            parent.active_nodes.append(
                node
            )  # once for each such member, so instances with more of them are placed later
            parent = parent.parent
        return
    # The instances of a deleted clone are no double start.
    if isinstance(rsc, Primitive) and not rsc.is_deleted and _is_multiply_active(rsc):
        _apply_policy(state, rsc)
    if rsc.parent is not None:
        add_active_node(state, rsc.parent, node, failed)


def _note_maintenance(rsc: Primitive, node: Node) -> None:
    """Leave a resource alone that is active on a node in maintenance. A deleted one still stops on its other nodes."""
    if node.maintenance:
        if rsc.is_deleted and (rsc.managed or rsc.spared_on):
            rsc.spared_on += (node,)
        rsc.managed, rsc.maintenance = False, True
    if 0 < len(rsc.spared_on) < len(rsc.active_nodes):
        rsc.managed, rsc.maintenance = True, False


def _add_priority(rsc: Primitive, node: Node) -> None:
    if rsc.priority == 0:
        return
    amount = rsc.priority + (1 if rsc.role is Role.PROMOTED else 0)
    node.priority += amount
    container = container_of(node)
    if container is not None:
        for host in container.active_nodes:
            host.priority += amount


def _is_multiply_active(rsc: Primitive) -> bool:
    """Return whether a resource is active on several nodes. The two ends of a live migration count as one."""
    if set(rsc.active_nodes) == {rsc.partial_migration_source, rsc.partial_migration_target}:
        return False
    if needs_fencing(rsc):
        return len(rsc.active_nodes) > 1
    return sum(1 for node in rsc.active_nodes if node.online and not node.unclean) > 1


def to_keep_stopped(state: ClusterState) -> list[str]:
    """Return the ids of the primitives that `multiple-active=stop_only` stops. Their ban ends with these stops."""
    return [
        rsc.id
        for rsc in state.all_resources
        if isinstance(rsc, Primitive) and rsc.multiple_active is MultipleActive.STOP_ONLY
        if rsc.managed and _is_multiply_active(rsc) and _needs_disabling(rsc)
    ]


def double_runs(state: ClusterState) -> dict[str, list[str]]:
    """Return the top-level resources that run on several nodes, or have several primaries, with these nodes.

    This is for people, so it leaves out what only may be active: on a lost node, or after a failed operation.
    """
    found: dict[str, set[str]] = {}
    for rsc in state.all_resources:
        nodes: set[str] = set()
        if isinstance(rsc, Clone) and rsc.promotable and rsc.promoted_max == 1:
            nodes = {name for leaf in rsc.leaves() for name in _proven(state, leaf, leaf.promoted_on)}
        elif isinstance(rsc, Primitive) and _is_multiply_active(rsc) and _is_one_of_a_kind(rsc):
            nodes = set() if rsc.is_deleted else _proven(state, rsc, rsc.active_nodes)
        if len(nodes) > 1:
            found.setdefault(rsc.outermost.id, set()).update(nodes)
    return {name: sorted(nodes) for name, nodes in found.items()}


def _proven(state: ClusterState, rsc: Primitive, nodes: Sequence[Node]) -> set[str]:
    if not nodes or rsc.pending_operation is not None:
        return set()
    failed = {each.node for each in state.failed_ops if each.resource is rsc} if rsc.failed else ()
    return {node.name for node in nodes if node.online and not node.unclean and node not in failed}


def _is_one_of_a_kind(rsc: Primitive) -> bool:
    """Return whether a primitive that is active on several nodes was started twice, and must not be.

    A failed live migration is no double start. Neither is a fence device or a connection that both sides of a split
    have started.
    """
    return not (rsc.is_connection or rsc.standard.lower() == "stonith" or (rsc.allow_migrate and rsc.failed))


def _needs_disabling(rsc: Primitive) -> bool:
    """Return whether a primitive needs a new target role to stay stopped after `stop_only`.

    An instance of a clone has no target role of its own.
    """
    if not _is_one_of_a_kind(rsc):
        return False
    disabled = rsc.meta.get("target-role", "").lower() == "stopped"
    return not (disabled or rsc.removed or rsc.is_internal) and rsc.outermost.kind < Kind.CLONE


def _apply_policy(state: ClusterState, rsc: Primitive) -> None:
    if rsc.multiple_active is MultipleActive.STOP_ONLY:
        replace_by_ban(state, rsc, Cause("multiple-active", rsc.id, "active on several nodes"))
    elif rsc.multiple_active is MultipleActive.BLOCK:
        _block(rsc)
        parent = rsc.parent
        if (
            parent is not None
            and parent.kind in (Kind.GROUP, Kind.BUNDLE)
            and parent.multiple_active is MultipleActive.BLOCK
        ):
            for child in parent.children:
                _block(child)


def _block(rsc: Resource) -> None:
    rsc.managed = False
    rsc.blocked = True
