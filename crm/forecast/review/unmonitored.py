"""Say what becomes of services that the cluster leaves alone, when an edit ends their remote node.

No action of a plan shows this, because the cluster does nothing to such a service. It runs on if only the connection
ends. It dies if its guest stops, restarts, or moves without a live migration.
"""

from collections.abc import Collection, Iterator
from typing import Final

from crm.admin.verbs import unmanaged
from crm.policy.history.fencing import container_of
from crm.policy.model import ClusterState, Node, Primitive
from crm.policy.reasons.hands_off import why_hands_off
from crm.policy.reasons.words import listed

MAX_NAMED: Final = 8
"""Maximum number of services that a sentence names. The others are counted."""
ENDS_A_GUEST: Final = ("Stop", "Move", "Restart", "Recover")


def sentence(state: ClusterState, held: Collection[tuple[Node, Primitive]], *, power: bool) -> str:
    """Return the fate of services that stay on nodes which leave. `power`: the nodes are switched off or reset."""
    services = list(dict.fromkeys(leaf.config_id for _, leaf in held))
    where = listed(list(dict.fromkeys(node.name for node, _ in held)), MAX_NAMED)
    fate = f"would die with {where}, and start nowhere else" if power else f"will run on at {where}, unwatched"
    return f"{listed(services, MAX_NAMED)} {fate}: {why_hands_off(state, next(iter(held))[1])}."


def on_remote_nodes(state: ClusterState, changes: Collection[tuple[str, str]]) -> Iterator[str]:
    """Yield sentences about the remote nodes that these changes end. A change is a pair such as `("Stop", "r1")`."""
    for node in state.nodes:
        held = [(node, leaf) for leaf in unmanaged.left_alone_on(node)] if node.is_remote else []
        if not held or node.connection is None:
            continue
        container = container_of(node)
        if container is not None and any((change, container.id) in changes for change in ENDS_A_GUEST):
            yield sentence(state, held, power=True)
        elif ("Stop", node.connection.id) in changes:
            yield f"{sentence(state, held, power=False)} {_later(state, node)}"


def _later(state: ClusterState, node: Node) -> str:
    """Return what the cluster does if it has to manage a service on a node without a connection."""
    result = f"{node.name} is fenced" if state.options.fencing_enabled else "it can run twice"
    return f"If the cluster manages such a service again before {node.name} is back, {result}."


def kept_connections(state: ClusterState) -> dict[str, str]:
    """Return a sentence for each removed connection that has to stay, by the name of its node."""
    return {
        node.name: f"{node.name} stays connected: {why_hands_off(state, node.connection.leaves()[0])}."
        for node in state.spared_remotes
        if node.connection is not None and node.connection.removed
    }
