"""Execute operations on the resources of this node, and report the result of each.

Theory of operation. A resource has a queue, and at most one running agent. Its operations run in the order in which
they arrived. Every order ends with exactly one `Report` with its transition key. It has the result, or says that the
order was cancelled before it had one.
A recurring operation runs at once, and again one interval after each end. After its first report there is another one
only if its result changes. An operation with a later start (`start-delay`, `interval-origin`) is reported as accepted,
and recorded as pending until it first runs. So no transition waits for it, although it may start hours later. An action
that changes a resource's state first ends its recurring operations, because their results will soon be wrong. The
policy engine orders new ones. A monitor also runs as soon as its service has ended (`on_exit`).

The history of a resource consists of the reported results. A node that joins sends all of it. It also goes to
`Persist`, together with running and recurring operations, so that a restarted daemon continues (`restore`). Recurring
operations run again. A resource that should be active but has no recurring monitor is checked once. If an operation was
running, or the history had just been deleted, everything is forgotten, and the executor probes the resource. It does
this by itself, because the cluster does not ask for resources that were removed from the configuration in the meantime,
and they would run forever. For the same reason it probes a running resource that was forgotten and is no longer
configured (`find_removed`). An action that crashes of the daemon have interrupted `MAX_UNFINISHED` times fails at its
next order. Otherwise it would be ordered here for ever.

A resource that always fails soon after its start would be restarted hundreds of times a minute. From the `CALM_AFTER`th
failure on, its first check is postponed, each time twice as long (`backoff`). It is treated like a `start-delay`:
nothing waits for it, and the load on the node stays low.

`crm.core.executor.results` says what the answer of an agent means for its resource. `crm.core.executor.definitions`
says which agent and parameters apply after the configuration has changed. `crm.core.executor.missing_agent` says which
answers need a confirmation, and `crm.core.executor.reprobes` which results of a look are recorded.

Fence devices are not probed by running an agent. They count as started if this executor started them.

This class starts no processes, reads no clock, and does not know the cluster.
"""

import zlib
from collections import deque
from collections.abc import Container, Iterable
from dataclasses import replace
from typing import Final

from agents.types import AgentId, ExecStatus, OcfCode, Operation, OperationResult, Standard
from crm.cib.history import is_pending
from crm.cib.records.empty_histories import IF_ACTIVE
from crm.cib.records.live_migrations import ORDERED
from crm.cib.records.reprobes import LOOK, OCCASION, Keep
from crm.core.executor import definitions, history, lapses, missing_agent, reprobes, results, state
from crm.core.executor.history import Entry
from crm.core.executor.resource import FORGOTTEN, UNTRIED, Job, Recurring, Repeat, Resource
from crm.core.executor.types import (
    META,
    RELOAD,
    AgentTraits,
    BackingOff,
    CancelTimer,
    Effect,
    InvariantBroken,
    Order,
    Persist,
    Report,
    Run,
    SetTimer,
)

MAX_QUEUED: Final = 256
"""Maximum number of waiting orders for one resource. A transition has only a few."""
MAX_UNFINISHED: Final = 5
SPREAD_LIMIT_MS: Final = 1_000
"""Milliseconds after a restart within which all recurring operations start again. They do not start all at once."""
_ONCE: Final = (f"{META}start_delay", META + ORDERED, META + LOOK, META + OCCASION)
"""Parameters that apply only to one order, not to the orders that are derived from it."""
HARMLESS: Final = frozenset(("monitor", "notify", "validate-all", "meta-data"))
"""Actions that do not change the state of the resource."""

OWN_PROBE: Final = f"0:-1:{int(OcfCode.NOT_RUNNING)}:00000000-0000-0000-0000-000000000000"
"""Transition key of a probe that no transition has ordered."""


class Executor:
    """Decides which agents run on one node, and when. `node` is this node's name, `node_id` its id in the CIB."""

    def __init__(self, node: str, node_id: str) -> None:
        self._node = node
        self._resources: dict[str, Resource] = {}
        self._lrm = history.LrmWriter(node_id)
        self._by_call: dict[int, Resource] = {}
        self._last_call = 0
        self._traits: dict[AgentId, AgentTraits] = {}
        self.interrupted: list[str] = []
        """Transition keys of the operations during which the previous executor ended. They will have no report."""

    # --- state -------------------------------------------------------------------------------------------------------

    def active(self) -> bool:
        """Return whether a resource is running here, or may be.

        Fence devices do not count, because they run nowhere.
        """
        return any(self._may_run(resource) for resource in self._resources.values())

    def active_resources(self, agent: AgentId | None = None) -> list[str]:
        """Return the resources that are running here, or may be. `agent`: only those of this agent."""
        return [
            resource.id
            for resource in self._resources.values()
            if self._may_run(resource) and agent in (None, resource.agent)
        ]

    def promoted_resources(self) -> list[str]:
        """Return the resources that are promoted here."""
        active = (self._resources[name] for name in self.active_resources())
        return [each.id for each in active if each.role_rc == OcfCode.RUNNING_PROMOTED]

    def active_parameters(self, agent: AgentId) -> dict[str, dict[str, str]]:
        """Return the parameters of each active resource of an agent."""
        orders = ((name, self._resources[name].definition) for name in self.active_resources(agent))
        return {name: dict(order.parameters) for name, order in orders if order is not None}

    def last_parameters(self, agent: AgentId) -> dict[str, dict[str, str]]:
        """Return the own parameters with which each resource of an agent runs here, or has last run."""
        return {
            each.id: {name: value for name, value in each.definition.parameters.items() if not name.startswith(META)}
            for each in self._resources.values()
            if each.agent == agent and each.definition is not None
        }

    def is_holding(self, resource_id: str) -> bool:
        """Return whether the running agent is a monitor that has last found its resource well, as it should be.

        That ends with the order for a stop, with a cancellation as for maintenance, and with a reported failure.
        """
        resource = self._resources.get(resource_id)
        if resource is None or (job := resource.running) is None or job.over or job.order.target_rc != OcfCode.OK:
            return False
        repeat = resource.repeats.get((job.order.action, job.order.interval_ms))
        return repeat is not None and repeat.last == (OcfCode.OK, ExecStatus.DONE)

    def owes_a_result(self) -> bool:
        """Return whether a resource may run here without any history, and an operation is about to report it."""
        unknown = (each for each in self._resources.values() if each.active and not each.entries)
        return any(not job.silent for resource in unknown for job in resource.jobs())

    def history(self) -> str | None:
        """Return the `<lrm>` element of this node, or None without any history."""
        known = ((each, [*each.entries.values(), *self._pending(each)]) for each in self._resources.values())
        # The cluster probes an active resource without results.
        return self._lrm.text((each.id, each.agent, kept) for each, kept in known if kept or each.active)

    def in_flight(self) -> list[tuple[str, Order, int]]:
        """Return (resource, order, start time) of every running agent, for status displays."""
        found = [(r.id, r.running.order, r.running.sent_ms) for r in self._resources.values() if r.running is not None]
        return sorted(found, key=lambda item: item[0])

    @property
    def idle(self) -> bool:
        """True if nothing runs and nothing waits. Recurring operations between two runs do not count."""
        return not any(resource.running or resource.queue for resource in self._resources.values())

    # --- events ------------------------------------------------------------------------------------------------------

    def on_traits(self, agent: AgentId, traits: AgentTraits) -> None:
        """Store facts from the agent's meta-data. The entries of later operations depend on them."""
        self._traits[agent] = traits

    def knows(self, agent: AgentId) -> bool:
        """Return whether the agent's traits are known."""
        return agent in self._traits

    def on_order(self, order: Order, now_ms: int, epoch_s: int) -> list[Effect]:
        """Add an order to its resource's queue. An order with the same transition key as one in progress is ignored."""
        order = replace(order, traits=self._traits.get(order.agent, order.traits))
        resource = self._resources.get(order.resource)
        if order.action == "cancel":
            return self._cancel(order, resource)
        if order.action == "delete":
            effects = self.forget(order.resource)
            return [*effects, _report(order, OcfCode.OK, ExecStatus.DONE, forget_resource=True)]
        if resource is None:
            resource = self._resources[order.resource] = Resource(order.resource, order.agent)
        if any(job.order.transition_key == order.transition_key and not job.check for job in resource.jobs()):
            return []
        if len(resource.queue) >= MAX_QUEUED:
            text = f"{len(resource.queue)} operations of {resource.id} are waiting already"
            return [_report(order, OcfCode.UNKNOWN_ERROR, ExecStatus.INVALID, text=text)]
        if resource.definition is None or not resource.active:
            resource.agent = order.agent
        effects = []
        if order.interval_ms:
            effects += self._repeat(resource, order, now_ms)
        elif order.action not in HARMLESS:
            effects += self._end_repeats(resource)
        if order.start_delay_ms and order.interval_ms:
            return effects + self._postpone(resource, order, now_ms, f"begins in {order.start_delay_ms / 1000:g} s")
        if order.interval_ms and (delay_ms := resource.health.delay_ms):
            resource.health = resource.health.watched_from(now_ms + delay_ms)
            later = replace(order, parameters={**order.parameters, META + "start_delay": str(delay_ms)})
            resource.repeats[(order.action, order.interval_ms)].order = later
            failures = resource.health.failures
            text = f"begins in {delay_ms / 1000:g} s: {order.resource} failed {failures} times soon after its start"
            told = BackingOff(order.resource, failures, delay_ms)
            return [*effects, told, *self._postpone(resource, later, now_ms, text)]
        forgets = _forgets_device(definitions.as_started(resource, order))
        if forgets and resource.running is not None and resource.running.over:
            # The device's monitor may hang for longer than the cluster waits for a stop. Its result is no longer
            # needed.
            forgotten = self._numbered(Job(order, now_ms), now_ms)
            return effects + self._ended(resource, forgotten, OperationResult(OcfCode.OK), now_ms, epoch_s)
        resource.queue.append(Job(order, now_ms))
        return effects + self._next(resource, now_ms, epoch_s)

    def expect(self, order: Order) -> list[Effect]:
        """Keep the definition with which a live migration may bring a resource. `order` is its `migrate_from`."""
        resource = self._resources.setdefault(order.resource, Resource(order.resource, order.agent))
        resource.expected = order
        return [self._persist(resource)]

    def on_result(self, call_id: int, result: OperationResult, now_ms: int, epoch_s: int) -> list[Effect]:
        """Process the result of the agent with this call id."""
        resource = self._by_call.pop(call_id, None)
        if resource is None or resource.running is None or resource.running.call_id != call_id:
            raise InvariantBroken(f"result for call {call_id}, which is not running")
        job = resource.running
        if job.unconfirmed is not None:
            result = missing_agent.confirmed(job.order, job.unconfirmed, result)
        elif job.examined is not None:
            resource.blind, result = results.is_absent(result), job.examined
        elif job.first_answer is not None:
            result = self._looked_twice(resource, job, job.first_answer, result)
        elif not job.over and (again := definitions.second_look(resource, job.order, result)):
            job.first_answer = result
            return self._send(resource, job, job.sent_ms, again)
        if job.examined is None and (again := missing_agent.examination(resource, job.order, result)):
            job.examined = result
            return self._send(resource, job, job.sent_ms, again)
        if job.unconfirmed is None and (again := missing_agent.confirmation(resource, job.order, result)):
            job.unconfirmed = result
            return self._send(resource, job, job.sent_ms, again)
        resource.running = None
        result = replace(result, queued_ms=max(0, job.sent_ms - job.queued_ms))
        effects = self._ended(resource, job, result, now_ms, epoch_s)
        return effects + self._next(resource, now_ms, epoch_s)

    def on_timer(self, name: str, now_ms: int, epoch_s: int) -> list[Effect]:
        """Run the recurring operation or the delayed start that is due. Outdated timers are ignored."""
        for resource in self._named(name):
            running = resource.running
            if running is not None and running.call_id == 0 and _delay_timer(resource.id) == name:
                return self._send(resource, running, now_ms)
            for repeat in resource.repeats.values():
                if _timer(repeat.order) == name:
                    resource.queue.append(Job(repeat.order, now_ms))
                    return self._next(resource, now_ms, epoch_s)
        return []

    def look_now(self, resource_id: str, now_ms: int, epoch_s: int) -> list[Effect]:
        """Run the resource's recurring operations now, because something has happened to it.

        If it has none, probe it.
        """
        resource = self._resources.get(resource_id)
        if resource is None:
            return []
        effects: list[Effect] = []
        if not resource.repeats and resource.definition is not None and not list(resource.jobs()):
            return self._probe(resource, resource.definition, now_ms, epoch_s)
        for repeat in list(resource.repeats.values()):
            waits = any(job.order is repeat.order for job in resource.jobs())
            effects += [] if waits else self.on_timer(_timer(repeat.order), now_ms, epoch_s)
        return effects

    def on_exit(self, resource_id: str, now_ms: int, epoch_s: int) -> list[Effect]:
        """Run the most frequent monitor of a resource now, because its unit or process has ended.

        One monitor is enough, and several would count the crash several times. A postponed one stays postponed. Without
        a monitor, as in maintenance, nothing happens.
        """
        resource = self._resources.get(resource_id)
        if resource is None:
            return []
        running = resource.running
        monitors = (
            each.order
            for each in resource.repeats.values()
            if each.order.action == "monitor" and (not each.postponed or (running and running.order is each.order))
        )
        order = min(monitors, key=lambda each: each.interval_ms, default=None)
        if order is None or any(job.order is order for job in resource.queue):
            return []
        resource.repeats[(order.action, order.interval_ms)].passed_ms = now_ms  # It has run until this moment.
        if running is not None and running.order is order:
            running.outdated = True
            return []
        return [CancelTimer(_timer(order)), *self.on_timer(_timer(order), now_ms, epoch_s)]

    def forget(self, resource_id: str) -> list[Effect]:
        """Forget the history of a resource (clean-up), so that it is probed. Running and waiting operations continue.

        The executor, and the next one after a restart, still know that the resource may be active here.
        """
        resource = self._resources.get(resource_id)
        if resource is None:
            return []
        effects = self._end_repeats(resource)
        resource.health = UNTRIED
        resource.entries.clear()
        resource.over.clear()
        if resource.running is None and not (resource.queue or resource.active or resource.expected):
            del self._resources[resource_id]
            return [*effects, Persist(resource_id, None)]
        return [*effects, self._persist(resource)]

    def find_removed(self, configured: Container[str], now_ms: int, epoch_s: int) -> list[Effect]:
        """Probe running resources that were forgotten and are no longer in the configuration. The cluster does not
        probe them.

        `configured`: as `Inventory.histories`. The instances of a clone get other names when it becomes unique.
        """
        effects: list[Effect] = []
        for resource in list(self._resources.values()):
            told = resource.entries or not all(job.silent for job in resource.jobs())
            fence_device = resource.agent.standard == Standard.STONITH
            name, colon, _ = resource.id.partition(":")
            if resource.active and not (told or fence_device or name + colon in configured):
                effects += self._probe(resource, resource.definition, now_ms, epoch_s)
        return effects

    def forget_entry(self, resource_id: str, entry_id: str) -> list[Effect]:
        """Forget one entry, such as the last failure. A monitor that still fails then reports that again."""
        resource = self._resources.get(resource_id)
        if resource is None or resource.entries.pop(entry_id, None) is None:
            return []
        if entry_id == history.failure_id(resource_id):
            for repeat in resource.repeats.values():
                if repeat.last is not None and history.failed(repeat.order, *repeat.last):
                    repeat.last = FORGOTTEN
        return [self._persist(resource)]

    def restore(self, kept: Iterable[str], now_ms: int, epoch_s: int) -> list[Effect]:
        """Continue from the data that the previous executor saved. Call this first, after the previous executor's
        agents have ended.

        Texts that cannot be read are ignored. Their resources are then unknown, and the cluster has them probed.
        """
        effects: list[Effect] = []
        for text in kept:
            saved = state.load(text)
            if saved is None:
                continue
            self._last_call = max(self._last_call, saved.last_call)
            resource = Resource(saved.resource, saved.agent, unfinished=dict(saved.unfinished), blind=saved.blind)
            resource.doubted, resource.expected = saved.doubted, saved.expected
            self._resources[saved.resource] = resource
            if not saved.in_flight:
                resource.role_rc, resource.proven = saved.role_rc, saved.proven
            elif saved.former is not None:  # The interrupted operation may have meant another service.
                resource.definition, resource.proven = saved.former, saved.proven
            if saved.in_flight and saved.definition is not None:
                self.interrupted.append(saved.definition.transition_key)
            if saved.in_flight or (saved.active and not saved.entries and not saved.left):
                # The state is unknown, so the resource counts as active until a probe finds otherwise.
                resource.active, resource.definition = True, resource.definition or saved.definition
                effects += self._probe(resource, saved.definition, now_ms, epoch_s)
                continue
            # A postponed operation is ordered again, with the rest of its delay.
            resource.entries = {name: dict(entry) for name, entry in saved.entries.items() if not is_pending(entry)}
            resource.active, resource.definition = saved.active, saved.definition
            for repeat in saved.repeats:
                order = repeat.order
                resumed = Repeat(order, repeat.call_id, repeat.last, passed_ms=now_ms)
                resource.repeats[(order.action, order.interval_ms)] = resumed
                effects.append(SetTimer(_timer(order), now_ms + _spread(order)))
            if not saved.repeats and not saved.left:
                effects += self._look(resource, now_ms, epoch_s)
        return effects

    def left_running(self) -> list[Persist]:
        """Return the state to keep when the node leaves the cluster: which resources run on, as in maintenance.

        Their agents may be missing when the node is back, for example after an upgrade. A probe would then report that
        they do not run. The next executor waits for the cluster's probe, because the parameters may have changed.
        """
        running = [each for each in self._resources.values() if self._may_run(each)]
        saved = (
            state.Saved(
                resource=each.id,
                agent=each.agent,
                entries={},
                repeats=(),
                active=True,
                role_rc=each.role_rc,
                in_flight=False,
                last_call=self._last_call,
                definition=each.definition,
                left=True,
                proven=each.proven,
                blind=each.blind,
                doubted=each.doubted,
            )
            for each in running
        )
        return [Persist(each.resource, state.dump(each)) for each in saved]

    def _look(self, resource: Resource, now_ms: int, epoch_s: int) -> list[Effect]:
        """Check whether a resource that should be active still is."""
        known = resource.definition
        if known is None or not resource.active or resource.agent.standard == Standard.STONITH:
            return []
        resource.queue.append(Job(_monitor(known, resource.role_rc, ""), now_ms, check=True))
        return self._next(resource, now_ms, epoch_s)

    def _probe(self, resource: Resource, known: Order | None, now_ms: int, epoch_s: int) -> list[Effect]:
        """Probe a resource, and report the result to the cluster as if it had ordered the probe."""
        if known is None or resource.agent.standard == Standard.STONITH:
            return [Persist(resource.id, None)]
        resource.queue.append(Job(_monitor(known, OcfCode.NOT_RUNNING, OWN_PROBE), now_ms))
        return self._next(resource, now_ms, epoch_s)

    # --- one resource ------------------------------------------------------------------------------------------------

    def _next(self, resource: Resource, now_ms: int, epoch_s: int) -> list[Effect]:
        """Start the next waiting order, if no agent is running."""
        effects: list[Effect] = []
        while resource.running is None and resource.queue:
            job = resource.running = resource.queue.popleft()
            definitions.assume_arrival(resource, job.order)
            order = job.order = definitions.as_started(resource, job.order)
            probes_device = (
                order.agent.standard == Standard.STONITH and order.action == "monitor" and not order.interval_ms
            )
            if probes_device or _forgets_device(order) or _has_nothing_to_stop(resource, order):
                resource.running = None
                rc = OcfCode.OK if resource.active or order.action == "stop" else OcfCode.NOT_RUNNING
                effects += self._ended(resource, self._numbered(job, now_ms), OperationResult(rc), now_ms, epoch_s)
                continue
            if resource.unfinished.get(order.action, 0) >= MAX_UNFINISHED:
                resource.running = None
                text = f"the crm of this node has ended {MAX_UNFINISHED} times during this {order.action}"
                failed = OperationResult(OcfCode.UNKNOWN_ERROR, ExecStatus.ERROR, text)
                effects += self._ended(resource, self._numbered(job, now_ms), failed, now_ms, epoch_s)
                continue
            if order.action not in HARMLESS:
                resource.unfinished[order.action] = resource.unfinished.get(order.action, 0) + 1
                effects.append(self._persist(resource))
            if order.start_delay_ms and not order.interval_ms:
                effects.append(SetTimer(_delay_timer(resource.id), now_ms + order.start_delay_ms))
            else:
                effects += self._send(resource, job, now_ms)
        return effects

    def _send(self, resource: Resource, job: Job, now_ms: int, instead: Order | None = None) -> list[Effect]:
        """Run the agent for a job's order, or for the order `instead`."""
        self._numbered(job, now_ms)
        self._by_call[job.call_id] = resource
        order = instead or job.order
        operation = Operation(
            agent=order.agent,
            action=order.traits.reload if order.action == RELOAD else order.action,
            resource=order.resource,
            parameters={name: value for name, value in order.parameters.items() if not name.startswith(META)},
            meta={name: value for name, value in order.parameters.items() if name.startswith(META)},
            timeout_ms=order.timeout_ms,
            interval_ms=order.interval_ms,
            node=self._node,
        )
        return [Run(job.call_id, operation)]

    def _numbered(self, job: Job, now_ms: int) -> Job:
        """Give a job its call id. The entries of a recurring operation usually keep that of its first run."""
        job.sent_ms = now_ms
        self._last_call += 1
        job.call_id = self._last_call
        return job

    @staticmethod
    def _looked_twice(resource: Resource, job: Job, new: OperationResult, former: OperationResult) -> OperationResult:
        """Return the result of a monitor that has run with the new definition, and then with the former one."""
        job.found_as_started = definitions.may_still_run(resource, job.order, former)
        if job.found_as_started:
            return definitions.after_second_look(resource, job.order, former)
        if former.status is ExecStatus.DONE and former.rc == OcfCode.NOT_RUNNING:
            resource.active = False  # So a new agent that is missing blocks nothing.
        return new

    def _ended(self, resource: Resource, job: Job, result: OperationResult, now_ms: int, epoch_s: int) -> list[Effect]:
        order = job.order
        resource.unfinished.pop(order.action, None)
        if not job.over and order.action != "notify":
            resource.active |= missing_agent.refutes_stop(resource, order, result)
            resource.doubted = missing_agent.is_doubted_after(resource, order, result)
            resource.blind = missing_agent.is_blind_after(resource, order, result)
        if job.check:
            return self._checked(resource, job, result)
        if job.over:
            return []
        if order.action == "notify":
            # A notification only informs. Nothing may depend on the agent's answer.
            return [_report(order, order.target_rc, ExecStatus.DONE, text=result.exit_reason)]
        effects: list[Effect] = []
        if order.meta(LOOK) is not None:
            result = reprobes.understood(resource, result)
            if not reprobes.is_news(resource, order, result):
                return [_without_news(order, result)]
            effects += self._end_repeats(resource)  # The cluster orders those that fit the new state.
            for entry_id in reprobes.outdated_entries(resource):
                del resource.entries[entry_id]
                resource.over.add(entry_id)
        takes_over = definitions.takes_over(resource, job, result)
        resource.active |= order.meta(ORDERED) is not None
        result = results.judged(resource, order, result)
        call_id = job.call_id
        repeat = resource.repeats.get((order.action, order.interval_ms)) if order.interval_ms else None
        if repeat is not None:
            repeat.call_id = call_id = repeat.call_id or call_id
            result = lapses.measured(repeat, job, result, now_ms)
            failures = resource.health.failures
            resource.health = resource.health.seen(now_ms, history.failed(order, result.rc, result.status))
            if resource.health.failures > failures and result.rc == OcfCode.NOT_RUNNING:
                result = replace(result, exit_reason=result.exit_reason or resource.health.short_life)
            pause_ms = 0 if job.outdated else max(order.interval_ms, result.lasts_ms)
            effects.append(SetTimer(_timer(order), now_ms + pause_ms))
            if repeat.last == (result.rc, result.status):
                return effects
            if repeat.last is not None and not history.is_newest(call_id, epoch_s, resource.entries.values()):
                repeat.call_id = call_id = job.call_id
            repeat.last = (result.rc, result.status)
            repeat.postponed = False
        resource.active = results.active_after(resource.active, order, result)
        resource.role_rc = results.role_after(resource.role_rc, order, result)
        if order.action == "start" and result.ok:
            resource.health = resource.health.watched_from(now_ms)
        if takes_over:
            resource.definition, resource.agent = order, order.agent
        resource.proven = definitions.is_proven(resource.proven, order, result)
        resource.expected = definitions.still_expected(resource, order, result)
        promoted = resource.role_rc == OcfCode.RUNNING_PROMOTED
        # The latest traits are used, because the agent's description may have arrived during the run.
        described = replace(order, traits=self._traits.get(order.agent, order.traits))
        entry, failure = history.entries(described, result, call_id, self._node, epoch_s, promoted=promoted)
        if entry is None and history.is_superseded(resource.entries.get(order.key), order):
            self._drop_entry(resource, order)
        for kept in (entry, failure):
            if kept is not None:
                resource.entries[kept["id"]] = kept
                resource.over.discard(kept["id"])
        report = _report(
            order,
            result.rc,
            result.status,
            entry=entry,
            failure_entry=failure,
            forget=tuple(sorted(resource.over)),
            text=result.exit_reason,
        )
        resource.over.clear()
        return [self._persist(resource), report, *effects]

    def _checked(self, resource: Resource, job: Job, result: OperationResult) -> list[Effect]:
        """Compare the first monitor after a restart with the saved state. If they differ, forget the resource."""
        result = results.judged(resource, job.order, result)
        if result.status is ExecStatus.DONE and result.rc == job.order.target_rc:
            resource.proven = True
            return []
        resource.active = results.active_after(resource.active, job.order, result)
        text = f"{resource.id} is not what it was before the restart: {OcfCode.text_of(result.rc)}"
        report = _report(job.order, result.rc, result.status, forget_resource=True, text=text)
        return [*self.forget(resource.id), report]

    # --- recurring operations ----------------------------------------------------------------------------------------

    def _repeat(self, resource: Resource, order: Order, now_ms: int) -> list[Effect]:
        """Register a recurring operation, and replace an earlier one of the same kind."""
        effects: list[Effect] = []
        key = (order.action, order.interval_ms)
        if key in resource.repeats:
            effects = self._end_repeat(resource, key)
        resource.repeats[key] = Repeat(order, passed_ms=now_ms)
        resource.over.discard(order.key)
        return effects

    def _postpone(self, resource: Resource, order: Order, now_ms: int, text: str) -> list[Effect]:
        """Accept a recurring operation with a later start. It is pending until then."""
        repeat = resource.repeats[(order.action, order.interval_ms)]
        self._last_call += 1
        repeat.postponed, repeat.call_id = True, self._last_call
        entry = history.postponed_entry(order, repeat.call_id, self._node)
        resource.entries[entry["id"]] = entry
        ordered = (history.pending_id(order),)
        report = _report(order, order.target_rc, ExecStatus.DONE, entry=entry, forget=ordered, text=text)
        report = replace(report, postponed=True)
        return [self._persist(resource), SetTimer(_timer(order), now_ms + order.start_delay_ms), report]

    @staticmethod
    def _drop_entry(resource: Resource, order: Order) -> None:
        resource.entries.pop(order.key, None)
        resource.over.add(order.key)

    def _end_repeats(self, resource: Resource) -> list[Effect]:
        effects: list[Effect] = []
        for key in list(resource.repeats):
            effects += self._end_repeat(resource, key)
        return effects

    def _end_repeat(self, resource: Resource, key: Recurring) -> list[Effect]:
        """Remove a recurring operation. If it never had a result, report that there will be none."""
        repeat = resource.repeats.pop(key)
        resource.queue = deque(job for job in resource.queue if job.order is not repeat.order)
        if resource.running is not None and resource.running.order is repeat.order:
            resource.running.over = True
        effects: list[Effect] = [CancelTimer(_timer(repeat.order))]
        if repeat.postponed:
            self._drop_entry(resource, repeat.order)
        elif repeat.last is None:
            effects += self._cancelled(repeat.order)
        return effects

    def _cancel(self, order: Order, resource: Resource | None) -> list[Effect]:
        """End a recurring operation and delete its history. A remaining failure would cause the same order again."""
        action = order.meta("operation") or "monitor"
        interval = order.meta("interval") or "0"
        key = (action, int(interval) if interval.isdigit() else 0)
        effects: list[Effect] = []
        over = [f"{order.resource}_{key[0]}_{key[1]}"]
        if resource is not None:
            if key in resource.repeats:
                effects += self._end_repeat(resource, key)
            failure = resource.entries.get(f"{order.resource}_last_failure_0")
            if failure is not None and failure.get("operation_key") == over[0]:
                over.append(failure["id"])
            if [entry_id for entry_id in over if resource.entries.pop(entry_id, None) is not None]:
                effects.append(self._persist(resource))
        return [*effects, _report(order, OcfCode.OK, ExecStatus.DONE, forget=tuple(over))]

    @staticmethod
    def _cancelled(order: Order) -> list[Effect]:
        text = f"{order.key} was cancelled before it had a result"
        return [_report(order, OcfCode.UNKNOWN_ERROR, ExecStatus.CANCELLED, text=text)]

    # --- helpers -----------------------------------------------------------------------------------------------------

    def _may_run(self, resource: Resource) -> bool:
        if resource.agent.standard == Standard.STONITH:
            return False
        return resource.active or any(job.order.action not in HARMLESS for job in resource.jobs())

    def _pending(self, resource: Resource) -> list[Entry]:
        found = []
        for job in resource.jobs():
            order = job.order
            probe = order.action == "monitor" and not order.interval_ms
            repeat = resource.repeats.get((order.action, order.interval_ms)) if order.interval_ms else None
            known = repeat is not None and (repeat.last is not None or repeat.postponed)
            if not job.silent and not probe and not known:
                found.append(history.pending_entry(order, self._node))
        return found

    def _persist(self, resource: Resource) -> Persist:
        running = None if resource.running is None else resource.running.order
        in_flight = running is not None and running.action not in HARMLESS
        repeats = tuple(state.SavedRepeat(r.order, r.call_id, r.last) for r in resource.repeats.values() if r.last)
        saved = state.Saved(
            resource=resource.id,
            agent=resource.agent,
            entries=resource.entries,
            repeats=repeats,
            active=resource.active,
            in_flight=in_flight,
            last_call=self._last_call,
            role_rc=resource.role_rc,
            definition=running if in_flight else resource.definition,
            former=definitions.replaced_by(resource, running) if running and in_flight else None,
            unfinished=resource.unfinished,
            proven=resource.proven,
            blind=resource.blind,
            doubted=resource.doubted,
            expected=resource.expected,
        )
        return Persist(resource.id, state.dump(saved))

    def _named(self, timer: str) -> list[Resource]:
        resource = self._resources.get(timer.partition("|")[0])
        return [] if resource is None else [resource]


def _monitor(known: Order, target_rc: int, transition_key: str) -> Order:
    """Return an order for one check of a resource, with the parameters of another order."""
    parameters = {name: value for name, value in known.parameters.items() if name not in _ONCE}
    return Order(
        resource=known.resource,
        agent=known.agent,
        action="monitor",
        transition_key=transition_key,
        target_rc=int(target_rc),
        parameters=parameters,
    )


def _report(
    order: Order,
    rc: int,
    status: ExecStatus,
    *,
    entry: Entry | None = None,
    failure_entry: Entry | None = None,
    forget: tuple[str, ...] = (),
    forget_resource: bool = False,
    text: str = "",
) -> Report:
    return Report(
        resource=order.resource,
        agent=order.agent,
        action=order.action,
        interval_ms=order.interval_ms,
        transition_key=order.transition_key,
        target_rc=order.target_rc,
        rc=int(rc),
        status=status,
        entry=entry,
        failure_entry=failure_entry,
        forget=forget,
        forget_resource=forget_resource,
        text=text,
    )


def _without_news(look: Order, result: OperationResult) -> Report:
    """Return the report of a look that leaves the history as it is. A transition goes on after it."""
    if look.meta(LOOK) == Keep.NOTHING:
        return _report(look, result.rc, result.status, text=result.exit_reason)
    return _report(look, look.target_rc, ExecStatus.DONE, text=result.exit_reason)


def _forgets_device(order: Order) -> bool:
    """Return whether the order stops a fence device.

    No agent runs for that. So the stop cannot fail, and no healthy node is fenced because of it.
    """
    return order.agent.standard == Standard.STONITH and order.action == "stop"


def _has_nothing_to_stop(resource: Resource, order: Order) -> bool:
    """Return whether the order stops a deleted resource that had already ended.

    Its agent would get no parameters. It might fail, and the node would be fenced.
    """
    return order.meta(IF_ACTIVE) is not None and not resource.active


def _timer(order: Order) -> str:
    return f"{order.resource}|{order.action}|{order.interval_ms}"


def _delay_timer(resource_id: str) -> str:
    return f"{resource_id}|delay"


def _spread(order: Order) -> int:
    """Return the milliseconds after a restart at which a recurring operation starts again.

    Each operation has its own value, which is always the same.
    """
    return zlib.crc32(order.key.encode()) % max(1, min(order.interval_ms, SPREAD_LIMIT_MS))
