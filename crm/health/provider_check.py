"""Runs the checks of the provider's addresses for the daemon: `python -m crm.health.provider_check`.

`agents.network.cloud.checks` has them. This module adds the cluster's answer to whether this node may repair one.
"""

from collections.abc import Collection, Mapping
from functools import partial
from typing import Any

from agents.checks.protocol import serve
from agents.network.cloud.checks import Round
from agents.network.cloud.cluster import Cluster
lazy from crm.admin.verbs.resources import state_in  # Most rounds repair nothing, and do not need the policy engine.
lazy from crm.admin.verbs.target import Target, read
lazy from crm.policy.model import ClusterState


def may_repair(target: Target, resource: str, beside: Collection[str]) -> bool:
    """Return whether this node runs an address for certain, and no other node is about to get it.

    `beside`: the resources whose addresses would move, too. Raise ApiError.
    """
    state, membership = state_in(read(target)), target.call("membership")
    me = membership["node"]
    awaits_fencing = any(each["outcome"] == "pending" for each in target.call("fencing.history", target=me)["history"])
    return not awaits_fencing and _is_settled(state, membership) and _runs_only_on(state, me, resource, beside)


def _is_settled(state: ClusterState, membership: Mapping[str, Any]) -> bool:
    # The CIB does not show a loss until a DC has written it. In a split of two nodes, both have quorum until a fencing.
    members = (node for node in state.nodes if not node.is_remote)
    if any(node.unclean or (node.online and node.name not in membership["group"]) for node in members):
        return False
    return bool(membership["quorate"]) or state.options.no_quorum_policy == "ignore"


def _runs_only_on(state: ClusterState, node: str, resource: str, beside: Collection[str]) -> bool:
    leaves = [leaf for top in state.resources for leaf in top.leaves()]
    own = [each for each in leaves if each.config_id == resource]
    places = {place.name for each in leaves if each.config_id in (resource, *beside) for place in each.active_nodes}
    is_steady = all(each.active_nodes and each.managed and not each.failed for each in own)
    is_changing = any(each.pending_operation not in (None, "monitor") for each in own)
    return bool(own) and is_steady and not is_changing and places == {node}


if __name__ == "__main__":
    from crm.api.client import Client

    _cluster = Cluster(Client(timeout_s=10))
    serve(Round(_cluster, partial(may_repair, _cluster.client)).inspect)
