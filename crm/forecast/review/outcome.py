"""Judge whether a change has reached the wanted state. All clients that wait ask here.

Theory of operation. An idle cluster has only done what it can. A change has succeeded if the goals of its command hold,
and if each service runs that its plan starts, moves or restarts. An outage that the plan has announced is no failure,
and neither is one that the change has nothing to do with. The status says what "runs" means, and gives the reasons.

Agents elect a primary, or set an attribute, while the cluster is idle. A service that may wait for that gets more time.
"""

import time
from collections.abc import Callable, Iterator, Sequence
from copy import deepcopy
from dataclasses import dataclass, replace
from functools import cached_property
from itertools import takewhile
from typing import Final

from lxml.etree import _Element

from agents.common import known_agents
from agents.common.ipc.errors import ApiError
from crm.admin.commands.goals import Goal, Want
from crm.admin.verbs import lifecycle, unmanaged
from crm.admin.verbs.constraints import moves
from crm.admin.verbs.problems import NOT_SO, VerbError
from crm.admin.verbs.replicas import catching_up
from crm.admin.verbs.resources import find, find_node, state_in
from crm.admin.verbs.target import Target, read
from crm.cib.records import passing_moves
from crm.health.codes import Code
from crm.health.finding import Finding
from crm.health.row import Health
from crm.health.status import causes
from crm.health.status.model import NONE_PROMOTED, ClusterStatus, Failure, ResourceStatus
from crm.health.status.outages import culprit, failures_of, outage
from crm.health.status.read import of_state
from crm.health.status.resources import Resources
from crm.health.status.services import MAX_NAMED, essentials, first_down, health, is_device, wholes
from crm.policy.model import Bundle, Clone, ClusterState, FailedOp, Kind, Primitive, Resource, Role
from crm.policy.reasons.words import listed
from crm.policy.related import related
from crm.policy.schedule import ends_of_moves, schedule
lazy from crm.forecast.review.command import Review

AGENTS_S: Final = 60.0
"""Time for agents to elect a primary or to set an attribute, after the cluster has become idle."""
REMOVAL_S: Final = 5.0
"""Time for the DC to remove the constraint of a move that is over."""
CRASHES: Final = 2
"""So many new failures on its node mean that a service does not stay up."""
_UNSERVED: Final = (Health.DOWN, Health.BUSY)


@dataclass(frozen=True, slots=True)
class Miss:
    """A resource that is not as wanted. `state` continues its name. `may_pass`: agents may still change that."""

    resource: str
    state: str
    reason: str
    member: str = ""
    may_pass: bool = False

    def __str__(self) -> str:
        reason = f": {self.reason.rstrip('.')}" if self.reason else ""
        return f"{self.resource} {self.state}{reason}. See:  crm why {self.member or self.resource}"


class Missed(VerbError):
    """Raised when a change was made, and has not led to the wanted state."""

    def __init__(self, misses: Sequence[Miss]) -> None:
        lines = [str(each) for each in misses[:MAX_NAMED]]
        if more := [each.resource for each in misses[MAX_NAMED:]]:
            lines.append(f"Also not as wanted: {listed(more, MAX_NAMED)}. See:  crm status")
        super().__init__(NOT_SO, "\n".join(lines), subject="resource")
        self.misses = tuple(misses)


def confirm(
    target: Target, change: Review, tell: Callable[[str], object] | None = None, patience_s: float = AGENTS_S
) -> None:
    """Raise `Missed` unless a change has reached the wanted state. The caller has waited for the cluster to be idle."""
    looks = [_Look(change, read(target))]
    if not _shows_histories(looks[0].cib):
        if tell is not None and change.goals:
            tell("warning: the result is not checked, because no state of a resource is visible")
        return

    def passing() -> str:
        idle = lifecycle.idle_by(target, time.monotonic() + catching_up.LOOK_AGAIN_S)
        looks[0] = _Look(change, read(target))
        return looks[0].awaited or ("" if idle else "the cluster is busy")

    if awaited := looks[0].awaited:
        if tell is not None:
            tell(f"Waiting for the agents: {awaited}")
        if catching_up.wait(passing, patience_s):
            lifecycle.settle(target)  # A start that has begun has its own timeout.
            looks[0] = _Look(change, read(target))
    if tell is not None:
        for each in looks[0].failed_additions():
            tell(f"warning: {each}")
    if looks[0].misses:
        raise Missed(looks[0].misses)


def await_end_of_move(target: Target, resource: str) -> None:
    """Wait until the DC has removed a move that is over. It does so a moment after it has become idle."""

    def left() -> str:
        cib = read(target)
        if not any(each.resource == resource for each in passing_moves.read(cib)):
            return ""
        over = ends_of_moves(schedule(cib, int(time.time())), masked=True).over
        return " ".join(each.constraint for each in over if each.resource == resource)

    catching_up.wait(left, REMOVAL_S)
    lifecycle.settle(target)


def outages(target: Target) -> list[Finding]:
    """Return a finding for each service that is down. A wait without a wanted state shows them as warnings."""
    try:
        cib = read(target)
    except ApiError:  # The wait has succeeded, also for a user who may not read the CIB.
        return []
    if not _shows_histories(cib):
        return []
    return [each for each in of_state(state_in(cib), cib, None).verdict.problems if each.code is Code.SERVICE_DOWN]


def _shows_histories(cib: _Element) -> bool:
    """Return whether the states of resources are visible. Access control lists can hide them."""
    return cib.find("status/node_state/lrm") is not None


class _Look:
    """Compares one CIB with what a change should have led to. Reasons are computed only for what is amiss."""

    def __init__(self, change: Review, cib: _Element) -> None:
        self.cib, self._change, self._state = cib, change, state_in(cib)
        tree = Resources(self._state, complete=False).read()
        self._reads = {each.id: _wanted(each) for each in (*tree, *wholes(tree))}

    @cached_property
    def misses(self) -> list[Miss]:
        found: dict[str, Miss] = {}
        for each in (
            *(miss for goal in self._change.goals for miss in self._of_goal(goal)),
            *self._of_plan(),
            *self._failed_stops(),
            *self._crash_loops(),
        ):
            found.setdefault(each.resource, each)
        return list(found.values())

    @property
    def awaited(self) -> str:
        """What agents may still change; "" if the outcome is final."""
        passing = self.misses if all(each.may_pass for each in self.misses) else ()
        return "; ".join(f"{each.resource} {each.state}" for each in passing)

    def failed_additions(self) -> Iterator[Miss]:
        """Yield the new services that have failed. That is no error, because scripts build a service in steps."""
        for each in self._down:
            if each.id not in self._earlier.by_id and failures_of(self._status, [each]):
                yield self._outage(each.id)

    # --- what is wanted -----------------------------------------------------------------------------------------------

    def _of_goal(self, goal: Goal) -> Iterator[Miss]:
        if goal.want is Want.EMPTY_NODE:
            node = find_node(self._state, goal.node)
            for leaf in unmanaged.services_on(node):
                yield self._stays(leaf.outermost, leaf, f"still runs on {node.name}")
            return
        rsc = find(self._state, goal.resource)
        if goal.want in (Want.STOPPED, Want.DEMOTED, Want.OFF_NODE):
            yield from self._not_ended(rsc, goal)
        elif (whole := self._reads.get(rsc.outermost.id)) and health(whole) in _UNSERVED:
            if goal.want in (Want.RUNNING, Want.RESTARTED) or not self._state.options.stop_all_resources:
                yield self._outage(whole.id)
        elif not _places(rsc):
            if goal.want in (Want.RUNNING, Want.RESTARTED) and rsc.leaves():
                yield Miss(rsc.id, "does not run", self._switched_off(rsc.outermost.id))
        elif goal.want is Want.ON_NODE:
            yield from self._elsewhere(rsc, goal)
        elif goal.want is Want.RESTARTED:
            yield from self._driven_away(rsc.outermost)

    def _of_plan(self) -> Iterator[Miss]:
        """Yield the services that are down, although the change should have left them running."""
        change, down = self._change, [each for each in self._down if each.id in self._earlier.by_id]
        if down and change.plan is not None:
            stepped = (self._state.by_id.get(each.what) for each in change.plan.steps)
            touched = {each.outermost.id for each in stepped if each is not None}
            down = [each for each in down if any(piece.id in touched for piece in essentials(each))]
        if down:
            # A command with later stages takes its own change back.
            promised = causes.running(deepcopy(change.before if change.later else change.after), self._earlier.now)
            for each in down:
                if all(piece.id in promised for piece in essentials(each) if health(piece) in _UNSERVED):
                    yield self._outage(each.id)

    def _failed_stops(self) -> Iterator[Miss]:
        """Yield what the plan stops, and may still run because that has failed."""
        stuck = [
            each.resource
            for each in self._state.failed_ops
            if each.entry.operation == "stop" and each.resource.failed and each.node in each.resource.active_nodes
        ]
        for leaf in stuck:
            if any(each.what == leaf.id for each in self._change.steps or ()):
                yield self._stays(leaf.outermost, leaf, f"may still run on {listed(_places(leaf))}")

    def _crash_loops(self) -> Iterator[Miss]:
        """Yield what the command names or starts, and what keeps crashing since. It looks well between two crashes."""
        failing = (each for each in self._state.all_resources if isinstance(each, Primitive) and each.fail_counts)
        for leaf in failing:
            if leaf.failure_ignored or leaf.outermost.kind >= Kind.CLONE or leaf.id not in self._earlier.by_id:
                continue
            for node in leaf.active_nodes:
                if leaf.fail_counts.get(node, 0) - self._counted.get((leaf.id, node.name), 0) < CRASHES:
                    continue
                named = (find(self._state, each.resource).outermost for each in self._change.goals if each.resource)
                if leaf.outermost in named or any(each.what == leaf.id for each in self._change.steps or ()):
                    name = leaf.outermost.id
                    yield Miss(name, f"keeps failing on {node.name}", _in_words(self._failures(name)), leaf.id)

    def _not_ended(self, rsc: Resource, goal: Goal) -> Iterator[Miss]:
        promoted = goal.promoted or goal.want is Want.DEMOTED
        if nodes := [each for each in _places(rsc, promoted=promoted) if goal.node in ("", each)]:
            active = [
                each for each in rsc.leaves() if each.active_nodes and (each.role is Role.PROMOTED or not promoted)
            ]
            # The members of a group stop from the last to the first.
            yield self._stays(
                rsc, active[-1], f"{'is still promoted' if promoted else 'still runs'} on {listed(nodes)}"
            )

    def _elsewhere(self, rsc: Resource, goal: Goal) -> Iterator[Miss]:
        places = _places(rsc, promoted=goal.promoted)
        if goal.node in places:
            return
        name, node = rsc.outermost.id, find_node(self._state, goal.node)
        failures = [each for each in self._failures(name) if each.node == node.name]
        closed = "offline" if not node.online else "in standby" if node.standby else ""
        reason = _in_words(failures) or (closed and f"{node.name} is {closed}") or unmanaged.reason(self.cib, rsc.id)
        state = f"{'is promoted' if goal.promoted else 'runs'} on {listed(places) or 'no node'}, not on {node.name}"
        may_pass = not reason and self._depends_on_agents(name)
        yield Miss(
            rsc.id, state, reason or f"the cluster does not allow it on {node.name}", f"{rsc.id} {node.name}", may_pass
        )

    def _driven_away(self, service: Resource) -> Iterator[Miss]:
        known_keys, places = set(map(_key, self._earlier.failed_ops)), _places(service)
        left = set(_places(find(self._earlier, service.id))) - set(places)
        new = {
            (each.resource.config_id, each.node.name) for each in self._state.failed_ops if _key(each) not in known_keys
        }
        if found := [
            each for each in self._failures(service.id) if each.node in left and (each.resource, each.node) in new
        ]:
            state = f"has left {listed(sorted(left))}, and runs on {listed(places)}"
            yield Miss(service.id, state, _in_words(found), found[0].resource)

    # --- reasons ------------------------------------------------------------------------------------------------------

    def _outage(self, name: str) -> Miss:
        status = self._status
        whole = next(each for each in (*wholes(status.resources), *status.resources) if each.id == name)
        banned = {each.resource for each in status.fail_counts if each.banned}
        fatal = [each for each in self._failures(name) if each.resource in banned]
        member = fatal[0].resource if fatal else first_down(culprit(status, whole))
        reason = _in_words(fatal) or self._switched_off(name) or outage(status, [whole]).reason
        if member != name and not fatal:
            reason = f"{member} does not run: {reason}" if culprit(status, whole).id == name else reason
        may_pass = health(whole) is Health.BUSY or (not self._is_given_up(member) and self._depends_on_agents(name))
        return Miss(name, "is down", reason.rstrip(": "), member, may_pass)

    def _stays(self, rsc: Resource, leaf: Primitive, state: str) -> Miss:
        failed = [
            each for each in self._failures(rsc.outermost.id) if each.operation in ("stop", "demote", "migrate_to")
        ]
        lost = "".join(
            f"{each.name} is lost, and not known to be off" for each in leaf.active_nodes[:1] if each.unclean
        )
        reason = _in_words(failed) or lost or unmanaged.reason(self.cib, rsc.id) or unmanaged.holds_up(self.cib, rsc.id)
        return Miss(rsc.id, state, reason or f"the cluster does not stop {leaf.config_id}", leaf.config_id)

    def _switched_off(self, name: str) -> str:
        """Return the setting that keeps a service, or one of its parts, stopped; "" if there is none."""
        if self._state.options.stop_all_resources:
            return "the property stop-all-resources is set"
        off = (each for each in essentials(self._reads[name]) if health(each) is Health.OFF)
        return next((f"{each.id} or a member of it is stopped on purpose (target-role=Stopped)" for each in off), "")

    def _failures(self, name: str) -> list[Failure]:
        return failures_of(self._status, [self._reads[name]]) if name in self._reads else []

    def _is_given_up(self, member: str) -> bool:
        banned = {each.node for each in self._status.fail_counts if each.banned and each.resource == member}
        return all(each.name in banned for each in self._status.nodes if each.state == "online")

    def _depends_on_agents(self, name: str) -> bool:
        """Return whether a related clone has yet to get its primary, or a new instance may yet set an attribute."""
        numbers = related(self.cib)
        electing = (each.id for each in self._reads.values() if NONE_PROMOTED in each.flags)
        fresh = _setters(self._state) - _setters(self._earlier)
        return bool(fresh) or numbers.get(name) in map(numbers.get, electing)

    @cached_property
    def _down(self) -> list[ResourceStatus]:
        judged = (each for each in self._reads.values() if each.accessory or not (each.part_of or is_device(each)))
        return [each for each in judged if health(each) in _UNSERVED]

    @cached_property
    def _status(self) -> ClusterStatus:
        return of_state(self._state, self.cib, None, stalls=False)

    @cached_property
    def _counted(self) -> dict[tuple[str, str], int]:
        """The fail counts right after the change, which may have been a clean-up."""
        leaves = (leaf for top in state_in(self._change.after).resources for leaf in top.leaves())
        return {(leaf.id, node.name): count for leaf in leaves for node, count in leaf.fail_counts.items()}

    @cached_property
    def _earlier(self) -> ClusterState:
        return state_in(self._change.before)


def _wanted(service: ResourceStatus) -> ResourceStatus:
    """Return a group without the member that is stopped on purpose, and those that wait for it."""
    if service.kind != "group":
        return service
    return replace(service, children=tuple(takewhile(lambda each: "disabled" not in each.flags, service.children)))


def _places(rsc: Resource, *, promoted: bool = False) -> list[str]:
    """Return the nodes of a resource. A bundle is where its containers are, wherever their connections run."""
    if isinstance(rsc, Bundle) and not promoted:
        return sorted({node.name for each in rsc.replicas for node in each.container.active_nodes})
    return moves.active_on(rsc, promoted)


def _setters(state: ClusterState) -> set[tuple[str, str]]:
    """Return primitive and node of the active instances whose agents set node attributes."""
    every = (leaf for top in state.resources if isinstance(top, Clone) for leaf in top.leaves())
    setting = (each for each in every if known_agents.row(each.agent.rpartition(":")[2]).sets_attributes)
    return {(each.config_id, node.name) for each in setting for node in each.active_nodes}


def _key(failed: FailedOp) -> tuple[str, str | None]:
    return failed.node.name, failed.entry.xml.get("transition-key")


def _in_words(failures: Sequence[Failure]) -> str:
    nodes: dict[tuple[str, str, str], set[str]] = {}
    for each in failures:
        nodes.setdefault((each.operation, each.resource, each.reason or each.text), set()).add(each.node)
    return "; ".join(
        f"the {operation} of {member} failed on {listed(sorted(where))} ({reason})"
        for (operation, member, reason), where in nodes.items()
    )
