"""Finds the actions of a graph that have to wait while the crm of a member is absent.

Theory of operation. Such a member gets no orders, and is not fenced yet. Everything that depends on its actions waits,
too. A resource whose start waits must not be stopped meanwhile: it would be down until the crm is back or given up. So
its stop waits, and with it everything that depends on this stop. No stop waits like this while a resource runs twice.

An absent node outside the view may only seem to restart. It may be at work beyond a split, and may have cut this part
off from the storage. An unfencing would undo that, so no node is unfenced until the absent one is back or given up.
"""

from collections.abc import Collection
from typing import Final

from crm.core.controller.transitions.graph import Action, ActionKind, Graph

_WAITS_FOR: Final = {"stop": "start", "demote": "promote", "migrate_to": "migrate_from"}
"""By action that interrupts a resource: the one that ends the interruption."""


def held_actions(graph: Graph, absent: Collection[str], *, rivals: bool = False) -> frozenset[int]:
    """Return the ids of the actions that must not run while these nodes are absent, even if their inputs are done.

    `rivals`: some of these nodes are outside the view.
    """
    if not absent:
        return frozenset()
    followers: dict[int, list[Action]] = {}
    for synapse in graph.synapses:
        for trigger in synapse.inputs:
            followers.setdefault(trigger, []).append(synapse.action)
    interruptions = _interruptions(graph)
    actions = (each.action for each in graph.synapses)
    todo = [each for each in actions if _needs(each, absent) or (rivals and each.meta("stonith_action") == "on")]
    held = {action.id for action in todo}
    seen: set[int] = set()
    while todo:
        action = todo.pop()
        if action.id in seen:
            continue
        seen.add(action.id)
        todo += followers.get(action.id, ())
        stops = interruptions.pop((action.task, _name(action, action.task)), [])
        held.update(each.id for each in stops)
        todo += stops
    return frozenset(held)


def _interruptions(graph: Graph) -> dict[tuple[str, str], list[Action]]:
    """Return the stops, demotions and migrations, by the action that they wait for. Empty if a resource runs twice."""
    found: dict[tuple[str, str], list[Action]] = {}
    for action in (each.action for each in graph.synapses):
        if action.kind is ActionKind.RESOURCE and action.task in _WAITS_FOR:
            task = _WAITS_FOR[action.task]
            found.setdefault((task, _name(action, task)), []).append(action)
    twice = any(task == "start" and len(stops) > 1 for (task, _), stops in found.items())
    return {} if twice else found


def _name(action: Action, task: str) -> str:
    """Return the name of the action's resource. For a promotion it is that of the clone, whose role moves."""
    resource = action.resource
    return "" if resource is None else resource.id if task == "promote" else resource.long_id or resource.id


def _needs(action: Action, absent: Collection[str]) -> bool:
    orders = action.kind is ActionKind.RESOURCE or action.task in ("do_shutdown", "stonith")
    return orders and action.executed_on in absent
