"""The transition engine: executes one graph from the policy engine until nothing is left to do.

Theory of operation. A synapse may fire when all of its inputs are confirmed. A pseudo-action is confirmed as soon as it
fires. Any other action is returned as a `Run`, and is in flight until its result, its deadline or the loss of its node.
Ready synapses fire by priority; among equal ones fencing comes first, then probes, because their results may change the
plan, then the order of the graph. `batch-limit` limits the actions in flight, and each node has limits of its own
(`crm.core.controller.transitions.limits`). Operations that failed at their last attempt come last. Otherwise they could
fill these limits and abort every transition before another action has had its turn.

Some actions wait. If the crm of a node is expected to return soon (`absent`), its operations and its fencing wait
(`crm.core.controller.transitions.held_actions`), and the transition does not end before that. If a live migration to a
node is in progress (`staying`), the node may not leave yet. The end of the migration leads to a new decision.

An abort prevents all synapses with a lower priority. It also prevents those that wait for a crm or a live migration,
whatever their priority is. Actions in flight continue, because the next decision needs their results. When a remote
node has connected, the transition ends too, except for connections to other remote nodes, so that one decision follows
for all of them. A failed action aborts with priority 1. So clean-up work with infinite priority (post-notifications,
the "stopped" of a group) still runs if its inputs are confirmed. The transition is complete when nothing is in flight
and nothing may fire.

The engine knows nothing of nodes, clocks or messages. It never repeats an action, and confirms only actions that it has
fired. The cost of a step depends only on the actions that change, so a graph may have 70,000 actions.
"""

import heapq
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Final

from crm.core.controller.transitions.graph import INFINITY, Action, Graph, Synapse
from crm.core.controller.transitions.held_actions import held_actions
from crm.core.controller.transitions.limits import Limits, Pools, Waiting
from crm.core.controller.transitions.running_actions import SLOW_MS, RunningActions
from crm.core.events.causes import Causes

FAILURE_ABORT: Final = 1
"""Abort priority of a failed action: everything without a priority of its own is skipped."""

URGENCIES: Final = 4
"""The number of ranks among actions of equal priority."""


class State(StrEnum):
    """The state of a synapse: first WAITING, then FLYING, then one of the last four. Pseudo-actions skip FLYING."""

    WAITING = "waiting"
    FLYING = "in flight"
    CONFIRMED = "confirmed"
    FAILED = "failed"
    LOST = "lost"
    SKIPPED = "skipped"


class Outcome(StrEnum):
    """The result of a transition. INCOMPLETE: an action never became ready, which is an error of the policy engine."""

    COMPLETE = "complete"
    ABORTED = "aborted"
    INCOMPLETE = "incomplete"


@dataclass(frozen=True, slots=True)
class Abort:
    """The reason why a transition ends early. Actions with a lower priority than this one are skipped.

    `connecting`: connections to remote nodes are still made.
    """

    priority: int
    reason: str
    connecting: bool = False


@dataclass(frozen=True, slots=True)
class Run:
    """An action to execute now. Its result is reported with this transition key."""

    action: Action
    transition_key: str


class Transition:
    """The execution of one graph. `uuid` identifies the controller that decided, `number` its decision.

    `causes`: the events that led to the decision, for the event log. `absent`: nodes that get no orders. `staying`:
    nodes that must not leave yet. `failing`: the keys of the operations that failed at their last attempt.
    `rivals`: some absent nodes are outside the view. `leftover`: what earlier transitions have not finished.
    """

    def __init__(
        self,
        graph: Graph,
        number: int,
        uuid: str,
        limits: Limits | None = None,
        causes: Causes = (),
        absent: frozenset[str] = frozenset(),
        node_limits: Mapping[str, int] | None = None,
        staying: frozenset[str] = frozenset(),
        failing: frozenset[str] = frozenset(),
        rivals: bool = False,
        leftover: RunningActions | None = None,
    ) -> None:
        self.decided = graph
        """The graph without the leftover."""
        if leftover is not None:
            graph = replace(graph, synapses=(*graph.synapses, *leftover.synapses))
        self.graph = graph
        self.leftover_ended = False
        """Whether an action of the leftover has ended. The DC resets it."""
        self.causes = causes
        self.number = number
        self.uuid = uuid
        self.limits = limits or Limits(graph.batch_limit, graph.migration_limit)
        self.aborted: Abort | None = None
        self.given_up: list[str] = []
        """Why actions have failed without an abort."""
        self.pools = Pools(self.limits, node_limits or {})
        self._for_absent = held_actions(graph, absent, rivals=rivals)
        self._staying = staying
        self._failing = failing
        synapses = graph.synapses
        self._state = [State.WAITING] * len(synapses)
        self._index = {synapse.action.id: i for i, synapse in enumerate(synapses)}
        self._missing = [len(synapse.inputs) for synapse in synapses]
        self._dependents: dict[int, list[int]] = {}
        for i, synapse in enumerate(synapses):
            for trigger in synapse.inputs:
                self._dependents.setdefault(trigger, []).append(i)
        self._ready: list[Waiting] = []
        self._held: list[Waiting] = []
        """Synapses that wait for an absent crm, or for a live migration. Only an abort ends their wait."""
        self._deadlines: dict[int, int] = {}
        self._counts = dict.fromkeys(State, 0)
        self._counts[State.WAITING] = len(synapses)
        if leftover is not None:
            self._take_over(leftover)
        for i, missing in enumerate(self._missing):
            if missing == 0 and self._state[i] is State.WAITING:
                self._push(i)

    def _take_over(self, leftover: RunningActions) -> None:
        for synapse in leftover.synapses:
            action, i = synapse.action, self._index[synapse.action.id]
            self._missing[i] -= sum(each in leftover.confirmed for each in synapse.inputs)
            if action.id in leftover.confirmed:
                self._move(i, State.CONFIRMED)
            elif action.id in leftover.begun_ms:
                self.pools.occupy(action)
                self._fly(i, leftover.begun_ms[action.id])

    # --- what there is to know ---------------------------------------------------------------------------------------

    @property
    def in_flight(self) -> Sequence[Action]:
        return [self.graph.synapses[i].action for i in self._deadlines]

    @property
    def done(self) -> bool:
        """Whether no action is in flight and none can start. Only valid after a `step` that returned no actions."""
        return not (self._deadlines or self._ready or self._held or self.pools.anything_waits)

    @property
    def fences(self) -> bool:
        """Whether the graph has a fencing that is not confirmed."""
        return any(
            synapse.action.task == "stonith" and self._state[i] is not State.CONFIRMED
            for i, synapse in enumerate(self.graph.synapses)
        )

    @property
    def has_acted(self) -> bool:
        """Whether a real action has succeeded. The result of one for which nobody waits is a later event."""
        return any(
            state is State.CONFIRMED and not (synapse.action.is_mark or synapse.action.no_wait)
            for state, synapse in zip(self._state, self.decided.synapses, strict=False)
        )

    @property
    def finishes_migration(self) -> bool:
        """Whether the last step of a live migration is in flight: the stop on its source."""
        synapses = self.graph.synapses
        return any(
            (first := self.action(trigger)) is not None
            and first.task == "migrate_from"
            and not first.is_of_connection
            and first.resource == synapses[i].action.resource
            for i in self._deadlines
            for trigger in synapses[i].inputs
        )

    @property
    def stalls_at_ms(self) -> int | None:
        """From when on only slow actions keep the transition from ending. None while it has other work."""
        own = len(self.decided.synapses)
        if self.aborted is None and (self._held or self._ready or self.pools.anything_waits) and own:
            return None
        if self.aborted is None and any(i < own for i in self._deadlines):
            return None
        return max((self._begun_ms(i) + SLOW_MS for i in self._deadlines), default=None)

    def leftover(self, fenced: Collection[str] = ()) -> RunningActions:
        """Return the actions in flight, and those that would still follow. Leave out the operations on `fenced`."""
        synapses = self.graph.synapses
        missing = list(self._missing)
        kept = {i for i, each in enumerate(synapses) if each.action.resource is None or each.action.node not in fenced}
        may_fire = {i for i in kept if self._state[i] is State.WAITING and not self._forbidden(synapses[i])}
        flying = [i for i in self._deadlines if i in kept]
        unfinished = [*flying, *(i for i in sorted(may_fire) if not missing[i])]
        for index in unfinished:  # The list grows meanwhile.
            for dependent in self._dependents.get(synapses[index].action.id, ()):
                missing[dependent] -= 1
                if not missing[dependent] and dependent in may_fire:
                    unfinished.append(dependent)
        inputs = {self._index[trigger] for i in unfinished for trigger in synapses[i].inputs}
        confirmed = [replace(synapses[i], inputs=()) for i in sorted(inputs.difference(unfinished))]
        return RunningActions.of(
            [synapses[i] for i in unfinished],
            confirmed,
            {synapses[i].action.id: self._begun_ms(i) for i in flying},
        )

    @property
    def outcome(self) -> Outcome:
        if self.aborted is not None or self.given_up:
            return Outcome.ABORTED
        stuck = self._counts[State.WAITING] and State.WAITING in self._state[: len(self.decided.synapses)]
        return Outcome.INCOMPLETE if stuck else Outcome.COMPLETE

    @property
    def counts(self) -> Mapping[State, int]:
        return self._counts

    def key_of(self, action: Action) -> str:
        return f"{action.id}:{self.number}:{action.target_rc}:{self.uuid}"

    def action(self, action_id: int) -> Action | None:
        index = self._index.get(action_id)
        return None if index is None else self.graph.synapses[index].action

    def unreachable(self) -> list[Action]:
        """Return the actions that never became ready, for the log of an incomplete transition."""
        return [s.action for i, s in enumerate(self.graph.synapses) if self._state[i] is State.WAITING]

    def next_deadline_ms(self) -> int | None:
        return min(self._deadlines.values(), default=None)

    # --- what happens ------------------------------------------------------------------------------------------------

    def step(self, now_ms: int) -> list[Run]:
        """Return the actions that may run now, and mark them as started."""
        fired: list[Run] = []
        while self._ready:
            if self.limits.batch and len(self._deadlines) >= self.limits.batch:
                if not self._fire_pseudo():
                    break
                continue
            rank, i = heapq.heappop(self._ready)
            synapse = self.graph.synapses[i]
            if self._forbidden(synapse):
                self._settle(i, State.SKIPPED)
                continue
            action = synapse.action
            if action.is_mark:
                self._settle(i, State.CONFIRMED)
                continue
            if self._is_held(action):
                self._held.append((rank, i))
                continue
            entered, woken = self.pools.enter(action, (rank, i))
            self._wake(woken)
            if not entered:
                continue
            self._fly(i, now_ms)
            fired.append(Run(action, self.key_of(action)))
            if action.no_wait:
                self._land(i, State.CONFIRMED)
        return fired

    def confirm(self, action_id: int) -> bool:
        """Confirm an action. Return False when it is not in flight (late or repeated result)."""
        return self._finish(action_id, State.CONFIRMED)

    def fail(self, action_id: int, reason: str) -> bool:
        """Mark an action as failed, and abort the transition. Return False if the action is not in flight.

        The actions that need it will not run.
        """
        if not self._finish(action_id, State.FAILED):
            return False
        self.abort(FAILURE_ABORT, reason)
        return True

    def give_up(self, action_id: int, reason: str) -> None:
        """Mark an action as failed, but go on with all that do not need it, because no new decision follows soon."""
        if self._finish(action_id, State.FAILED):
            self.given_up.append(reason)

    def not_sent(self, action_id: int, reason: str) -> bool:
        """Give up an action whose order never reached the executor. Return False if the action is not in flight."""
        if not self._finish(action_id, State.LOST):
            return False
        self.abort(INFINITY, reason)
        return True

    def abort(self, priority: int, reason: str, connecting: bool = False) -> None:
        """Send no more actions below `priority`. Keep the first reason with the highest priority.

        `connecting`: connections to remote nodes are still made.
        """
        before = self.aborted
        if (
            before is None
            or priority > before.priority
            or (priority == before.priority and before.connecting > connecting)
        ):
            self.aborted = Abort(priority, reason, connecting)
            self._ready += [*self._held, *self.pools.release_all()]
            self._held.clear()
            heapq.heapify(self._ready)

    def expired(self, now_ms: int) -> list[Action]:
        """Fail the actions whose result did not come in time, and return them."""
        late = [self.graph.synapses[i].action for i, deadline in self._deadlines.items() if deadline <= now_ms]
        for action in late:
            self.fail(action.id, f"{action.key} on {action.node} gave no result in {self._patience_ms(action)} ms")
        return late

    # --- inside ------------------------------------------------------------------------------------------------------

    def _push(self, index: int) -> None:
        synapse = self.graph.synapses[index]
        heapq.heappush(self._ready, (-URGENCIES * synapse.priority - self._urgency(synapse.action), index))

    def _fly(self, index: int, begun_ms: int) -> None:
        self._move(index, State.FLYING)
        self._deadlines[index] = begun_ms + self._patience_ms(self.graph.synapses[index].action)

    def _begun_ms(self, index: int) -> int:
        return self._deadlines[index] - self._patience_ms(self.graph.synapses[index].action)

    def _urgency(self, action: Action) -> int:
        """Return the rank of an action among those of equal priority. It is less than `URGENCIES`."""
        if action.task == "stonith":
            return 3
        if action.key in self._failing:
            return 0
        return 2 if action.is_probe else 1

    def _forbidden(self, synapse: Synapse) -> bool:
        if self.aborted is None:
            return False
        if self._is_held(synapse.action):  # No later event would end its wait.
            return True
        spared = self.aborted.connecting and synapse.action.connects
        return synapse.priority < self.aborted.priority and not spared

    def _fire_pseudo(self) -> bool:
        """Confirm or skip one ready pseudo-action, whatever the batch limit is. Return False if there is none."""
        for position, (_, i) in enumerate(self._ready):
            synapse = self.graph.synapses[i]
            if synapse.action.is_mark or self._forbidden(synapse):
                last = self._ready.pop()
                if position < len(self._ready):
                    self._ready[position] = last
                    heapq.heapify(self._ready)
                self._settle(i, State.SKIPPED if self._forbidden(synapse) else State.CONFIRMED)
                return True
        return False

    def _is_held(self, action: Action) -> bool:
        return action.id in self._for_absent or (action.task == "do_shutdown" and action.executed_on in self._staying)

    def _wake(self, woken: list[Waiting]) -> None:
        for waiting in woken:
            heapq.heappush(self._ready, waiting)

    def _patience_ms(self, action: Action) -> int:
        """Return how long to wait for a result.

        The executor enforces the timeout of the operation. `cluster-delay` is added for the messages.
        """
        if action.task == "stonith":
            return max(action.timeout_ms, self.graph.fencing_timeout_ms) + self.graph.cluster_delay_ms
        return action.timeout_ms + self.graph.cluster_delay_ms

    def _finish(self, action_id: int, state: State) -> bool:
        index = self._index.get(action_id)
        if index is None or index not in self._deadlines:
            return False
        self._land(index, state)
        return True

    def _land(self, index: int, state: State) -> None:
        action = self.graph.synapses[index].action
        del self._deadlines[index]
        self.leftover_ended |= index >= len(self.decided.synapses)
        self._wake(self.pools.leave(action))
        self._settle(index, state)

    def _settle(self, index: int, state: State) -> None:
        self._move(index, state)
        if state is not State.CONFIRMED:
            return
        for dependent in self._dependents.get(self.graph.synapses[index].action.id, ()):
            self._missing[dependent] -= 1
            if self._missing[dependent] == 0 and self._state[dependent] is State.WAITING:
                self._push(dependent)

    def _move(self, index: int, state: State) -> None:
        self._counts[self._state[index]] -= 1
        self._counts[state] += 1
        self._state[index] = state


def expected_rc(key: str) -> int:
    """Return the expected result in a transition key: ACTION:TRANSITION:EXPECTED:UUID."""
    parts = key.split(":")
    return int(parts[2]) if len(parts) == 4 and parts[2].isdecimal() else 0
