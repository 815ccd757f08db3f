"""Changes scores because of the history: adds bans and other scores, and replaces tables.

Theory of operation. Every change is recorded with its cause as a `Contribution`; there are few. A ban applies to a
resource and everything inside it. A missing entry is created from the node's base score.

Spec: Entries before any constraint.
"""

from crm.policy.model import INFINITY, Cause, ClusterState, Contribution, Node, Resource
from crm.policy.values import add_scores


def add_score(state: ClusterState, rsc: Resource, node: Node, score: int, cause: Cause) -> None:
    """Add a score to a resource's own score for a node."""
    before = rsc.table.get(node, node.base_score)
    result = rsc.table[node] = add_scores(before, score)
    state.contributions.append(Contribution(rsc, node, score, result, cause))


def ban(state: ClusterState, rsc: Resource, node: Node, cause: Cause) -> None:
    """Ban a resource and everything inside it from a node."""
    add_score(state, rsc, node, -INFINITY, cause)
    for child in rsc.children:
        ban(state, child, node, cause)


def ban_everywhere(state: ClusterState, rsc: Resource, cause: Cause) -> None:
    for node in state.nodes:
        ban(state, rsc, node, cause)


def replace_by_ban(state: ClusterState, rsc: Resource, cause: Cause) -> None:
    """Replace a resource's own scores with minus infinity on every node."""
    rsc.table = dict.fromkeys(state.nodes, -INFINITY)
    rsc.discovery = {}
    state.contributions += [Contribution(rsc, node, -INFINITY, -INFINITY, cause, replaces=True) for node in state.nodes]


def ban_target(rsc: Resource) -> Resource:
    """Return the resource to ban after a failure of `rsc`: `rsc` itself, or the whole clone if it is anonymous."""
    top = rsc.top
    return rsc if rsc.unique else top
