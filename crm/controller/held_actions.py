"""Finds the actions of a graph that have to wait while the crm of a member is absent.

Theory of operation. Such a member gets no orders, and is not fenced yet. Everything that depends on its actions waits,
too. A resource whose start waits must not be stopped meanwhile: it would be down until the crm is back or given up. So
its stop waits, and with it everything that depends on this stop.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

from crm.controller.graph import Action, ActionKind, Graph

_ENDS: Final = ("stop", "demote", "migrate_to")
_RESUMES: Final = ("start", "promote", "migrate_from")


def held_actions(graph: Graph, absent: Collection[str]) -> frozenset[int]:
    """Return the ids of the actions that must not run while these nodes are absent, even if their inputs are done."""
    if not absent:
        return frozenset()
    followers: dict[int, list[Action]] = {}
    ends: dict[str, list[Action]] = {}
    for synapse in graph.synapses:
        action = synapse.action
        for trigger in synapse.inputs:
            followers.setdefault(trigger, []).append(action)
        if action.kind is ActionKind.RESOURCE and action.resource is not None and action.task in _ENDS:
            ends.setdefault(action.resource.id, []).append(action)
    todo = [each.action for each in graph.synapses if _needs(each.action, absent)]
    held = {action.id for action in todo}
    seen: set[int] = set()
    while todo:
        action = todo.pop()
        if action.id in seen:
            continue
        seen.add(action.id)
        todo += followers.get(action.id, ())
        if action.resource is not None and action.task in _RESUMES:
            stops = ends.pop(action.resource.id, [])
            held.update(each.id for each in stops)
            todo += stops
    return frozenset(held)


def _needs(action: Action, absent: Collection[str]) -> bool:
    orders = action.kind is ActionKind.RESOURCE or action.task in ("do_shutdown", "stonith")
    return orders and action.executed_on in absent
