"""Keeps services running until the resources that affect them have been probed (spec: Stops and probes).

After a refresh, a resource counts as stopped until a probe finds it. A decision between two probes would stop or move
the services that are colocated with it or ordered after it, and others to balance the load. A probe that finds the
resource ends the transition, so these stops never run.

A probe counts only if something suggests that it will find its resource. So the probes of a new resource or on a new
node usually delay nothing. A stop that no result could prevent does not wait either.
"""

from collections.abc import Iterable, Iterator, Sequence

from crm.policy.actions.model import BLOCK, THENREQ, Action
from crm.policy.actions.plan import Plan
from crm.policy.actions.probes import is_unseen
from crm.policy.constraints.model import Colocation
from crm.policy.model import INFINITY, Node, Resource, Role
from crm.policy.ordering.migrations import constraint_orderings

_INTERRUPTING = ("stop", "demote", "migrate_to")


def await_probes(
    plan: Plan, colocations: Sequence[Colocation], synapses: list[Action], inputs: list[list[Action]]
) -> None:
    """Let the interruptions of healthy services in a finished graph wait for the probes that may make them needless.

    Only probes without inputs count, so no cycle can arise.
    """
    probes = [action for action in synapses if _may_find(action) and not inputs[action.synapse]]
    stops = [action for action in synapses if _interrupts(plan, action)] if probes else []
    if not stops:
        return
    for name, awaited, waiting in _waits(plan, colocations, probes, stops):
        if awaited and waiting:
            # One pseudo-action between them keeps the number of inputs linear.
            probed = plan.loose_pseudo(name, optional=False)
            probed.synapse = len(synapses)
            synapses.append(probed)
            inputs.append(awaited)
            for stop in _with_earlier_stops(plan, waiting, inputs):
                inputs[stop.synapse].append(probed)


def _waits(
    plan: Plan, colocations: Sequence[Colocation], probes: list[Action], stops: list[Action]
) -> Iterator[tuple[str, list[Action], list[Action]]]:
    """Yield the name of a pseudo-action, the probes before it, and the stops after it."""
    unseen = [each for each in probes if is_unseen(plan, each.rsc, each.node)]
    beside = _beside_partners(colocations)
    suspected = [each for each in probes if each.rsc is not None and (each.rsc.top, each.node) in beside]
    links = [(each.dependent, each.primary) for each in colocations]
    leaders = _leaders([*links, *_ordered_pairs(plan)] if unseen else links)
    probes_of = _by_leader(dict.fromkeys(unseen + suspected), leaders)
    balancing: list[Action] = []
    for leader, waiting in _by_leader(stops, leaders).items():
        if leader in leaders:
            yield f"related_probed_{leader.id}", probes_of.get(leader, []), waiting
        if any(_balances_load(plan, stop) for stop in waiting):
            balancing += waiting
    yield "unseen_probed", unseen, balancing


def _ordered_pairs(plan: Plan) -> Iterator[tuple[Resource, Resource]]:
    """Yield the two resources of each mandatory ordering constraint."""
    for each in constraint_orderings(plan):
        if each.bits & (THENREQ | BLOCK) and each.first_rsc is not None and each.then_rsc is not None:
            yield each.first_rsc, each.then_rsc


def _balances_load(plan: Plan, stop: Action) -> bool:
    """Return whether a resource leaves its node for one with the same score."""
    assert stop.rsc is not None and stop.node is not None
    target, scores = plan.node[stop.rsc.index], plan.tables[stop.rsc.index]
    return target is not None and target is not stop.node and scores.get(target) == scores.get(stop.node)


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


def _leaders(links: Iterable[tuple[Resource, Resource]]) -> dict[Resource, Resource]:
    """Map all top-level resources that are linked by a chain of constraints to one of them."""
    partners: dict[Resource, list[Resource]] = {}
    for left, right in links:
        one, other = left.top, right.top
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


def _by_leader(actions: Iterable[Action], leaders: dict[Resource, Resource]) -> dict[Resource, list[Action]]:
    found: dict[Resource, list[Action]] = {}
    for action in actions:
        if action.rsc is not None:
            found.setdefault(leaders.get(action.rsc.top, action.rsc.top), []).append(action)
    return found
