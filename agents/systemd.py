"""Runs systemd units as resources, and converts their states to OCF codes.

Theory of operation. `start` and `stop` are jobs. `systemctl` waits for the end of the job, and its exit code tells only
how the job ended, not the state of the unit. A job also succeeds

* when an unmet `Condition...=` skips the unit (systemd.unit(5));
* before the program of a `Type=simple` unit is executed, and before a `Type=exec` program has read its configuration
  (systemd.service(5));
* when processes survive the stop (`SendSIGKILL=no`, or a dead disk): the unit is then `failed`.

So each start and stop is followed by `systemctl show`. An inactive unit is "not running", whether it failed or was
stopped. A unit between two states (`activating`, `deactivating`) is asked again until it has settled or the
operation's time is up. An inactive unit with a job counts as `activating`: its start waits for another unit, or for its
turn. systemd ends a stop job as soon as the unit is inactive.

A `systemctl restart`, as in the upgrade of a package, is no failure, and may take longer than a monitor's timeout. So a
recurring monitor succeeds while systemd has a job for the unit, for `JOB_LIMIT_S` at most. If the unit is inactive
after the job, `agents.exits` has it monitored again.

An upgrade of systemd replaces process 1 (`systemctl daemon-reexec`), which cuts all connections of systemctl. That says
nothing about the unit, so the command is repeated until the operation's time is up.

An unknown unit is "not installed", but stopping it succeeds: it cannot run. The same holds for every unit where systemd
does not run (`sd_booted(3)`): in containers, and on machines with another init. If only `systemctl` is missing, units
may still run, and nobody can stop them.

While the cluster runs a unit, systemd must leave it alone in four ways. It must not restart the unit, because fail
counts would miss the failure. It must not stop the unit at a shutdown before the cluster does. It must not refuse the
sixth start within ten seconds (systemd.unit(5), StartLimitBurst=), because the cluster has its own limit. It must not
reboot the machine when the unit fails (`FailureAction=`), because other resources run there. A drop-in (`DROP_IN`)
ensures all four. It is removed before the unit is stopped: otherwise the stop would wait for the end of vigild, which
waits for the stop.

Each change of the drop-in needs a `daemon-reload`, which takes longer than the rest of a recovery. So the stop of a
service that a monitor has found dead only confirms that, and leaves the drop-in for `RECOVERY_S`.

Other units can start a stopped one again. The unit would then run here and on another node. So the stop includes the
timers, sockets, paths and automounts that trigger the unit (`agents.unit_triggers`). `Upholds=` or a start job that
cancels the stop (systemd.unit(5)) can start it nevertheless. So a unit that runs or starts after its stop is stopped
once more, with a drop-in (`_KEPT_OFF`) that lets no start succeed until the cluster starts the unit. The same drop-in
permits the stop of units with `RefuseManualStop=yes`. No start job can cancel this second stop, because it is
irreversible (systemctl(1), `--job-mode=`).
"""

from __future__ import annotations

import asyncio
import re
import shutil
import time
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Final

from agents.agent_output import without_warnings
from agents.command import Command, finished
from agents.environment import plain_environment
from agents.lsb import unsupported
from agents.paths import AgentPaths
from agents.process import Ended, run_process
from agents.shutdown_order import OUT_OF_TURN, outlives_daemon
from agents.types import ExecStatus, OcfCode, Operation, OperationResult
from agents.unit_triggers import DISARM, STOP_MEMBERS, WANTS

DROP_IN: Final = "50-vigil.conf"
_ORDER: Final = "[Unit]\nBefore=vigild.service\nStartLimitIntervalSec=0\nFailureAction=none\nSuccessAction=none\n"
_NO_RESTART: Final = "\n[Service]\nRestart=no\n"
_KEPT_OFF: Final = """\
# Written by Vigil: something else has started this unit again after its stop. The next start by the cluster replaces this
# file. To start the unit without the cluster, delete the file, and run: systemctl daemon-reload
[Unit]
RefuseManualStop=no
ConditionPathExists=!/run/systemd/system
"""  # noqa: E501
_RELOAD_FIRST: Final = '"$0" daemon-reload; "$0" "$@"; exit $?'
_STOP_OUT_OF_TURN: Final = f'"$0" daemon-reload; "$0" {OUT_OF_TURN} "$@"; exit $?'
_STOPPED_WITH_IT: Final = ("TriggeredBy", "RequiredBy", "RequisiteOf", "BoundBy", "ConsistsOf", "PropagatesStopTo")
"""Properties with the other units that a stop ends, even if the unit itself is dead."""
RECOVERY_S: Final = 10
_RELOAD_LIMIT_MS: Final = 60_000
PROPERTIES: Final = (
    "LoadState,ActiveState,SubState,Result,Type,RemainAfterExit,ActiveEnterTimestampMonotonic,"
    f"Job,KillMode,ControlGroup,Triggers,Wants,Requires,StateChangeTimestampMonotonic,{','.join(_STOPPED_WITH_IT)}"
)
STATES: Final[Mapping[str, OcfCode | None]] = {
    "active": OcfCode.OK,
    "reloading": OcfCode.OK,
    "refreshing": OcfCode.OK,
    "inactive": OcfCode.NOT_RUNNING,
    "failed": OcfCode.NOT_RUNNING,
    "maintenance": OcfCode.NOT_RUNNING,
    "activating": None,
    "deactivating": None,
}
"""OCF codes by `ActiveState`. None: the unit is between two states."""

VERBS: Final[Mapping[str, str]] = {
    "start": "start",
    "stop": "stop",
    "reload": "reload",
    "restart": "restart",
    "monitor": "show",
    "status": "show",
    "after-start": "show",
    "after-stop": "show",
    "after-crash": "show",
    "disarm": "disarm",
    "after-disarm": "show",
    "stop-triggered": "stop",
    "after-stop-triggered": "show",
    "stop-members": "stop",
    "after-stop-members": "show",
    "stop-for-good": "stop",
    "after-stop-for-good": "show",
}
"""Commands of systemctl by action. `after-...` follows a successful job, `stop-for-good` a stop without effect.

`disarm` stops the triggers of a unit, `stop-triggered` what the unit itself has triggered, `stop-members` the units of
a target.
"""
_OTHERS: Final = "units"
"""Parameter of an action with the units that trigger the resource's unit, or are triggered by it."""
_SETTLED_S: Final = 0.5
"""Age at which a running program counts as started. Programs with a wrong configuration end sooner."""
JOB_LIMIT_S: Final = 300
"""Time for each step of a restart that the cluster has not ordered. Some units have no limit of their own."""
_ACTIVE_TOO_EARLY: Final = frozenset(("simple", "exec", "idle"))
"""`Type=` of units that are active before their program is ready."""
_KILLS_ALL: Final = frozenset(("control-group", "mixed"))
"""Values of `KillMode=` with which a stop ends all processes of the unit."""
_CGROUPS: Final = (Path("/sys/fs/cgroup/systemd"), Path("/sys/fs/cgroup/unified"), Path("/sys/fs/cgroup"))
"""Folders where systemd's control groups may be mounted: cgroup v1, hybrid, v2."""
_SUFFIXES: Final = (".service", ".socket", ".target", ".timer", ".path", ".mount", ".automount", ".swap", ".slice")
_CUT_OFF: Final = re.compile(
    rb"connection (reset|refused|closed|terminated|timed out)|(not|peer|recipient) (dis)?connected|to connect to (the "
    rb")?bus|receive a reply|broken pipe",
    re.IGNORECASE,
)
"""Errors of systemctl after it lost its connection to systemd or the message bus.

Each contains a blank, so that no unit's name matches.
"""
_UNIT_NOT_FOUND: Final = 5
"""Exit code of systemctl for a job with an unknown unit. systemctl uses the LSB numbers."""
BOOTED: Final = Path("/run/systemd/system")
"""Folder that exists only if systemd is the init system of this machine."""


INSTANCE: Final = "pacemaker"
"""Instance for a template unit that is configured without one: `foo@` becomes `foo@pacemaker`.

Pacemaker uses the same name, so that its configurations keep their units.
"""


def unit_name(name: str) -> str:
    """Return the full name of a unit. Without a suffix it is a service; a template (`foo@`) gets an instance."""
    stem, dot, suffix = name.rpartition(".") if name.endswith(_SUFFIXES) else (name, ".", "service")
    return f"{stem}{INSTANCE if stem.endswith('@') else ''}{dot}{suffix}"


def parse_properties(text: str) -> dict[str, str]:
    """Read the output of `systemctl show`: one NAME=VALUE a line."""
    return dict(line.partition("=")[::2] for line in text.splitlines() if "=" in line)


def state_of(properties: Mapping[str, str]) -> OcfCode | None:
    """Return the OCF meaning of a unit's properties; None while the unit is between two states."""
    active = properties.get("ActiveState", "")
    if properties.get("LoadState") == "not-found" and active != "active":
        return OcfCode.NOT_INSTALLED
    return STATES.get(active, OcfCode.UNKNOWN_ERROR)


class SystemdConvention:
    def __init__(self, paths: AgentPaths, base: Mapping[str, str]) -> None:
        self._paths = paths
        self._base = base
        self._dead: set[str] = set()
        """Units that a recurring monitor has found dead since their last start or stop."""
        self._recovering: dict[str, asyncio.Task[None]] = {}

    def first_step(self, operation: Operation) -> Operation:
        """Return the step with which an operation begins. For most, that is the operation itself."""
        unit = unit_name(operation.agent.type)
        if operation.action not in ("start", "stop"):
            return operation
        if (waiting := self._recovering.pop(unit, None)) is not None:
            waiting.cancel()
        was_dead = unit in self._dead
        self._dead.discard(unit)
        return replace(operation, action="after-crash") if was_dead and operation.action == "stop" else operation

    async def _unguard_later(self, unit: str) -> None:
        """Remove the drop-in of a dead unit, unless the cluster starts it again soon."""
        try:
            await asyncio.sleep(RECOVERY_S)
        finally:  # The file also goes if the daemon ends first.
            removed = self._recovering.get(unit) is asyncio.current_task() and self._guard(unit, "stop")
        if removed:
            with suppress(OSError):
                await run_process((self._paths.systemctl, "daemon-reload"), self._base, _RELOAD_LIMIT_MS)

    def prepare(self, operation: Operation) -> Command | OperationResult:
        verb = VERBS.get(operation.action)
        if verb is None:
            return unsupported(operation)
        if shutil.which(self._paths.systemctl, path=self._base.get("PATH")) is None:
            return _without_systemd(operation, "systemctl is not installed")
        unit, others = unit_name(operation.agent.type), operation.parameters.get(_OTHERS, "").split()
        options: tuple[str, ...] = (f"--property={PROPERTIES}",) if verb == "show" else ("--no-ask-password",)
        if operation.action == "stop-for-good":
            options = (*options, "--job-mode=replace-irreversibly")
        argv: tuple[str, ...] = (self._paths.systemctl, verb, *options, "--", unit)
        if verb == "disarm":
            argv = ("/bin/sh", "-c", DISARM, self._paths.systemctl, unit, WANTS, *others)
        elif operation.action == "stop-members":
            argv = ("/bin/sh", "-c", STOP_MEMBERS, self._paths.systemctl, unit, *others)
        elif operation.action == "stop-triggered":
            argv = (*argv, *others)
        elif operation.action == "stop" and outlives_daemon(unit) and self._is_real():
            self._guard(unit, operation.action)
            argv = ("/bin/sh", "-c", _STOP_OUT_OF_TURN, *argv)
        elif verb in ("start", "stop") and self._guard(unit, operation.action):
            argv = ("/bin/sh", "-c", _RELOAD_FIRST, *argv)
        return Command(argv, {**plain_environment(operation, self._base), "SYSTEMD_COLORS": "0", "SYSTEMD_PAGER": ""})

    def adopt(self, unit: str) -> bool:
        """Give a running unit the drop-in of a start. Return whether systemd must reload its files."""
        return self._guard(unit, "start")

    def _guard(self, unit: str, action: str) -> bool:
        """Write or remove the unit's drop-in, as the action needs it. Return whether systemd must reload its files."""
        if not self._is_real():
            return False
        folder = BOOTED / f"{unit}.d"
        path, triggers = folder / DROP_IN, folder / WANTS
        by_cluster = _ORDER + (_NO_RESTART if unit.endswith(".service") else "")
        if action == "start":
            with suppress(OSError):
                by_cluster = triggers.read_text(encoding="ascii") + by_cluster
        wanted = {"start": by_cluster, "stop-for-good": _KEPT_OFF}.get(action, "")
        good = {wanted} if action == "start" else {wanted, _KEPT_OFF}
        try:
            if path.exists() and path.read_text(encoding="utf-8", errors="replace") in good:
                return False
            if wanted:
                folder.mkdir(exist_ok=True)
                path.write_text(wanted, encoding="ascii")
                path.chmod(0o644)
                if action == "start":
                    triggers.unlink(missing_ok=True)
            else:
                path.unlink()
        except OSError:
            return False  # The file was never there, or is not writable. The unit is started and stopped nevertheless.
        return True

    def _is_real(self) -> bool:
        """Return whether systemd runs this machine, and `systemctl` is not a replacement."""
        return BOOTED.is_dir() and self._paths.systemctl == AgentPaths().systemctl

    def interpret(self, operation: Operation, ended: Ended) -> OperationResult | Operation | None:
        assert ended.code is not None
        if ended.code != 0 and not BOOTED.is_dir():
            return _without_systemd(operation, "systemd does not run on this machine")
        if ended.code != 0 and _CUT_OFF.search(ended.stderr):
            return None
        if VERBS[operation.action] == "show":
            return self._state(operation, ended)
        if ended.code == 0:
            known = f"after-{operation.action}" in VERBS
            return replace(operation, action=f"after-{operation.action}") if known else finished(ended, OcfCode.OK)
        if ended.code == _UNIT_NOT_FOUND:
            if VERBS[operation.action] == "stop":
                return finished(ended, OcfCode.OK)
            reason = f"unit {unit_name(operation.agent.type)} is not installed"
            return finished(ended, OcfCode.NOT_INSTALLED, ExecStatus.NOT_INSTALLED, reason)
        if operation.action == "disarm":
            return replace(operation, action="stop-for-good")
        if VERBS[operation.action] == "stop":
            return replace(operation, action=f"after-{operation.action}")
        return finished(ended, OcfCode.UNKNOWN_ERROR, reason=_last_line(ended))

    def _state(self, operation: Operation, ended: Ended) -> OperationResult | Operation | None:
        if ended.code != 0:
            return finished(ended, OcfCode.UNKNOWN_ERROR, ExecStatus.ERROR, _last_line(ended))
        properties = parse_properties(ended.stdout.decode("utf-8", "replace"))
        unit = unit_name(operation.agent.type)
        if _will_start(unit, properties):
            properties["ActiveState"] = "activating"
        code = state_of(properties)
        if operation.action == "after-crash":
            if code is not OcfCode.NOT_RUNNING or any(map(properties.get, _STOPPED_WITH_IT)) or _survivors(properties):
                return replace(operation, action="stop")
            self._recovering[unit] = asyncio.create_task(self._unguard_later(unit))
            return finished(ended, OcfCode.OK)
        if operation.interval_ms and code is OcfCode.NOT_RUNNING and unit.endswith(".service") and self._is_real():
            self._dead.add(unit)
        if operation.action == "after-stop" and self._is_real():
            members = ""
            if unit.endswith(".target"):
                members = f"{properties.get('Wants', '')} {properties.get('Requires', '')}"
            for units, following in (
                (properties.get("TriggeredBy", ""), "disarm"),
                (properties.get("Triggers", ""), "stop-triggered"),
                (members, "stop-members"),
            ):
                if others := _not_managed(units):
                    return replace(operation, action=following, parameters={_OTHERS: others})
        once = operation.action in ("after-stop", "after-disarm", "after-stop-triggered", "after-stop-members")
        if once and (code is OcfCode.OK or properties.get("ActiveState") == "activating"):
            return replace(operation, action="stop-for-good")
        if code is None:
            has_job = properties.get("Job") and _age_s(properties, "StateChangeTimestampMonotonic") < JOB_LIMIT_S
            return finished(ended, OcfCode.OK) if operation.interval_ms and has_job else None
        if operation.action == "after-start":
            return _after_start(properties, code, ended)
        if once or operation.action == "after-stop-for-good":
            return _after_stop(properties, code, ended)
        if code is OcfCode.NOT_INSTALLED:
            return finished(ended, code, ExecStatus.NOT_INSTALLED, "the unit is not installed")
        return finished(ended, code, reason=_failure(properties))


def _will_start(unit: str, properties: Mapping[str, str]) -> bool:
    """Return whether an inactive unit has a start job that can succeed."""
    if state_of(properties) is not OcfCode.NOT_RUNNING or not properties.get("Job"):
        return False
    with suppress(OSError):
        return (BOOTED / f"{unit}.d" / DROP_IN).read_text(encoding="utf-8", errors="replace") != _KEPT_OFF
    return True


def _not_managed(units: str) -> str:
    """Return the units that are no resources themselves. The cluster takes care of the others."""
    return " ".join(unit for unit in units.split() if not (BOOTED / f"{unit}.d" / DROP_IN).exists())


def _age_s(properties: Mapping[str, str], timestamp: str) -> float:
    """Return the seconds since a timestamp of a unit. Without it, they are infinite."""
    since = properties.get(timestamp, "")
    return time.monotonic() - int(since) / 1e6 if since.isdecimal() else float("inf")


def _after_start(properties: Mapping[str, str], code: OcfCode, ended: Ended) -> OperationResult | None:
    """Return the result for a unit whose start job has succeeded. None if it is too early to judge."""
    kind = properties.get("Type", "")
    if code is OcfCode.OK:
        age_s = _age_s(properties, "ActiveEnterTimestampMonotonic")
        return None if kind in _ACTIVE_TOO_EARLY and 0 <= age_s < _SETTLED_S else finished(ended, OcfCode.OK)
    done = (
        kind == "oneshot" and properties.get("RemainAfterExit") == "no" and properties.get("ActiveState") == "inactive"
    )
    if done:  # Such a unit becomes inactive as soon as it has done its work.
        return finished(ended, OcfCode.OK)
    # systemd forgets an inactive unit at once, so the two reasons cannot be distinguished.
    skipped = "the unit does not run: a Condition...= of it is not met, or its program ended at once"
    return finished(ended, OcfCode.UNKNOWN_ERROR, reason=_failure(properties) or skipped)


def _after_stop(properties: Mapping[str, str], code: OcfCode, ended: Ended) -> OperationResult:
    """Return the result for a unit whose last stop job has ended."""
    if code is OcfCode.OK:
        by = f": see {properties['TriggeredBy']}" if properties.get("TriggeredBy") else ""
        reason = f"the unit runs after two stops: systemd refuses them, or something starts it again{by}"
        return finished(ended, OcfCode.UNKNOWN_ERROR, reason=reason)
    left = _survivors(properties)
    reason = f"process {', '.join(left)} of the unit still runs: systemd gave up stopping it" if left else ""
    return finished(ended, OcfCode.UNKNOWN_ERROR if left else OcfCode.OK, reason=reason)


def _failure(properties: Mapping[str, str]) -> str:
    """Return how a unit failed; "" if it did not."""
    failed = properties.get("ActiveState") == "failed"
    return f"the unit failed: {properties.get('Result', 'unknown')}" if failed else ""


def _survivors(properties: Mapping[str, str]) -> list[str]:
    """Return the ids of processes that should have ended with their unit."""
    group = properties.get("ControlGroup", "").strip("/")
    if properties.get("ActiveState") != "failed" or not group or properties.get("KillMode") not in _KILLS_ALL:
        return []
    for folder in _CGROUPS:
        with suppress(OSError):
            return (folder / group / "cgroup.procs").read_text(encoding="ascii").split()
    return []


def _without_systemd(operation: Operation, why: str) -> OperationResult:
    """Return the result on a machine without systemd or systemctl. Without systemd no unit can run."""
    if operation.action == "stop" and not BOOTED.is_dir():
        return OperationResult(OcfCode.OK)
    reason = f"{unit_name(operation.agent.type)} cannot run: {why}"
    return OperationResult(OcfCode.NOT_INSTALLED, ExecStatus.NOT_INSTALLED, reason)


def _last_line(ended: Ended) -> str:
    lines = without_warnings(ended.stderr.decode("utf-8", "replace")).strip().splitlines()
    return lines[0] if lines else f"systemctl ended with {ended.code}"
