"""Reads the state of nodes from the status section: membership, availability, and why a node must be fenced.

Theory of operation. The state of a cluster node follows from its membership, its process group, its join and its
expected state (spec: Status of a cluster node). The state of a remote node follows from its connection and, for a
guest, from its container and the container's host (spec: Status of remote nodes, guests and bundle nodes). So it is
computed only when the history of these has been read. Transient attributes are read first, and replace permanent ones,
because both can request standby, maintenance or shutdown.

Spec: Node attributes; Standby, maintenance, shutdown; Status of a cluster node; Status of remote nodes, guests and
bundle nodes.
"""

from lxml.etree import _Element

from crm.cib.nvsets import apply_sets
from crm.policy.history.fencing import Silence, container_of, request_fencing
from crm.policy.model import INFINITY, ClusterState, Node, NodeKind, Resource, Role
from crm.policy.nodes import read_utilization, set_own_attributes, set_site_name
from crm.policy.values import parse_boolean, parse_integer, truthy


def merge_transient(state: ClusterState, node: Node, element: _Element | None) -> None:
    """Add a node's transient attributes.

    They replace permanent ones of the same name. Existing utilization values stay.
    """
    set_own_attributes(state, node)
    transient = element.find("transient_attributes") if element is not None else None
    if transient is not None:
        config = state.config
        table: dict[str, str] = {}
        apply_sets(config.sets(transient, "instance_attributes"), config.context(), table)
        node.attributes.update(table)
        read_utilization(state, node, transient)
    set_site_name(state, node)


def shutdown_requested(node: Node) -> bool:
    return node.attributes.get("shutdown", "0") != "0"


def _termination_requested(state: ClusterState, node: Node) -> bool:
    text = node.attributes.get("terminate")
    if text is None or not state.options.fencing_enabled:
        return False
    value = parse_boolean(text)
    return value if value is not None else (parse_integer(text) or 0) > 0


# --- cluster nodes ----------------------------------------------------------------------------------------------------


def read_cluster_node(state: ClusterState, node: Node, element: _Element) -> None:
    """Read the `node_state` of a cluster node (spec: Status of a cluster node)."""
    merge_transient(state, node, element)
    node.standby = truthy(node.attributes.get("standby"))
    node.maintenance = truthy(node.attributes.get("maintenance"))
    node.unclean = False
    node.seen = True
    if shutdown_requested(node):
        node.shutdown = True
    elif element.get("expected", "").lower() == "member":
        node.expected_up = True
    member = _member_since(state, element.get("in_ccm"))
    process = _process_since(element.get("crmd"))
    if state.options.fencing_enabled:
        _with_fencing(state, node, element, member, process)
    else:
        _without_fencing(state, node, element, member, process)
    if not node.online or node.shutdown:
        node.base_score = -INFINITY  # the score of new entries in tables; the assignment checks availability itself
    if node.online and not state.quorate and state.options.no_quorum_policy == "fence":
        request_fencing(state, node, "cluster does not have quorum")


def _member_since(state: ClusterState, text: str | None) -> int:
    """Return when the node became a member. 0: it is not a member. -1: it was never seen."""
    if text is None:
        return -1
    value = parse_boolean(text)
    number = parse_integer(text)
    if value is not None:
        return max(1, state.now) if value else 0
    return number if number is not None and number >= 0 else -1


def _process_since(text: str | None) -> int:
    """Return when the node's controller joined the process group. 0: it has not joined."""
    word = text.lower() if text is not None else "offline"
    if word in ("offline", "online"):
        return int(word == "online")
    number = parse_integer(word)
    return number if number is not None and number >= 0 else 0


def _without_fencing(state: ClusterState, node: Node, element: _Element, member: int, process: int) -> None:
    if member <= 0:
        node.online = False
    elif process > 0:
        node.online = element.get("join", "").lower() == "member"
    else:
        node.online = False
        if node.expected_up:
            request_fencing(state, node, Silence.DOWN.value)


def _with_fencing(state: ClusterState, node: Node, element: _Element, member: int, process: int) -> None:
    """Set a node's state.

    The first row that matches in the table of the specification decides (spec: Status of a cluster node).
    """
    join, expected = element.get("join"), element.get("expected")
    terminate = _termination_requested(state, node)
    if node.shutdown:
        node.online = process > 0
        return
    node.online = member > 0
    if member < 0:
        node.online = False
        request_fencing(state, node, Silence.UNSEEN.value)
    elif join == "banned":
        request_fencing(state, node, Silence.REJECTED.value)
    elif terminate and member <= 0 and process <= 0 and join == "down":
        node.online = False
    elif terminate:
        request_fencing(state, node, "fencing was requested")
    elif expected is None or expected == "down":
        if _pending_too_long(state, member, process):
            request_fencing(state, node, Silence.NOT_JOINED.value)
        elif member > 0 or process > 0:
            node.pending = node.standby = True
    elif member <= 0:
        request_fencing(state, node, Silence.GONE.value, priority_delay=True)
    elif process <= 0:
        request_fencing(state, node, Silence.NO_PROCESS.value)
    elif join in ("pending", "down"):
        node.pending = node.standby = True
    elif join != "member":
        request_fencing(state, node, Silence.UNKNOWN_STATE.value)


def _pending_too_long(state: ClusterState, member: int, process: int) -> bool:
    timeout = state.options.node_pending_timeout_ms // 1000
    if timeout <= 0 or member <= 0 or process > 0:
        return False
    if state.now >= member + timeout:
        return True
    state.config.changes.append(member + timeout)
    return False


# --- Remote nodes -----------------------------------------------------------------------------------------------------


def note_fenced(node: Node, element: _Element) -> None:
    """Read whether a remote node was fenced or let go.

    The rest of its state is read when the state of its connection is known.
    """
    node.remote_fenced = bool(parse_integer(element.get("node_fenced")))
    node.let_go = element.get("in_ccm") in ("false", "0")


def _role_is(rsc: Resource | None, role: Role) -> bool:
    return rsc is not None and rsc.role is role


def compute_remote_status(node: Node) -> None:
    """Set whether a remote node is online, from the state of its connection and its container.

    See spec: Status of remote nodes, guests and bundle nodes.
    """
    connection = node.connection
    if connection is None:
        node.online = False
        return
    container = container_of(node)
    host = connection.active_nodes[0] if container is not None and len(connection.active_nodes) == 1 else None
    if _role_is(connection, Role.STARTED):
        node.online = True
        if connection.next_role is Role.STOPPED:
            node.shutdown = True
    if container is not None and container.failed:
        node.online = False
        node.remote_reset = True
    elif connection.failed:
        node.online = False
    elif _role_is(connection, Role.STOPPED) or _role_is(container, Role.STOPPED):
        node.online = False
        node.remote_reset = False
    elif host is not None and not host.online and host.unclean:
        node.online = False
        node.remote_reset = True


def _has_only_attributes(element: _Element) -> bool:
    """Return whether a `node_state` exists only to hold attributes. Anybody can set one before a member connects."""
    return set(element.attrib) <= {"id", "uname"} and element.find("lrm") is None


def read_remote_node(state: ClusterState, node: Node, element: _Element) -> None:
    """Add the data of a `node_state` to a remote node's computed status."""
    node.remote_maintenance = bool(parse_integer(element.get("node_in_maintenance")))
    if not node.remote_reset and not (node.kind is NodeKind.REMOTE and _has_only_attributes(element)):
        node.unclean = False
        node.seen = True
    merge_transient(state, node, element)
    if shutdown_requested(node):
        node.shutdown = True
    node.standby = truthy(node.attributes.get("standby"))
    connection = node.connection
    if truthy(node.attributes.get("maintenance")) or (connection is not None and not connection.managed):
        node.maintenance = True
    if node.is_guest or (node.kind is NodeKind.REMOTE and state.options.fencing_enabled):
        discovery = node.attributes.get("resource-discovery-enabled")
        if discovery is not None and not truthy(discovery):
            node.probes_allowed = False
