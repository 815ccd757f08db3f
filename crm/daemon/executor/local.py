"""Connects the executor's core (`crm.core.executor.core`) with agents, files and timers.

Theory of operation. Orders of the controller go to the executor core, and its effects are performed in their order:
state that must survive is in its file before the agent runs. Each agent runs in a task, and its result goes back into
the core. Reports go to the controller unchanged.

`begin` ends the agents of the previous process before anything runs, so that no two operations of a resource run at the
same time.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any, Final, Protocol

from agents.checks.problem import HostProblem
from agents.runner.command import clean_reason, too_slow
from agents.runner.core import Runner
from agents.runner.exit_watch import ExitWatch
from agents.runner.input_watch import InputWatch
from agents.runner.metadata import Descriptions, advised_ms
from agents.runner.repair.core import Upkeep
from agents.types import AgentId, ExecStatus, OcfCode, Operation, OperationResult, Standard
from crm.cib.inventory import Inventory
from crm.core.controller import messages
from crm.core.controller.transitions.graph import ResourceDefinition
from crm.core.controller.types import OperationReport
from crm.core.executor.core import Executor
from crm.core.executor.statefiles import StateFiles
from crm.core.executor.types import BackingOff, CancelTimer, Effect, Order, Persist, Report, Run, SetTimer
from crm.daemon.base.clock import epoch_s, now_ms
from crm.daemon.base.tasks import Broken, Tasks
from crm.daemon.executor import demotions, prepare_operation
from crm.daemon.executor.agent_metadata import Learning

CONNECTION: Final = AgentId("ocf", "pacemaker", "remote")
"""Agent of connections to remote nodes. Members handle these operations themselves."""
DESCRIBED: Final = frozenset(("start", "monitor", "promote", "migrate_from", "reload", "reload-agent"))
"""Operations whose history is compared with the configuration, according to the agent's metadata."""

_log = logging.getLogger("vigil.executor")


class Connections(Protocol):
    """Carries out the operations of connections to remote nodes, which have no agent."""

    async def run(self, operation: Operation) -> OperationResult: ...

    def on_stop_ordered(self, name: str) -> None:
        """Note that a connection will be stopped. The stop itself may have to wait for an earlier operation."""


class Guard(Protocol):
    """Does work of its own around the operations of some resources."""

    async def before(self, operation: Operation) -> str:
        """Return why an operation must not run; "" if it may."""

    async def after(self, operation: Operation, ok: bool) -> None: ...


@dataclass(frozen=True, slots=True)
class ExecutorHost:
    """What the executor needs of its machine. The defaults are those of a remote node."""

    reported: Callable[[OperationReport], None]
    """Gets the result of every operation."""
    broken: Broken
    certify: prepare_operation.Certify
    secrets: Path | None = None
    """The folder in which a remote node keeps the secret parameters that members have sent."""
    record: Callable[[str, Mapping[str, Any]], object] = lambda event, fields: None
    """Writes a record to the event log."""
    load_percent: Callable[[], int] = lambda: 0
    connections: Connections | None = None
    may_start: Callable[[], Awaitable[bool]] | None = None
    """Returns whether this node still has its storage. It may have to ask the fence devices first."""
    started_by_others: Callable[[str], None] = lambda resource: None
    """Gets a resource whose unit has started or whose address was added, although it counts as stopped here."""
    may_repair: Callable[[str], bool] = lambda resource: False
    """Returns whether the cluster still lets this node change a resource (`agents.runner.repair`)."""


class LocalExecutor:
    """Runs the operations of this node."""

    def __init__(self, node: str, node_id: str, run_dir: Path, runner: Runner, boot: str, host: ExecutorHost) -> None:
        self.core = Executor(node, node_id)
        self.runner = runner
        self.listeners: list[Callable[[Operation, OperationResult], None]] = []
        """Callbacks that get every operation and its result, with the agent's output."""
        self.reconfigured: list[Callable[[], None]] = []
        """Callbacks for each new configuration."""
        self.preparations: list[Callable[[Operation], Awaitable[None]]] = []
        """Callbacks for which each start waits. They cannot refuse it."""
        self._host = host
        self._files = StateFiles(run_dir / "executor", boot)
        self._descriptions = Descriptions(self.runner)
        self._learning = Learning(self._descriptions, self.core.on_traits, host.broken)
        self._timers: dict[str, asyncio.TimerHandle] = {}
        self._exits = ExitWatch(runner.paths.rsctmp, self.monitor_now, self._on_start)
        self._inputs = InputWatch(runner.paths.rsctmp, self.monitor_now)
        self._prepared = partial(prepare_operation.run, runner, certify=host.certify, secrets=host.secrets)
        meters = partial(self.core.last_parameters, demotions.METER)
        self.guards: list[Guard] = [demotions.Demotions(meters, self._prepared, run_dir)]
        callbacks = self._holds, self.monitor_now, self._tell, self._on_start
        self._upkeep = Upkeep(runner, self._prepared, *callbacks) if runner.supervises else None
        self._running = Tasks(host.broken)
        self._configured: frozenset[str] = frozenset()

    async def begin(self) -> None:
        """End the agents that the previous process left running, then continue from its saved state."""
        try:
            self.runner.publish()
        except OSError as error:
            _log.warning("agents run by hand will not have the daemon's environment: %s", error)
        for orphan in await self.runner.end_orphans():
            _log.warning("an operation of the previous crm was under way: %s", orphan)
        self._perform(self.core.restore(self._files.load(), now_ms(), epoch_s()))
        self.core.history()  # The join needs this text. It is written now, while no sign of life is due.
        for connection in self.core.active_resources(CONNECTION):
            self.look_now(connection)  # resumed before the first order for a resource on that remote node arrives

    def on_configuration(self, inventory: Inventory) -> None:
        """Read the metadata of new agents, and find resources that were removed from the configuration."""
        self._learning.on_configuration(inventory)
        self._configured = inventory.histories
        for callback in self.reconfigured:
            callback()
        self._perform(self.core.find_removed(self._configured, now_ms(), epoch_s()))

    def order(self, order: messages.Order) -> None:
        if (mine := _translate(order)) is None:
            return
        if mine.agent == CONNECTION and mine.action == "stop" and self._host.connections is not None:
            self._host.connections.on_stop_ordered(mine.resource)
        self._perform(self.core.on_order(mine, now_ms(), epoch_s()))

    def expect(self, order: messages.Order) -> None:
        """Keep the definition of a resource that may arrive by live migration."""
        if mine := _translate(order):
            self._perform(self.core.expect(mine))

    def look_now(self, resource: str) -> None:
        """Run the recurring operations of a resource at once."""
        self._perform(self.core.look_now(resource, now_ms(), epoch_s()))

    def obstacles(self, resource: str) -> list[HostProblem]:
        """Return what other managers of this machine do to a resource."""
        return self._upkeep.obstacles(resource) if self._upkeep else []

    def package_waits(self) -> dict[str, str]:
        """Return the resources whose units wait for a package, each with a sentence."""
        return self._upkeep.package_waits() if self._upkeep else {}

    def forget(self, resource: str, entry_id: str | None) -> None:
        if entry_id is None:
            self._perform(self.core.forget(resource))
            self._perform(self.core.find_removed(self._configured, now_ms(), epoch_s()))
        else:
            self._perform(self.core.forget_entry(resource, entry_id))

    async def close(self) -> None:
        """End every running agent, and wait until all have ended."""
        for timer in self._timers.values():
            timer.cancel()
        self._timers.clear()
        self._exits.close()
        self._inputs.close()
        await self._running.cancel()
        if self._upkeep:
            self._upkeep.close()
        await self._learning.close()

    def leave(self) -> None:
        """Delete the saved state, except for the services that run on. Call this after `close`."""
        connections = self.core.active_resources(CONNECTION)
        self._files.clear()
        self._perform([each for each in self.core.left_running() if each.resource not in connections])

    def _perform(self, effects: list[Effect]) -> None:
        for effect in effects:
            match effect:
                case Run(call_id, operation):
                    self._running.start(self._run(call_id, operation))
                case Persist(resource, text):
                    self._files.keep(resource, text)
                case Report():
                    self._host.reported(_report(effect, self._host.load_percent()))
                case SetTimer(name, at_ms):
                    self._cancel(name)
                    delay = max(0, at_ms - now_ms()) / 1000
                    self._timers[name] = asyncio.get_running_loop().call_later(delay, self._due, name)
                case CancelTimer(name):
                    self._cancel(name)
                case BackingOff(resource, failures, delay_ms):
                    fields = {"resource": resource, "failures": failures, "delay_ms": delay_ms}
                    self._host.record("backing_off", fields)

    def _cancel(self, name: str) -> None:
        timer = self._timers.pop(name, None)
        if timer is not None:
            timer.cancel()

    def _due(self, name: str) -> None:
        self._timers.pop(name, None)
        self._perform(self.core.on_timer(name, now_ms(), epoch_s()))

    def _on_start(self, resource: str) -> None:
        if resource not in self.core.active_resources():
            self._host.started_by_others(resource)

    def monitor_now(self, resource: str) -> None:
        """Run the most frequent monitor of a resource at once, because its result may have changed."""
        self._perform(self.core.on_exit(resource, now_ms(), epoch_s()))

    def _holds(self, resource: str) -> bool:
        return self.core.is_holding(resource) and self._host.may_repair(resource)

    def _tell(self, resource: str, text: str) -> None:
        self._host.record("upkeep", {"resource": resource, "text": text})

    async def _run(self, call_id: int, operation: Operation) -> None:
        agent = self.runner.resolve(operation.agent) if self.runner.supervises else None
        if agent is not None and (operation.interval_ms or agent.standard == Standard.SYSTEMD):
            self._exits.watch(operation.resource, agent, operation.parameters.get("link", ""), self.runner.parts(agent))
            self._inputs.watch(operation.resource, agent, operation.parameters)
        elif operation.action == "stop":
            self._exits.forget(operation.resource)
            self._inputs.forget(operation.resource)
        if operation.action == "start":
            self._learning.ask(operation.agent)
        try:
            if self._host.connections is not None and operation.agent == CONNECTION:
                result = await self._host.connections.run(operation)
            elif await self._lacks_storage(operation):
                reason = "this node is cut off from its storage, and has to be unfenced first"
                result = OperationResult(OcfCode.UNKNOWN_ERROR, ExecStatus.CANCELLED, reason)
            elif refusal := await self._ask_guards(operation):
                result = OperationResult(OcfCode.UNKNOWN_ERROR, ExecStatus.ERROR, clean_reason(refusal))
            else:
                await self._prepare_start(operation)
                result = await (self._upkeep.run if self._upkeep else self._prepared)(operation)
                result = self._with_advice(operation, result)
                for guard in self.guards:
                    await guard.after(operation, result.ok)
        except Exception as error:  # It must not end the crm, and with it all other resources.
            _log.exception("internal error in %s of %s", operation.action, operation.resource)
            result = OperationResult(OcfCode.UNKNOWN_ERROR, ExecStatus.ERROR, f"internal error: {error!r}")
        result = self._as_watched(operation.resource, result)
        for listener in self.listeners:
            listener(operation, result)
        runs = result.ok or result.rc == OcfCode.RUNNING_PROMOTED
        if runs and operation.action in DESCRIBED and not operation.interval_ms:
            await self._learning.known(operation.agent, probed=operation.action == "monitor")
        self._perform(self.core.on_result(call_id, result, now_ms(), epoch_s()))

    def _as_watched(self, resource: str, result: OperationResult) -> OperationResult:
        """Let a result last beyond its interval only while a change would be told."""
        is_watched = self._exits.has_process(resource) and self._inputs.has_files(resource)
        return replace(result, lasts_ms=0) if result.lasts_ms and not is_watched else result

    async def _ask_guards(self, operation: Operation) -> str:
        for guard in self.guards:
            if refusal := await guard.before(operation):
                return refusal
        return ""

    async def _prepare_start(self, operation: Operation) -> None:
        for prepare in self.preparations if operation.action == "start" else ():
            await prepare(operation)

    async def _lacks_storage(self, operation: Operation) -> bool:
        """Return whether a start must not run. It would fail, and the resource would be banned from this node."""
        starts = operation.action == "start" and operation.agent.standard != Standard.STONITH
        return starts and self._host.may_start is not None and not await self._host.may_start()

    def _with_advice(self, operation: Operation, result: OperationResult) -> OperationResult:
        """Add the agent's advised timeout to the result of an operation that timed out with a shorter one.

        Return the result unchanged if its reason begins with an error of the program. More time would not help then.
        """
        metadata = self._descriptions.known(operation.agent) if result.status is ExecStatus.TIMEOUT else None
        advised = advised_ms(metadata, operation.action) if metadata is not None else None
        if advised is None or advised <= operation.timeout_ms:
            return result
        limit = too_slow(operation)
        if not result.exit_reason.startswith(limit):
            return result
        advice = f"{limit} (the agent advises {advised / 1000:g} s)"
        return replace(result, exit_reason=clean_reason(result.exit_reason.replace(limit, advice, 1)))


def _translate(order: messages.Order) -> Order | None:
    action = order.action
    if (resource := action.resource) is None:
        _log.error("an order without a resource: %s", action.key)
        return None
    return Order(
        resource=resource.id,
        agent=AgentId(resource.standard, resource.provider or "", resource.type),
        action=action.task,
        transition_key=order.transition_key,
        interval_ms=0 if action.task == "cancel" else action.interval_ms,
        target_rc=action.target_rc,
        parameters=action.parameters,
    )


def _report(report: Report, load_percent: int) -> OperationReport:
    agent = report.agent
    return OperationReport(
        task=report.action,
        resource=ResourceDefinition(report.resource, None, agent.standard, agent.provider or None, agent.type),
        interval_ms=report.interval_ms,
        rc=report.rc,
        target_rc=report.target_rc,
        op_status=int(report.status),
        transition_key=report.transition_key,
        entry=report.entry,
        failure_entry=report.failure_entry,
        forget=report.forget,
        forget_resource=report.forget_resource,
        text=report.text,
        load_percent=load_percent,
        postponed=report.postponed,
    )
