"""Lets new resources wait until removed ones have stopped (spec: Removed and new resources).

One change may replace a resource by another one with a new name, for the same address or device. No constraint can
relate the two, because one of them is gone. Without this ordering, both would be active for a moment. Or the probe of
the new one would find the service of the old one just before it stops.

A resource is new while it has no history, not even an empty one. So its probes wait, too, and it stays new in later
decisions. Resources that the cluster already knows do not wait.

A removed resource may stay active, for example on a node in maintenance. That can last long. So only the same
service waits then: a resource with the same agent and parameters, or the same clone after it became unique or
anonymous. So does a stopped member of a cloned group, if a surplus instance that cannot be stopped uses up
`clone-max`.
"""

from __future__ import annotations

from collections import Counter
from dataclasses import replace

from crm.cib.empty_histories import IF_ACTIVE
from crm.policy.actions.model import OPTIONAL, ORD, RUNNABLE, Action
from crm.policy.actions.plan import Plan
from crm.policy.actions.remote import is_probed_first
from crm.policy.constraints.model import Location, Locations
from crm.policy.digests import Change
from crm.policy.history.fencing import container_of
from crm.policy.model import INFINITY, Cause, Clone, ClusterState, Primitive
from crm.policy.values import base_name


def await_removed(plan: Plan) -> None:
    """Order the probes and starts of new resources after the stops of removed ones."""
    services = services_of(plan.state)
    leaving = [rsc for rsc in services if _is_leaving(rsc)]
    revealing = _revealing_probes(plan, services)
    if not leaving and not revealing:
        return
    # The instances of a clone change their names when it becomes unique, and an earlier history may still exist.
    known = {rsc.config_id for rsc in services if rsc.history}.union(*plan.state.unseen.values())
    known -= {base_name(rsc.id) for rsc in leaving} | _renamed(plan.state, services, leaving).keys()
    new = [rsc for rsc in services if not rsc.removed and rsc.config_id not in known]
    # After a refresh, the container of a guest with services has no history either. The stops may need its probes.
    carriers = {container_of(node) for rsc in services for node in rsc.active_nodes if node.is_guest}
    stops = [each for rsc in leaving for each in plan.find(rsc, "stop") if not each.flags & OPTIONAL]
    waiting = [each for rsc in new for each in plan.find(rsc, "start")]
    probes = (each for rsc in new if rsc not in carriers for each in plan.find(rsc, "monitor"))
    # The stop of a removed container may wait for a probe in its guest.
    waiting += [each for each in probes if each.node is None or not is_probed_first(plan, each.rsc, each.node)]
    if not (stops or revealing) or not waiting:
        return
    stopped = plan.loose_pseudo("removed_stopped", optional=False)
    stopped.flags |= RUNNABLE
    for action in (*stops, *revealing):
        plan.relate(action, stopped, ORD)
    for action in waiting:
        plan.relate(stopped, action, ORD)


def _revealing_probes(plan: Plan, services: list[Primitive]) -> list[Action]:
    """Return the probes of the connections and containers behind which a deleted resource may run unseen.

    A refresh deletes their whole history if they have no monitor. Their node then counts as offline, and the deleted
    resource gets no stop. A probe that finds them active ends the transition, and the next one has that stop.
    """
    hidden = {node: names for node, names in plan.state.unseen.items() if not node.online}
    configured = {rsc.config_id for rsc in services if not rsc.is_deleted} if hidden else set()
    carriers = (
        carrier
        for node, names in hidden.items()
        if names.keys() - configured
        for carrier in (node.connection, container_of(node))
        if carrier is not None
    )
    return [probe for carrier in carriers for probe in plan.find(carrier, "monitor") if probe.is_probe]


def mark_unseen_stops(plan: Plan) -> None:
    """Tell the executor which stops of deleted resources rest on an empty history.

    Such a resource may have ended before the refresh. The executor then has no parameters for the agent any more.
    """
    for node, names in plan.state.unseen.items():
        for rsc in node.running:
            if isinstance(rsc, Primitive) and rsc.is_deleted and base_name(rsc.id) in names:
                for stop in plan.find(rsc, "stop"):
                    if stop.node is node:
                        stop.set_meta(IF_ACTIVE, "true")


def staying_namesakes(state: ClusterState) -> dict[str, Primitive]:
    """Return the removed resources that stay active, by the ids of the resources that have to wait for them."""
    services = services_of(state)
    staying = {base_name(rsc.id): rsc for rsc in services if _is_leaving(rsc) and (rsc.spared_on or not rsc.managed)}
    return staying | _renamed(state, services, list(staying.values())) | _surplus_in_full_clones(services)


def with_namesakes_banned(state: ClusterState, locations: Locations) -> Locations:
    """Return the locations with bans for the inactive namesakes of removed resources that stay active."""
    staying = staying_namesakes(state)
    bans = [
        Location(rsc, dict.fromkeys(state.nodes, -INFINITY), Cause("namesake", staying[rsc.config_id].id))
        for rsc in services_of(state)
        if rsc.config_id in staying and not rsc.removed and not rsc.active_nodes
    ]
    return replace(locations, records=[*locations.records, *bans]) if bans else locations


def _renamed(state: ClusterState, services: list[Primitive], deleted: list[Primitive]) -> dict[str, Primitive]:
    """Return deleted resources by the ids of the configured ones that may be the same service.

    A probe of the new name does not find the service if its node is absent, or if the agent goes by the name.
    """
    if not deleted:
        return {}
    have_run = {rsc.config_id for rsc in services if rsc.active_nodes or _has_run(rsc)}
    new = [rsc for rsc in services if not rsc.removed and rsc.config_id not in have_run]
    return {rsc.config_id: old for old in deleted for rsc in new if _may_be_same(state, rsc, old)}


def _has_run(rsc: Primitive) -> bool:
    return any(entry.operation != "monitor" for history in rsc.history.values() for entry in history.entries)


def _may_be_same(state: ClusterState, new: Primitive, old: Primitive) -> bool:
    """Return whether a resource has the definition with which a deleted one runs, and is not known to be older.

    An OCF agent without parameters tells its resources apart by name, or else its probe finds the service.
    """
    if (new.standard, new.provider, new.type) != (old.standard, old.provider, old.type):
        return False
    for node, history in old.history.items():
        if node.online and new.standard == "ocf" and not state.operations.parameters(new, node):
            continue
        probes = new.history[node].entries if node in new.history else []
        for entry in history.entries if node in old.active_nodes else ():
            is_older = not entry.is_probe and any(0 <= probe.call_id < entry.call_id for probe in probes)
            if not entry.interval_ms and not is_older and state.digests.compare(new, node, entry) is Change.NONE:
                return True
    return False


def _surplus_in_full_clones(services: list[Primitive]) -> dict[str, Primitive]:
    """Return the surplus instances of anonymous clones that stay active, if `clone-max` of their name run already."""
    surplus = [rsc for rsc in services if rsc.removed and rsc.active_nodes and not rsc.managed]
    active = Counter(rsc.config_id for rsc in services if rsc.active_nodes) if surplus else Counter()
    return {
        rsc.config_id: rsc
        for rsc in surplus
        if isinstance(rsc.top, Clone) and not rsc.top.unique and active[rsc.config_id] >= rsc.top.clone_max
    }


def services_of(state: ClusterState) -> list[Primitive]:
    """Return the primitives that are neither fence devices nor connections. A stop may need these."""
    primitives = (rsc for rsc in state.all_resources if isinstance(rsc, Primitive))
    return [rsc for rsc in primitives if not rsc.is_connection and rsc.standard.lower() != "stonith"]


def _is_leaving(rsc: Primitive) -> bool:
    """Return whether a resource is deleted and still active. A clone orders the stop of its surplus instances."""
    return rsc.is_deleted and bool(rsc.active_nodes)
