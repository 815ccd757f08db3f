"""Keeps running services from losing their capacity to others of the same priority (spec: Capacity of running
services).

Theory of operation. Resources that run are assigned before stopped ones, so that they keep their capacity. A clone or a
group counts as running if any part of it does. Its stopped parts can therefore take the capacity of a running service,
which takes it back in the next decision. If an assignment stops a service for lack of capacity, the engine assigns
once more. This time the capacity of each running service is reserved for it until its turn comes.

The capacity of unmanaged services is reserved in each assignment. That prevents an overload, but it stops no service
to end an overload that exists already.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from typing import TYPE_CHECKING

from crm.policy.assign import utilization
from crm.policy.model import Node, Primitive, Resource, Role

if TYPE_CHECKING:
    from crm.policy.assign.state import Run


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


def _home(run: Run, leaf: Primitive) -> Node | None:
    """Return the node on which a configured primitive runs without a failure, if the node may keep services."""
    if leaf.removed or leaf.failed or len(leaf.active_nodes) != 1:
        return None
    node = leaf.active_nodes[0]
    return node if run.available[node.index] else None
