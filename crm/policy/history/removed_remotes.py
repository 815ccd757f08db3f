"""Keeps the connection to a removed remote node while an unmanaged service runs there (spec: Removed connections).

Theory of operation. A removed connection cannot start again. If it ended first, only fencing could stop the service
when it is managed again. So the DC leaves the connection alone as long as it leaves the service alone. All other
resources leave the node at once. The connection holds neither its member nor the container of its guest.
"""

from crm.policy.history.fencing import container_of
from crm.policy.model import ClusterState, Node, Resource


def keep_needed_connections(state: ClusterState) -> None:
    """Make the removed connections unmanaged that a later stop of a service needs."""
    for node in state.nodes:
        connection = node.connection
        if connection is None or not connection.removed or node.name in state.given_up:
            continue
        if _works(connection) and _keeps_service(node):
            connection.managed = False
            state.spared_remotes.append(node)


def _works(rsc: Resource) -> bool:
    """Return whether a resource runs on one node and may stay there."""
    if rsc.failed or len(rsc.active_nodes) != 1:
        return False
    host = rsc.active_nodes[0]
    return host.online and not (host.unclean or host.shutdown or host.standby)


def _keeps_service(node: Node) -> bool:
    """Return whether a working node has an unmanaged service.

    A node in maintenance does not count: it is removed in order to let its services run on without the cluster.
    """
    container = container_of(node)
    if not node.online or node.unclean or node.maintenance or (container is not None and not _works(container)):
        return False
    return any(not rsc.managed for rsc in node.running)
