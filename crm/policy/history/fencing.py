"""Marks nodes for fencing while the status section is read.

Theory of operation. `request_fencing` marks a cluster or remote node as unclean. For a guest, it marks the container
for recovery. The request becomes a fencing action when the plan begins. It is required only if fencing is possible now.

Spec: Requesting fencing; Whether a node can be fenced.
"""

from enum import StrEnum

from crm.policy.model import ClusterState, FenceNode, HistoryEntry, Node, NodeKind, Primitive


class Silence(StrEnum):
    """The reasons to fence a member that fell silent.

    The values are codes: the fencing history stores them, and members of all releases exchange them. Never reword one.
    """

    DOWN = "peer is unexpectedly down"
    UNSEEN = "peer has not been seen by the cluster"
    REJECTED = "peer failed Pacemaker membership criteria"
    NOT_JOINED = "peer pending timed out on joining the process group"
    GONE = "peer is no longer part of the cluster"
    NO_PROCESS = "peer process is no longer available"
    UNKNOWN_STATE = "peer was in an unknown state"


def container_of(node: Node) -> Primitive | None:
    """Return the resource inside which a guest or bundle node runs."""
    connection = node.connection
    launcher = connection.launcher if isinstance(connection, Primitive) else None
    return launcher if isinstance(launcher, Primitive) else None


def can_fence(state: ClusterState, node: Node, inside: frozenset[Node] = frozenset()) -> bool:
    """Return whether a node can be fenced.

    `inside`: the guests that are already being checked. The history may say that guests run inside each other. Then
    they have no host to fence.
    """
    if node.is_guest:
        container = container_of(node)
        within = inside | {node}
        return container is None or all(
            host.online or (host not in within and can_fence(state, host, within)) for host in container.active_nodes
        )
    options = state.options
    if not options.fencing_enabled or not (state.has_fence_device or options.have_watchdog):
        return False
    if state.quorate or options.no_quorum_policy == "ignore":
        return True
    if not node.online:
        return False
    if not node.is_remote or options.fence_remote_without_quorum or node.connection is None:
        return True
    return all(other.online for other in node.connection.table)


def awaits_member(state: ClusterState, node: Node) -> bool:
    """Return whether a remote machine lacks a connection only because all members are in standby or in maintenance.

    Nothing says that the machine is broken, and its services could start nowhere else. So a running DC leaves it on.
    That is not true while services have to stop for a missing ticket: another site may start them.
    """
    connection = node.connection
    if node.kind is not NodeKind.REMOTE or connection is None or connection.failed:
        return False
    if _lacks_ticket(state):
        return False
    members = (each for each in state.nodes if each.online and not (each.is_remote or each.unclean))
    return all((each.standby or each.maintenance) and each not in connection.active_nodes for each in members)


def _lacks_ticket(state: ClusterState) -> bool:
    """Return whether a ticket is missing whose loss ends a service or a role. `loss-policy=freeze` ends nothing."""
    section = state.config.section("constraints")
    constraints = () if section is None else section.iterchildren("rsc_ticket")
    needed = {each.get("ticket") for each in constraints if each.get("loss-policy", "").lower() != "freeze"}
    return any(ticket.id in needed and (ticket.standby or not ticket.granted) for ticket in state.tickets.values())


def request_fencing(
    state: ClusterState, node: Node, reason: str, priority_delay: bool = False, failure: HistoryEntry | None = None
) -> None:
    """Request fencing of a node, for this reason. `failure`: the failed operation that demands it."""
    if node.is_guest:
        container = container_of(node)
        if container is not None and not container.failed and container.managed:
            node.remote_reset = True
            container.failed = container.stop_required = True
        return
    connection = node.connection
    if isinstance(connection, Primitive) and connection.removed and connection.leftover_container:
        connection.failed = connection.stop_required = True
        return
    if node.kind is NodeKind.REMOTE:
        if connection is not None and connection.managed:
            node.remote_reset = True
    elif node.unclean:
        return
    node.unclean = True
    state.requests.append(FenceNode(node, reason, priority_delay, can_fence(state, node), failure))
