"""The DC's part: gets a decision, has it carried out, and decides again until nothing is left to do.

Theory of operation. A `Coordinator` exists on the DC from the moment when a view is synchronised until the view ends.
It writes the membership into the status section, asks the policy engine for a decision, and executes the resulting
transition. It asks again whenever something happens that the decision could not take into account. Its states have
Pacemaker's names: S_IDLE, S_POLICY_ENGINE, S_TRANSITION_ENGINE, and S_INTEGRATION while it waits for expected members
(after a cold start, or while a crm restarts).

While the crm of a member restarts, the member keeps its state (`crm.core.controller.expected_members`). Without quorum
the DC decides nothing in this time, because the missing vote may be that of this member.

If something changes while the policy engine decides, the decision is dropped and made again. After `MAX_OVERTAKEN`
times it is carried out, and the change then aborts it. So a stream of changes cannot stop the cluster. But a node
cannot take back that it has left. So it leaves with running resources only after a decision that knew the present
configuration: their maintenance may have ended meanwhile.

After each transition with real actions the DC decides again, until the graph is empty. `crm.policy.decision_limit` ends
plans that alternate. Each new event begins new rounds.

A plan that has failed several times is tried again after a pause (`crm.core.controller.transitions.retry_delay`). If
the interlock of a node refuses an order, the status section is wrong about the place of a resource. If later results do
not correct it, the DC finds out: it probes nodes that are present, and fences absent ones.

After an abort, the transition waits for the actions that are in progress, because the next decision should know their
results. Stops, fencing and connections to remote nodes may take minutes, and fencing may wait for a person. So the DC
waits for these only `SLOW_STOP_MS`, and then continues with everything that does not depend on them. A new view ends
a transition at once. In both cases the next graph contains the running operations (`crm.policy.actions.unfinished`).
Other slow operations, such as a live migration, go on as they were planned
(`crm.core.controller.transitions.running_actions`).
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace
from typing import Final

from crm.cib import xml
from crm.cib.records.reprobes import UNWATCHED
from crm.core.controller import cleanup, membership, properties, remote, reprobes, status, unexpected_results
from crm.core.controller.dispatch import FENCING_PATIENCE_MS, FENCING_RETRY_MS, Dispatch, Hands
from crm.core.controller.effects import AddNodes, CibPort, Decide, Disable, Effect, EndMove, Record, Resign, UseFeatures
from crm.core.controller.election import Facts, common_features
from crm.core.controller.expected_members import ExpectedMembers
from crm.core.controller.interlock_guard import InterlockGuard
from crm.core.controller.interlock_hints import probes_after_boots
from crm.core.controller.messages import Changes, Orders, Refusal
from crm.core.controller.retained_state import RetainedState
from crm.core.controller.shutdown import SHUTDOWN
from crm.core.controller.status import Quorum, Update
from crm.core.controller.transitions.engine import Outcome, Run, State, Transition
from crm.core.controller.transitions.graph import INFINITY, ActionKind, Graph
from crm.core.controller.transitions.limits import Limits
from crm.core.controller.transitions.plan import plan
from crm.core.controller.transitions.retry_delay import FREE, plan_key
from crm.core.controller.transitions.running_actions import RunningActions, independent, overtaken
from crm.core.events import causes as causal
from crm.core.events.causes import Causes
from crm.policy.decision_limit import DecisionLimit
from messaging.errors import invariant
from messaging.types import View

NEXT_ROUND: Final = "the last transition may have left more to do"
"""The reason of a decision that no event has asked for."""
MAX_OVERTAKEN: Final = 3
LIGHT_FACTOR: Final = 4
"""The value of `Limits.light_factor`, unless `node-action-limit` is set."""
RECHECK_MARGIN_MS: Final = 50
"""Extra wait after the recheck time that the policy engine names. If a corrected clock had not reached this time yet,
the same decision would follow."""
RECHECK_PAUSE_MS: Final = 200
"""Pause before a recheck whose time has already come."""
RECHECK_LEAST_MS: Final = 1000
"""Lower limit for `cluster-recheck-interval`. With less, the cluster would do nothing but decide."""
DECISION_RETRY_MS: Final = 1000
"""Pause after the policy engine itself failed."""
MAX_FAILED_DECISIONS: Final = 3
RESIGN_PAUSE_MS: Final = 60_000
"""Least time between two resignations of a member. If the engine fails everywhere, the view must not keep changing."""
FENCING_PATIENCE_LIMIT_MS: Final = 60_000
"""Longest pause between attempts after `fencing-max-attempts` have failed. The pause begins with `FENCING_PATIENCE_MS`
and doubles each time. The attempts never end, because a device may work again at any time."""
SLOW_STOP_MS: Final = 1000
"""How long an aborted transition waits for running stops and fencing. Then the next decision is made while they run."""
CONNECTING_MS: Final = 5_000
"""How long the next decision waits at most while remote nodes connect. If `CONNECTING_FACTOR` times the duration of the
last decision is more, that is the limit."""
CONNECTING_FACTOR: Final = 3
HUGE: Final = 10_000
"""Number of actions from which a transition begins in the next turn of the event loop. Both steps take long."""
OPEN_LIMIT_MS: Final = 15_000
"""How long a new view may prevent changes of the configuration at most."""


@dataclass(slots=True)
class Coordinator:
    """The work of the DC during one synchronised view: decisions and their transitions."""

    me: int
    cib: CibPort
    view: View
    facts: Mapping[int, Facts]
    memory: RetainedState
    hands: Hands
    guard: InterlockGuard
    expected_nodes: frozenset[str]
    died: frozenset[int] = frozenset()
    deadtime_ms: int = 1000
    transition: Transition | None = None
    _dispatch: Dispatch = field(init=False)
    _need: str | None = "the view changed"
    """Why the next decision is needed. It follows when the current transition has ended."""
    _need_causes: Causes = ()
    _deciding: int | None = None
    _deciding_causes: Causes = ()
    _overtaken: int = 0
    _reconfigured: bool = False
    """Whether the configuration has changed since the DC asked for the latest decision."""
    _expected: ExpectedMembers = field(default_factory=ExpectedMembers)
    _not_before_ms: int = 0
    _gathering_ms: int | None = None
    """Until when the next decision waits because of `transition-delay`."""
    _recheck_ms: int | None = None
    _fence_again_ms: int | None = None
    """When fencing is tried again after `fencing-max-attempts` have failed."""
    _rounds: DecisionLimit = field(default_factory=DecisionLimit)
    _looking: reprobes.Reprobes = field(default_factory=reprobes.Reprobes)
    _double_runs: dict[str, list[str]] = field(default_factory=dict)
    """Those of the last transition. One that the cluster may not end is recorded only once."""
    _again_ms: int | None = None
    """When a plan that has failed is tried again."""
    _setback: int = 0
    """How many failures of its plan the current transition counts as, for `Pace`. Fencing has its own pauses."""
    _begun: bool = False
    _epoch_ahead_ms: int = 0
    """The wall clock minus the monotonic one, as of the last decision."""
    _opening: bool = False
    _open_at_ms: int = 0
    _waits_since_ms: int | None = None
    """Since when an aborted transition has been waiting only for stops, fencing or connections to remote nodes."""
    _connecting_since_ms: int = 0
    """Since when the next decision has been waiting for connections to remote nodes. 0 if it does not wait."""
    _begin_ms: int | None = None
    """When a huge transition begins, unless another event comes first."""
    _asked_ms: int = 0
    _decision_ms: int = 0
    """How long the last decision took."""

    def __post_init__(self) -> None:
        self._dispatch = Dispatch(self.cib, self.memory, self.hands)

    # --- states ------------------------------------------------------------------------------------------------------

    @property
    def state(self) -> str:
        if self._expected:
            return "S_INTEGRATION"
        if self.transition is not None:
            return "S_TRANSITION_ENGINE"
        return "S_POLICY_ENGINE" if self._need is not None or self._deciding is not None else "S_IDLE"

    @property
    def idle(self) -> bool:
        return self.state == "S_IDLE"

    @property
    def reason(self) -> str | None:
        return self._need

    def begin(self, now_ms: int) -> list[Effect]:
        """Write the membership of a synchronised view into the status section.

        The first decision follows when this change has been delivered.
        """
        document = self.cib.document
        self._need_causes = (self._cause,)
        self._open_at_ms = now_ms + OPEN_LIMIT_MS
        awaited = membership.awaited(document, self.view, self.expected_nodes)
        self._expected = ExpectedMembers.of(document, self.view, self.died, self.memory, awaited, now_ms)
        effects: list[Effect] = []
        if self._expected:
            waiting = sorted(self._expected.restarting_names(document) or awaited)
            effects.append(Record("waiting_for", {"nodes": waiting}, self._cause))
        if crashing := self.memory.crashes.looping(now_ms) & (self.view.member_ids - self.view.group):
            names = [status.node_name(document, str(node)) for node in sorted(crashing)]
            effects.append(Record("crm_keeps_crashing", {"nodes": names}, self._cause))
        if probes := probes_after_boots(document, self.facts.values(), self.guard):
            effects += self.hands.publish(Changes(tuple(probes), (), "a member is back without its history", True))
        effects += self._write_membership("membership of the view")
        effects += self._leave_time_to_stop(now_ms)
        features = common_features(self.facts.values())
        if self.view.quorate and xml.feature_key(features) > xml.feature_key(document.get(xml.FEATURES, "")):
            effects.append(UseFeatures(features))
        if lost := membership.lost_strangers(document, self.view, self.expected_nodes):
            effects.append(AddNodes(lost))
        return effects + self._add_strangers()

    def _leave_time_to_stop(self, now_ms: int) -> list[Effect]:
        """Delay the first decision if there is no fencing, so that a node that is cut off can stop its resources."""
        document = self.cib.document
        if not self.view.quorate or properties.fencing_enabled(document):
            return []
        grace_ms = properties.cut_off_grace_ms(document, self.deadtime_ms)
        until = max((since + grace_ms for since in self.memory.lost_since.values()), default=0)
        if until <= now_ms:
            return []
        self._not_before_ms = until
        lost = [status.node_name(document, str(node)) for node in sorted(self.memory.lost_since)]
        return [Record("cut_off_grace", {"nodes": lost, "grace_ms": until - now_ms}, self._cause)]

    @property
    def _cause(self) -> str:
        return causal.of_view(self.view.view_id)

    def _write_membership(self, reason: str) -> list[Effect]:
        updates = membership.updates_for(self.cib.document, self.view, self.facts, self.me, self._expected.ids)
        return self.hands.publish(Changes(tuple(updates), (), reason, True))

    # --- what happens ------------------------------------------------------------------------------------------------

    def on_changes(self, sender: int, changes: Changes, effective: list[Update], now_ms: int) -> list[Effect]:
        """Continue the transition, or ask for a new decision. `effective`: the updates that changed something."""
        matched: set[str] = set()
        effects: list[Effect] = []
        name = self.facts[sender].name if sender in self.facts else ""
        if changes.load_percent and name and changes.load_percent != self.memory.loads.get(name):
            self.memory.loads[name] = changes.load_percent
            if self.transition is not None:
                self.transition.pools.node_limits = self._node_limits()
        for result in changes.results:
            for number in self._dispatch.ended(result.transition_key):
                if self.transition is None:
                    continue
                action = self.transition.action(number)
                if why := unexpected_results.misfit(action, result, changes):
                    self.transition.not_sent(number, why)
                    continue
                matched.add(result.transition_key)
                if action is not None:
                    self.memory.pace.attempted(action.key, result.ok)
                    self._looking.on_result(action, result, changes)
                if result.ok:
                    self.transition.confirm(number)
                else:
                    self.transition.fail(number, result.text)
                    self._setback = max(self._setback, 1)
        for refusal in changes.refused:
            effects += self._on_refused(refusal, changes.causes)
        if reprobes.sets("maintenance", effective):
            effects += self._mark(self._looking.on_settings(self.cib.document, now_ms))
        if changes.expected:
            # Decisions may begin once the membership of this view is in the status section.
            if sender == self.me and any(isinstance(update, Quorum) for update in changes.updates):
                effects += self._on_membership(changes.reason, changed=bool(effective))
            if (changes.results and effective and not matched) or reprobes.sets(UNWATCHED, effective):
                # No action waits for this. Examples are a cleared fail count, and an unfencing of a former DC.
                self._later(changes.reason, changes.causes)
        elif unexpected_results.connected_as_planned(self.transition, changes, effective):
            self._later(changes.reason, changes.causes)
        else:
            unforeseen = unexpected_results.unforeseen(changes, effective, matched)
            if unforeseen is not None:
                self.need(unforeseen, changes.causes, connecting=remote.connected(changes))
                self._wait_for_connections(changes, now_ms)
            elif remote.connected(changes):
                # The status section may have shown the node as connected all the time. The last decision has left
                # its resources alone nevertheless, if it had no connection to it.
                self._later(changes.reason, changes.causes)
        return effects + self.pump(now_ms)

    def _mark(self, updates: list[Update], causes: Causes = ()) -> list[Effect]:
        """Publish changes of the attribute `#unwatched`. A decision follows when they are delivered."""
        reason = "the list of unwatched resources has changed"
        return self.hands.publish(Changes(tuple(updates), (), reason, True, causes=causes)) if updates else []

    def _on_membership(self, reason: str, *, changed: bool) -> list[Effect]:
        """Allow decisions, because the membership has been written. Write it again if it is outdated already."""
        if self._begun and changed:  # It was written twice, and a decision may have used the first one.
            self.need(reason, (self._cause,))
        self._begun = not membership.any_pending(self.cib.document, self.view, self._expected.ids)
        return [] if self._begun else self._write_membership("a member without a crm was fenced")

    def _later(self, reason: str, causes: Causes) -> None:
        """Ask for a new decision after the current transition. Do not abort it."""
        self._need_causes = causal.joined(self._need_causes, causes)
        if self._need in (None, NEXT_ROUND):
            self._need = reason

    def _gathers(self, now_ms: int) -> bool:
        """Return whether the DC still waits for related events before it decides (`transition-delay`).

        It does not wait without quorum. The other side may start the same services after `cut-off-grace`.
        """
        delay_ms = properties.transition_delay_ms(self.cib.document)
        if not delay_ms or not self.view.quorate or self._need == NEXT_ROUND:
            return False
        if self._gathering_ms is None:
            self._gathering_ms = self._not_before_ms = now_ms + delay_ms
        return now_ms < self._gathering_ms

    def _wait_for_connections(self, changes: Changes, now_ms: int) -> None:
        """Wait while several remote nodes connect, so that one decision follows for all of them.

        Otherwise each new connection would make the decision outdated. When the time limit is over (`CONNECTING_MS`),
        no further connection begins, and the decision follows after the present ones.
        """
        transition = self.transition
        if transition is None or transition.aborted is None or not remote.connected(changes):
            return
        if self._waits_since_ms is not None:
            self._waits_since_ms = now_ms
        self._connecting_since_ms = self._connecting_since_ms or now_ms
        if now_ms >= self._connecting_since_ms + max(CONNECTING_MS, CONNECTING_FACTOR * self._decision_ms):
            transition.abort(INFINITY, transition.aborted.reason)

    def need(self, reason: str, causes: Causes = (), connecting: bool = False) -> None:
        """Abort the current transition and ask for a new decision.

        `connecting`: connections to remote nodes are still made.
        """
        if self.transition is not None:
            if self.transition.aborted is None:
                self._need = reason  # It says more than a reason that could wait.
            self.transition.abort(INFINITY, reason, connecting)
        self._later(reason, causes)

    def _on_refused(self, refusal: Refusal, causes: Causes) -> list[Effect]:
        """Find out where a resource is, because an interlock has refused to start it.

        The first refusal has no effect, because a result that explains it may be on its way.
        """
        self._setback = FREE
        times = self.memory.refused[refusal.what] = self.memory.refused.get(refusal.what, 0) + 1
        if times == 1:
            return []
        graph = None if self.transition is None else self.transition.graph
        updates = unexpected_results.to_find_out(self.cib.document, self.view, refusal, graph)
        reason = f"whether {refusal.what} is active on {', '.join(refusal.places)} has to be found out"
        return self.hands.publish(Changes(tuple(updates), (), reason, causes=causes)) if updates else []

    def on_configuration_changed(
        self, reason: str, now_ms: int, cause: str = "", never_met: Collection[str] = ()
    ) -> list[Effect]:
        """Decide again after a change of the configuration.

        `never_met`: remote nodes that were removed before any member had connected to them.
        """
        self.memory.pace.forget()
        self.memory.fencing_failures.clear()
        self._reconfigured = True
        self.need(reason, (cause,))
        effects = self._add_strangers() + self._mark(self._looking.on_settings(self.cib.document, now_ms), (cause,))
        if never_met:  # The decision follows when these changes are delivered.
            return effects + self.hands.publish(replace(remote.changes_when_never_met(never_met), causes=(cause,)))
        return effects + self.pump(now_ms)

    def _add_strangers(self) -> list[Effect]:
        """Add the members that are missing in the configuration.

        They are new, or the configuration was erased or replaced.
        """
        strangers = membership.unknown_to_configuration(self.cib.document, self.view)
        return [AddNodes(strangers)] if strangers else []

    def on_decision(self, number: int, graph: Graph | str, epoch_ms: int, now_ms: int) -> list[Effect]:
        """Begin the transition that the policy engine has decided on, or note why there is none."""
        if number != self._deciding:
            return []
        invariant(self.transition is None or self._only_leftover, "the DC has decided during a transition")
        self._deciding = None
        self._decision_ms = now_ms - self._asked_ms
        causes, self._deciding_causes = self._deciding_causes, ()
        if isinstance(graph, str):
            self._need_causes = causal.joined(causes, self._need_causes)
            self._need = self._need or "the policy engine failed"
            self._not_before_ms = max(self._not_before_ms, now_ms + DECISION_RETRY_MS)
            failed = Record("decision_failed", {"transition": number, "error": graph}, causal.name_of(causes))
            return [failed, *self._resign(now_ms)]
        self.memory.failed_decisions = 0
        decided = plan(reprobes.without_looks(graph))
        ends = [EndMove(path) for path in graph.ended_moves if self._need is None and self.view.quorate]
        graph, marks = self._looking.on_decision(self.cib.document, graph, current=self._need is None)
        effects = self._mark(marks, causes) + self._use_decision(number, graph, decided, causes, epoch_ms, now_ms)
        return [*effects, *ends]

    def _use_decision(
        self, number: int, graph: Graph, decided: list[str], causes: Causes, epoch_ms: int, now_ms: int
    ) -> list[Effect]:
        """Begin the transition of a decision, unless the decision is outdated or its plan has to wait.

        `decided`: the whole plan of the policy engine, with which `crm cluster upgrade-check` compares.
        """
        if self._need is not None and self._overtaken < MAX_OVERTAKEN:
            self._overtaken += 1
            self._need_causes = causal.joined(causes, self._need_causes)
            return self.pump(now_ms)
        self._overtaken = 0
        leftover = None
        if self.transition is not None:
            leftover = self.transition.leftover(overtaken(graph, self.transition.leftover()))
            graph = independent(graph, leftover)
        if never_met := self.memory.newcomers.fenced_needlessly(self.cib.document, graph):
            # The next decision follows when these changes are delivered.
            return self.hands.publish(replace(remote.changes_when_never_met(never_met), causes=causes))
        self._epoch_ahead_ms = epoch_ms - now_ms
        self._recheck_ms = self._next_recheck_ms(graph.recheck_by, now_ms)
        self._setback = 0
        again_ms = self.memory.pace.waits_until_ms(graph, now_ms)
        self._again_ms = again_ms if again_ms > now_ms and self._need is None else None
        if self._again_ms is not None:
            fields = {"number": number, "wait_ms": self._again_ms - now_ms, "plan": plan(graph)}
            return [Record("transition_held", fields, causal.name_of(causes)), *self.pump(now_ms)]
        if (key := plan_key(graph)) and not self._rounds.admit(key):
            fields = {"number": number, "plan": plan(graph)}
            return [Record("transition_dropped", fields, causal.name_of(causes)), *self.pump(now_ms)]
        self.transition = self._next_transition(number, graph, causes, leftover)
        return self._begin_transition(number, graph, decided, causes, now_ms)

    def _next_transition(
        self, number: int, graph: Graph, causes: Causes, leftover: RunningActions | None
    ) -> Transition:
        """Return the transition of a graph. It takes over what the present one has not finished."""
        if leftover is not None:
            self._dispatch.renumber(leftover.renumbered)
        self._waits_since_ms = None
        limits = self._limits(graph)
        absent = frozenset(self._expected.restarting_names(self.cib.document))
        staying = self._staying(absent)
        failing = frozenset(self.memory.pace.failing)
        rivals = not self.view.member_ids.issuperset(self._expected.restarting)
        uuid, node_limits = self.memory.uuid, self._node_limits()
        return Transition(graph, number, uuid, limits, causes, absent, node_limits, staying, failing, rivals, leftover)

    def _begin_transition(
        self, number: int, graph: Graph, decided: list[str], causes: Causes, now_ms: int
    ) -> list[Effect]:
        assert self.transition is not None
        fields = {"number": number, "actions": len(graph.synapses), "plan": plan(graph), "after": list(causes[1:])}
        record = Record("transition", {**fields, "decided": decided}, causal.name_of(causes))
        effects: list[Effect] = [record] if graph.synapses else []
        known, self._double_runs = self._double_runs, graph.double_runs
        for resource, nodes in self._double_runs.items():
            if known.get(resource) != nodes:
                effects.append(Record("ran_twice", {"resource": resource, "nodes": nodes}, causal.name_of(causes)))
        for resource in graph.keep_stopped:
            effects += [Record("kept_stopped", {"resource": resource}, causal.name_of(causes)), Disable(resource)]
        if self._need is not None:
            # Start the actions that are ready now. The pending change aborts the rest.
            effects += self._walk(self.transition, now_ms)
            if self.transition is not None:
                self.transition.abort(INFINITY, self._need)
        elif len(graph.synapses) >= HUGE:
            self._begin_ms = now_ms
            return effects
        return effects + self.pump(now_ms)

    def _staying(self, absent: frozenset[str]) -> frozenset[str]:
        """Return the nodes that may not leave in the next transition. `absent`: members whose crm restarts."""
        document = self.cib.document
        staying = status.migration_targets(document)
        own = (status.transient_attributes(document, str(member)) for member in self.view.group)
        if absent and all(SHUTDOWN in attributes for attributes in own):
            staying |= {self.facts[self.me].name}  # nobody else would know who has left cleanly
        if self._reconfigured:
            staying |= {each.name for each in self.view.members if cleanup.may_run_on(document, str(each.node_id))}
        return staying

    def _resign(self, now_ms: int) -> list[Effect]:
        """Leave the role to another member if the policy engine keeps failing. The cause may be on this machine."""
        memory = self.memory
        memory.failed_decisions += 1
        keeps_failing = memory.failed_decisions >= MAX_FAILED_DECISIONS
        if not keeps_failing or len(self.view.group) == 1 or now_ms < memory.may_resign_at_ms:
            return []
        memory.failed_decisions, memory.may_resign_at_ms = 0, now_ms + RESIGN_PAUSE_MS
        return [Resign("the policy engine keeps failing here, so another member becomes the DC")]

    def _next_recheck_ms(self, recheck_by: int | None, now_ms: int) -> int | None:
        """Return when to decide again without an event.

        This is the time that the policy engine named, but at the latest the end of the interval (0: none).
        """
        interval_ms = properties.recheck_interval_ms(self.cib.document)
        times = [now_ms + max(interval_ms, RECHECK_LEAST_MS)] if interval_ms else []
        if recheck_by is not None:
            at_ms = recheck_by * 1000 - self._epoch_ahead_ms + RECHECK_MARGIN_MS
            times.append(max(now_ms + RECHECK_PAUSE_MS, at_ms))
        return min(times, default=None)

    def _limits(self, graph: Graph) -> Limits:
        document = self.cib.document
        if properties.node_action_limit(document):
            return Limits(graph.batch_limit, graph.migration_limit)
        machines = self.memory.newcomers.configured
        return Limits(graph.batch_limit, graph.migration_limit, light_factor=LIGHT_FACTOR, remote_machines=machines)

    def _node_limits(self) -> dict[str, int]:
        """Return how many operations each node may run at a time.

        The option `node-action-limit` takes precedence over the node's own limit. A busy node gets half of its limit.
        """
        document = self.cib.document
        wanted, threshold = properties.node_action_limit(document), properties.load_threshold_percent(document)
        limits: dict[str, int] = {}
        for facts in self.facts.values():
            limit = wanted or facts.action_limit
            busy = bool(threshold) and self.memory.loads.get(facts.name, 0) > threshold
            limits[facts.name] = max(1, limit // 2) if busy and limit else limit
        return limits

    def on_fenced(
        self, transition_key: str, target: str, ok: bool, text: str, now_ms: int, cause: str = ""
    ) -> list[Effect]:
        """Handle the result of a fencing request.

        After a success, the action ends only when the changes that report it are delivered.
        """
        if ok:
            self.memory.fencing_failures.pop(target, None)
            if not self.memory.fencing_failures:
                self._fence_again_ms = None
            return []
        attempts = self.memory.fencing_failures.get(target, 0) + 1
        self.memory.fencing_failures[target] = attempts
        given_up = attempts >= properties.fencing_max_attempts(self.cib.document)
        for number in self._dispatch.ended(transition_key):
            if self.transition is not None:
                (self.transition.give_up if given_up else self.transition.fail)(number, text)
        if given_up:
            # This failure alone must not cause a new decision. Any change causes one, and so does the end of the pause.
            tail = attempts - properties.fencing_max_attempts(self.cib.document)
            pause_ms = min(FENCING_PATIENCE_MS << min(tail, 8), FENCING_PATIENCE_LIMIT_MS)
            self._fence_again_ms = now_ms + pause_ms
            fields = {"target": target, "attempts": attempts, "reason": text, "again_ms": pause_ms}
            return [Record("fencing_given_up", fields, cause or self._cause), *self.pump(now_ms)]
        self._later(text, (cause,))
        self._not_before_ms = max(self._not_before_ms, now_ms + FENCING_RETRY_MS * attempts)
        return self.pump(now_ms)

    def on_ordered(self, now_ms: int) -> list[Effect]:
        """Order the actions that became ready while the last orders were on their way."""
        self._dispatch.busy = False
        return self.pump(now_ms)

    def on_not_sent(self, orders: Orders, now_ms: int) -> list[Effect]:
        """Take back orders that no node has received, because the view ended first."""
        self._dispatch.busy = False
        for order in orders.orders:
            self.memory.forget(order.transition_key)
            for number in self._dispatch.ended(order.transition_key):
                if self.transition is not None:
                    self.transition.not_sent(number, "the view changed")
        return self.pump(now_ms)

    def on_cut_off(self, node_id: int, now_ms: int) -> list[Effect]:
        """Stop waiting for an absent node, because it is not restarting."""
        if node_id not in self._expected.restarting:
            return []
        self._expected.restarting[node_id] = now_ms
        return self.on_tick(now_ms)

    def on_tick(self, now_ms: int) -> list[Effect]:
        effects: list[Effect] = []
        if gone := self._expected.give_up_restarting(now_ms):
            effects.append(Record("crm_absent", {"nodes": gone, "grace_ms": self._expected.grace_ms}, self._cause))
            self._begun = False  # The decision must wait for the new membership.
            effects += self._write_membership("the crm of a member did not come back")
            self.need("the crm of a member did not come back", (self._cause,))
        if self._expected.give_up_cold_start(now_ms):
            self._begun = False
            awaited = membership.awaited(self.cib.document, self.view, self.expected_nodes)
            effects.append(Record("started_without", {"nodes": awaited}, self._cause))
            effects += self._write_membership("nodes that were waited for did not come")
        if self._recheck_ms is not None and self._recheck_ms <= now_ms:
            self._recheck_ms = None
            cause = self.memory.new_cause("time")
            self.need("the time of a rule, a failure timeout or the recheck interval has come", (cause,))
        if self._fence_again_ms is not None and self._fence_again_ms <= now_ms:
            self._fence_again_ms = None
            self.need("fencing that has failed is tried again", (self.memory.new_cause("time"),))
        if self._again_ms is not None and self._again_ms <= now_ms:
            self._again_ms = None
            self.need("a plan that has failed is tried again", (self.memory.new_cause("time"),))
        if self.transition is not None:
            for action in self.transition.expired(now_ms):
                self._setback = max(self._setback, 1)
                effects += self._dispatch.give_up(self.transition, action, (now_ms + self._epoch_ahead_ms) // 1000)
        return effects + self.pump(now_ms)

    def next_wake_ms(self) -> int | None:
        timers = (self._expected.next_wake_ms(), self._recheck_ms, self._fence_again_ms, self._again_ms, self._begin_ms)
        times = [time for time in timers if time is not None]
        if not self.hands.open and not self._opening:
            times.append(self._open_at_ms)
        if self._not_before_ms and self._need is not None and self.transition is None and self._deciding is None:
            times += [] if self._held else [self._not_before_ms]
        if self.transition is not None:
            deadline = self.transition.next_deadline_ms()
            times += [] if deadline is None else [deadline]
            if self._waits_since_ms is not None and not self._held:
                times.append(self._waits_since_ms + SLOW_STOP_MS)
            if (stalls_ms := self._goes_on_at_ms(self.transition)) is not None:
                times.append(max(stalls_ms, self._not_before_ms) if self._only_leftover else stalls_ms)
        return min(times, default=None)

    # --- deciding and acting -----------------------------------------------------------------------------------------

    def pump(self, now_ms: int) -> list[Effect]:
        """Continue with everything that is possible now: the transition, or the next decision."""
        self._begin_ms = None
        if self.transition is not None and self.transition.leftover_ended:
            self.transition.leftover_ended = False
            self._overtaken = 0  # A decision that has not seen this result must not be used.
            self.need("a slow operation has ended", self.transition.causes)
        return [*self._act(now_ms), *self._open(now_ms)]

    def _open(self, now_ms: int) -> list[Effect]:
        """Allow changes of the configuration once no node has to be fenced, or fencing fails.

        This must not wait for agents, because an agent may be waiting for a change that it asked for.
        """
        if self.hands.open or self._opening:
            return []
        settled = self.idle or (
            self.transition is not None and not self.transition.fences and not self._expected.restarting
        )
        if not (settled or self.memory.fencing_failures or now_ms >= self._open_at_ms):
            return []
        self._opening = True
        return self.hands.publish(Changes((), (), "the configuration may be changed", True, True))

    @property
    def _held(self) -> bool:
        """Return whether all decisions and orders have to wait, because nodes are expected to join soon."""
        waiting = self._expected.cold_start_until_ms is not None or (
            bool(self._expected.restarting) and not self.view.quorate
        )
        return waiting or not self._begun

    def _act(self, now_ms: int) -> list[Effect]:
        if self._held:
            return []
        effects: list[Effect] = []
        if self.transition is not None and not self._dispatch.busy:
            effects += self._walk(self.transition, now_ms)
        if self.transition is not None:
            effects += self._leave_slow_stops(self.transition, now_ms)
        if self.transition is not None and not self._only_leftover and self._goes_on(now_ms):
            effects += self._keep_leftover(self.transition, now_ms)
        if (self.transition is None or self._goes_on(now_ms)) and self._need is not None and self._deciding is None:
            if now_ms < self._not_before_ms or self._gathers(now_ms):
                return effects
            self._not_before_ms, self._gathering_ms = 0, None
            self.memory.transitions += 1
            self._deciding = self.memory.transitions
            self._connecting_since_ms, self._reconfigured = 0, False
            self._asked_ms = now_ms
            self._looking.on_asked()
            if self._need != NEXT_ROUND:
                self._rounds = DecisionLimit()
            panics = self.memory.had_quorum and not self.view.quorate
            newcomers = membership.never_quorate(self.cib.document, self.view, self.facts.values())
            # Their entries may come too late: the configuration can stay closed until these nodes are fenced.
            lost = membership.lost_strangers(self.cib.document, self.view, self.expected_nodes)
            ended = () if self.view.quorate else self.guard.given_up(self.cib.document)
            effects.append(Decide(self._deciding, self._need, self._need_causes, panics, newcomers, lost, ended))
            self._deciding_causes, self._need_causes = self._need_causes, ()
            self._need = None
        return effects

    def _leave_slow_stops(self, transition: Transition, now_ms: int) -> list[Effect]:
        """End a transition that only waits for slow stops, fence devices or remote nodes, if a new decision is due.

        The new decision may let another node shut down, or recover a service. The next transition has the same stops
        and joins those that are running (`Dispatch`; the fencer joins equal requests). Actions that depend on them
        wait there. A live migration ends first: until its source has stopped, the resource could leave its target only
        by a stop and a start.
        """
        if transition.aborted is None or self._need is None or not _only_stops(transition):
            self._waits_since_ms = None
            return []
        if self._waits_since_ms is None:
            self._waits_since_ms = now_ms
        if now_ms < self._waits_since_ms + SLOW_STOP_MS:
            return []
        slow = [f"{action.key} on {action.node}" for action in transition.in_flight]
        self.transition = None
        self._waits_since_ms = None
        self._dispatch.forget_all()
        self._need_causes = causal.joined(transition.causes, self._need_causes)
        fields = {"number": transition.number, "reason": self._need or "", "under_way": slow}
        return [Record("transition_left", fields, causal.name_of(transition.causes))]

    @property
    def _only_leftover(self) -> bool:
        return self.transition is not None and not self.transition.decided.synapses

    def _goes_on_at_ms(self, transition: Transition) -> int | None:
        """Return when the DC stops waiting for the actions in flight. None if it has no reason to."""
        if self._held or self._dispatch.busy or self._deciding is not None:
            return None
        if (self._only_leftover and self._need is None) or (transition.aborted is not None and _only_stops(transition)):
            return None
        return transition.stalls_at_ms

    def _goes_on(self, now_ms: int) -> bool:
        at_ms = None if self.transition is None else self._goes_on_at_ms(self.transition)
        return at_ms is not None and at_ms <= now_ms

    def _keep_leftover(self, transition: Transition, now_ms: int) -> list[Effect]:
        """End a transition, and go on with its slow operations in one that has no graph of its own."""
        effects = self._conclude(transition, now_ms)
        self.memory.transitions += 1
        self._setback = 0
        empty = replace(transition.decided, synapses=())
        self.transition = self._next_transition(
            self.memory.transitions, empty, transition.causes, transition.leftover()
        )
        return effects + self._walk(self.transition, now_ms)

    def _walk(self, transition: Transition, now_ms: int) -> list[Effect]:
        effects: list[Effect] = []
        runs = transition.step(now_ms)
        while runs:
            effects += self._dispatch.carry_out(transition, self._reachable(transition, runs))
            runs = transition.step(now_ms)
        if not transition.done:
            return effects
        self.transition = None
        self._waits_since_ms = None
        self._dispatch.forget_all()
        return effects + self._conclude(transition, now_ms)

    def _conclude(self, transition: Transition, now_ms: int) -> list[Effect]:
        """Record how the graph of a decision has ended, and ask for the next decision if one is due."""
        effects: list[Effect] = []
        outcome = transition.outcome
        if transition.decided.synapses:
            self.memory.pace.ended(transition.decided, now_ms, self._setback)
        if outcome is Outcome.COMPLETE and not self._setback:
            self.memory.refused.clear()
        cause = causal.name_of(transition.causes)
        reason = transition.aborted.reason if transition.aborted else next(iter(transition.given_up), "")
        if transition.decided.synapses:
            counts = {str(state): count for state, count in transition.counts.items() if count}
            fields = {"number": transition.number, "outcome": str(outcome), "reason": reason, "counts": counts}
            effects.append(Record("transition_end", fields, cause))
        # A failed action asks for a new decision. Abandoned fencing does not.
        if self._need is None and transition.counts[State.FAILED] > len(transition.given_up):
            self._need = reason
        if self._need is None and transition.has_acted:
            self._need = NEXT_ROUND
        if self._need is not None:
            # The next decision continues this transition, so it inherits the causes.
            self._need_causes = causal.joined(transition.causes, self._need_causes)
        if outcome is Outcome.INCOMPLETE:
            keys = [action.key for action in transition.unreachable()]
            effects.append(Record("transition_stuck", {"number": transition.number, "actions": keys[:20]}, cause))
        return effects

    def _reachable(self, transition: Transition, runs: list[Run]) -> list[Run]:
        """Return the actions whose executing member can receive orders. Mark the others as not sent."""
        group = {member.name for member in self.view.members if member.node_id in self.view.group}
        reachable: list[Run] = []
        for run in runs:
            action = run.action
            if action.kind is ActionKind.RESOURCE and action.executed_on not in group:
                transition.not_sent(action.id, f"{action.executed_on} is not in the group")
                self._setback = max(self._setback, 1)
            else:
                reachable.append(run)
        return reachable


def _only_stops(transition: Transition) -> bool:
    """Return whether all actions in flight are stops, fencing or those of connections, and none ends a migration."""
    under_way = transition.in_flight
    joinable = all(action.task in ("stop", "stonith") or action.is_of_connection for action in under_way)
    return bool(under_way) and joinable and not transition.finishes_migration
