"""Keeps this node's guards of protected units (`agents.runner.systemd.guard`) as the configuration wants them.

Theory of operation. Each node does that for itself, after each change and each join. So it also covers a node that
was off or is new, and the services of an earlier release. A configuration that the node has only read from its disk
changes nothing, because it may be old. A remote node gets the units from the member that is connected to it.

A unit has a permit while any member of its group runs here. Then a socket can start its service, a unit can pull in a
later one, and a copy that the cluster has found running can be restarted. It also has one while it is unmanaged.
Permits are files in memory, and change at once. Guards need the disk and a reload, so they follow in the background.
Only a probe waits for them. So they are in place when the cluster has taken a service over, and delay no failover.

A unit that was configured by hand gets a guard once systemd would start it here by itself, and keeps it while it is a
resource. The node on which it runs has no probes, so a watch of its own finds that. No probe waits for such a guard.

`podman-restart.service` has a guard of its own if podman cannot switch off the restart policies of a unit's containers.
"""

import asyncio
import logging
from collections import deque
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Final

from agents.common.process.daemon_thread import in_loose_thread
from agents.runner.containers import boot_guard
from agents.runner.containers.container_names import PODMAN, Named
from agents.runner.containers.engine import EngineError
from agents.runner.host import StepError, run
from agents.runner.systemd import parts, triggers
from agents.runner.systemd.guard import Guards
from agents.runner.systemd.shutdown_order import runs_as_unit
from agents.runner.systemd.units import forget_start
from agents.types import OcfCode, Operation, OperationResult
from crm.cib import protected_units
from crm.cib.protected_units import ProtectedUnit
from crm.daemon.base.tasks import Tasks
from crm.daemon.executor.local import LocalExecutor

JOIN_S: Final = 0.5
"""Pause while this node waits for the cluster's configuration."""
PROBE_S: Final = 10
"""A probe waits no longer for the guards."""
AGAIN_S: Final = 30
"""Pause after an error."""
SYSTEMCTL_S: Final = 60
WATCH_S: Final = 5
"""Pause between two looks at the links of `systemctl enable`."""
ASK_EVERY: Final = 60
"""systemd is asked after so many looks even if no link has changed. It may have given no answer."""

_log = logging.getLogger("vigil.executor")


class UnitGuards:
    """One node's part. It does nothing outside the unit of a daemon, where the machine may belong to another one.

    `configured` returns all units, or None while the node lacks the cluster's configuration.
    """

    def __init__(
        self, node: str, executing: LocalExecutor, configured: Callable[[], list[ProtectedUnit] | None]
    ) -> None:
        self._node, self._executing, self._configured, self._guards = node, executing, configured, Guards()
        self._tasks = Tasks(lambda error: _log.error("internal error about guards: %r", error, exc_info=error))
        self._is_on = executing.runner.has_systemd and runs_as_unit()
        self._units: list[ProtectedUnit] | None = None
        """None until this node has the cluster's configuration."""
        self._resources: set[str] = set()
        """All units that are resources, also those that can have no guard."""
        self._can_disarm: bool | None = None
        """Whether podman can switch a restart policy off. None until it has answered."""
        self._has_podman = self._is_on and executing.runner.containers.engines(SYSTEMCTL_S).answers(PODMAN)
        self._is_outdated = True
        self._here: set[str] = set()
        """The resources that run here, or may."""
        self._leaving: set[str] = set()
        """The units that still have a guard, but are no longer protected."""
        self._self_starting: set[str] = set()
        """The units that were configured by hand, and need a guard here."""
        self._parts: dict[str, frozenset[str]] = {}
        self._is_due = self._needs_reload = False
        self._working: asyncio.Task[None] | None = None
        self._watching: asyncio.Task[None] | None = None

    def on_configuration(self) -> None:
        if self._is_on:
            self._is_outdated = True
            self._read()
            self._work_soon()

    async def before(self, operation: Operation) -> str:
        """Give the permits for a start, and let a probe wait for the guards. Refuse nothing."""
        if not self._is_on or operation.interval_ms:
            return ""
        self._read()
        if operation.action == "start":
            self._here.add(operation.resource)
            self._permit()
        elif operation.action == "monitor" and (unit := self._find_unit(operation)):
            is_new = self._parts.pop(unit, None) is None  # A wrapper may have got another part.
            working = self._work_soon()
            if is_new and unit not in self._self_starting:
                await asyncio.wait([working], timeout=PROBE_S)
        return ""

    async def after(self, operation: Operation, ok: bool) -> None:
        """Do nothing. `on_result` also gets the exit code."""

    def on_result(self, operation: Operation, result: OperationResult) -> None:
        if not self._is_on or operation.interval_ms:
            return
        is_absent = operation.action == "monitor" and result.rc == OcfCode.NOT_RUNNING
        if is_absent or (operation.action == "stop" and result.ok):
            self._here.discard(operation.resource)
        elif operation.action == "monitor" and result.ok:
            self._here.add(operation.resource)
        # A person has stopped the unit in maintenance. The drop-in of its start would still let it pass the guard.
        if is_absent and (unit := self._find_unit(operation)) and forget_start(unit):
            self._needs_reload = True
            self._work_soon()
        elif operation.action == "monitor" and self._has_podman and _unit_of(operation):  # It has read the unit anew.
            self._work_soon()
        self._permit()

    async def close(self) -> None:
        await self._tasks.cancel()

    def _find_unit(self, operation: Operation) -> str:
        """Return the protected unit of an operation; "" if it has none."""
        return unit if (unit := _unit_of(operation)) in self._names else ""

    @property
    def _names(self) -> set[str]:
        """The units that need a guard."""
        return {each.name for each in self._units or () if not each.is_by_hand} | self._self_starting

    @property
    def _by_hand(self) -> set[str]:
        return {each.name for each in self._units or () if each.is_by_hand}

    def _read(self) -> None:
        if not self._is_outdated or (units := self._configured()) is None:
            return
        if self._units is None:
            self._here.update(self._executing.core.active_resources())
        before, self._is_outdated = self._names, False
        self._units, self._resources = protected_units.select(units, self._node), {each.name for each in units}
        self._self_starting = before & self._by_hand
        self._leaving = (self._leaving | before) - self._names
        self._permit()
        if self._by_hand and (self._watching is None or self._watching.done()):
            self._watching = self._tasks.start(self._watch())

    async def _watch(self) -> None:
        """Find the units that were configured by hand, and that systemd would start by itself."""
        paths, looks = self._executing.runner.paths, 0
        # `systemctl enable` makes its links before it tells systemd. So each change leads to two questions.
        seen: deque[object] = deque([None, None], maxlen=2)
        while self._by_hand:
            units = self._by_hand - self._names
            state = (units, await in_loose_thread(triggers.list_links), looks // ASK_EVERY)
            if units and any(each != state for each in seen):
                found = await in_loose_thread(partial(triggers.self_starting, paths, units))
                if new := found.keys() & self._by_hand:
                    _log.info("systemd would start these without the cluster, so they get a guard: %s", sorted(new))
                    self._self_starting |= new
                    self._work_soon()
            seen.append(state)
            looks += 1
            await asyncio.sleep(WATCH_S)

    def _permit(self) -> None:
        if self._units is None:
            return
        allowed = (each.name for each in self._units if each.is_unmanaged or not self._here.isdisjoint(each.service))
        try:
            self._guards.permit({*allowed, *self._leaving})
        except OSError as error:
            _log.warning("systemd may skip a start of a protected unit by hand: %s", error)

    def _work_soon(self) -> asyncio.Task[None]:
        self._is_due = True
        if self._working is None or self._working.done():
            self._working = self._tasks.start(self._work())
        return self._working

    async def _work(self) -> None:
        while self._is_due:
            self._read()
            if self._is_outdated:
                await asyncio.sleep(JOIN_S)
                continue
            self._is_due = False
            try:
                await self._arrange()
            except (OSError, StepError) as error:
                _log.warning("the guards of protected units are not up to date on this node: %s", error)
                self._is_due = self._needs_reload = True
                await asyncio.sleep(AGAIN_S)

    async def _arrange(self) -> None:
        if self._by_hand:  # An earlier daemon may have guarded some.
            present = await in_loose_thread(self._guards.read)
            self._self_starting |= present.keys() & self._by_hand
        units, leaving = self._names, set(self._leaving)
        found = {unit: known for unit, known in self._parts.items() if unit in units}
        for unit in units - found.keys():
            found[unit] = await in_loose_thread(partial(find_parts, unit, _show))
        owners, others = assign_owners(found, self._resources), await self._guard_podman()
        has_changed = await in_loose_thread(partial(self._guards.arrange, owners, others))
        if has_changed or self._needs_reload:
            self._needs_reload = False
            await in_loose_thread(partial(run, "systemctl", "daemon-reload", limit_s=SYSTEMCTL_S))
        self._parts = found
        self._leaving -= leaving
        self._permit()

    async def _guard_podman(self) -> dict[str, str]:
        """Return the guard of the unit with which podman starts containers at boot, if that needs one."""
        containers = self._executing.runner.containers
        engines, named = containers.engines(SYSTEMCTL_S), set[Named]()
        self._has_podman = engines.answers(PODMAN)
        for unit in self._units or () if self._has_podman and not self._can_disarm else ():
            own = await containers.known(unit.name) if unit.name.endswith(".service") else ()
            named |= {replace(each, engine=PODMAN) for each in own if engines.behind(each.engine) == PODMAN}
        if named and self._can_disarm is None:
            with suppress(EngineError):  # A needless guard does no harm.
                self._can_disarm = await containers.engines(PROBE_S).can_disarm(PODMAN)
        return boot_guard.format_for_podman(named) if named and not self._can_disarm else {}


def _unit_of(operation: Operation) -> str:
    return protected_units.unit_of(operation.agent.standard, operation.agent.type)


def find_parts(unit: str, show: Callable[[str], parts.Properties]) -> frozenset[str]:
    """Return the units that run only where a wrapper runs, because the cluster stops them with it."""
    stopped = parts.stopped_with(unit, parts.gathered(unit, show(unit), show))
    return frozenset(each for each in stopped if not each.endswith(".target"))


def assign_owners(found: Mapping[str, frozenset[str]], resources: set[str]) -> dict[str, set[str]]:
    """Return the owners of each guard. `found`: the parts of each unit. Parts among `resources` have their own rule."""
    owners = {unit: {unit} for unit in found}
    for unit, its_parts in found.items():
        for part in its_parts - resources:
            owners.setdefault(part, set()).add(unit)
    return owners


def _show(unit: str) -> parts.Properties:
    shown = run("systemctl", "show", f"--property={','.join(parts.PROPERTIES)}", "--", unit, limit_s=SYSTEMCTL_S)
    return parts.all_properties(shown)
