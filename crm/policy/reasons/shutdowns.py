"""Finds what a transition lets the shutdown of a node wait for."""

from crm.policy.model import Node, Primitive
lazy from crm.policy.actions.model import Action
lazy from crm.policy.schedule import Transition


def unstoppable(transition: Transition, node: Node) -> list[Primitive]:
    """Return the resources that must stop before the node leaves, and cannot. Those that block the others are first."""
    plan = transition.plan
    if node.maintenance or any(each.task == "do_shutdown" and each.node is node for each in transition.synapses):
        return []
    stops = {
        stop: rsc
        for rsc in node.running
        if isinstance(rsc, Primitive) and not rsc.maintenance and (plan.managed[rsc.index] or plan.blocked[rsc.index])
        for stop in plan.by_task(rsc, "stop")
        if stop.node is node and stop.synapse < 0
    }
    return [stops[stop] for stop in sorted(stops, key=lambda each: (not stops[each].blocked, each.blocker in stops))]


def awaited_fencing(transition: Transition, node: Node) -> set[str]:
    """Return the nodes that must be fenced before this one can leave."""
    todo = [each for each in transition.synapses if each.node is node and each.task in ("stop", "do_shutdown")]
    seen: set[Action] = set(todo)
    while todo:
        earlier = [each for each in transition.inputs[todo.pop().synapse] if each not in seen and each.synapse >= 0]
        seen.update(earlier)
        todo += earlier
    return {each.node.name for each in seen if each.task == "stonith" and each.node is not None}
