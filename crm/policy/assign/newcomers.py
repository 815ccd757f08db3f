"""Keeps services in a part without quorum off the nodes that have never had quorum (spec: Without quorum).

With `no-quorum-policy=freeze` or `demote`, such a part may move the services that it runs. That is safe because the
part with quorum fences all lost nodes before it starts anything. But it does not fence a node that it knows as off. A
service that has moved to such a node would run twice.
"""

from __future__ import annotations

from dataclasses import replace

from crm.policy.constraints.model import Location, Locations
from crm.policy.model import INFINITY, Cause, ClusterState, Needs, Primitive


def with_newcomers_banned(state: ClusterState, locations: Locations) -> Locations:
    """Return the locations with bans that keep active services from moving to the members that never had quorum."""
    newcomers = [node for node in state.nodes if node.name in state.options.never_quorate]
    if state.quorate or not newcomers:
        return locations
    bans = [
        Location(rsc, {node: -INFINITY for node in newcomers if node not in rsc.active_nodes}, Cause("newcomer"))
        for rsc in state.all_resources
        if isinstance(rsc, Primitive) and rsc.active_nodes and rsc.needs is not Needs.NOTHING and not rsc.is_connection
    ]
    return replace(locations, records=[*locations.records, *bans])
