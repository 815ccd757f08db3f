"""Reads the status section: nodes and resource histories, in the necessary order.

Theory of operation. A first pass reads the tickets and the state of cluster nodes. Then the histories are read, node by
node. The history of a guest is read only when its connection and its container are known to run, and that of an offline
node only if it matters what may run there. So active instances on online nodes are found first, and numbered first. A
last pass reads the rest. Remote nodes whose history was not read get their status at the end.

Spec: Passes over the status.
"""

from lxml.etree import _Element

from crm.policy.history.deleted_machines import add_deleted_machines, is_deleted_machine
from crm.policy.history.fencing import container_of
from crm.policy.history.instances import attach_leftovers
from crm.policy.history.nodestate import compute_remote_status, note_fenced, read_cluster_node, read_remote_node
from crm.policy.history.outcome import read_resources
from crm.policy.history.reader import Reader
from crm.policy.history.removed_remotes import keep_needed_connections
from crm.policy.model import ClusterState, Node, NodeKind, Role
from crm.policy.nodes import find_node
from crm.policy.tickets import read_tickets
lazy from crm.policy.resources.unpack import Builder


def read_status(state: ClusterState, builder: Builder, status: _Element) -> Reader:
    reader = Reader(state, builder, status)
    _first_pass(state, status)
    # Nodes are looked up anew in every round: history may bring nodes of removed connections.
    waiting = [each for each in status.iterchildren("node_state") if each.get("id") and each.get("uname")]
    waiting = [each for each in waiting if not is_deleted_machine(each)]
    done: set[Node] = set()
    progress = True
    while progress:
        progress = _read_round(reader, waiting, done, last=False)
    _read_round(reader, waiting, done, last=True)
    for element in waiting:
        if find_node(state, element.get("id")) is None and find_node(state, element.get("uname")) is None:
            message = f"there is no node {element.get('uname')}; its status is ignored"
            state.config.report("warning", "unknown-node", element, message)
    if reader.deferred_stops:
        for rsc in state.by_id.values():
            if rsc in reader.deferred_stops and rsc.active_nodes:
                reader.force_stop(rsc, None)
    add_deleted_machines(state, status)
    _finish_remote_nodes(reader)
    keep_needed_connections(state)
    return reader


def _read_round(reader: Reader, waiting: list[_Element], done: set[Node], last: bool) -> bool:
    """Read the histories of the nodes whose state is known by now. Return False if there were none."""
    state = reader.state
    left: list[_Element] = []
    for element in waiting:
        node = _node_of(state, element)
        if node is None:
            left.append(element)
        elif node not in done:
            if _may_read(state, node) or (last and _matters_offline(state, node)):
                done.add(node)
                _read_history(reader, node, element)
            else:
                left.append(element)
    progress = len(left) < len(waiting)
    waiting[:] = left
    return progress


def _node_of(state: ClusterState, element: _Element) -> Node | None:
    return state.nodes_by_id.get(element.get("id", "").lower()) or find_node(state, element.get("uname"))


def _first_pass(state: ClusterState, status: _Element) -> None:
    """Read tickets and cluster nodes."""
    for element in status.iterchildren("*"):
        if element.tag in ("tickets", "ticket_state"):
            read_tickets(state, element)
        elif element.tag == "node_state" and element.get("id"):
            node = _node_of(state, element)
            if node is None:
                continue
            if node.is_remote:
                note_fenced(node, element)
            else:
                read_cluster_node(state, node, element)


def _may_read(state: ClusterState, node: Node) -> bool:
    connection = node.connection
    if node.is_guest:
        container = container_of(node)
        return (
            connection is not None
            and connection.role is Role.STARTED
            and container is not None
            and container.role is Role.STARTED
        )
    options = state.options
    if node.kind is NodeKind.REMOTE:
        return connection is not None and connection.role is Role.STARTED
    return options.fencing_enabled or options.shutdown_lock or node.online


def _matters_offline(state: ClusterState, node: Node) -> bool:
    """Return whether a history is read although its node is offline.

    It is read last. A remote node would otherwise count as offline if its member comes later in the status section.
    """
    may_be_locked = state.options.shutdown_lock and node.kind is NodeKind.REMOTE and node.connection is not None
    return state.options.fencing_enabled or may_be_locked


def _read_history(reader: Reader, node: Node, element: _Element) -> None:
    state = reader.state
    if node.is_remote:
        compute_remote_status(node)
        read_remote_node(state, node, element)
        reader.fail_counts.forget(node)
        reader.remote_done.add(node)
    read_resources(reader, node, element)
    attach_leftovers(reader)


def _finish_remote_nodes(reader: Reader) -> None:
    """Set the status of remote nodes that have no history, and stop the connections of those that shut down."""
    for node in reader.state.nodes:
        if not node.is_remote:
            continue
        if node.shutdown and node.connection is not None:
            node.connection.next_role = Role.STOPPED
        if node not in reader.remote_done:
            compute_remote_status(node)
