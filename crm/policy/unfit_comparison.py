"""Compares the nodes by the faults that concern one service (spec: Unfit nodes).

Theory of operation. Each fault has a `Weight`. The *burden* of a node is the list of its weights, heaviest first. A
fault that two nodes have adds the same to both. A service leaves only for a smaller burden, so unchanged faults never
send it back.
"""

from collections.abc import Collection
from enum import IntEnum

from crm.cib.records.node_faults import Fault
from crm.policy.model import Node
from crm.policy.unfit_services import Service


class Weight(IntEnum):
    DOUBT = 1
    """A silence that all nodes may hear."""
    FAR_CLIENTS = 2
    """Only this node lacks its gateway or a route. It may still serve local clients."""
    ALL_CLIENTS = 3
    """Only this node hears nobody on its network."""
    CERTAIN = 4


Burden = tuple[Weight, ...]


def weigh(fault: Fault) -> Weight:
    if not fault.inferred:
        return Weight.CERTAIN
    if not fault.own:
        return Weight.DOUBT
    return Weight.ALL_CLIENTS if fault.isolated else Weight.FAR_CLIENTS


def sum_up(service: Service, node: Node) -> Burden:
    """Return the burden of a node. Python compares two of them in the right order."""
    return tuple(sorted(map(weigh, service.present_faults(node)), reverse=True))


def is_better(service: Service, spare: Node, home: Node, reasons: Collection[Fault]) -> bool:
    """Return whether a spare has proven that it lacks one of `reasons`, and has no fault that speaks against it.

    Each fault of the spare must be one that `home` has too, or be lighter than one that costs all clients.
    """
    escaped = [each for each in reasons if spare.name in each.fit]
    if not escaped or sum_up(service, spare) >= sum_up(service, home):
        return False
    felt = (weigh(each) for each in escaped if service.suffers_from(each, home))
    fatal = max((each for each in felt if each >= Weight.ALL_CLIENTS), default=0)
    return all(
        weigh(each) < fatal or (not (each.inferred and each.own) and _has_too(service, home, each))
        for each in service.present_faults(spare)
    )


def find_drawback(service: Service, node: Node, home: Node) -> Fault | None:
    """Return a fault that makes a node worse than `home`, or might. None if they have all its faults in common."""
    has_more = sum_up(service, node) > sum_up(service, home)
    own = (each for each in service.present_faults(node) if each.own or not _has_too(service, home, each))
    return next(own, service.present_faults(node)[0] if has_more else None)


def _has_too(service: Service, home: Node, fault: Fault) -> bool:
    """Return whether a node has the fault of another one, or a worse one. The names of their devices may differ."""
    alike = (each for each in service.present_faults(home) if each.kind is fault.kind)
    return home.name not in fault.fit and any(weigh(each) >= weigh(fault) for each in alike)
