"""Lets each member try to connect to a missing remote machine (spec: Attempts to connect).

Theory of operation. A remote machine that may run resources is fenced when all members have failed to connect. But a
failure can expire while the next member is still trying. Then some member is always allowed to try, the machine is
never fenced, and all services wait. So the DC lets these failures count until each member has had its turn. They
still expire after that, so the attempts go on if the fencing fails.
"""

from collections.abc import Iterable

from crm.cib.history import PENDING
from crm.policy.model import ClusterState, Node, NodeKind, Primitive


def missing_machines(state: ClusterState) -> frozenset[str]:
    """Return the remote nodes that may run resources, and whose failed attempts to connect can expire."""
    if not state.options.fencing_enabled:
        return frozenset()
    return frozenset(node.name for node in state.nodes if node.kind is NodeKind.REMOTE and _is_missing(node))


def _is_missing(node: Node) -> bool:
    connection = node.connection
    if not isinstance(connection, Primitive) or not connection.failure_timeout_s or node.let_go or node.remote_fenced:
        return False
    if connection.is_deleted:  # Nobody tries again, and the node is unknown until the history has been read.
        return False
    if node.online and not connection.start_pending:
        return False
    return any(
        entry.operation == "start" and entry.status != PENDING and entry.rc != entry.expected_rc
        for history in connection.history.values()
        for entry in history.entries
    )


def prolong_failures(state: ClusterState, names: Iterable[str]) -> None:
    """Add the time of one attempt for each member to the failure timeout of the connections to these nodes."""
    members = sum(not node.is_remote for node in state.nodes)
    for name in names:
        connection = state.nodes_by_name[name.lower()].connection
        if isinstance(connection, Primitive):
            _, meta = state.operations.meta(connection, "start", 0)
            connection.failure_timeout_s += members * (int(meta["timeout"]) // 1000 + 1)
