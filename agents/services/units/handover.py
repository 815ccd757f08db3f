"""Moves the care for units between systemd and the cluster. Starts and stops use the cluster's own agents."""

import asyncio
import re
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from agents.common.linux import presence
from agents.network.cloud import START_S
from agents.network.cloud import inspection as cloud
from agents.runner import core, unit_properties
from agents.runner.host import StepError, has_systemd, run
from agents.runner.paths import AgentPaths
from agents.runner.systemd.guard import Guards
from agents.runner.systemd.triggers import WANTS, aliases
from agents.runner.systemd.units import BOOTED, DROP_INS, SystemdConvention
from agents.services.units import containers, cron_jobs, inspection
from agents.services.units.facts import ENDLESS_S, Order, is_cron_unit
from agents.types import AgentId, Operation

_UNIT_FILES: Final = Path("/etc/systemd/system")
_ADDRESS: Final = AgentId("ocf", "vigil", "IPaddr")
_CLOUD_ADDRESS: Final = AgentId("ocf", "vigil", "CloudAddress")


def reserve(order: Order) -> None:
    if cloud.inspect(order.ip) is None:
        _operate(_ADDRESS, "start", order.ip, ip=order.ip, check_conflict="true")
    else:
        _operate(_CLOUD_ADDRESS, "start", order.ip, START_S, ip=order.ip)


def cancel(order: Order) -> None:
    _operate(_CLOUD_ADDRESS if cloud.is_started(order.ip) else _ADDRESS, "stop", order.ip, ip=order.ip)


def take(order: Order) -> None:
    for name in reversed(order.units):
        unit = unit_properties.show(name)
        disable(name, unit)
        if inspection.is_running(unit) and name in order.stop:
            _operate(AgentId("systemd", "", name), "stop", name)
        elif inspection.is_running(unit) and SystemdConvention(AgentPaths.from_environment(), {}).adopt(name):
            run("systemctl", "daemon-reload")
        containers.disarm(unit)
    run("sync", "--file-system", _UNIT_FILES)  # After a power cut, systemd must not start a second copy.


def disable(name: str, unit: inspection.Properties) -> None:
    if inspection.is_enabled(unit):
        is_runtime = unit["UnitFileState"].endswith("runtime")
        # Other units may know it only by an alias, as syslog.socket knows rsyslog.
        _disable(name, runtime=is_runtime, kept=aliases(unit))
        if aliases(unit) and inspection.is_enabled(unit_properties.show(name)):
            _disable(name, runtime=is_runtime)


def take_cron(order: Order) -> None:
    cron_jobs.CronJobs("".join(order.units)).take(order.cron)
    run("systemctl", "daemon-reload")
    run("sync", "--file-system", _UNIT_FILES)


def give(order: Order) -> None:
    if not has_systemd():
        return
    Guards().release(order.units)
    for name in order.units:
        for file in (*DROP_INS, WANTS):
            (BOOTED / f"{name}.d" / file).unlink(missing_ok=True)
    run("systemctl", "daemon-reload")
    for name in filter(is_cron_unit, order.units):
        if inspection.is_running(unit_properties.show(name)):
            run("systemctl", "stop", "--", name)
        cron_jobs.CronJobs(name).give()
        run("systemctl", "daemon-reload")
    for name in (each for each in order.units if each not in order.stop):
        unit = unit_properties.show(name)
        is_off = unit.get("UnitFileState") in ("disabled", "linked", "indirect", "enabled")
        if (is_off and not inspection.is_enabled(unit)) or "/init.d/" in unit.get("SourcePath", ""):
            run("systemctl", "enable", "--", name)
    run("sync", "--file-system", _UNIT_FILES)


def _disable(name: str, *, runtime: bool, kept: Sequence[str] = ()) -> None:
    # `systemctl disable` also deletes the link to a unit file in another folder (systemctl(1)). The unit would be gone.
    # The link of an instance would count as enabled, so it returns as one of its template.
    file = _UNIT_FILES / re.sub(r"@.*\.", "@.", name)
    target = next((each.readlink() for each in (file, _UNIT_FILES / name) if presence.is_symlink(each)), None)
    links = {each: each.readlink() for each in map(_UNIT_FILES.joinpath, kept) if presence.is_symlink(each)}
    try:
        run("systemctl", "disable", "--no-reload", *(["--runtime"] if runtime else []), "--", name)
    finally:
        for link, former in {**links, file: target}.items():
            if former and not presence.exists(link):
                link.symlink_to(former)
    run("systemctl", "daemon-reload")


def _operate(agent: AgentId, action: str, what: str, limit_s: int = ENDLESS_S, /, **parameters: str) -> None:
    result = asyncio.run(core.run(Operation(agent, action, "protect", parameters, timeout_ms=limit_s * 1000)))
    if not result.ok:
        raise StepError(f"the {action} of {what} failed: {result.exit_reason}")
