"""Lets new resources wait until removed ones have stopped (spec: Removed and new resources).

One change may replace a resource by another one with a new name, for the same address or device. No constraint can
relate the two, because one of them is gone. Without this ordering, both would be active for a moment. Or the probe of
the new one would find the service of the old one just before it stops.

A resource is new while it has no history, not even an empty one. So its probes wait, too, and it stays new in later
decisions. Resources that the cluster already knows do not wait.

`crm.policy.renamed_services` handles a removed resource that stays active.
"""

from crm.cib.records.empty_histories import IF_ACTIVE
from crm.policy.actions.model import OPTIONAL, ORD, RUNNABLE, Action
from crm.policy.actions.plan import Plan
from crm.policy.actions.remote import is_probed_first
from crm.policy.history.fencing import container_of
from crm.policy.model import Primitive
from crm.policy.renamed_services import is_leaving, renamed, services_of
from crm.policy.values import base_name


def await_removed(plan: Plan) -> None:
    """Order the probes and starts of new resources after the stops of removed ones."""
    services = services_of(plan.state)
    leaving = [rsc for rsc in services if is_leaving(rsc)]
    revealing = _revealing_probes(plan, services)
    if not leaving and not revealing:
        return
    # The instances of a clone change their names when it becomes unique, and an earlier history may still exist.
    known = {rsc.config_id for rsc in services if rsc.history}.union(*plan.state.unseen.values())
    known -= {base_name(rsc.id) for rsc in leaving} | renamed(plan.state, services, leaving)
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
