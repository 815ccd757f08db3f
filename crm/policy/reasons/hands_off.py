"""Describes why the cluster leaves a resource alone: it is unmanaged, in maintenance, or blocked."""

from crm.policy.model import ClusterState, Primitive, Resource, Role
from crm.policy.reasons.facts import lineage, where_set
from crm.policy.reasons.outcomes import outcome
from crm.policy.values import truthy


def why_hands_off(state: ClusterState, leaf: Primitive, subject: str = "it", *, with_command: bool = True) -> str:
    """Return why the cluster leaves a primitive alone. Settings by a person are named before failures."""
    if state.options.maintenance_mode:
        return "the cluster is in maintenance mode (cluster option maintenance-mode)"
    for node in leaf.active_nodes:
        if node.maintenance:
            return f"{node.name} is in maintenance mode"
    if setting := own_setting(state, leaf):
        return setting
    if service := needs_connection(state, leaf):
        why = why_hands_off(state, service, service.id, with_command=with_command)
        return f"{subject} was removed, but it is needed to stop {service.id} later, and {why}"
    if leaf.blocked:
        return f"{subject} is blocked{_failures(state, leaf, with_command)}"
    if state.options.fencing_enabled and not state.has_fence_device:
        return "fencing is enabled, and there is no fence device"
    return f"{subject} is unmanaged"


def needs_connection(state: ClusterState, leaf: Resource) -> Primitive | None:
    """Return an unmanaged service for which the cluster keeps this removed connection (`history.removed_remotes`)."""
    node = leaf.remote_node if isinstance(leaf, Primitive) and leaf.removed else None
    if node is None or node not in state.spared_remotes:
        return None
    return next((each for each in node.running if isinstance(each, Primitive) and not each.managed), None)


def own_setting(state: ClusterState, leaf: Primitive) -> str:
    """Return the meta-attribute that takes a primitive out of the cluster's care, in words; "" if there is none."""
    if leaf.managed:  # its own is-managed=true overrides that of its group or clone
        return ""
    for each in lineage(leaf):
        if truthy(each.meta.get("maintenance")):
            return f"{each.id} is in maintenance mode (meta-attribute maintenance{_place(state, each, 'maintenance')})"
        if "is-managed" in each.meta and not truthy(each.meta["is-managed"]):
            return f"{each.id} is unmanaged (meta-attribute is-managed{_place(state, each, 'is-managed')})"
    return ""


def failures(state: ClusterState, leaf: Primitive) -> str:
    """Return the failures of a primitive that count: `monitor failed on n1 (error)`."""
    return ", ".join(
        f"{each.entry.operation} failed on {each.node.name} ({outcome(each.entry.rc, each.entry.status)})"
        for each in state.failed_ops
        if each.resource is leaf and not each.ignored
    )


def stopped_after(state: ClusterState, leaf: Primitive) -> str:
    """Return the failures after which a primitive stays stopped on all nodes (`on-fail=stop`); "" if none does that."""
    return failures(state, leaf) if leaf.next_role is Role.STOPPED else ""


def _place(state: ClusterState, rsc: Resource, name: str) -> str:
    where = where_set(state, rsc, name)
    own = rsc.config_id if isinstance(rsc, Primitive) else rsc.id
    return f" in {where}" if where not in ("", own) else ""


def _failures(state: ClusterState, leaf: Primitive, with_command: bool) -> str:
    """Return why a primitive is blocked: failures with the command for the clean-up, several active nodes, or a lost
    ticket.
    """
    if failed := failures(state, leaf):
        return (
            f": {failed}; `crm resource cleanup {leaf.id}` once that is dealt with" if with_command else f": {failed}"
        )
    if len(leaf.active_nodes) > 1:
        return (
            f": it is active on {' and '.join(node.name for node in leaf.active_nodes)} at once (multiple-active=block)"
        )
    lost = [name for name, ticket in state.tickets.items() if not ticket.granted or ticket.standby]
    return (
        f": ticket {lost[0]} was lost, and it stays as it is until the ticket is back (loss-policy=freeze)"
        if lost
        else ""
    )
