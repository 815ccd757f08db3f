"""Runs operations of agents, and returns their results.

Theory of operation. The class of the agent selects a convention (`standards.ocf`, `lsb`, `systemd.units`,
`standards.stonith`), which makes the command and interprets its exit code. Everything else is the same for all classes,
and is in this module: the process, the time limit, the record of running agents, and the result if a program cannot be
started. `run` never raises an exception because of an agent. A missing agent, a wrong parameter and a crash are
results.

The runner has no queue. Its caller decides what may run at the same time. The executor runs one operation for each
resource. `MAX_AT_ONCE` is the only limit here. It prevents that many probes start a thousand shells at once. Recurring
operations have a limit of their own.
"""

import asyncio
import contextlib
import errno
import os
import time
from dataclasses import replace
from functools import partial
from typing import Final

from agents.common import secrecy
from agents.runner import command, inline_monitors, published_environment
from agents.runner.address_monitors import AddressMonitors
from agents.runner.command import Command, Convention
from agents.runner.containers.units import UnitContainers
from agents.runner.diagnosis import agent_output
from agents.runner.diagnosis.expired_certificate import expired_certificate
from agents.runner.diagnosis.full_disk import full_disk
from agents.runner.diagnosis.unmounted import unmounted
from agents.runner.environment import base_environment
from agents.runner.leftover_processes import LeftoverProcesses, mark_for
from agents.runner.paths import DEFAULT_RUN_DIR, AgentPaths, first_existing
from agents.runner.priority import Priorities
from agents.runner.private_parameters import PrivateParameters
from agents.runner.process import Ended, run_process
from agents.runner.running import TOKEN, Orphan, RunningAgents, UnwritableLedgerError
from agents.runner.standards.heartbeat import HeartbeatConvention
from agents.runner.standards.lsb import LsbConvention
from agents.runner.standards.ocf import OcfConvention
from agents.runner.standards.stonith import Sessions, StonithConvention
from agents.runner.systemd.shutdown_order import ShutdownOrder
from agents.runner.systemd.units import SystemdConvention, unit_name
from agents.types import RELEASED, AgentId, ExecStatus, OcfCode, Operation, OperationResult, Standard

MAX_AT_ONCE: Final = 64
"""Maximum number of agents that run at the same time.

Others wait, except fence agents. Recurring operations and others are counted separately, so that no stop waits for
monitors.
"""
ASK_AGAIN_MS: Final = 100
"""Milliseconds until a systemd unit that is starting or stopping is checked again."""
RUNTIME_FOLDER_MODE: Final = 0o1755
SEARCH_S: Final = 0.1
"""Maximum number of seconds for finding the cause of a failure on this machine, because the recovery waits meanwhile.

The search usually takes 2 ms. It takes long only if a disk is dead.
"""
BUSY: Final = frozenset((errno.EAGAIN, errno.ENOMEM, errno.EMFILE, errno.ENFILE, errno.ETXTBSY))
"""Errors that say nothing about the agent: the machine has no process, memory or descriptor left at the moment, or an
upgrade is just writing the program. The agent is tried again until its time is up. A failed stop would cost the node.
"""
_searches: Final[set[asyncio.Task[str]]] = set()
"""Running searches for causes. They are kept here, because the event loop keeps no reference to them."""
TALKATIVE: Final = frozenset((Standard.LSB, Standard.HEARTBEAT))
"""Classes whose scripts print messages for people on standard output."""


class Runner:
    """Runs the agents in `paths`.

    `ledger` records which agents are running. So the next daemon can end those that this process leaves running.
    `remains` ends the processes that a crashed service has left.
    """

    supervises = False
    """Whether this runner belongs to a daemon on a real machine, whose units and processes can be watched."""

    def __init__(
        self,
        paths: AgentPaths | None = None,
        ledger: RunningAgents | None = None,
        remains: LeftoverProcesses | None = None,
    ) -> None:
        self.paths = paths or AgentPaths.from_environment()
        self.private = PrivateParameters(self.paths, self._describe)
        self.supervises = ledger is not None
        self._ledger = ledger
        self._remains = remains
        # A daemon has a ledger. Other callers run agents by hand, and use the daemon's environment.
        known = published_environment.environment(self.paths.run_dir or DEFAULT_RUN_DIR) if ledger is None else None
        base = base_environment(self.paths, known)
        self.environment = base
        self.containers = UnitContainers(self.paths.systemctl, base)
        self._systemd = SystemdConvention(self.paths, base)
        self._conventions: dict[str, Convention] = {
            Standard.OCF: OcfConvention(self.paths, base),
            Standard.LSB: LsbConvention(self.paths, base),
            Standard.SYSTEMD: self._systemd,
            Standard.STONITH: StonithConvention(self.paths, base),
            Standard.HEARTBEAT: HeartbeatConvention(self.paths, base),
        }
        self._slots = {recurring: asyncio.Semaphore(MAX_AT_ONCE) for recurring in (False, True)}
        self._favours = Priorities()
        self._sessions = Sessions()
        self._addresses = AddressMonitors()
        self._shutdown_order = None if ledger is None else ShutdownOrder(base)
        # Agents keep their state files here. After a boot the folder does not exist yet.
        with contextlib.suppress(OSError):
            self.paths.rsctmp.mkdir(mode=RUNTIME_FOLDER_MODE, parents=True, exist_ok=True)

    def publish(self) -> None:
        """Publish this runner's settings for other programs on this node. Raise OSError if RUN_DIR is not writable."""
        if self.paths.run_dir is not None:
            published_environment.publish(self.paths.run_dir, self.paths.variables(), os.environ)

    def resolve(self, agent: AgentId) -> AgentId:
        """Replace the class `service` with that of the agent: an init script if there is one, else a systemd unit."""
        if agent.standard != Standard.SERVICE:
            return agent
        script = first_existing((self.paths.lsb / agent.type,))
        return AgentId(Standard.LSB if script else Standard.SYSTEMD, "", agent.type)

    def parts(self, agent: AgentId) -> tuple[str, ...]:
        """Return the other units whose end is a reason to monitor this agent's unit."""
        return self._systemd.parts(agent.type) if agent.standard == Standard.SYSTEMD else ()

    @property
    def has_systemd(self) -> bool:
        return self._systemd.is_real()

    def active_since_s(self, unit: str) -> float:
        return self._systemd.active_since_s(unit)

    async def run(self, operation: Operation) -> OperationResult:
        """Run an operation and return its result. If this call is cancelled, the agent is ended first."""
        if operation.action == "monitor" and operation.meta.get(f"CRM_meta_{RELEASED}") == "true":
            return OperationResult(OcfCode.NOT_RUNNING)
        if operation.agent.standard == Standard.SERVICE:
            operation = replace(operation, agent=self.resolve(operation.agent))
            if operation.action == "stop" and not await self._is_known(operation):
                return command.not_found(f"service {operation.agent.type} (init script or unit)")
        convention = self._conventions.get(operation.agent.standard)
        if convention is None:
            reason = f"agents of class {operation.agent.standard!r} are not supported"
            return OperationResult(OcfCode.NOT_INSTALLED, ExecStatus.NOT_INSTALLED, reason)
        step = self._systemd.first_step(operation) if convention is self._systemd else operation
        try:
            prepared = convention.prepare(step)
        except OSError as error:
            reason = f"{operation.agent} cannot be read: {error.strerror or error}"
            return OperationResult(OcfCode.NOT_INSTALLED, ExecStatus.NOT_INSTALLED, reason)
        if isinstance(prepared, OperationResult):
            return prepared
        if operation.agent.standard == Standard.STONITH:
            async with self._sessions.turn(operation):
                return await self._until_settled(convention, operation, prepared)
        if self._shutdown_order is not None:
            await self._shutdown_order.prepare(operation)
        # A dead disk can block all monitors at once. The stops that follow must not wait for them.
        async with self._slots[operation.interval_ms > 0]:
            run = partial(self._answer, convention, operation, prepared, step)
            if self.supervises:
                run = partial(self._addresses.answer, operation, prepared, run)
            return await (run() if self._remains is None else self._remains.around(operation, run))

    async def _is_known(self, operation: Operation) -> bool:
        """Return whether the init script or the unit of a service is installed.

        An unknown unit cannot run, so systemd's convention lets its stop succeed. A service may have been started by an
        init script that is missing now.
        """
        if operation.agent.standard != Standard.SYSTEMD:
            return True
        return (await self.run(replace(operation, action="monitor", interval_ms=0))).rc != OcfCode.NOT_INSTALLED

    async def end_orphans(self) -> list[Orphan]:
        """End the agents that a killed daemon left running. Call this before the first `run`."""
        return [] if self._ledger is None else await self._ledger.end_orphans()

    async def _answer(
        self, convention: Convention, operation: Operation, prepared: Command, step: Operation
    ) -> OperationResult:
        began = time.monotonic()
        found = await inline_monitors.answer(operation, prepared) if self.supervises else prepared
        spent = round((time.monotonic() - began) * 1000)
        if isinstance(found, OperationResult):
            result = replace(found, run_ms=spent)
        else:
            result = await self._until_settled(convention, operation, found, step, spent)
        return inline_monitors.with_lapse(operation, prepared, result)

    async def _until_settled(
        self,
        convention: Convention,
        operation: Operation,
        prepared: Command,
        step: Operation | None = None,
        spent: int = 0,
    ) -> OperationResult:
        began = time.monotonic() - spent / 1000
        left = _left(operation, spent)
        asked = step or operation
        stops_again = operation.action == "stop"
        while True:
            try:
                ended = await self._run(operation, prepared, left)
            except UnwritableLedgerError as error:
                return OperationResult(OcfCode.UNKNOWN_ERROR, ExecStatus.ERROR, str(error))
            except OSError as error:
                spent = round((time.monotonic() - began) * 1000)
                if error.errno in BUSY and spent + ASK_AGAIN_MS < operation.timeout_ms:
                    await asyncio.sleep(ASK_AGAIN_MS / 1000)
                    left = _left(operation, spent + ASK_AGAIN_MS)
                    continue
                script = command.as_shell_script(prepared.argv, error)
                if script is None:
                    return command.not_executable(prepared.argv[0], error)
                prepared = replace(prepared, argv=script)
                continue
            spent = round((time.monotonic() - began) * 1000)
            if stops_again and ended.signal and not ended.timed_out and not ended.undead:
                # Somebody killed the agent, for example the kernel for lack of memory. A failed stop would cost the
                # node.
                stops_again, left = False, _left(operation, spent)
                continue
            result = _without_answer(operation, prepared, ended) or convention.interpret(asked, ended)
            if isinstance(result, Operation):
                asked, following = result, convention.prepare(result)
                if isinstance(following, Command):
                    prepared, left = following, _left(operation, spent)
                    continue
                result = following
            if result is not None:
                if convention is self._systemd:
                    result = await self._of_unit(operation, result, _left(operation, spent))
                result = _with_last_words(operation, await self._covered(operation, result))
                return replace(await _with_surroundings(operation, result), run_ms=spent)
            if operation.timeout_ms and spent + ASK_AGAIN_MS >= operation.timeout_ms:
                reason = f"{operation.agent} did not settle within {operation.timeout_ms} ms"
                return command.finished(ended, OcfCode.UNKNOWN_ERROR, ExecStatus.TIMEOUT, reason)
            await asyncio.sleep(ASK_AGAIN_MS / 1000)
            left = _left(operation, spent + ASK_AGAIN_MS)

    async def _of_unit(self, operation: Operation, result: OperationResult, left_ms: int) -> OperationResult:
        if self.has_systemd:
            result = await self.containers.completed(unit_name(operation.agent.type), operation, result, left_ms)
        return await self._systemd.explained(operation, result)

    async def _covered(self, operation: Operation, result: OperationResult) -> OperationResult:
        """Return the result with its secrets hidden, because the output appears in logs, in the CIB and on screens.

        The list of hosts from a fence agent is not changed, because a password may be part of a node's name.
        """
        listed = operation.agent.standard == Standard.STONITH and operation.action.startswith("list")
        said = result.stderr + result.exit_reason + ("" if listed else result.stdout)
        if not said:
            return result
        parameters, declared = operation.parameters, operation.secret
        if any(len(value) >= secrecy.SHORTEST_SEARCHED and value in said for value in parameters.values()):
            declared |= await self.private.of(operation.agent)
        # Programs read the standard output, such as meta-data with examples. Only known values are hidden there.
        values = () if listed else secrecy.values_in(parameters, declared)
        return replace(
            result,
            stdout=secrecy.without_values(result.stdout, values, agent_output.COVER),
            stderr=agent_output.covered(result.stderr, parameters, declared),
            exit_reason=agent_output.covered(result.exit_reason, parameters, declared),
        )

    async def _describe(self, operation: Operation) -> OperationResult:
        """Ask an agent for its meta-data. This waits for no slot, because the caller may hold the last one."""
        convention = self._conventions[operation.agent.standard]
        prepared = convention.prepare(operation)
        if isinstance(prepared, OperationResult):
            return prepared
        return await self._until_settled(convention, operation, prepared)

    async def _run(self, operation: Operation, prepared: Command, timeout_ms: int) -> Ended:
        entry = None if self._ledger is None else self._ledger.open(operation, prepared.argv[0])
        run = partial(run_process, prepared.argv, stdin=prepared.stdin, favour=self._favours.of(operation))
        if entry is None:
            return await run(prepared.environment, timeout_ms)
        environment = {**prepared.environment, TOKEN: entry.token}
        mark = 0 if self._remains is None else mark_for(operation)
        undead = False
        try:
            ended = await run(environment, timeout_ms, started=entry.started, mark=mark)
            undead = ended.undead
        finally:
            # A process that cannot be killed stays in the ledger, because the next daemon must know about it, too.
            if undead:
                entry.leave()
            else:
                entry.done()
        return ended


def _without_answer(operation: Operation, prepared: Command, ended: Ended) -> OperationResult | None:
    """Return the result of an agent whose exit code is not its own answer. Return None if it has answered."""
    return command.cut_short(operation, ended) or command.not_loaded(operation, prepared.argv, ended)


def _left(operation: Operation, spent_ms: int) -> int:
    """Return the remaining milliseconds of the operation's time limit; 0: no limit."""
    return max(1, operation.timeout_ms - spent_ms) if operation.timeout_ms else 0


def _with_last_words(operation: Operation, result: OperationResult) -> OperationResult:
    """Complete the exit reason of a failure with a line from the agent's output.

    The line replaces a missing exit reason. If the reason names no cause, the agent's last error is added. After a
    timeout, an error is the cause, so it is put before the reason. Any other line only shows how far the agent came.
    """
    cut_short = result.status is ExecStatus.TIMEOUT
    general = command.is_general(result.exit_reason) or (not cut_short and agent_output.lacks_cause(result.exit_reason))
    if (result.exit_reason and not cut_short and not general) or not agent_output.failed(operation, result):
        return result
    spoken = result.stderr or (result.stdout if operation.agent.standard in TALKATIVE else "")
    said = agent_output.lines(spoken)
    if general:
        words = agent_output.last_error(said, besides=result.exit_reason)
    else:
        words = agent_output.last_words(line for line in said if not (cut_short and line.level == agent_output.INFO))
    if words and cut_short and agent_output.names_failure(words):
        limit = f" ({result.exit_reason})"
        words = command.clean_reason(words, max(1, command.REASON_LIMIT - len(limit))) + limit
    elif words and cut_short:
        words = f"{result.exit_reason}; it said: {words}"
    elif words and general:
        words = f"{result.exit_reason}: {words}"
    return replace(result, exit_reason=command.clean_reason(words)) if words else result


async def _with_surroundings(operation: Operation, result: OperationResult) -> OperationResult:
    """Put the probable cause on this machine, such as a full disk, before the exit reason of a failure.

    A failed stop is reported at once, because its node must be fenced.
    """
    probe = operation.action == "monitor" and not operation.interval_ms
    if probe or operation.action == "stop" or operation.agent.standard == Standard.STONITH:
        return result
    if not agent_output.failed(operation, result):
        return result
    search = asyncio.create_task(_surroundings(operation, result.exit_reason))
    _searches.add(search)
    search.add_done_callback(_searches.discard)
    # A dead disk blocks the search, and must not delay the recovery.
    done, _ = await asyncio.wait({search}, timeout=SEARCH_S)
    found = search.result() if done else ""
    reason = "; ".join(filter(None, (found, result.exit_reason)))
    return replace(result, exit_reason=command.clean_reason(reason)) if found else result


async def _surroundings(operation: Operation, reason: str) -> str:
    """Return a likely cause of a failure outside the agent: a full or missing disk, or an expired certificate.

    The text is empty if none is found.
    """
    found = await full_disk(operation.parameters)
    if not found and operation.agent.type != "Filesystem":
        found = await unmounted(operation.parameters)
    if not found and "certificate has expired" not in reason:
        found = await expired_certificate(operation.parameters)
    return found


async def run(operation: Operation, paths: AgentPaths | None = None) -> OperationResult:
    """Run one operation for a tool or test. It is not recorded on disk."""
    return await Runner(paths).run(operation)
