"""Simulate a fault: enter it into a copy of the CIB, and follow the forecast until the cluster is idle.

Theory of operation. Only members that are online vote and fence. A node that dies or is fenced stays off. After a
split, each side decides for itself. If one side may fence, its result counts. If both may, either can be faster, so
both results count (`Stage.rival`). If none may, the services that either side keeps are still up.
"""

from collections.abc import Mapping, Sequence
from copy import deepcopy
from dataclasses import dataclass, replace
from typing import Final

from lxml.etree import SubElement, _Element

from crm.admin.verbs.fence import fence_reach
from crm.admin.verbs.fence.fence_reach import NO_SURVEY, Survey
from crm.cib.records import slow_stops
from crm.cib.settings import Reader
from crm.forecast.rehearsal.faults import Fault
from crm.forecast.rehearsal.votes import Names, Votes
from crm.policy import forecast, inject
from crm.policy.actions.model import PSEUDO, Action
from crm.policy.agent_values import doubts, effects
from crm.policy.agent_values.doubts import Doubt
from crm.policy.agent_values.readers import Readers
from crm.policy.constraints.read import read_constraints
from crm.policy.history import dependency_outages
from crm.policy.inject import OperationSpec
from crm.policy.model import Bundle, ClusterState, Node, Primitive, Role
from crm.policy.replicas import copies
from crm.policy.state import unpack
from crm.policy.values import base_name, truthy

MAX_TRANSITIONS: Final = forecast.MAX_ROUNDS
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
    operations: Mapping[tuple[str, str], int] = frozendict()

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

    `nodes` are the members that are online. `done_ms`: when each resource was last started or stopped, since
    the fault.
    """

    cib: _Element
    nodes: Names
    placement: Placement
    tie_breaker: bool = True
    silent_for_all: bool = False
    """True if the tie-breaker was lost while all nodes were together."""
    lost: Names = frozenset()
    """Members that the faults so far have removed."""
    restless: bool = False
    touched: frozenset[str] = frozenset()
    done_ms: Mapping[str, int] = frozendict()
    unfenced: Names = frozenset()
    """Lost nodes that are not fenced. Their services wait."""
    survey: Survey = NO_SURVEY
    fence_waits_ms: Mapping[str, int] = frozendict()
    """By node: how long its fencing waits, for a device's delay or for its watchdog."""
    rival: Stage | None = None
    """The result if the other side of a split fences first."""
    left_to_agents: tuple[str, ...] = ()
    """See `forecast.left_to_agents`."""
    dead_remotes: Names = frozenset()
    unreachable: Names = frozenset()
    """Hosts and disks that answer no more."""
    doubts: tuple[Doubt, ...] = ()
    """Attributes that the result depends on, and whose values are not known."""
    stuck: Mapping[str, str] = frozendict()
    """The primitives that stay on a node without its network or disk, each with the reason."""


Waiting = tuple[Action, Sequence[Action]]
"""An action, and those for which it waits."""


def begin(cib: _Element, now: int, votes: Votes, survey: Survey = NO_SURVEY) -> tuple[Stage, ClusterState]:
    """Return the state of the cluster after it has finished its pending actions.

    A member that is lost now stays unfenced. Its fencing may have been failing for hours.
    """
    state = unpack(cib, now, masked=False)
    lost = frozenset(node.name for node in state.nodes if node.unclean and not (node.online or node.is_remote))
    present = Stage(
        deepcopy(cib), _online(state).intersection(votes.ids), {}, unfenced=lost, survey=survey.about(state)
    )
    if not state.quorate and any(node.online and node.running for node in state.nodes):
        forecast.lose_quorum(present.cib)  # Only the DC remembers that. But these resources have needed quorum.
    effects.withdraw_scores(present.cib, state)
    return _settle(present, now, votes, Times(), 0)


def play(stage: Stage, fault: Fault, now: int, votes: Votes, times: Times, tie_hosts: Names = frozenset()) -> Stage:
    """Return the state after a fault. The given state is not changed. `tie_hosts`: the tie-breaker's hosts or disk."""
    stage = anew(stage)
    if fault.kind == "resource":
        return _after_failure(stage, fault, now, votes, times)
    if fault.kind == "tie-breaker":
        stage = replace(stage, silent_for_all=stage.nodes == votes.ids.keys())
        return _without_tie_breaker(stage, tie_hosts, now, votes, times)
    if fault.kind == "node" and fault.what not in votes.ids:
        return _without_remote(stage, fault, now, votes, times)
    half = frozenset(fault.what.split(",")) & stage.nodes
    others = stage.nodes - half
    if not half or (not others and fault.kind == "network"):
        return stage
    return _divided(stage, [others] if fault.kind == "node" else [others, half], now, votes, times)


def anew(stage: Stage) -> Stage:
    """Return a stage without the record of what has led to it."""
    return replace(stage, touched=frozenset(), done_ms={}, rival=None, left_to_agents=(), doubts=())


def _without_tie_breaker(stage: Stage, hosts: Names, now: int, votes: Votes, times: Times) -> Stage:
    """Return the state after the loss of the tie-breaker. Agents that watch the same host or disk miss it, too."""
    cib, state = deepcopy(stage.cib), unpack(stage.cib, now, masked=False)
    effects.lose(cib, state, hosts)
    unknown = tuple(doubts.after_loss(state, Readers(state, read_constraints(state)), hosts))
    after = _divided(replace(stage, cib=cib, tie_breaker=False, unreachable=hosts), [stage.nodes], now, votes, times)
    return replace(after, doubts=(*unknown, *after.doubts))


def _after_failure(stage: Stage, fault: Fault, now: int, votes: Votes, times: Times) -> Stage:
    name = base_name(fault.what)
    nodes = [place.node for place in stage.placement.get(name, ())]
    if not nodes:
        return stage
    node, cib = fault.node if fault.node in nodes else nodes[0], deepcopy(stage.cib)
    fail(cib, OperationSpec(fault.what, "monitor", fault.interval_ms, node, FAILED), now)
    after, _ = _settle(replace(stage, cib=cib), now, votes, times, fault.interval_ms)
    if node not in after.nodes and after.nodes and _has_quorum(stage.cib) and not _has_quorum(after.cib):
        # The fencing has cost the quorum. It may end before anything has started elsewhere, as after a death.
        return _divided(stage, [after.nodes], now, votes, times)
    return unless_repaired(after, name, node)


def unless_repaired(after: Stage, name: str, node: str) -> Stage:
    """Return the stage without a resource that has failed on a node, if the cluster has done nothing about it."""
    if name in after.touched:
        return after
    # With `on-fail=ignore` the cluster takes the resource for active, but nobody has repaired it.
    places = tuple(place for place in after.placement.get(name, ()) if place.node != node)
    return replace(after, placement={**after.placement, name: places})


def _without_remote(stage: Stage, fault: Fault, now: int, votes: Votes, times: Times) -> Stage:
    """Return the state after the death of a remote machine: its connection fails, and no member can start it again."""
    cib = deepcopy(stage.cib)
    constraints = inject.child(inject.child(cib, "configuration"), "constraints")
    for node in sorted(stage.nodes):
        ban = {"id": f"{fault.what}-is-dead-for-{node}", "rsc": fault.what, "node": node, "score": "-INFINITY"}
        SubElement(constraints, "rsc_location", ban)
    dead = replace(stage, cib=cib, dead_remotes=stage.dead_remotes | {fault.what})
    return _after_failure(dead, replace(fault, interval_ms=fault.interval_ms or times.notice_ms), now, votes, times)


def _divided(stage: Stage, sides: Sequence[Names], now: int, votes: Votes, times: Times) -> Stage:
    """Return the state after the members have lost all nodes but those of their own side."""
    votes = votes.knowing(_switched_off(stage, now), silent_for_all=stage.silent_for_all)
    quorate = votes.winners([side for side in sides if side], tie_breaker=stage.tie_breaker)
    acting = list(quorate)
    if len(sides) > 1 and unpack(stage.cib, now).options.no_quorum_policy == "ignore":
        # A side without quorum may fence the other one even before its own watchdogs reset it.
        acting += [side for side in sides if side not in quorate]
    results = []
    for side in acting or sides:
        alone = _reduced(replace(stage, cib=deepcopy(stage.cib)), side, now, votes, quorate=side in quorate)
        results.append(_settle(alone, now, votes, times, times.notice_ms)[0])
    fencing = [each for each in results if acting and not each.unfenced & stage.nodes]
    first, *others = fencing or results
    if not others:
        return first
    if fencing:
        return replace(first, rival=others[0])
    both = {name: _sorted([*places, *others[0].placement.get(name, ())]) for name, places in first.placement.items()}
    return replace(first, placement=both)


def _reduced(stage: Stage, side: Names, now: int, votes: Votes, *, quorate: bool) -> Stage:
    """Record that only these members are left. Changes the CIB of the stage."""
    left = frozenset() if votes.resets and not quorate and _has_quorum(stage.cib) else side
    lose = inject.node_fail if Reader(stage.cib, now).option("fencing-enabled").is_true else inject.node_down
    for name in stage.nodes - left:
        lose(stage.cib, name)
    if not quorate and _has_quorum(stage.cib):
        forecast.lose_quorum(stage.cib)
    return replace(stage, nodes=left, lost=stage.lost | (stage.nodes - left))


def _switched_off(stage: Stage, now: int) -> Names:
    """Return the lost members that have certainly been switched off."""
    fenced = stage.lost - stage.unfenced
    return fenced if fenced and _has_quorum(stage.cib) and fence_reach.switches_off(stage.cib, now) else frozenset()


def _has_quorum(cib: _Element) -> bool:
    return truthy(cib.get("have-quorum"))


def _online(state: ClusterState) -> Names:
    return frozenset(node.name for node in state.nodes if node.online and not node.is_remote)


def fail(cib: _Element, spec: OperationSpec, now: int) -> None:
    """Record a failed operation as the executor would, with the digest of its parameters.

    Otherwise the failure would seem to belong to another definition of the resource.
    """
    inject.operation(cib, "", spec, now)
    for history in inject.node_state(cib, spec.node).iterfind("lrm/lrm_resources/lrm_resource"):
        if base_name(history.get("id", "")) == base_name(spec.resource):
            keep_digest(history, spec)


def keep_digest(history: _Element, spec: OperationSpec) -> None:
    """Give a failure in a history the digest of the same operation's earlier result."""
    keys = {f"{name}_{spec.task}_{spec.interval_ms}" for name in (spec.resource, base_name(spec.resource))}
    of_it = [entry for entry in history.iterchildren("lrm_rsc_op") if entry.get("operation_key") in keys]
    # The entry of the last failure may still have the digest of another operation that has failed before.
    of_it.sort(key=lambda entry: entry.get("id", "").endswith("_last_failure_0"))
    digest = next((entry.get("op-digest") for entry in of_it if entry.get("op-digest")), None)
    for entry in of_it:
        if digest is not None:
            entry.set("op-digest", digest)


def rest(cib: _Element, now: int, nodes: Names) -> Stage:
    """Return the state of the cluster when it is idle, if all fencing succeeds. Changes the given CIB."""
    played = list(forecast.rounds(cib, now, masked=False))
    stage = Stage(
        cib, nodes, placement_of(played[-1].transition.state), restless=not played[-1].at_rest, doubts=_doubts(played)
    )
    return timed(stage, [waiting(each) for each in played], Times(), 0)


def _settle(stage: Stage, now: int, votes: Votes, times: Times, begun_ms: int) -> tuple[Stage, ClusterState]:
    after, played = settle(stage, now, votes)
    return timed(after, [waiting(each) for each in played], times, begun_ms), played[-1].transition.state


def settle(stage: Stage, now: int, votes: Votes) -> tuple[Stage, list[forecast.Round]]:
    """Follow the forecast with the votes and the fence devices that are left. Changes the CIB of the stage."""
    ways = fence_reach.ways(stage.cib, now, stage.nodes, stage.survey)
    unfenceable = stage.unfenced.union(name for name, each in ways.items() if each.is_out_of_reach)
    stage = replace(stage, fence_waits_ms={name: each.wait_ms for name, each in ways.items()})
    played = []
    for each in forecast.rounds(
        stage.cib, now, masked=False, unfenceable=unfenceable, lost=stage.unreachable, hopeful=False
    ):
        played.append(each)
        left = frozenset(name for name in stage.nodes if inject.node_state(stage.cib, name).get("crmd") != "offline")
        if left != stage.nodes:  # A member that is fenced or shuts down takes its votes along.
            quorate = bool(left) and votes.goes_on(left, tie_breaker=stage.tie_breaker)
            stage = _reduced(replace(stage, nodes=left), left, now, votes, quorate=quorate)
    state = played[-1].transition.state
    dependency_outages.outlast(state)
    unfenced = frozenset(node.name for node in state.nodes if node.unclean) & unfenceable
    serving = {name: places if stage.nodes else () for name, places in placement_of(state, failed=False).items()}
    serving |= {data.name: () for data in copies.read(state) if data.is_starved}
    unknown = _doubts(played)
    return replace(stage, placement=serving, unfenced=unfenced, restless=not played[-1].at_rest, doubts=unknown), played


def _doubts(played: Sequence[forecast.Round]) -> tuple[Doubt, ...]:
    return tuple(each for each in doubts.of((one.transition, one.executed) for one in played) if not each.again)


def waiting(played: forecast.Round) -> list[Waiting]:
    inputs = played.transition.inputs
    return [(action, inputs[action.synapse] if action.synapse >= 0 else []) for action in played.executed]


def timed(stage: Stage, rounds: Sequence[Sequence[Waiting]], times: Times, clock: int) -> Stage:
    """Return the stage with the resources that these actions have touched, and with the time of the last action."""
    done: dict[str, int] = {}
    for actions in rounds:
        clock = _follow(actions, times, stage.fence_waits_ms, clock, done)
    started = forecast.left_to_agents(action for actions in rounds for action, _ in actions)
    return replace(stage, touched=frozenset(done), done_ms=done, left_to_agents=started)


def _follow(
    actions: Sequence[Waiting], times: Times, waits_ms: Mapping[str, int], clock: int, done: dict[str, int]
) -> int:
    """Record when each action ends if all start as early as possible. Return the end of the last one."""
    ends: dict[int, int] = {}
    for action, firsts in actions:
        begin = max((ends.get(first.synapse, clock) for first in firsts), default=clock)
        if action.task == "stonith" and action.node and not action.flags & PSEUDO:
            begin += waits_ms.get(action.node.name, 0)
        ends[action.synapse] = end = begin + times.of(action)
        if (
            isinstance(action.rsc, Primitive)
            and not action.flags & PSEUDO
            and action.task in ("start", "stop", "promote", "demote", "migrate_to")
        ):
            done[action.rsc.config_id] = max(end, done.get(action.rsc.config_id, 0))
    return max(ends.values(), default=clock)


def placement_of(state: ClusterState, *, failed: bool = True) -> dict[str, tuple[Place, ...]]:
    """Return where the primitives are active. `failed`: also those that have failed there.

    A bundle without a primitive is active where its containers are.
    """
    parts: list[tuple[str, Primitive]] = []
    for rsc in state.all_resources:
        if isinstance(rsc, Primitive) and rsc.standard != "stonith" and not rsc.is_internal and not rsc.removed:
            parts.append((rsc.config_id, rsc))
        elif isinstance(rsc, Bundle) and rsc.inner_clone is None:
            parts += [(rsc.id, replica.container) for replica in rsc.replicas]
    found: dict[str, list[Place]] = {name: [] for name, _ in parts}
    for name, part in parts:
        if failed or not part.failed:
            found[name] += [Place(node.name, part.role is Role.PROMOTED) for node in part.active_nodes if _is_up(node)]
    return {name: _sorted(places) for name, places in found.items()}


def _is_up(node: Node) -> bool:
    """Return whether services can count on a node.

    The cluster keeps trying to fence an unclean member. A remote node is only as good as the member that holds it.
    """
    members = [node] if node.connection is None else node.connection.active_nodes
    return node.online and any(each.online and not each.unclean for each in members)


def _sorted(places: Sequence[Place]) -> tuple[Place, ...]:
    return tuple(sorted(places, key=lambda place: (place.node, place.promoted)))
