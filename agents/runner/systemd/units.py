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
after the job, `agents.runner.exit_watch` has it monitored again.

The monitor follows the unit's type. A wrapper is watched through its parts, and restarts by others are counted
(`agents.runner.systemd.watch`). A service that the cluster has started may end when it is idle, as long as its socket
listens. A worker may end after each batch, and counts as running until the next one (`agents.runner.systemd.workers`).

The containers of a unit are not its processes. `agents.runner.containers` completes the operations of such a unit.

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
waits for the stop. Another drop-in can outrank it, so each monitor reads the settings back. The file also lets a
protected unit pass its guard (`agents.runner.systemd.guard`).

Each change of the drop-in needs a `daemon-reload`, which takes longer than the rest of a recovery. So the stop of a
service that a monitor has found dead only confirms that, and leaves the drop-in for `RECOVERY_S`.

Other units can start a stopped one again. The unit would then run here and on another node. So the stop includes the
timers, sockets, paths and automounts that trigger the unit (`agents.runner.systemd.triggers`). `Upholds=` or a start
job that cancels the stop (systemd.unit(5)) can start it nevertheless. So a unit that runs or starts after its stop is
stopped once more, with a drop-in (`_KEPT_OFF`) that lets no start succeed until the cluster starts the unit. The same
drop-in permits the stop of units with `RefuseManualStop=yes`. No start job can cancel this second stop, because it is
irreversible (systemctl(1), `--job-mode=`). The cluster's start of a socket or path removes that drop-in from the unit
that it triggers. Otherwise the first client would use up its attempts (systemd.socket(5), TriggerLimitBurst=).
"""

import asyncio
import os
import re
import shutil
import time
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Final

from agents.common.linux import presence
from agents.runner.command import Command, finished
from agents.runner.diagnosis.agent_output import failed, without_warnings
from agents.runner.environment import plain_environment
from agents.runner.paths import AgentPaths
from agents.runner.process import Ended, run_process
from agents.runner.standards.lsb import unsupported
from agents.runner.systemd import journal, watch, workers
from agents.runner.systemd import parts as unit_parts
from agents.runner.systemd.parts import Shown
from agents.runner.systemd.shutdown_order import OUT_OF_TURN, outlives_daemon
from agents.runner.systemd.triggers import DISARM, STOP_MEMBERS, WANTS
from agents.runner.systemd.watch import Fault, Watch
from agents.types import ExecStatus, OcfCode, Operation, OperationResult

DROP_IN: Final = "zzz-vigil.conf"
"""The last name wins (systemd.unit(5)). `systemctl edit` writes override.conf."""
_OLD_DROP_IN: Final = "50-vigil.conf"
"""A unit that was started by Vigil 0.3 or older has this file."""
DROP_INS: Final = (DROP_IN, _OLD_DROP_IN)
_SETTINGS: Final = {"Restart": "no", "FailureAction": "none", "SuccessAction": "none", "StartLimitIntervalUSec": "0"}
"""What systemd shows while the drop-in is in force."""
_ORDER: Final = "[Unit]\nBefore=vigild.service\nStartLimitIntervalSec=0\nFailureAction=none\nSuccessAction=none\n"
_NO_RESTART: Final = "\n[Service]\nRestart=no\nRestartForceExitStatus=\n"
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
_JOURNAL_LIMIT_S: Final = {"start": 3.0, "monitor": 0.5}
"""Time for reading the journal after a failure, by action. A failed stop is reported at once."""
_JOURNAL_AGE_S: Final = 120
"""Lines that were this old at the previous monitor do not explain a failure."""
PROPERTIES: Final = (
    "LoadState,ActiveState,SubState,Result,ActiveEnterTimestampMonotonic,Job,KillMode,ControlGroup,Triggers,"
    "StateChangeTimestampMonotonic,InactiveExitTimestampMonotonic,FragmentPath,"
    + ",".join(sorted({*_STOPPED_WITH_IT, *_SETTINGS, *unit_parts.PROPERTIES, *watch.PROPERTIES}))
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
    "before-start": "show",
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
_SHOWN_TOO: Final = "shown-too"
"""Parameter of an action with the parts or sockets that are shown after the resource's unit."""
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
    rb"connection (reset|refused|closed|terminated|timed out)|(not|peer|recipient) (dis)?connected"
    rb"|to connect to (\w+ ){0,2}bus|receive a reply|broken pipe",
    re.IGNORECASE,
)
"""Errors of systemctl after it lost its connection to systemd or the message bus.

Newer versions call the bus "system scope bus". Each error contains a blank, so that no unit's name matches.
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
        self._reloading: set[asyncio.Task[None]] = set()
        self._watches: dict[str, Watch] = {}
        self._started_s: dict[str, float] = {}
        self._active_since_s: dict[str, float] = {}
        self._culprits: dict[str, str] = {}
        """The part for which the running operation of a unit has failed."""

    def _watch(self, unit: str) -> Watch:
        return self._watches.setdefault(unit, Watch(unit))

    def parts(self, name: str) -> tuple[str, ...]:
        """Return the other units whose end is a reason to monitor this one."""
        return self._watch(unit_name(name)).others

    def active_since_s(self, unit: str) -> float:
        """Return when the start of a unit began. 0: at its last monitor, it was not active, or had a job."""
        return self._active_since_s.get(unit, 0)

    def first_step(self, operation: Operation) -> Operation:
        """Return the step with which an operation begins. For most, that is the operation itself."""
        unit = unit_name(operation.agent.type)
        if operation.interval_ms:
            return replace(operation, parameters={_SHOWN_TOO: " ".join(self.parts(unit))})
        if operation.action not in ("start", "stop"):
            return operation
        self._watch(unit).reset()
        self._started_s[unit] = time.monotonic()
        if (waiting := self._recovering.pop(unit, None)) is not None:
            waiting.cancel()
        was_dead = unit in self._dead
        self._dead.discard(unit)
        if operation.action == "start" and unit.endswith((".socket", ".path")) and self.is_real():
            return replace(operation, action="before-start")
        return replace(operation, action="after-crash") if was_dead and operation.action == "stop" else operation

    async def _unguard_later(self, unit: str) -> None:
        """Remove the drop-in of a dead unit, unless the cluster starts it again soon."""
        try:
            await asyncio.sleep(RECOVERY_S)
        finally:  # The file also goes if the daemon ends first.
            removed = self._recovering.get(unit) is asyncio.current_task() and self._guard(unit, "stop")
        if removed:
            await self._reload()

    async def _reload(self) -> None:
        with suppress(OSError):
            await run_process((self._paths.systemctl, "daemon-reload"), self._base, _RELOAD_LIMIT_MS)

    async def explained(self, operation: Operation, result: OperationResult) -> OperationResult:
        """Return a result with the last lines of the journal, if it is a failure."""
        unit = unit_name(operation.agent.type)
        culprit, limit_s = self._culprits.pop(unit, unit), _JOURNAL_LIMIT_S.get(operation.action)
        if not limit_s or not failed(operation, result) or result.rc == OcfCode.NOT_INSTALLED or not self.is_real():
            return result
        recent_s = time.monotonic() - operation.interval_ms / 1000 - _JOURNAL_AGE_S
        since_s = max(self._started_s.get(unit, 0), recent_s)
        return journal.explained(result, await journal.last_lines(culprit, since_s, self._base, limit_s))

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
        if verb == "show":
            argv = (*argv, *operation.parameters.get(_SHOWN_TOO, "").split())
        elif verb == "disarm":
            argv = ("/bin/sh", "-c", DISARM, self._paths.systemctl, unit, WANTS, *others)
        elif operation.action == "stop-members":
            argv = ("/bin/sh", "-c", STOP_MEMBERS, self._paths.systemctl, unit, *others)
        elif operation.action == "stop-triggered":
            argv = (*argv, *others)
            if outlives_daemon(unit) and self.is_real():
                argv = ("/bin/sh", "-c", _STOP_OUT_OF_TURN, *argv)
        elif operation.action == "stop" and outlives_daemon(unit) and self.is_real():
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
        if not self.is_real():
            return False
        folder = BOOTED / f"{unit}.d"
        path, triggers = folder / DROP_IN, folder / WANTS
        by_cluster = _ORDER + (_NO_RESTART if unit.endswith(".service") else "")
        if action == "start":
            with suppress(OSError):
                ends = workers.planned_ends(unit, DROP_INS) if unit.endswith(".service") else ""
                by_cluster += f"{workers.FORCED}={ends}\n" if ends else ""
            with suppress(OSError):
                by_cluster = triggers.read_text(encoding="ascii") + by_cluster
        wanted = {"start": by_cluster, "stop-for-good": _KEPT_OFF}.get(action, "")
        good = {wanted} if action == "start" else {wanted, _KEPT_OFF}
        renamed = _rename_old_drop_in(unit)
        try:
            if presence.exists(path) and path.read_text(encoding="utf-8", errors="replace") in good:
                return renamed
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

    def is_real(self) -> bool:
        """Return whether systemd runs this machine, and `systemctl` is not a replacement."""
        return presence.is_dir(BOOTED) and self._paths.systemctl == AgentPaths().systemctl

    def interpret(self, operation: Operation, ended: Ended) -> OperationResult | Operation | None:
        assert ended.code is not None
        if ended.code != 0 and not presence.is_dir(BOOTED):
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
        unit = unit_name(operation.agent.type)
        watch, others = self._watch(unit), operation.parameters.get(_SHOWN_TOO, "").split()
        blocks = map(parse_properties, ended.stdout.decode("utf-8", "replace").split("\n\n"))
        shown = {name: next(blocks, {}) for name in (unit, *others)}
        if operation.action == "before-start":
            _permit_starts(shown[unit].get("Triggers", ""))
            return replace(operation, action="start")
        if _will_start(unit, shown[unit]):
            shown[unit]["ActiveState"] = "activating"
        if missing := watch.unknown(shown):
            return replace(operation, parameters={_SHOWN_TOO: " ".join((*others, *sorted(missing)))})
        own = watch.narrow(shown, {each for each in others if _drop_in(each)})
        if operation.action == "after-start":
            return self._started(unit, own, ended)
        if operation.action.startswith("after-"):
            return self._stopped(operation, own, ended)
        return self._monitored(operation, own, ended)

    def _started(self, unit: str, shown: Shown, ended: Ended) -> OperationResult | None:
        """Judge a unit whose start job has succeeded. Return None if it is too early."""
        code = OcfCode.OK if is_idle(unit, shown) else state_of(shown[unit])
        if code is None and not watch.awaits_restart(shown[unit]):
            return None
        if code not in (None, OcfCode.OK):
            return _ended_after_start(shown[unit], ended)
        # A part that systemd restarts again and again never gets older.
        young = (each for each in shown.values() if _is_young(each, ended) and each.get("NRestarts", "0") == "0")
        if any(young):
            return None
        fault = self._watch(unit).after_start(shown, time.monotonic())
        return self._failed(unit, fault, ended) if fault else finished(ended, OcfCode.OK)

    def _monitored(self, operation: Operation, shown: Shown, ended: Ended) -> OperationResult | None:
        unit = unit_name(operation.agent.type)
        properties = shown[unit]
        code = OcfCode.OK if is_idle(unit, shown) or watch.rests(properties) else state_of(properties)
        is_settled = properties.get("ActiveState") == "active" and not properties.get("Job")
        self._active_since_s[unit] = is_settled * int(properties.get("InactiveExitTimestampMonotonic") or 0) / 1e6
        if code is OcfCode.NOT_INSTALLED:
            return finished(ended, code, ExecStatus.NOT_INSTALLED, "the unit is not installed")
        if not operation.interval_ms:
            self._watch(unit).accept(shown, time.monotonic())
            return None if code is None else finished(ended, code, reason=_failure(properties))
        if code is not None and code is not OcfCode.OK:
            if code is OcfCode.NOT_RUNNING and unit.endswith(".service") and self.is_real():
                self._dead.add(unit)
            return finished(ended, code, reason=_failure(properties))
        if fault := self._watch(unit).judge(shown, time.monotonic()):
            return self._failed(unit, fault, ended)
        has_job = properties.get("Job") and _age_s(properties, "StateChangeTimestampMonotonic") < JOB_LIMIT_S
        self._read_back(unit, properties)
        return finished(ended, OcfCode.OK) if code is not None or has_job else None

    def _failed(self, unit: str, fault: Fault, ended: Ended) -> OperationResult:
        self._culprits[unit] = fault.unit
        return finished(ended, OcfCode.UNKNOWN_ERROR, reason=fault.reason)

    def _read_back(self, unit: str, properties: Mapping[str, str]) -> None:
        """Put the drop-in of an earlier version in force, if another one outranks it. The unit runs on."""
        if overridden(unit, properties) and _rename_old_drop_in(unit):
            task = asyncio.create_task(self._reload())  # It may take longer than the monitor's timeout.
            self._reloading.add(task)
            task.add_done_callback(self._reloading.discard)

    def _stopped(self, operation: Operation, shown: Shown, ended: Ended) -> OperationResult | Operation | None:
        unit = unit_name(operation.agent.type)
        properties = shown[unit]
        code = state_of(properties)
        if operation.action == "after-crash":
            if code is not OcfCode.NOT_RUNNING or any(map(properties.get, _STOPPED_WITH_IT)) or _survivors(properties):
                return replace(operation, action="stop")
            self._recovering[unit] = asyncio.create_task(self._unguard_later(unit))
            return finished(ended, OcfCode.OK)
        if operation.action == "after-stop" and self.is_real():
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
        once = operation.action != "after-stop-for-good"
        if once and (code is OcfCode.OK or properties.get("ActiveState") == "activating"):
            return replace(operation, action="stop-for-good")
        # systemctl waits only for the wrapper's own job. Parts with `Before=` begin their stop after it.
        parts = [shown[each] for each in unit_parts.stopped_with(unit, shown) if not outlives_daemon(each)]
        if code is None or any(each.get("Job") or each.get("ActiveState") == "deactivating" for each in parts):
            return None
        return _after_stop(properties, parts, code, ended)


def _will_start(unit: str, properties: Mapping[str, str]) -> bool:
    """Return whether an inactive unit has a start job that can succeed."""
    if state_of(properties) is not OcfCode.NOT_RUNNING or not properties.get("Job"):
        return False
    return _drop_in(unit) != _KEPT_OFF


def _permit_starts(units: str) -> None:
    for unit in units.split():
        if _drop_in(unit) == _KEPT_OFF:
            with suppress(OSError):
                (BOOTED / f"{unit}.d" / DROP_IN).unlink()


def _drop_in(unit: str) -> str:
    """Return the text of the cluster's drop-in; "" if the unit has none."""
    for name in DROP_INS:
        with suppress(OSError):
            return (BOOTED / f"{unit}.d" / name).read_text(encoding="utf-8", errors="replace")
    return ""


def _rename_old_drop_in(unit: str) -> bool:
    with suppress(OSError):
        (BOOTED / f"{unit}.d" / _OLD_DROP_IN).rename(BOOTED / f"{unit}.d" / DROP_IN)
        return True
    return False


def is_started(unit: str) -> bool:
    """Return whether the cluster has started or adopted a unit, and has not stopped it since."""
    return _drop_in(unit) not in ("", _KEPT_OFF)


def forget_start(unit: str) -> bool:
    """Remove the drop-in of a start from a unit that somebody else has stopped. Return whether it had one."""
    if not is_started(unit):
        return False
    for name in DROP_INS:
        with suppress(OSError):
            (BOOTED / f"{unit}.d" / name).unlink()
    return True


def overridden(unit: str, properties: Mapping[str, str]) -> list[str]:
    """Return the settings that are in force although the cluster's drop-in says otherwise."""
    wrong = [f"{key}={properties[key]}" for key, value in _SETTINGS.items() if properties.get(key, value) != value]
    return wrong if wrong and is_started(unit) else []


def is_idle(unit: str, shown: Shown) -> bool:
    """Return whether a service of the cluster has ended, and its socket starts it again for the next client."""
    listens = any(shown.get(each, {}).get("ActiveState") == "active" for each in unit_parts.sockets(shown[unit]))
    if not listens or not unit_parts.has_exited_well(shown[unit]) or not is_started(unit):
        return False
    # Docker has a socket, too, but is never meant to end. systemd shows only the `Restart=` of our drop-in.
    with suppress(OSError):
        return not re.search(rb"(?m)^\s*Restart\s*=\s*always", Path(shown[unit].get("FragmentPath", "")).read_bytes())
    return True


def _not_managed(units: str) -> str:
    """Return the units that are no resources themselves. The cluster takes care of the others."""
    return " ".join(unit for unit in units.split() if not _drop_in(unit))


def _age_s(properties: Mapping[str, str], timestamp: str) -> float:
    """Return the seconds since a timestamp of a unit. Without it, they are infinite."""
    since = properties.get(timestamp, "")
    return time.monotonic() - int(since) / 1e6 if since.isdecimal() else float("inf")


def _is_young(properties: Mapping[str, str], shown_by: Ended) -> bool:
    """Return whether a unit is active, but its program may still refuse its configuration.

    The age at the question counts. On a busy machine, the program can end before systemctl has delivered the answer.
    """
    early = properties.get("Type") in _ACTIVE_TOO_EARLY and state_of(properties) is OcfCode.OK
    return early and 0 <= _age_s(properties, "ActiveEnterTimestampMonotonic") < _SETTLED_S + shown_by.run_ms / 1000


def _ended_after_start(properties: Mapping[str, str], ended: Ended) -> OperationResult:
    """Return the result for a unit that does not run, although its start job has succeeded."""
    kind = properties.get("Type", "")
    done = (
        kind == "oneshot" and properties.get("RemainAfterExit") == "no" and properties.get("ActiveState") == "inactive"
    )
    if done:  # Such a unit becomes inactive as soon as it has done its work.
        return finished(ended, OcfCode.OK)
    # systemd forgets an inactive unit at once, so the two reasons cannot be distinguished.
    skipped = "the unit does not run: a Condition...= of it is not met, or its program ended at once"
    return finished(ended, OcfCode.UNKNOWN_ERROR, reason=_failure(properties) or skipped)


def _after_stop(
    properties: Mapping[str, str], parts: list[Mapping[str, str]], code: OcfCode, ended: Ended
) -> OperationResult:
    """Return the result for a unit whose last stop job has ended."""
    if code is OcfCode.OK:
        by = f": see {properties['TriggeredBy']}" if properties.get("TriggeredBy") else ""
        reason = f"the unit runs after two stops: systemd refuses them, or something starts it again{by}"
        return finished(ended, OcfCode.UNKNOWN_ERROR, reason=reason)
    left = [pid for each in (properties, *parts) for pid in _survivors(each)]
    reason = f"process {', '.join(left)} of the unit still runs: systemd gave up stopping it" if left else ""
    return finished(ended, OcfCode.UNKNOWN_ERROR if left else OcfCode.OK, reason=reason)


def _failure(properties: Mapping[str, str]) -> str:
    """Return how a unit failed; "" if it did not."""
    has_failed = properties.get("ActiveState") == "failed"
    result = properties.get("Result", "unknown")
    meaning = " (it took longer than its unit file allows)" if result == "timeout" else ""
    return f"the unit failed: {result}{meaning}" if has_failed else ""


def _survivors(properties: Mapping[str, str]) -> list[str]:
    """Return the ids of processes that should have ended with their unit."""
    group = properties.get("ControlGroup", "").strip("/")
    if properties.get("ActiveState") != "failed" or not group or properties.get("KillMode") not in _KILLS_ALL:
        return []
    top = next((folder / group for folder in _CGROUPS if presence.is_dir(folder / group)), None)
    found = []
    for folder, _, _ in os.walk(top) if top else ():  # With `Delegate=`, they are in groups below the unit's.
        with suppress(OSError):
            found += Path(folder, "cgroup.procs").read_text(encoding="ascii").split()
    return found


def _without_systemd(operation: Operation, why: str) -> OperationResult:
    """Return the result on a machine without systemd or systemctl. Without systemd no unit can run."""
    if operation.action == "stop" and not presence.is_dir(BOOTED):
        return OperationResult(OcfCode.OK)
    reason = f"{unit_name(operation.agent.type)} cannot run: {why}"
    return OperationResult(OcfCode.NOT_INSTALLED, ExecStatus.NOT_INSTALLED, reason)


def _last_line(ended: Ended) -> str:
    lines = without_warnings(ended.stderr.decode("utf-8", "replace")).strip().splitlines()
    return lines[0] if lines else f"systemctl ended with {ended.code}"
