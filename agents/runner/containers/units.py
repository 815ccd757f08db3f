"""Completes the probe, the start and the stop of a unit that runs containers.

Theory of operation. A unit runs if one of its containers does, and it has stopped when none does. Starts and stops also
switch the restart policies off, as the drop-in does for `Restart=`. Otherwise the engine of a fenced node would start a
second copy at its boot. `boot_guard` covers the time until they are off.

A unit without containers must not pay for that. So its commands are read at its probe, and again with the first monitor
after each start. A recovery uses what is known.
"""

import asyncio
import logging
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Final

from agents.common.process.daemon_thread import in_loose_thread
from agents.runner.containers import boot_guard, container_names
from agents.runner.containers.container_names import DOCKER, Named
from agents.runner.containers.engine import Container, EngineError, Engines, has_tasks
from agents.runner.process import run_process
from agents.runner.systemd import parts
from agents.types import OcfCode, Operation, OperationResult

READ_S: Final = 5
LEAST_S: Final = 10
"""The engine gets this time even if the unit has used up that of the operation."""
TERM_S: Final = 10
"""A container that the unit has left running is killed after this time, as the engines do by default."""

_log = logging.getLogger("vigil.executor")


class UnitContainers:
    def __init__(self, systemctl: str, environment: Mapping[str, str]) -> None:
        self._systemctl, self._environment = systemctl, environment
        self._named: dict[str, tuple[Named, ...]] = {}
        self._outdated: set[str] = set()
        self._released: set[str] = set()
        """The units that surely have no guard. An earlier daemon may have left one."""
        self.with_policy: set[str] = set()
        """The names of the containers whose restart policy was on."""
        self.on_failure: set[str] = set()
        """Those of them that the engine would not have restarted after a success."""

    def engines(self, limit_s: float) -> Engines:
        return Engines(self._environment, limit_s)

    async def named(self, unit: str, *, anew: bool = False) -> tuple[Named, ...]:
        """Return what a unit's commands name. If they cannot be read now, the last answer stands."""
        if anew or unit in self._outdated or unit not in self._named:
            with suppress(OSError):  # A timeout is one, too. A script may be on a dead disk.
                async with asyncio.timeout(READ_S):
                    argv = (self._systemctl, "show", f"--property={container_names.PROPERTIES}", "--", unit)
                    ended = await run_process(argv, self._environment, READ_S * 1000)
                    if ended.code == 0:
                        shown = parts.all_properties(ended.stdout.decode(errors="replace"))
                        self._named[unit] = await in_loose_thread(lambda: container_names.of_unit(unit, shown))
                        self._outdated.discard(unit)
        return self._named.get(unit, ())

    async def before_start(self, unit: str) -> None:
        """Guard the containers that an engine is about to get."""
        engines, root = self.engines(READ_S), ""
        named = await self.known(unit) if unit.endswith(".service") else ()
        served = (replace(each, engine=engines.behind(each.engine)) for each in named)
        if own := [each for each in served if boot_guard.is_needed(each.engine)]:
            with suppress(EngineError):
                root = await engines.docker_root() if any(each.engine == DOCKER for each in own) else ""
            self._released.discard(unit)
            await _change_guard(unit, lambda: boot_guard.guard(unit, own, root))

    async def release(self, unit: str) -> None:
        """Remove a unit's guard. Call this when none of its containers has a restart policy or is still to come."""
        if unit not in self._released:
            self._released.add(unit)
            await _change_guard(unit, lambda: boot_guard.release(unit))

    async def completed(
        self, unit: str, operation: Operation, result: OperationResult, left_ms: int
    ) -> OperationResult:
        """Return the result of an operation, after systemd has done its part."""
        if operation.interval_ms or not unit.endswith(".service"):
            return result
        engines = self.engines(max(left_ms / 1000, LEAST_S))
        if operation.action == "monitor":
            named = await self.named(unit, anew=True)
            return await _probed(engines, named, result) if result.rc == OcfCode.NOT_RUNNING else result
        if operation.action != "start" and not (operation.action == "stop" and result.ok):
            return result
        named = await self.known(unit)
        if operation.action == "start":
            self._outdated.add(unit)
        elif reason := await _stop(engines, named):
            return replace(result, rc=OcfCode.UNKNOWN_ERROR, exit_reason=reason)
        try:
            await self.disarm(engines, await engines.containers(named))
            if named and operation.action == "stop" and all(engines.answers(engines.behind(n.engine)) for n in named):
                await self.release(unit)
        except EngineError as error:  # The unit's check reports a policy that stays.
            _log.warning("the restart policies of the containers of %s are unchanged: %s", unit, error)
        return result

    async def disarm(self, engines: Engines, containers: Sequence[Container]) -> None:
        """Switch the restart policies off. Raise EngineError."""
        self.with_policy |= {each.name for each in containers if each.policy}
        self.on_failure -= {each.name for each in containers if each.policy}
        self.on_failure |= {each.name for each in containers if each.policy == "on-failure"}
        await engines.disarm(containers)

    async def known(self, unit: str) -> tuple[Named, ...]:
        """Return what a unit has named when it was last read."""
        return self._named[unit] if unit in self._named else await self.named(unit)


async def _change_guard(unit: str, change: Callable[[], None]) -> None:
    try:
        await asyncio.wait_for(in_loose_thread(change), LEAST_S)
    except OSError as error:  # A timeout is one, too. /etc may be read-only.
        _log.warning("the guard against a start of the containers of %s at boot is unchanged: %r", unit, error)


async def _probed(engines: Engines, named: Sequence[Named], result: OperationResult) -> OperationResult:
    with suppress(EngineError):  # A failed probe would get a spare fenced. The unit's check reports the engine.
        if running := await engines.containers(named, ended_too=False):
            reason = f"the unit is inactive, but its container {running[0].name} runs"
            return replace(result, rc=OcfCode.OK, exit_reason=reason)
    return result


async def _stop(engines: Engines, named: Sequence[Named]) -> str:
    """End the containers that a stopped unit has left. Return why one may still run; "" if none does."""
    try:
        if running := await engines.containers(named, ended_too=False):
            with suppress(EngineError):  # Only the next answer counts.
                await engines.change(running, "stop", "-t", f"{min(TERM_S, engines.left_s / 2):.0f}")
            _log.info("the unit has left %s running", ", ".join(each.name for each in running))
            if running := await engines.containers(named, ended_too=False):
                return f"its container {running[0].name} still runs"
    except EngineError as error:
        may_run = any(has_tasks(engines.behind(each.engine)) for each in named)
        return f"its containers may still run: {error}" if may_run else ""
    return ""
