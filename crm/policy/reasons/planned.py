"""Describes the actions of a transition for a resource, in sentences with their reasons.

Theory of operation. `PlannedActions` keeps the actions that a transition requires (starts, stops, promotions, ...), and
the starts that are not possible. `sentences` describes their result, such as `web moves from n1 to n2`, instead of each
action. It adds the reason that the engine recorded, and follows it to the first cause: web waits for db, which waits
for the quorum. If the reason is an ordering, the text names its constraint.

`runs_after` returns whether a resource will really run. Its assigned node does not tell that: without quorum, a
resource has a node, too, but does not start.
"""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Final, Self

from crm.policy.actions.model import OPTIONAL, RUNNABLE, Action
from crm.policy.actions.why import Colocated, Contradictory, Ordered, Required, Unmigratable, Unrunnable, Why
from crm.policy.history.fencing import container_of
from crm.policy.model import Group, Primitive, Resource
from crm.policy.reasons.facts import last_words, lineage
from crm.policy.reasons.hands_off import why_hands_off
from crm.policy.reasons.orderings import constraint_between
from crm.policy.reasons.outcomes import outcome
from crm.policy.reasons.words import listed
lazy from crm.policy.constraints.read import Constraints
lazy from crm.policy.schedule import Transition

_TASKS: Final = frozenset(("start", "stop", "promote", "demote", "migrate_to", "migrate_from", "reload-agent"))
_CHAIN: Final = 5  # causes of causes that are followed
_PLAIN: Final[dict[str, str]] = {
    Why.REDEFINED: "the parameters of {rsc} or its operations have changed since it was started",
    Why.MULTIPLY_ACTIVE: "{rsc} is active on several nodes at once",
    Why.NO_QUORUM: "this part of the cluster has no quorum (no-quorum-policy={policy})",
    Why.FROZEN: "this part of the cluster has no quorum (no-quorum-policy={policy}): nothing new is started",
}

_VERBS: Final = {
    "start": ("starts", "start"),
    "stop": ("stops", "stop"),
    "promote": ("is promoted", "be promoted"),
    "demote": ("is demoted", "be demoted"),
}


class Reasoned(str):
    """A sentence that ends with its reason. `because`: that reason with the colon before it, or ""."""

    __slots__ = ("because",)
    because: str

    @classmethod
    def of(cls, what: str, because: str) -> Self:
        sentence = cls(f"{what}{because}.")
        sentence.because = because
        return sentence


class Hindered(Reasoned):
    """A sentence about an action that cannot run. It adds nothing if its reason has been given."""

    __slots__ = ()


@dataclass(slots=True, frozen=True)
class PlannedAction:
    """The planned action of a resource, with the data for explanations. It may be blocked."""

    task: str  # start, stop, promote, demote, migrate_to, ...
    node: str
    required: bool
    runnable: bool
    reason: str | None
    cause: Action | None
    cleans_up: bool = False

    @classmethod
    def of(cls, action: Action) -> PlannedAction:
        node = action.node.name if action.node is not None else ""
        reason, cause = action.reason, action.cause
        if action.basic_task in ("stop", "demote") and action.blocker and not isinstance(reason, Contradictory):
            # The recorded reason says why it is to happen, and not why it cannot.
            reason, cause = Unrunnable(), action.blocker
        if reason is None and action.task in ("start", "promote") and not action.runnable:
            reason = _unanswered_probe(action)
        return cls(action.basic_task, node, not action.optional, action.runnable, reason, cause, action.cleans_up)


class PlannedActions:
    """The planned actions of every resource of one transition.

    `why_nowhere` is a function that returns why a resource has no node.
    """

    def __init__(
        self, transition: Transition, constraints: Constraints, why_nowhere: Callable[[Resource], str | None]
    ) -> None:
        self._why_nowhere = why_nowhere
        self.state = transition.state
        self._constraints = constraints
        self._not_live, self._redefined = transition.plan.not_live, transition.plan.redefined
        self.awaits_rollout = transition.plan.awaits_rollout
        self._online = {node.name: transition.plan.online[node.index] for node in self.state.nodes}
        self._fenced = {  # nodes that will be fenced, and why
            action.node.name: action.reason
            for action in transition.plan.actions
            if action.task == "stonith" and action.node is not None and not action.flags & OPTIONAL and action.runnable
            if action.get_meta("stonith_action") != "on"
        }
        self._all: dict[Resource, list[PlannedAction]] = {}
        hands_off = [
            not managed and not blocked
            for managed, blocked in zip(transition.assignment.managed, transition.assignment.blocked, strict=True)
        ]
        for action in transition.plan.actions:
            # The engine plans for an unmanaged resource, too, and leaves its actions out.
            if action.rsc is None or action.node is None or action.task not in _TASKS or hands_off[action.rsc.index]:
                continue
            planned = PlannedAction.of(action)
            if planned.required or (planned.task == "start" and not planned.runnable):
                self._all.setdefault(action.rsc, []).append(planned)

    def of(self, leaf: Resource) -> list[PlannedAction]:
        """Return the required actions of a primitive, in the order of planning."""
        return [action for action in self._all.get(leaf, ()) if action.required]

    def _first(self, leaf: Primitive, task: str) -> PlannedAction | None:
        return next((each for each in self._all.get(leaf, ()) if each.task == task and not each.cleans_up), None)

    def runs_after(self, leaf: Primitive) -> bool:
        """Return whether the primitive is active after the transition."""
        start, stop = self._first(leaf, "start"), self._first(leaf, "stop")
        if start is not None and start.required and start.runnable:
            return True
        return bool(leaf.active_nodes) and stop is None

    # --- in words -----------------------------------------------------------------------------------------------------

    def sentences(self, leaf: Primitive) -> list[str]:
        """Describe what happens to a primitive, in sentences."""
        sources = (each.node for each in self.of(leaf) if each.cleans_up)
        found = [f"{leaf.id} has left {node} by live migration. A stop there only cleans up." for node in sources]
        start, stop = self._first(leaf, "start"), self._first(leaf, "stop")
        move = self._first(leaf, "migrate_to") or self._first(leaf, "migrate_from")
        if stop is not None and not stop.runnable and leaf.blocked:
            # The explanation of its placement already says why it is blocked.
            return found
        if stop is not None and not stop.runnable:
            why = self._why_not_stopped(leaf, stop)
            found.append(Hindered.of(f"{leaf.id} is to stop on {stop.node}, which is not possible now", why))
            if start is not None:
                found.append(f"{leaf.id} cannot start on {start.node} before that.")
        elif start is not None and not start.runnable:
            if stop is not None:
                how = self._by_fencing(stop)
                found.append(f"{leaf.id} {'counts as stopped' if how else 'stops'} on {stop.node}{how}.")
            found.append(Hindered.of(f"{leaf.id} cannot start on {start.node} now", self._because(leaf, start)))
        elif move is not None and start is not None and move.runnable:
            found.append(f"{leaf.id} moves from {(stop or move).node} to {start.node} by live migration.")
        elif start is not None and stop is not None:
            where = (
                f"restarts on {start.node}" if start.node == stop.node else f"moves from {stop.node} to {start.node}"
            )
            found.append(f"{leaf.id} {where}{self._by_fencing(stop)}{self._because(leaf, start, stop)}.")
            found += self._why_not_live(leaf, start.node) if start.node != stop.node else []
        elif start is not None or stop is not None:
            action = start or stop
            assert action is not None
            how = self._by_fencing(action) if action is stop else ""
            verb = "counts as stopped" if how else _VERBS[action.task][0]
            found.append(f"{leaf.id} {verb} on {action.node}{how}{self._because(leaf, action)}.")
        found += self._other(leaf, "demote", hidden=stop is not None)
        found += self._other(leaf, "promote", hidden=False)
        if stop is None and (first := self.awaits_rollout.get(leaf)) is not None:
            found.append(f"{leaf.id} keeps its former definition until {first.id} runs without a failure.")
        reload = self._first(leaf, "reload-agent")
        if reload is not None:
            found.append(f"{leaf.id} reloads its parameters on {reload.node}: they have changed since it was started.")
        return found

    def _why_not_live(self, leaf: Primitive, target: str | None) -> list[str]:
        """Return a sentence if something turns a live migration into a stop and a start."""
        if leaf in self._redefined and leaf.allow_migrate:
            return [f"{leaf.id} cannot migrate live: its agent or its parameters have changed, so it has to restart."]
        first = self._not_live.get(leaf)
        if first is not None and self._restarts(target):
            return [f"{leaf.id} cannot migrate live: the guest {target} restarts first."]
        if first is None or first.node is None or first.rsc is leaf:
            return []
        awaited = f"the {first.task} of {first.rsc.id} on" if first.rsc is not None else "the unfencing of"
        needs = f"it needs {awaited} {first.node.name}, which waits until {leaf.id} has stopped"
        return [f"{leaf.id} cannot migrate live: {needs}."]

    def _restarts(self, name: str | None) -> bool:
        """Return whether a node is a guest whose container stops. One that migrates live keeps running."""
        container = next((container_of(node) for node in self.state.nodes if node.name == name), None)
        if container is None or self._first(container, "stop") is None:
            return False
        move = self._first(container, "migrate_to")
        return move is None or not move.runnable

    def _by_fencing(self, stop: PlannedAction) -> str:
        """Return ` as soon as NODE has been fenced`, with the reason, if fencing ends the resource; else ""."""
        if stop.node not in self._fenced:
            return ""
        reason = self._fenced[stop.node]
        return f" as soon as {stop.node} has been fenced{f' ({reason})' if reason else ''}"

    def _why_not_stopped(self, leaf: Primitive, stop: PlannedAction) -> str:
        if not self._online.get(stop.node, True):
            return f": {stop.node} is not online, and not known to be off"
        reason = self._reason(leaf, stop) if stop.reason not in _PLAIN else None
        return f": {reason}" if reason is not None else ""

    def _other(self, leaf: Primitive, task: str, hidden: bool) -> list[str]:
        action = self._first(leaf, task)
        if action is None or hidden:
            return []
        done, infinitive = _VERBS[task]
        verb = done if action.runnable else f"cannot {infinitive}"
        return [f"{leaf.id} {verb} on {action.node}{self._because(leaf, action)}."]

    def _because(self, leaf: Primitive, *actions: PlannedAction) -> str:
        """Return the reason of the first action that has one, or else the failure of the resource itself."""
        for action in actions:
            reason = self._reason(leaf, action)
            if reason is not None:
                return f": {reason}"
        failed = [
            f"{each.entry.operation} failed on {each.node.name} ({outcome(each.entry.rc, each.entry.status)})"
            for each in self.state.failed_ops
            if each.resource is leaf and not each.ignored and leaf.failed
        ]
        if failed:
            return f": its {failed[-1]}"
        places = [node.name for node in leaf.active_nodes]
        return f": it is active on {listed(places)} at once" if len(places) > 1 else ""

    def why_not_started(self, leaf: Primitive) -> str | None:
        """Return what keeps an assigned primitive from starting, or None."""
        start = self._first(leaf, "start")
        return self._reason(leaf, start) if start is not None and not start.runnable else None

    def _reason(self, rsc: Resource, action: PlannedAction, depth: int = 0) -> str | None:
        text, cause = action.reason, action.cause
        if depth and isinstance(rsc, Primitive) and rsc.blocked and rsc.active_nodes:
            words = last_words(self.state, rsc)
            reason = why_hands_off(self.state, rsc, rsc.id, with_command=False)
            return reason + (f" ({words})" if words else "")
        if depth and action.task == "stop" and isinstance(rsc, Primitive) and not rsc.managed and rsc.active_nodes:
            return why_hands_off(self.state, rsc)  # Its recorded reason is the stop that waits for it.
        if depth and action.task in ("stop", "demote") and not action.runnable and rsc.children:
            # The action of a group, clone or bundle does not record which of its parts prevents it.
            leaf = next((each for each in rsc.leaves() if each.active_nodes and not each.managed), None)
            if leaf is not None:
                return why_hands_off(self.state, leaf, leaf.id, with_command=False)
        if text is None or text is Why.NO_NODE:  # The score, or the state of the node, says more.
            return self._why_nowhere(rsc) if depth and action.task in ("start", "promote") else None
        if isinstance(text, Why):
            return _PLAIN[text].format(policy=self.state.options.no_quorum_policy, rsc=rsc.id)
        if cause is not None and cause.rsc is not None and isinstance(text, Colocated):
            behind = self._reason(cause.rsc, PlannedAction.of(cause), depth + 1) if depth < _CHAIN else None
            why = f", because {behind}" if behind is not None else f" (see `crm why {cause.rsc.id}`)"
            return f"it must be with {cause.rsc.id}, which cannot {_VERBS[cause.task][1]} now{why}"
        if cause is not None and cause.task == "stonith" and cause.node is not None:
            done = "unfenced" if cause.get_meta("stonith_action") == "on" else "fenced"
            return f"{cause.node.name} must be {done} first"
        if cause is not None and cause.rsc is None and cause.minimum:
            return self._none_of(cause, depth)
        if not isinstance(text, Ordered):
            return text
        if cause is None or cause.rsc is None:
            return None
        verb = self._verb(cause.rsc, cause.basic_task)
        relation = self._relation(cause.rsc, cause.basic_task, rsc, action.task)
        if isinstance(text, Unmigratable):
            return f"it cannot migrate live, because {cause.rsc.id} {verb}{relation}"
        if isinstance(text, Contradictory):
            return f"it would have to wait for {cause.rsc.id}{relation}, and orderings contradict each other"
        said = f"{cause.rsc.id} {verb}{relation}"
        behind = self._reason(cause.rsc, PlannedAction.of(cause), depth + 1) if depth < _CHAIN else None
        if isinstance(text, Required) and verb in ("starts", "restarts") and not cause.flags & RUNNABLE:
            said = f"{cause.rsc.id} stops{relation}"
            return f"{said}, because {behind}" if behind is not None else f"{said}; see `crm why {cause.rsc.id}`"
        if isinstance(text, Unrunnable):
            said = f"it must wait until {said}, which is not possible now"
            if behind is None:
                said += f" (see `crm why {cause.rsc.id}`)"
        return f"{said}, because {behind}" if behind is not None else said

    def _none_of(self, gate: Action, depth: int) -> str:
        """Return why none of several resources runs on if one of them is needed (`require-all=false`, `clone-min`)."""
        firsts = {each.first.rsc.id: each.first for each in gate.inputs if each.first.rsc is not None}
        reasons = []
        for name, first in firsts.items():
            behind = (
                self._reason(first.rsc, PlannedAction.of(first), depth + 1) if first.rsc and depth < _CHAIN else None
            )
            reasons.append(f"{name}: {behind}" if behind else f"see `crm why {name}`")
        verb = "be promoted" if all(first.task == "promote" for first in firsts.values()) else "start"
        needed, few = ("one", "none") if gate.minimum <= 1 else (str(gate.minimum), "too few")
        lack = "none keeps running" if gate.flags & RUNNABLE else f"{few} can {verb}"
        return f"it needs {needed} of {listed(list(firsts))}, and {lack} ({'; '.join(reasons)})"

    def _verb(self, rsc: Resource, task: str) -> str:
        if task in ("start", "stop"):
            required = {action.task for action in self.of(rsc) if action.runnable}
            if {"start", "stop"} <= required:
                return "restarts"
        return _VERBS[task][0] if task in _VERBS else f"does {task}"

    def _relation(self, first: Resource, first_task: str, then: Resource, then_task: str) -> str:
        """Return the reason why one action waits for the other, such as ` (ordering constraint o1)`, or ""."""
        if found := constraint_between(self.state, self._constraints.elements, (first, first_task), (then, then_task)):
            return f" (ordering constraint {found})"
        shared = [rsc for rsc in lineage(first) if isinstance(rsc, Group) and rsc in lineage(then)]
        return f" (group {shared[0].id})" if shared and first is not then else ""


def _unanswered_probe(action: Action) -> str | None:
    """Return a sentence about a probe that cannot run now, or None.

    A start or a promotion waits for the probes of its resource on all nodes.
    """
    for relation in action.inputs:
        probe = relation.first
        if probe.is_probe and not probe.runnable and probe.node is not None:
            return f"whether it is active on {probe.node.name} is not known, and cannot be found out now"
    return None
