"""Lets the DC go on beside slow operations, such as the boot or the live migration of a virtual machine.

Theory of operation. A transition that only waits for slow operations hands them to the next one as its
`RunningActions`, with the steps that must follow them in any case. So a live migration ends as it was planned.

A decision in the meantime does not know their results. The DC uses only its `independent` part, and decides again when
one of them has ended. The rest waits as it would in Pacemaker. But a fencing waits for no operation on its target.
"""

from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Final

from crm.core.controller.transitions.graph import Action, ActionKind, Graph, Synapse

SLOW_MS: Final = 3000
"""An operation is slow when it has run for so long."""
FIRST_ID: Final = 100_000_000


@dataclass(frozen=True, slots=True)
class RunningActions:
    """The unfinished synapses of earlier transitions, and their inputs.

    Their actions have ids from `FIRST_ID` on, so they fit beside any graph. `begun_ms`: when each action in flight has
    begun. `confirmed`: the inputs that have ended. `renumbered`: the new ids, by those of the earlier transition.
    """

    synapses: tuple[Synapse, ...]
    begun_ms: Mapping[int, int]
    confirmed: frozenset[int]
    renumbered: Mapping[int, int]

    @classmethod
    def of(cls, unfinished: list[Synapse], confirmed: list[Synapse], begun_ms: Mapping[int, int]) -> RunningActions:
        """Give new ids to synapses of one transition."""
        kept = (*unfinished, *confirmed)
        ids = {each.action.id: number for number, each in enumerate(kept, FIRST_ID)}
        synapses = (
            replace(
                each, action=replace(each.action, id=ids[each.action.id]), inputs=tuple(ids[n] for n in each.inputs)
            )
            for each in kept
        )
        begun = {ids[number]: at_ms for number, at_ms in begun_ms.items()}
        return cls(tuple(synapses), begun, frozenset(ids[each.action.id] for each in confirmed), ids)


def overtaken(graph: Graph, leftover: RunningActions) -> frozenset[str]:
    """Return the nodes that a graph fences without waiting for their operations.

    The fencing ends these operations, as the loss of the node would. Only a live migration is awaited, because its
    result says where the guest runs.
    """
    fencings = (each.action for each in graph.synapses if each.action.task == "stonith")
    due = {
        each.node or "" for each in fencings if each.kind is ActionKind.CLUSTER and each.meta("stonith_action") != "on"
    }
    migrations = (each.action for each in leftover.synapses if each.action.task in ("migrate_to", "migrate_from"))
    return frozenset(due - {each.meta(end) for each in migrations for end in ("migrate_source", "migrate_target")})


def independent(graph: Graph, leftover: RunningActions) -> Graph:
    """Return the part of a graph that does not depend on unfinished actions.

    A resource waits with all its actions or with none. So nothing stops for a start that has to wait.
    """
    if graph.keep_stopped:  # That changes the configuration, and a migrating machine only seems to run twice.
        return replace(graph, synapses=(), attributes={})
    unfinished = [each.action for each in leftover.synapses if each.action.id not in leftover.confirmed]
    nodes = {node for each in unfinished for node in (each.node, each.router) if node is not None}
    followers: dict[int, list[Action]] = defaultdict(list)
    by_resource: dict[str, list[Action]] = defaultdict(list)
    todo = list(unfinished)
    for synapse in graph.synapses:
        action = synapse.action
        for trigger in synapse.inputs:
            followers[trigger].append(action)
        if action.resource is not None:
            by_resource[action.resource.id].append(action)
        if _interrupts(action, nodes):
            todo.append(action)
    waiting: set[int] = set()
    while todo:
        action = todo.pop()
        waiting.add(action.id)
        todo += followers.pop(action.id, ())
        todo += () if action.resource is None else by_resource.pop(action.resource.id, ())
    return replace(graph, synapses=tuple(each for each in graph.synapses if each.action.id not in waiting))


def _interrupts(action: Action, nodes: set[str]) -> bool:
    """Return whether an action could cut off the operations on these nodes. Any shutdown ends the view's transition."""
    if action.resource is not None and action.is_of_connection:
        return action.resource.id in nodes
    return action.task == "do_shutdown" or (action.task == "stonith" and action.node in nodes)
