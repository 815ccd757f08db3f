"""Orders actions on Pacemaker Remote nodes and the connections that they need (spec: Actions on remote nodes)."""

from enum import StrEnum

from crm.policy.actions.model import BLOCK, FIRSTREQ, GUESTOK, MIGRATABLE, OPTIONAL, ORD, PSEUDO, THENREQ, Action
from crm.policy.actions.plan import Plan
from crm.policy.model import Node, Primitive, Resource, Role


class RemoteState(StrEnum):
    UNKNOWN = "unknown"
    ALIVE = "alive"
    RESTING = "resting"
    FAILED = "failed"
    STOPPED = "stopped"


def remote_state(plan: Plan, node: Node) -> RemoteState:
    """Return the state of a (non-guest) remote node, from its connection (spec: State of a connection)."""
    connection = node.connection
    if connection is None:
        return RemoteState.UNKNOWN
    c = connection.index
    current = plan.current_node(connection)
    if plan.next_role[c] is Role.STOPPED or plan.node[c] is None:
        if current is not None and plan.unclean[current.index]:
            return RemoteState.FAILED
        if not plan.failed[c]:
            return RemoteState.STOPPED
        reconnects = isinstance(connection, Primitive) and connection.reconnect_interval_ms > 0
        if (
            reconnects
            and plan.next_role[c] is Role.STOPPED
            and node.remote_fenced
            and node.attributes.get("shutdown", "0") == "0"
        ):
            return RemoteState.UNKNOWN
        return RemoteState.FAILED
    if current is None:
        return RemoteState.UNKNOWN
    if not plan.clean(current):
        return RemoteState.RESTING
    source, target = plan.partial.get(connection, (None, None))
    if len(connection.active_nodes) > 1 and source is not None and target is not None:
        return RemoteState.RESTING
    return RemoteState.ALIVE


def order_remote(plan: Plan) -> None:
    """Order every action on a remote node before or after the actions of the node's connection (spec: Orderings with
    a connection).
    """
    if not any(node.is_remote for node in plan.state.nodes):
        return
    for action in reversed(list(plan.actions)):
        rsc = action.rsc
        if rsc is None:
            continue
        if action.task == "clear_failcount" and isinstance(rsc, Primitive) and rsc.is_connection:
            plan.declare_after(action, rsc, "start", ORD)
            continue
        node = action.node
        if action.flags & PSEUDO or node is None or not node.is_remote or node.connection is None:
            continue
        if action.task == "start":
            for stop in plan.by_task(rsc, "stop"):
                if stop.node is not None and stop.node is not node:
                    plan.declare_before(node.connection, "start", stop, ORD)
        if action.is_probe and is_probed_first(plan, rsc, node):
            for task in ("stop", "migrate_to"):
                plan.declare_after(action, node.connection, task, GUESTOK)
        elif _precedes_a_stop(plan, action):
            _then_stop(plan, action, node.connection)
        elif node.is_guest:
            _on_guest(plan, action, node, node.connection)
        else:
            _on_remote(plan, action, node, node.connection)


def _precedes_a_stop(plan: Plan, action: Action) -> bool:
    """Return whether the action clears the fail count of a removed resource that is active behind a connection.

    Its stop waits for that. So both use the present connection.
    """
    if action.task != "clear_failcount" or action.rsc is None or action.node is None:
        return False
    return action.rsc.removed and action.node.online and action.node in action.rsc.active_nodes


def is_probed_first(plan: Plan, rsc: Resource | None, node: Node) -> bool:
    """Return whether a resource may run unseen behind a working connection.

    The engine probes it before that connection stops or moves. Otherwise the resource would get no stop when its
    guest ends, and its machine could be let go.
    """
    if not isinstance(rsc, Primitive) or rsc.config_id not in plan.state.unseen.get(node, ()):
        return False
    connection, container = node.connection, plan.container_of(node)
    if connection is None or not node.online or plan.unclean[node.index] or plan.reset[node.index]:
        return False
    needed = (connection,) if container is None else (connection, container)
    return all(not plan.failed[each.index] and all(map(plan.clean, each.active_nodes)) for each in needed)


def mark_reconnects(plan: Plan) -> None:
    """Mark the stops of connections that start again while their remote node may run resources.

    A stop without this mark tells the cluster that the machine has left, and runs nothing.
    """
    for node in plan.state.nodes:
        connection = node.connection
        if connection is None or plan.unclean[node.index] or _ends_with_container(plan, node):
            continue
        stops = [action for action in plan.by_task(connection, "stop") if _happens(action)]
        if stops and any(map(_happens, plan.by_task(connection, "start"))) and _may_run_on(plan, node):
            for stop in stops:
                stop.set_meta("reconnects", "true")


def _ends_with_container(plan: Plan, node: Node) -> bool:
    """Return whether a guest ends in this transition. One that migrates live keeps running."""
    container = plan.container_of(node)
    stops = () if container is None else plan.by_task(container, "stop")
    ends = any(not (action.flags & (OPTIONAL | MIGRATABLE) or action.cleans_up) for action in stops)
    return node.is_guest and (plan.reset[node.index] or ends)


def _happens(action: Action) -> bool:
    return action.runnable and not action.flags & (OPTIONAL | PSEUDO)


def _may_run_on(plan: Plan, node: Node) -> bool:
    """Return whether a node keeps a resource in this transition, receives one live, or has yet to be probed for one."""
    here = [action for action in plan.actions if action.node is node and _happens(action)]
    stopped = {action.rsc for action in here if action.task == "stop"}
    may_gain = any(action.is_probe or action.task == "migrate_from" for action in here)
    return may_gain or not stopped.issuperset(node.running)


def _start_then(plan: Plan, rsc: Resource, action: Action, extra: int = 0) -> None:
    plan.declare_before(rsc, "start", action, GUESTOK | BLOCK | extra)


def _then_stop(plan: Plan, action: Action, rsc: Resource, extra: int = 0) -> None:
    plan.declare_after(action, rsc, "stop", GUESTOK | extra)


def _is_recurring(action: Action) -> bool:
    return action.get_meta("interval") not in (None, "0")


def _is_left_behind(plan: Plan, action: Action, node: Node) -> bool:
    """Return whether a recurring action belongs to a resource that leaves this node.

    When the connection to the node starts, such an action must not start again.
    """
    rsc = action.rsc
    return (
        rsc is not None
        and bool(action.flags & OPTIONAL)
        and _is_recurring(action)
        and plan.node[rsc.index] is not node
        and action.get_meta("op_target_rc") != "7"
    )


def _on_remote(plan: Plan, action: Action, node: Node, connection: Resource) -> None:
    state = remote_state(plan, node)
    if action.task in ("start", "promote"):
        _start_then(plan, connection, action, THENREQ if state is RemoteState.FAILED else 0)
    elif action.task in ("stop", "migrate_to", "migrate_from"):
        if state is RemoteState.ALIVE:
            _then_stop(plan, action, connection, FIRSTREQ)
        elif state is RemoteState.FAILED:
            plan.fence_node(node, "resources are active but connection is unrecoverable")
        elif plan.next_role[connection.index] is Role.STOPPED:
            _then_stop(plan, action, connection, FIRSTREQ)
        else:
            _start_then(plan, connection, action)
    elif action.task == "demote":
        if state in (RemoteState.RESTING, RemoteState.UNKNOWN):
            _start_then(plan, connection, action)
    elif _is_recurring(action):
        _start_then(plan, connection, action, 0 if _is_left_behind(plan, action, node) else THENREQ)
    else:
        if action.task == "monitor" and state is RemoteState.FAILED:
            plan.fence_node(node, "resources are in unknown state and connection is unrecoverable")
        if connection.active_nodes and state is RemoteState.STOPPED:
            _then_stop(plan, action, connection, BLOCK)
        else:
            _start_then(plan, connection, action)


def _on_guest(plan: Plan, action: Action, node: Node, connection: Resource) -> None:
    container = plan.container_of(node)
    if container is None:
        return
    failed = plan.failed[container.index]
    if failed:
        plan.fence_node(node, "container failed")
    if action.task in ("start", "promote"):
        _start_then(plan, container, action, THENREQ)
        _start_then(plan, connection, action)
    elif action.task in ("stop", "migrate_to", "migrate_from", "demote"):
        if not failed:
            _then_stop(plan, action, connection)
    elif _is_recurring(action):
        if (
            action.task == "monitor"
        ):  # a cancellation needs no connection, because recurring operations end with the guest
            _start_then(plan, connection, action, 0 if _is_left_behind(plan, action, node) else THENREQ)
    else:
        _start_then(plan, connection, action)


def router(plan: Plan, action: Action) -> Node | None:
    """Return the cluster node from which an action is sent to a remote node (spec: Routing)."""
    node = action.node
    if node is None or not node.is_remote or action.task == "stonith" or node.connection is None:
        return None
    connection = node.connection
    began, ends = plan.current_node(connection), plan.node[connection.index]
    if began is None or ends is None or began is ends:
        return began if began is not None else ends
    if (action.is_probe and is_probed_first(plan, action.rsc, node)) or _precedes_a_stop(plan, action):
        return began
    task = (action.get_meta("notify_operation") or "") if action.task == "notify" else action.task
    target = plan.partial.get(connection, (None, None))[1]
    if task in ("cancel", "stop", "demote", "migrate_to", "migrate_from") and (node.is_guest or target is None):
        return began
    return ends
