"""Keeps services running until the resources that they are colocated with have been probed (spec: Stops and probes).

After a refresh, a resource counts as stopped until a probe finds it. A decision between two probes would stop or move
the services that are colocated with it. A probe that finds the resource ends the transition, so these stops never run.

A probe counts only if something suggests that it will find its resource. So the probes of a new resource or on a new
node usually delay nothing. A stop that no result could prevent does not wait either.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from crm.policy.actions.model import Action
from crm.policy.actions.plan import Plan
from crm.policy.actions.probes import is_unseen
from crm.policy.constraints.model import Colocation
from crm.policy.model import INFINITY, Node, Resource, Role

_INTERRUPTING = ("stop", "demote", "migrate_to")


def await_colocated_probes(
    plan: Plan, colocations: Sequence[Colocation], synapses: list[Action], inputs: list[list[Action]]
) -> None:
    """Let the interruptions of healthy services in a finished graph wait for the probes of inactive, colocated ones.

    Only probes without inputs count, so no cycle can arise.
    """
    probes = [action for action in synapses if _may_find(action) and not inputs[action.synapse]]
    stops = [action for action in synapses if _interrupts(plan, action)] if probes else []
    if not stops:
        return
    leaders = _leaders(colocations)
    beside = _beside_partners(colocations)
    probes_of = _by_leader([each for each in probes if _is_promising(plan, each, beside)], leaders)
    for leader, waiting in _by_leader(stops, leaders).items():
        if leader in probes_of:
            # One pseudo-action between them keeps the number of inputs linear.
            probed = plan.loose_pseudo(f"colocated_probed_{leader.id}", optional=False)
            probed.synapse = len(synapses)
            synapses.append(probed)
            inputs.append(probes_of[leader])
            for stop in _with_earlier_stops(plan, waiting, inputs):
                inputs[stop.synapse].append(probed)


def _with_earlier_stops(plan: Plan, stops: list[Action], inputs: list[list[Action]]) -> list[Action]:
    """Return these stops and all that are ordered before them. Those may be needless for the same reason."""
    seen = dict.fromkeys(stops)
    found = list(stops)
    while found:
        earlier = [action for action in inputs[found.pop().synapse] if action not in seen]
        seen.update(dict.fromkeys(earlier))
        found += earlier
    return [action for action in seen if _interrupts(plan, action)]


def _may_find(action: Action) -> bool:
    return action.is_probe and not action.pseudo and action.rsc is not None and not action.rsc.active_nodes


def _beside_partners(colocations: Iterable[Colocation]) -> set[tuple[Resource, Node]]:
    """Return each top-level resource with the nodes on which a resource runs that it must share a node with."""
    return {
        (one.top, node)
        for each in colocations
        if each.score >= INFINITY
        for one, other in ((each.dependent, each.primary), (each.primary, each.dependent))
        for leaf in other.leaves()
        for node in leaf.active_nodes
    }


def _is_promising(plan: Plan, probe: Action, beside: set[tuple[Resource, Node]]) -> bool:
    """Return whether the resource ran on this node before a refresh, or a partner of it runs there."""
    return probe.rsc is not None and (is_unseen(plan, probe.rsc, probe.node) or (probe.rsc.top, probe.node) in beside)


def _interrupts(plan: Plan, action: Action) -> bool:
    """Return whether an action interrupts a resource that has not failed, on a node where it could stay."""
    rsc, node = action.rsc, action.node
    if action.task not in _INTERRUPTING or action.pseudo or rsc is None or node is None:
        return False
    if action.priority >= INFINITY:  # the last step of a live migration
        return False
    if rsc.next_role is Role.STOPPED or (rsc in plan.redefined and plan.node[rsc.index] is node):
        return False
    return not (plan.failed[rsc.index] or node.standby or plan.shutdown[node.index])


def _leaders(colocations: Iterable[Colocation]) -> dict[Resource, Resource]:
    """Map all top-level resources that are linked by a chain of colocations to one of them."""
    partners: dict[Resource, list[Resource]] = {}
    for each in colocations:
        one, other = each.dependent.top, each.primary.top
        if one is not other:
            partners.setdefault(one, []).append(other)
            partners.setdefault(other, []).append(one)
    leaders: dict[Resource, Resource] = {}
    for leader in partners:
        found = [leader]
        while found:
            if (rsc := found.pop()) not in leaders:
                leaders[rsc] = leader
                found += partners[rsc]
    return leaders


def _by_leader(actions: list[Action], leaders: dict[Resource, Resource]) -> dict[Resource, list[Action]]:
    found: dict[Resource, list[Action]] = {}
    for action in actions:
        if action.rsc is not None and action.rsc.top in leaders:
            found.setdefault(leaders[action.rsc.top], []).append(action)
    return found
