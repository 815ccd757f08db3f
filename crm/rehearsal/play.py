"""Simulate a fault: let the policy engine decide, and apply its transitions to a copy of the CIB until it is idle."""

from __future__ import annotations

from collections.abc import Mapping
from copy import deepcopy
from dataclasses import dataclass, field, replace
from typing import Final

from lxml.etree import _Element

from crm.cib import slow_stops
from crm.policy import inject
from crm.policy.actions.model import PSEUDO, Action
from crm.policy.inject import OperationSpec
from crm.policy.model import ClusterState, Primitive, Role
from crm.policy.schedule import Transition, schedule
from crm.policy.simulate import execute
from crm.rehearsal.faults import Fault
from crm.rehearsal.votes import Names, Votes
from crm.verbs import fence_reach

MAX_TRANSITIONS: Final = 12
"""Maximum number of transitions.

A cluster that is not idle by then never will be, because its constraints move resources back and forth.
"""
FAILED: Final = 1


@dataclass(frozen=True, slots=True)
class Place:
    node: str
    promoted: bool = False


Placement = Mapping[str, tuple[Place, ...]]
"""Nodes and roles of the active primitives, by the ids in the configuration."""


@dataclass(frozen=True, slots=True)
class Times:
    """Durations in milliseconds for a simulation.

    `notice_ms`: until a failure is noticed. `fence_ms`: for fencing. `operations`: the longest recorded run of each
    operation.
    """

    notice_ms: int = 2000
    fence_ms: int = 1000
    operations: Mapping[tuple[str, str], int] = field(default_factory=dict)

    def of(self, action: Action) -> int:
        if action.flags & PSEUDO:
            return 0
        if action.task == "stonith":
            return self.fence_ms
        return self.operations.get((action.rsc.config_id, action.task), 0) if isinstance(action.rsc, Primitive) else 0


def recorded(cib: _Element) -> dict[tuple[str, str], int]:
    """Return the longest recorded time of each operation of each resource, over all nodes, in milliseconds."""
    found: dict[tuple[str, str], int] = {}
    for name, _, took_ms in slow_stops.read(cib):
        found[name, "stop"] = max(found.get((name, "stop"), 0), took_ms)
    for history in cib.iterfind("status/node_state/lrm/lrm_resources/lrm_resource"):
        name = (history.get("id") or "").partition(":")[0]
        for entry in history.iterchildren("lrm_rsc_op"):
            took = entry.get("exec-time") or ""
            if took.isdecimal():
                key = (name, entry.get("operation") or "")
                found[key] = max(found.get(key, 0), int(took))
    return found


@dataclass(frozen=True, slots=True)
class Stage:
    """State of an idle cluster.

    `nodes` are those that are online and have quorum. `done_ms`: when each resource was last started or stopped, since
    the fault.
    """

    cib: _Element
    nodes: Names
    placement: Placement
    tie_breaker: bool = True
    restless: bool = False
    touched: frozenset[str] = frozenset()
    done_ms: Mapping[str, int] = field(default_factory=dict)
    unfenced: Names = frozenset()
    """Lost nodes that no device can fence. Their services wait."""


def begin(cib: _Element, now: int, votes: Votes) -> tuple[Stage, ClusterState]:
    """Return the state of the cluster after it has finished its pending actions."""
    return _settle(deepcopy(cib), now, frozenset(votes.ids), Times(), 0)


def play(stage: Stage, fault: Fault, now: int, votes: Votes, times: Times) -> Stage:
    """Return the state after a fault. The given state is not changed."""
    if fault.kind == "tie-breaker":
        return _without_tie_breaker(stage, now, votes, times)
    cib = deepcopy(stage.cib)
    if fault.kind == "resource":
        places = stage.placement.get(fault.what.partition(":")[0], ())
        node = (
            fault.node
            if any(place.node == fault.node for place in places)
            else next((place.node for place in places), "")
        )
        if not node:
            return replace(stage, touched=frozenset(), done_ms={})
        spec = OperationSpec(fault.what, "monitor", fault.interval_ms, node, FAILED)
        fail(cib, spec, now)
        after, _ = _settle(cib, now, stage.nodes, times, fault.interval_ms, stage.unfenced)
        return replace(after, tie_breaker=stage.tie_breaker)
    half = frozenset(fault.what.split(",")) & stage.nodes
    others = stage.nodes - half
    if not half or (not others and fault.kind == "network"):
        return replace(stage, touched=frozenset(), done_ms={})
    sides = [others] if fault.kind == "node" else [half, others]
    winners = votes.winners([side for side in sides if side], tie_breaker=stage.tie_breaker)
    survivors = winners[0] if winners else frozenset()
    lost = stage.nodes - (survivors or others)
    for name in lost:
        inject.node_fail(cib, name)
    if not survivors:
        inject.quorum(cib, "false")
    unfenced = stage.unfenced | lost.intersection(fence_reach.beyond_reach(cib, now, survivors) if survivors else ())
    after, _ = _settle(cib, now, survivors, times, times.notice_ms, unfenced)
    return replace(after, tie_breaker=stage.tie_breaker)


def fail(cib: _Element, spec: OperationSpec, now: int) -> None:
    """Record a failed operation as the executor would, with the digest of its parameters.

    Otherwise the failure would seem to belong to another definition of the resource.
    """
    inject.operation(cib, "", spec, now)
    history = inject.node_state(cib, spec.node).iterfind("lrm/lrm_resources/lrm_resource/lrm_rsc_op")
    entries = [
        entry for entry in history if entry.get("operation_key", "").endswith(f"_{spec.task}_{spec.interval_ms}")
    ]
    names = {spec.resource, spec.resource.partition(":")[0]}
    of_it = [
        entry
        for entry in entries
        if entry.get("operation_key", "").removesuffix(f"_{spec.task}_{spec.interval_ms}") in names
    ]
    digest = next((entry.get("op-digest") for entry in of_it if entry.get("op-digest")), None)
    for entry in of_it:
        if digest is not None and entry.get("op-digest") is None:
            entry.set("op-digest", digest)


def _without_tie_breaker(stage: Stage, now: int, votes: Votes, times: Times) -> Stage:
    """Return the state after the loss of the tie-breaker.

    It only matters if the votes alone are no quorum, as after the loss of one of two nodes.
    """
    lost = replace(stage, tie_breaker=False, touched=frozenset(), done_ms={})
    if not stage.nodes or votes.goes_on(stage.nodes, tie_breaker=False):
        return lost
    cib = deepcopy(stage.cib)
    inject.quorum(cib, "false")
    after, _ = _settle(cib, now, frozenset(), times, times.notice_ms, stage.unfenced)
    return replace(after, tie_breaker=False)


def rest(cib: _Element, now: int, nodes: Names) -> Stage:
    """Return the state of the cluster when it is idle. Changes the given CIB."""
    return _settle(cib, now, nodes, Times(), 0)[0]


def _settle(
    cib: _Element, now: int, nodes: Names, times: Times, begun_ms: int, unfenced: Names = frozenset()
) -> tuple[Stage, ClusterState]:
    touched: set[str] = set()
    done: dict[str, int] = {}
    clock, restless = begun_ms, False
    for _ in range(MAX_TRANSITIONS):
        transition = schedule(cib, now, masked=False, for_dc=True)
        if transition.idle:
            break
        execution = execute(cib, transition, now, realistic=True, unfenceable=unfenced)
        if not execution.had_effect or (unfenced and all(action.flags & PSEUDO for action in execution.executed)):
            break
        clock = _follow(transition, execution.executed, times, clock, touched, done)
    else:
        restless = True
    placement = placement_of(transition.state)
    stage = Stage(cib, nodes, placement, restless=restless, touched=frozenset(touched), done_ms=done, unfenced=unfenced)
    return stage, transition.state


def _follow(
    transition: Transition, executed: list[Action], times: Times, clock: int, touched: set[str], done: dict[str, int]
) -> int:
    """Record when each action ends if all start as early as possible. Return the end of the last one."""
    ends: dict[int, int] = {}
    for action in executed:
        firsts = transition.inputs[action.synapse] if action.synapse >= 0 else []
        begin = max((ends.get(first.synapse, clock) for first in firsts), default=clock)
        ends[action.synapse] = end = begin + times.of(action)
        if (
            isinstance(action.rsc, Primitive)
            and not action.flags & PSEUDO
            and action.task in ("start", "stop", "promote", "demote", "migrate_to")
        ):
            touched.add(action.rsc.config_id)
            done[action.rsc.config_id] = max(end, done.get(action.rsc.config_id, 0))
    return max(ends.values(), default=clock)


def placement_of(state: ClusterState) -> dict[str, tuple[Place, ...]]:
    found: dict[str, list[Place]] = {}
    for rsc in state.all_resources:
        if isinstance(rsc, Primitive) and rsc.standard != "stonith" and not rsc.is_internal and not rsc.removed:
            places = found.setdefault(rsc.config_id, [])
            places += [Place(node.name, rsc.role is Role.PROMOTED) for node in rsc.active_nodes if node.online]
    return {
        name: tuple(sorted(places, key=lambda place: (place.node, place.promoted))) for name, places in found.items()
    }
