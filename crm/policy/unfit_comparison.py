"""Compares the nodes by the faults that concern one service (spec: Unfit nodes).

Theory of operation. A certain fault weighs more than a silence that only one node hears, and that weighs more than a
silence that all may hear. The *burden* of a node is the list of its weights, heaviest first. A fault that two nodes
have adds the same to both. A service leaves only for a smaller burden, so unchanged faults never send it back.
"""

from __future__ import annotations

from collections.abc import Collection
from enum import IntEnum

from crm.cib.records.node_faults import Fault
from crm.policy.model import Node
from crm.policy.unfit_services import Service


class Weight(IntEnum):
    DOUBT = 1
    OWN_SILENCE = 2
    CERTAIN = 3


Burden = tuple[Weight, ...]


def weigh(fault: Fault) -> Weight:
    if not fault.inferred:
        return Weight.CERTAIN
    return Weight.OWN_SILENCE if fault.own else Weight.DOUBT


def sum_up(service: Service, node: Node) -> Burden:
    """Return the burden of a node. Python compares two of them in the right order."""
    return tuple(sorted(map(weigh, service.present_faults(node)), reverse=True))


def is_better(service: Service, spare: Node, home: Node, reasons: Collection[Fault]) -> bool:
    """Return whether a spare has proven that it lacks one of `reasons`, and has no fault that speaks against it.

    Each fault of the spare must be one that `home` has too, or be outweighed. A certain fault from which the service
    suffers outweighs a silence.
    """
    escaped = [each for each in reasons if spare.name in each.fit]
    if not escaped or sum_up(service, spare) >= sum_up(service, home):
        return False
    is_dead = any(not each.inferred and service.suffers_from(each, home) for each in escaped)
    return all(
        is_dead if each.inferred and each.own else (is_dead and each.inferred) or _has_too(service, home, each)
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
