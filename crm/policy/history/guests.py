"""Keeps a guest running whose connection has ended with the daemons of its host (spec: Guests without a connection).

Theory of operation. In maintenance nothing restores a connection. Afterwards the guest is offline and has active
resources, for which Pacemaker restarts its container. The DC first connects again. Until then the guest counts as
in maintenance, so its resources stay and start nowhere else. If the connection fails, the container restarts after all.
While the container itself is unmanaged, nothing can restart the guest. So it stays in maintenance while it is offline.

A guest also has no connection while it migrates live, unless that connection migrates, too.
"""

from crm.policy.history.fencing import container_of
from crm.policy.model import ClusterState, HistoryEntry, Node, Primitive, Resource


def await_connection(state: ClusterState, guest: Node) -> bool:
    """Put an offline guest into maintenance for this decision, if nothing says that it is broken. Return whether so."""
    connection, container = guest.connection, container_of(guest)
    if guest.remote_reset:
        return False
    if container is None or container.failed or (host := _host_of(container)) is None:
        return False
    if not host.online or host.unclean or not isinstance(connection, Primitive):
        return False
    if container.managed:
        history = connection.history.get(host)
        failed = connection.failed or (history is not None and _is_given_up(history.entries))
        if failed or guest.name in state.given_up:
            return False
        state.spared_remotes.append(guest)
    guest.maintenance = True
    return True


def _host_of(container: Resource) -> Node | None:
    """Return the one node that runs a container. In the middle of a live migration, that is the target."""
    source = container.partial_migration_source if isinstance(container, Primitive) else None
    hosts = [node for node in container.active_nodes if node is not source]
    return hosts[0] if len(hosts) == 1 else None


def _is_given_up(entries: list[HistoryEntry]) -> bool:
    """Return whether a connection was stopped after a failure. The recovery of its guest is then under way.

    A stop alone proves nothing: the connection also stops when an administrator removes `remote-node` for a while.
    """
    failed = any(entry.rc != entry.expected_rc and not entry.is_probe for entry in entries)
    return failed and entries[-1].operation == "stop"
