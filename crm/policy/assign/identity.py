"""Exchanges instances of a clone, so that running ones stay on their nodes.

Theory of operation. The instances are assigned one after the other. So it can happen that one instance is stopped on a
node, or moved away, while another one is to start there. Mostly, the cause is a cloned group, or a colocation that
keeps instances from the nodes that they were offered first. For everybody but the engine, the instances are the same.
So the result would be a useless restart, repeated by every transition. Here, the two instances exchange their nodes and
their planned roles. This never adds a move, and saves at least one.

The instances of a unique clone are different services. Two of them exchange their nodes only if both are to run, and
if nothing in the cluster tells them apart (`alike_unique_clones`).
"""

from collections.abc import Collection

from crm.policy.constraints.read import Constraints
from crm.policy.model import Assignment, Clone, ClusterState, Kind, Node, Primitive, Resource, Role


def keep_running_instances(state: ClusterState, assignment: Assignment, unique: Collection[Clone] = ()) -> None:
    """Keep running instances on their nodes. Each exchanges its node with the instance that was planned there.

    This concerns all anonymous clones, and the given `unique` ones.
    """
    for rsc in state.all_resources:
        if isinstance(rsc, Clone) and (not rsc.unique or rsc in unique) and rsc.outermost.kind is not Kind.BUNDLE:
            _keep(rsc, assignment)


def alike_unique_clones(state: ClusterState, constraints: Constraints) -> set[Clone]:
    """Return the unique clones whose instances are all allowed on the same nodes.

    A promotion score, a failure or a constraint may concern only one instance.
    """
    clones = {rsc for rsc in state.all_resources if isinstance(rsc, Clone) and rsc.unique and not rsc.promotable}
    if not clones:
        return clones
    named = [record.resource for record in constraints.locations.records]
    named += [rsc for each in constraints.colocations if each.explicit for rsc in (each.dependent, each.primary)]
    distinct = {rsc.top for rsc in named if rsc.parent is not None}
    return {
        clone
        for clone in clones - distinct
        if not any(leaf.failed or any(leaf.fail_counts.values()) for leaf in clone.leaves())
    }


def _keep(clone: Clone, assignment: Assignment) -> None:
    coming: dict[Node, list[Primitive]] = {}  # by node, the instance that is to run there but does not
    leaving: list[tuple[Node, list[Primitive]]] = []
    instances = assignment.children[clone.index]
    for instance in instances:
        leaves = instance.leaves()
        if clone.unique and any(assignment.node[leaf.index] is None for leaf in leaves):
            continue
        if not clone.unique and any(_is_bound(leaf, assignment) for leaf in leaves):
            _keep_free(instances, leaves, assignment)
        first = leaves[0]
        if _is_bound(first, assignment):
            continue
        node = assignment.node[first.index]
        if node is not None and node not in first.active_nodes:
            coming.setdefault(node, leaves)
        failed = any(leaf.failed for leaf in leaves)  # it stops anyway
        if len(first.active_nodes) == 1 and node is not first.active_nodes[0] and not failed:
            leaving.append((first.active_nodes[0], leaves))
    for node, leaves in leaving:
        others = coming.pop(node, None)
        if others is None or len(others) != len(leaves):
            continue
        place = assignment.node[leaves[0].index]
        for leaf, other in zip(leaves, others, strict=True):
            if _is_bound(leaf, assignment) or _is_bound(other, assignment):
                break  # The later members need this one, so they stay with it.
            _swap(assignment.node, leaf, other)
            _swap(assignment.next_role, leaf, other)
            _swap(assignment.assigned_score, leaf, other)
            if (leaf.index in assignment.nowhere) is not (other.index in assignment.nowhere):
                assignment.nowhere ^= {leaf.index, other.index}
        if place is not None and coming.get(place) is leaves:
            coming[place] = others


def _is_bound(leaf: Primitive, assignment: Assignment) -> bool:
    """Return whether a primitive has to stay on its node, because it is active and unmanaged."""
    return bool(leaf.active_nodes) and not assignment.managed[leaf.index]


def _keep_free(instances: list[Resource], unmanaged: list[Primitive], assignment: Assignment) -> None:
    """Start no other instance on a node where an unmanaged one runs. It would run there twice.

    The members before a blocked one cannot stop either.
    """
    blocked = [place for place, leaf in enumerate(unmanaged) if assignment.blocked[leaf.index] and leaf.active_nodes]
    taken = {
        (leaf.config_id, leaf.active_nodes[0])
        for place, leaf in enumerate(unmanaged)
        if len(leaf.active_nodes) == 1 and (not assignment.managed[leaf.index] or place < max(blocked, default=0))
    }
    for other in (leaf for instance in instances for leaf in instance.leaves() if leaf not in unmanaged):
        node = assignment.node[other.index]
        if node is not None and (other.config_id, node) in taken and node not in other.active_nodes:
            assignment.node[other.index] = None
            assignment.next_role[other.index] = Role.STOPPED
            assignment.nowhere.add(other.index)


def _swap[T](values: list[T], one: Primitive, other: Primitive) -> None:
    values[one.index], values[other.index] = values[other.index], values[one.index]
