"""Keeps services in a part without quorum off the nodes that may count as off elsewhere (spec: Without quorum).

With `no-quorum-policy=freeze` or `demote`, such a part may move the services that it runs. That is safe because the
part with quorum fences all lost nodes before it starts anything. But it does not fence a node that it knows as off. A
service that has moved to such a node would run twice. A remote machine counts as such a node, too: the other part may
have fenced or released it, or may not have heard of its connection.
"""

from dataclasses import replace

from crm.policy.constraints.model import Location, Locations
from crm.policy.model import INFINITY, Cause, ClusterState, Needs, NodeKind, Primitive


def with_newcomers_banned(state: ClusterState, locations: Locations) -> Locations:
    """Return the locations with bans that keep active services from moving to nodes that may count as off."""
    options = state.options
    if state.quorate or options.no_quorum_policy not in ("freeze", "demote"):
        return locations
    newcomers = [node for node in state.nodes if node.name in options.never_quorate or node.kind is NodeKind.REMOTE]
    if not newcomers:
        return locations
    bans = [
        Location(rsc, {node: -INFINITY for node in newcomers if node not in rsc.active_nodes}, Cause("newcomer"))
        for rsc in state.all_resources
        if isinstance(rsc, Primitive) and rsc.active_nodes and rsc.needs is not Needs.NOTHING and not rsc.is_connection
    ]
    return replace(locations, records=[*locations.records, *bans])
