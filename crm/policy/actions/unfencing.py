"""Orders unfencing before the resources that require it (spec: Unfencing).

Unfencing gives a node access to shared storage again. That undoes a fencing by a storage device. So the engine
without quorum unfences no node: the part with quorum may have cut it off, and may run its services.
"""

from crm.policy.actions.model import BLOCK, ORD, RUNNABLE, THENREQ, Action
from crm.policy.actions.plan import Plan
from crm.policy.model import Needs, Node, Primitive, Resource


def applies_to(plan: Plan, rsc: Resource) -> bool:
    """Return whether a resource requires unfencing. Every fence device does if the cluster uses unfencing."""
    if rsc.needs is Needs.UNFENCING:
        return True
    return plan.state.unfencing_in_use and isinstance(rsc, Primitive) and rsc.standard.lower() == "stonith"


def order_start(plan: Plan, rsc: Primitive, node: Node | None, start: Action) -> None:
    _order(plan, rsc, node, start, THENREQ)


def order_probe(plan: Plan, rsc: Primitive, node: Node, probe: Action) -> None:
    """Order a probe after the first unfencing of its node.

    It does not wait for a later one. That unfencing waits for the stops on the node, and these may need the probe.
    """
    if never_unfenced(node):
        _order(plan, rsc, node, probe, ORD)


def _order(plan: Plan, rsc: Primitive, node: Node | None, action: Action, bits: int) -> None:
    if node is None or not plan.state.unfencing_in_use or not applies_to(plan, rsc):
        return
    unfence = plan.fence_op(node, "on", optional=True, reason=None)
    if never_unfenced(node) and not plan.may_unfence:
        unfence.flags &= ~RUNNABLE
        bits |= 0 if _goes_ahead(plan, rsc, node, action) else BLOCK
    plan.relate(unfence, action, bits)
    if never_unfenced(node) and plan.clean(node) and not plan.shutdown[node.index]:
        require(plan, node, f"required by {rsc.id} {action.task}")


def _goes_ahead(plan: Plan, rsc: Primitive, node: Node, action: Action) -> bool:
    """Return whether a probe or a start does not wait for an unfencing that cannot happen.

    A service that may run unseen has to be found, so that it can stop. A blocked start would stop a healthy service.
    """
    if action.task == "monitor" and rsc.config_id in plan.state.unseen.get(node, ()):
        return True
    return node in rsc.active_nodes and not plan.failed[rsc.index]


def never_unfenced(node: Node) -> bool:
    return node.attributes.get("#node-unfenced", "0") == "0"


def require(plan: Plan, node: Node, reason: str) -> None:
    """Require the unfencing of a node, unless it has to wait for quorum."""
    if plan.may_unfence:
        plan.fence_op(node, "on", optional=False, reason=reason)


def note_unfenceable(plan: Plan, rsc: Primitive, node: Node) -> None:
    """Report that a resource cannot be unfenced on a node. This has no other effect."""
    plan.problems.append(f"{rsc.id} cannot be unfenced on {node.name}")


def device_changed(plan: Plan, rsc: Primitive, node: Node, reason: str) -> None:
    """Require unfencing of nodes with a fence device whose definition has changed.

    An unfencing restarts the services of its node. So the engine leaves it out if only other devices unfence.
    It also leaves it out for an unmanaged device. That one does not restart, so every decision would unfence again.
    """
    if not plan.state.unfencing_in_use or rsc.standard.lower() != "stonith":
        return
    if not plan.managed[rsc.index] or rsc not in (plan.unfencing_devices() or (rsc,)):
        return
    if plan.clean(node) and not plan.shutdown[node.index]:
        require(plan, node, reason)
