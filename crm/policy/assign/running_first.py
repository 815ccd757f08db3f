"""Keeps running services from losing their capacity to others of the same priority (spec: Capacity of running
services).

Theory of operation. Resources that run are assigned before stopped ones, so that they keep their capacity. A clone or a
group counts as running if any part of it does. Its stopped parts can therefore take the capacity of a running service,
which takes it back in the next decision. If an assignment stops a service for lack of capacity, the engine assigns
once more. This time the capacity of each running service is reserved for it until its turn comes.

A resource with a higher priority is assigned first, and sees every node as empty. So it may take the node of a sticky
service although another one is free. Then the engine tries reservations against all priorities, and keeps the result if
that service stays and no resource is worse off.

The capacity of unmanaged services is reserved in each assignment. That prevents an overload, but it stops no service
to end an overload that exists already.
"""

from collections import Counter
from collections.abc import Iterable
from enum import Enum, auto

from crm.policy.assign import utilization
from crm.policy.model import Node, Primitive, Resource, Role
lazy from crm.policy.assign.state import Run


class Reserving(Enum):
    """From which resources the running services keep their capacity."""

    NOTHING = auto()
    AMONG_EQUALS = auto()
    FROM_ALL = auto()


def reserve_unmanaged(run: Run) -> None:
    """Take the capacity of the services that the cluster may not stop. No priority can make it free.

    Also note by how much the running services exceed the capacity of these nodes already.
    """
    for rsc in run.state.all_resources:
        if isinstance(rsc, Primitive) and not run.managed[rsc.index] and (node := run.current_node(rsc)) is not None:
            if node not in run.overload:
                needs = (Counter(each.utilization) for each in node.running if isinstance(each, Primitive))
                used = sum(needs, Counter[str]())
                run.overload[node] = used - Counter(run.capacity[node.index])
            utilization.reserve(run, rsc, node)


def reserve(run: Run, tops: Iterable[Resource]) -> None:
    """Take the capacity of the running services in these resources, if they may stay and are not assigned yet."""
    for leaf in (leaf for top in tops for leaf in top.leaves()):
        node = _home(run, leaf)
        if node is None or run.settled[leaf.index] or run.next_role[leaf.index] is Role.STOPPED:
            continue
        if leaf not in run.reserved and run.tables[leaf.index].get(node, -1) >= 0:
            utilization.reserve(run, leaf, node)


def stopped(run: Run) -> Counter[str]:
    """Return how many running instances each primitive loses. An instance that another one replaces does not count."""
    leaves = [rsc for rsc in run.state.all_resources if isinstance(rsc, Primitive)]
    before = Counter(leaf.config_id for leaf in leaves if _home(run, leaf) is not None)
    return before - Counter(leaf.config_id for leaf in leaves if run.node[leaf.index] is not None)


def pushed_aside(run: Run) -> list[Primitive]:
    """Return the healthy, sticky primitives that move because they may not stay."""
    leaves = (rsc for rsc in run.state.all_resources if isinstance(rsc, Primitive) and rsc.stickiness > 0)
    return [each for each in leaves if _moves(run, each) and run.tables[each.index].get(each.active_nodes[0], -1) < 0]


def spares(again: Run, run: Run, pushed: Iterable[Primitive]) -> bool:
    """Return whether a second assignment lets one of these primitives stay, at no cost for any other."""
    leaves = (rsc for rsc in run.state.all_resources if isinstance(rsc, Primitive))
    return any(not _moves(again, each) for each in pushed) and not any(_is_worse(again, run, each) for each in leaves)


def _is_worse(again: Run, run: Run, leaf: Primitive) -> bool:
    before, after = run.node[leaf.index], again.node[leaf.index]
    if before is None or after is None or again.next_role[leaf.index] is not run.next_role[leaf.index]:
        return before is not None
    if after is before or after is _home(run, leaf):
        return False
    return before is _home(run, leaf) or again.tables[leaf.index].get(after, 0) < run.tables[leaf.index].get(before, 0)


def _moves(run: Run, leaf: Primitive) -> bool:
    home = _home(run, leaf)
    return home is not None and run.node[leaf.index] not in (None, home)


def _home(run: Run, leaf: Primitive) -> Node | None:
    """Return the node on which a configured primitive runs without a failure, if the node may keep services."""
    if leaf.removed or leaf.failed or len(leaf.active_nodes) != 1:
        return None
    node = leaf.active_nodes[0]
    return node if run.available[node.index] else None
