"""Creates the fencing and shutdown actions of nodes, and adapts the actions of resources there (spec: Fencing and
shutdown).

A lost node is fenced first. Stops that can no longer be executed there become pseudo-actions after the fencing. Actions
for which the node must be off wait for it. A guest itself is never fenced: its container is recovered, and a
pseudo-action takes the place of the fencing.
"""

from crm.cib.connections import HOLDER
from crm.cib.states import State, state_of
from crm.policy.actions import notify
from crm.policy.actions.model import BLOCK, GUESTOK, OPTIONAL, ORD, PSEUDO, RUNNABLE, THENREQ, Action
from crm.policy.actions.plan import Plan
from crm.policy.history.fencing import awaits_member
from crm.policy.model import Clone, Kind, Node, Primitive, Resource
from crm.policy.nodes import find_node


def create_fencing(plan: Plan) -> None:
    """Create the fencing and shutdown actions of all nodes (spec: Fencing and shutdown)."""
    leaves = [leaf for rsc in plan.resource_order for leaf in _leaves(plan, rsc)]
    any_managed = any(plan.managed[leaf.index] for leaf in leaves)
    dc_down: Action | None = None
    dc_is_fenced = False
    fencings: list[Action] = []
    shutdowns: list[Action] = []
    for node in plan.state.nodes:
        if node.is_guest:
            if plan.reset[node.index] and any_managed and plan.fenceable(node):
                _fence_guest(plan, node, leaves)
            continue
        lost = plan.unclean[node.index] and not awaits_member(plan.state, node)
        if lost and any_managed and plan.fenceable(node):
            fence = plan.fence_op(node, None, optional=False, reason="node is unclean")
            order_against_resources(plan, fence, leaves)
            _await_connection_probes(plan, fence, node)
            _await_arrivals(plan, fence, node, leaves)
            if node.is_dc:
                dc_down, dc_is_fenced = fence, True
            elif not plan.options.concurrent_fencing and fencings:
                plan.relate(fencings[-1], fence, ORD)
                fencings.append(fence)
            else:
                fencings.append(fence)
        elif plan.online[node.index] and plan.shutdown[node.index] and not node.is_remote:
            down = _shut_down(plan, node)
            if node.is_dc:
                dc_down = down
            else:
                shutdowns.append(down)
    if dc_down is None:
        return
    if not dc_is_fenced:
        for down in shutdowns:
            plan.relate(down, dc_down, ORD)
    for fence in fencings if plan.options.concurrent_fencing else fencings[-1:]:
        plan.relate(fence, dc_down, ORD)


def _await_connection_probes(plan: Plan, fence: Action, node: Node) -> None:
    """Let a DC fence a remote node only after it has looked for a connection whose history was deleted.

    The node only seems to be lost if that connection still runs. A probe that finds it ends the transition.
    """
    connection = node.connection
    if not isinstance(connection, Primitive) or connection.failed:
        return
    for probe in plan.by_task(connection, "monitor"):
        if probe.is_probe and probe.node is not None and connection.config_id in plan.state.unseen.get(probe.node, ()):
            plan.relate(probe, fence, ORD)


def _await_arrivals(plan: Plan, fence: Action, lost: Node, leaves: list[Primitive]) -> None:
    """Probe for a resource that a lost node may be sending only when that node is off."""
    if lost.online or (lost.is_remote and lost.seen):
        return
    for leaf in leaves:
        if lost not in leaf.history:
            for probe in probes_for_arrival(plan, leaf):
                if probe.node is not lost:
                    plan.relate(fence, probe, ORD)


def probes_for_arrival(plan: Plan, leaf: Primitive) -> list[Action]:
    """Return the probes of an inactive resource on the nodes to which it may be migrating.

    The history of a live migration is gone after the members have restarted. A member remembers that it is the target.
    A remote node does not, so each of them may be one.
    """
    if not leaf.allow_migrate or leaf.is_connection or leaf.active_nodes:
        return []
    expecting = {node for node, known in leaf.history.items() if state_of(known.xml) is State.ARRIVING}
    probes = (each for each in plan.by_task(leaf, "monitor") if each.is_probe)
    return [each for each in probes if each.node is not None and (each.node.is_remote or each.node in expecting)]


def _leaves(plan: Plan, rsc: Resource) -> list[Primitive]:
    if isinstance(rsc, Primitive):
        return [rsc]
    return [leaf for child in plan.children[rsc.index] for leaf in _leaves(plan, child)]


# --- fencing versus resource actions (spec: Fencing and resource actions) ---------------------------------------------


def order_against_resources(plan: Plan, fence: Action, leaves: list[Primitive]) -> None:
    target = fence.node
    assert target is not None
    for leaf in leaves:
        if plan.managed[leaf.index]:
            _order_needs(plan, fence, leaf, target)
            _imply_stops(plan, fence, leaf, target)


def _order_needs(plan: Plan, fence: Action, leaf: Primitive, target: Node) -> None:
    """Make actions wait for the fencing that they need.

    If a cluster node is lost, all such actions wait, because it may have started any resource. If a remote node is
    lost, only resources that may run there wait, as long as the member that was connected to it is online. That member
    knows what it has started there.
    """
    if target.is_remote and _is_held(plan, target) and not _may_run_on(leaf, target):
        return
    for action in reversed(plan.by_rsc[leaf.index]):
        if action.needs == "fencing":
            plan.relate(fence, action, ORD)
        elif (
            action.needs == "quorum"
            and action.task == "start"
            and target in plan.tables[leaf.index]
            and not _known_on(leaf, target)
        ):
            plan.relate(fence, action, ORD | BLOCK)


def _is_held(plan: Plan, node: Node) -> bool:
    """Return whether the member that was last connected to a remote node is online."""
    holder = find_node(plan.state, node.attributes.get(HOLDER))
    return holder is not None and plan.clean(holder) and plan.online[holder.index]


def _may_run_on(leaf: Primitive, node: Node) -> bool:
    """Return whether a resource may be active on a remote node; fence devices never are."""
    if leaf.standard.lower() == "stonith":
        return False
    top = leaf.top
    inactive = _known_on(leaf, node) and not any(node in each.active_nodes for each in top.leaves())
    return not inactive


def _known_on(leaf: Primitive, node: Node) -> bool:
    """Return whether the state of a resource on a node is known.

    For an instance of an anonymous clone, it is enough that the clone's state is known there. This does not apply to
    the members of a cloned group, because history may have only some of them.
    """
    if node in leaf.known_on:
        return True
    parent = leaf.parent
    return isinstance(parent, Clone) and not parent.unique and node in parent.known_on


def _in_bundle(rsc: Resource) -> bool:
    return rsc.outermost.kind is Kind.BUNDLE


def _imply_stops(plan: Plan, fence: Action, leaf: Primitive, target: Node) -> None:
    implied = plan.needs_fencing(leaf) or target.is_guest
    inside_bundle = _in_bundle(leaf)
    top = leaf.top
    for stop in plan.find(leaf, "stop", target):
        stop.flags |= PSEUDO | RUNNABLE
        if implied:
            if not inside_bundle:
                plan.relate(fence, stop, GUESTOK)
            top_stop = plan.newest(top, "stop")
            if top_stop is not None:
                plan.relate(fence, top_stop, GUESTOK)
        if leaf.notify:
            notify.order_after_fencing(plan, leaf, stop, fence)
    for demote in plan.find(leaf, "demote", target):
        if not plan.clean(target) or plan.failed[leaf.index]:
            demote.flags |= PSEUDO | RUNNABLE
            if implied and not inside_bundle:
                plan.relate(fence, demote, ORD | GUESTOK)


# --- guests (spec: Fencing of guests) ---------------------------------------------------------------------------------


def _fence_guest(plan: Plan, node: Node, leaves: list[Primitive]) -> None:
    container = plan.container_of(node)
    stop: Action | None = None
    operation = "off"
    if container is not None:
        stop = plan.newest(container, "stop")
        if plan.newest(container, "start") is not None:
            operation = "reboot"
    fence = plan.fence_op(node, operation, optional=False, reason="guest is unclean")
    fence.flags |= PSEUDO | RUNNABLE
    if stop is not None and stop.flags & PSEUDO and stop.node is not None:
        parent = plan.fence_op(stop.node, None, optional=False, reason=None)
        plan.relate(parent, fence, BLOCK | THENREQ)
    elif stop is not None:
        plan.relate(stop, fence, BLOCK | THENREQ)
    elif node.connection is not None:
        connection_stop = plan.newest(node.connection, "stop")
        if connection_stop is not None:
            plan.relate(connection_stop, fence, ORD)
    # A container that has not been probed everywhere may still run, and so may the resources inside it. Probes on
    # remote nodes are left out, because they may need a connection whose start waits for this fencing.
    for probe in plan.by_task(container, "monitor") if container is not None else ():
        if not probe.interval_ms and probe.node is not None and not probe.node.is_remote:
            plan.relate(probe, fence, ORD | BLOCK)
    order_against_resources(plan, fence, leaves)


# --- shutdown (spec: Shutdown) ----------------------------------------------------------------------------------------


def _shut_down(plan: Plan, node: Node) -> Action:
    key = f"do_shutdown-{node.name}"
    down = plan.create(key, "do_shutdown", None, node, optional=False)
    down.set_meta("op_no_wait", "true")
    for action in list(reversed(plan.actions)):
        rsc = action.rsc
        if action.task != "stop" or rsc is None or action.node is not node:
            continue
        unmanaged = rsc.maintenance or not (plan.managed[rsc.index] or plan.blocked[rsc.index])
        if node.maintenance or (unmanaged and not _awaits_guest(plan, rsc)):
            continue
        action.flags &= ~OPTIONAL
        plan.declare_actions(action, down, ORD | BLOCK)
    return down


def _awaits_guest(plan: Plan, rsc: Resource) -> bool:
    """Return whether a resource is left alone only until one of its guests is connected again (`history.guests`)."""
    return any(node.is_guest and node.maintenance and node in rsc.active_nodes for node in plan.state.spared_remotes)
