"""Runs the operations of a daemon, and gives each recurring monitor the care that its agent needs."""

import asyncio
import logging
import time
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Final

from agents.checks.problem import HostProblem, Unmet
from agents.runner.containers import duties, excuses
from agents.runner.containers.container_names import PODMAN, Named
from agents.runner.containers.engine import TRIAL_S, Container, EngineError, Engines
from agents.runner.containers.excuses import Excuse, Mark
from agents.runner.core import Runner
from agents.runner.repair import addresses, containers, projects
from agents.runner.repair.firewall_rules import FirewallRules
from agents.runner.repair.packages import Packages
from agents.runner.repair.repair_context import RepairContext
from agents.runner.systemd.units import unit_name
from agents.types import AgentId, OcfCode, Operation, OperationResult, Standard

_CONTAINER: Final = AgentId("ocf", "vigil", "Container")
_SERVICE_CHECK: Final = AgentId("ocf", "vigil", "ServiceCheck")
ENGINE_S: Final = 20
_EARLY: Final = "failed container"
_TROUBLE: Final = "trouble of "

_log = logging.getLogger("vigil.executor")


@dataclass(slots=True)
class _Cared:
    duty: RepairContext
    rules: FirewallRules
    run_s: float = 0
    """The beginning of the unit's run to which `watch` belongs."""
    watch: containers.Watch | None = None
    project: projects.ProjectWatch = field(default_factory=projects.ProjectWatch)
    troubled: set[str] = field(default_factory=set)
    """The containers and services of that project which have a finding."""
    timer: asyncio.TimerHandle | None = None


class Upkeep:
    """The functions take the id of a resource. `holds`, `look` and `tell` are those of `RepairContext`.

    `appeared` is that of `Addresses`.
    """

    def __init__(
        self,
        runner: Runner,
        run: Callable[[Operation], Awaitable[OperationResult]],
        holds: Callable[[str], bool],
        look: Callable[[str], None],
        tell: Callable[[str, str], None],
        appeared: Callable[[str], None] = lambda resource: None,
    ) -> None:
        self._runner, self._run, self._holds, self._look, self._tell = runner, run, holds, look, tell
        self._addresses = addresses.Addresses(look, appeared)
        self._packages = Packages(runner.paths.systemctl, runner.environment)
        self._cared: dict[str, _Cared] = {}

    def obstacles(self, resource: str) -> list[HostProblem]:
        return self._cared[resource].duty.obstacles() if resource in self._cared else []

    def package_waits(self) -> dict[str, str]:
        standing = ((name, each) for name, cared in self._cared.items() for each in cared.duty.standing.values())
        return {name: each.cause for name, each in standing if each.code is Unmet.BEING_UPGRADED}

    def close(self) -> None:
        for resource in list(self._cared):
            self._forget(resource)
        self._addresses.close()

    async def run(self, operation: Operation) -> OperationResult:
        agent = self._runner.resolve(operation.agent)
        unit = unit_name(agent.type) if agent.standard == Standard.SYSTEMD and self._runner.has_systemd else ""
        if operation.action in ("start", "stop"):
            self._forget(operation.resource)
            self._packages.forget(unit)
        if unit and operation.action == "start":
            await self._runner.containers.before_start(unit)
            return await self._run(await self._packages.before_start(unit, operation))
        if not operation.interval_ms or operation.action != "monitor":
            return await self._once(agent, operation)
        if agent in addresses.GONE:
            return await self._addresses.monitor(self._of(operation).duty, operation)
        if agent == _SERVICE_CHECK and self._is_excused(operation):
            return OperationResult(OcfCode.OK)
        result = await self._run(operation)
        if unit:
            result = await self._packages.after_monitor(self._of(operation).duty, unit, operation, result)
        try:
            if result.ok and unit.endswith(".service"):
                return await self._of_unit(self._of(operation), unit, result)
            if result.ok and agent == _CONTAINER:
                await self._of_container(self._of(operation), operation.parameters.get("name", ""))
        except (EngineError, OSError) as error:  # The service may be well. Its check reports an engine that is not.
            _log.info("the containers of %s were not checked: %s", operation.resource, error)
        return result

    async def _once(self, agent: AgentId, operation: Operation) -> OperationResult:
        result = await self._run(operation)
        is_stopped = (operation.action, result.rc) in (("stop", OcfCode.OK), ("monitor", OcfCode.NOT_RUNNING))
        if agent in addresses.GONE and is_stopped and operation.resource not in self._cared:
            self._addresses.watch_stopped(operation)
        return result

    def _is_excused(self, check: Operation) -> bool:
        """Return whether a check must not restart its units, because they wait for a package."""
        units = map(unit_name, check.parameters.get("units", "").split())
        return any(self._packages.is_awaited(each, time.monotonic()) for each in units) and self._holds(check.resource)

    async def _of_container(self, cared: _Cared, name: str) -> None:
        if not await cared.rules.are_in_place():
            engines = self._runner.containers.engines(ENGINE_S)
            await cared.rules.keep(cared.duty, engines, await engines.containers([Named(PODMAN, name)]))

    async def _of_unit(self, cared: _Cared, unit: str, result: OperationResult) -> OperationResult:
        known, duty = self._runner.containers, cared.duty
        if not (named := await known.named(unit)) or not (run_s := self._runner.active_since_s(unit)):
            return result
        if cared.watch is None or run_s != cared.run_s:
            cared.run_s, cared.watch = run_s, containers.Watch(time.time() - time.monotonic() + run_s)
            cared.project = projects.ProjectWatch()
        engines = known.engines(ENGINE_S)
        found = await engines.containers(named)
        if any(each.starts_at_boot for each in found):  # A person has run `compose up`, or it stays in the foreground.
            if duty.holds():
                await known.disarm(engines, found)
        elif any(each.running for each in found):  # Compose creates all containers before it starts one.
            await known.release(unit)
        asked, excuse = duties.read(unit), excuses.read(unit)
        if asked or excuse:
            verdict = await _judge_project(cared, unit, engines, found, asked, excuse)
        else:
            verdict = await self._judge_unit(cared.watch, duty, engines, found)
        if verdict.to_start and not duty.holds():
            verdict = containers.Verdict(f"its container {verdict.to_start[0].name} has ended")
        if fault := verdict.fault or await self._restart(cared, engines, verdict, may_try=bool(asked and not excuse)):
            return replace(result, rc=OcfCode.UNKNOWN_ERROR, exit_reason=fault)
        if verdict.is_in_doubt:
            duty.look_in(containers.RESTART_S)
        await cared.rules.keep(duty, engines, found)
        return result

    async def _restart(self, cared: _Cared, engines: Engines, verdict: containers.Verdict, *, may_try: bool) -> str:
        """Start the ended containers. Return why this node cannot run one, if a trial shows that."""
        for each in verdict.to_start:
            if each.exit_code or each.ports:  # A worker that ends by design would fill the log.
                cared.duty.tell(
                    f"its container {each.name} has ended with exit code {each.exit_code}, and starts again"
                )
            try:
                await engines.change([each], "start")
            except EngineError as error:  # It then counts as another crash.
                is_due = cared.project.note_refusal(each, str(error)) and may_try
                if is_due and (why := await self._runner.containers.engines(TRIAL_S).try_out(each)):
                    return f"this node can start neither {each.name} nor a trial container: {why}"
        return ""

    async def _judge_unit(
        self, watch: containers.Watch, duty: RepairContext, engines: Engines, found: list[Container]
    ) -> containers.Verdict:
        known = self._runner.containers
        for each in watch.removed(found) if any(each.running for each in found) else ():
            with suppress(EngineError):  # It then counts as gone.
                if await engines.has_succeeded(each):
                    found.append(replace(each, running=False))
                    duty.tell(f"its container {each.name} has done its job")
        verdict = watch.judge(found, known.with_policy, time.monotonic(), known.on_failure)
        duty.report(_EARLY, next(map(_failed_early, verdict.failed_early), None), "no container of it has failed now")
        return verdict

    def _of(self, operation: Operation) -> _Cared:
        if (name := operation.resource) not in self._cared:
            duty = RepairContext(
                self._run, partial(self._holds, name), partial(self._look_in, name), partial(self._tell, name)
            )
            self._cared[name] = _Cared(duty, FirewallRules(self._runner.environment))
        return self._cared[name]

    def _look_in(self, resource: str, delay_s: float) -> None:
        if cared := self._cared.get(resource):
            if cared.timer:
                cared.timer.cancel()
            cared.timer = asyncio.get_running_loop().call_later(delay_s, self._look, resource)

    def _forget(self, resource: str) -> None:
        self._addresses.forget(resource)
        if (cared := self._cared.pop(resource, None)) and cared.timer:
            cared.timer.cancel()


async def _judge_project(
    cared: _Cared,
    unit: str,
    engines: Engines,
    found: list[Container],
    asked: Mapping[str, duties.Duty],
    excuse: Excuse | None,
) -> containers.Verdict:
    if excuse:
        found, asked = projects.apply_excuse(found, asked, excuse)
    for each in list(cared.project.list_unexplained(found, asked)):
        if await engines.was_stopped(each):
            cared.project.note_stop(each)
    outcome = cared.project.judge(found, asked, time.monotonic())
    excuses.set_mark(unit, Mark.FAILING, is_set=outcome.is_failing)
    remedy = "see its log. After the repair, type in the project's folder", "docker compose up -d"
    for name in sorted(cared.troubled - outcome.troubles.keys()):
        cared.duty.report(_TROUBLE + name, None, f"{name} is no longer missed")
    for name, cause in outcome.troubles.items():
        cared.duty.report(_TROUBLE + name, HostProblem(Unmet.PART_DOWN, cause, *remedy, item=name))
    cared.troubled = set(outcome.troubles)
    return containers.Verdict(outcome.fault, tuple(outcome.to_start), outcome.is_in_doubt)


def _failed_early(container: Container) -> HostProblem:
    cause = f"its container {container.name} has ended with exit code {container.exit_code} right after its start"
    remedy = "start it after the repair, or remove it if it is a job. For the cause"
    return HostProblem(Unmet.PART_DOWN, cause, remedy, f"{container.engine} logs {container.name}", item=container.name)
