"""Finds out whether a systemd unit can run on this machine, and what else starts it."""

import grp
import hashlib
import json
import math
import os
import pwd
import re
import shutil
import stat
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Final

from agents.checks.check import SCRIPTS
from agents.checks.problem import HostProblem, Unmet, missing
from agents.common.foreign_text import command_line
from agents.common.linux import presence
from agents.common.process import programs
from agents.runner.host import StepError, has_systemd, run
from agents.runner.systemd import guard
from agents.runner.systemd import parts as unit_parts
from agents.runner.systemd import triggers as enabling
from agents.runner.systemd.parts import commands, is_interpreter
from agents.runner.systemd.shutdown_order import outlives_daemon
from agents.runner.systemd.triggers import WANTS
from agents.runner.systemd.units import DROP_INS, is_idle, is_started, overridden
from agents.runner.systemd.watch import awaits_restart, rests
from agents.runner.unit_properties import show
from agents.services.units import containers, sockets
from agents.services.units.facts import ENDLESS_S, UNFINISHED, Unit

Properties = Mapping[str, str]
_SECONDS: Final = {"us": 1e-6, "ms": 1e-3, "s": 1, "min": 60, "h": 3600, "d": 86_400, "w": 604_800}
_SCRIPT: Final = re.compile(rf"[\w./+-]+({'|'.join(map(re.escape, SCRIPTS))})")
_FIRST_WORD: Final = re.compile(r"(?:\S*/env )?(?:\S*/)?(?:php|python|ruby|perl)[\d.]* ([\w./][\w./+-]*)(?: |$)")
"""These interpreters take their first argument as a file, also without an ending, as in `php artisan`."""
_INLINE: Final = re.compile(r"-[a-z]{0,3}c|-m|-e|--eval|--command")
"""After these options, an interpreter gets code or a module."""
_EXECUTED: Final = ("ExecStartPre", "ExecStart", "ExecStartPost", "ExecStop")
_MADE_AT_START: Final = ("StateDirectory", "RuntimeDirectory", "CacheDirectory", "LogsDirectory")


def is_running(unit: Properties) -> bool:
    return unit.get("ActiveState") not in ("inactive", "failed")


def is_enabled(unit: Properties) -> bool:
    if unit.get("SourcePath", "").startswith("/etc/init.d/"):
        return "multi-user.target" in unit.get("WantedBy", "").split()
    return enabling.is_enabled(unit)


def inspect(name: str) -> Unit:
    return with_family(name)[0]


def with_family(name: str) -> tuple[Unit, list[Properties]]:
    """Inspect a unit. Also return its properties and those of its parts, if it is loaded."""
    if not has_systemd():
        return Unit(name, obstacles=[HostProblem(Unmet.SOFTWARE_MISSING, "systemd does not run on it")]), []
    unit = show(name)
    if (state := unit.get("LoadState")) != "loaded":
        return Unit(name, running=is_running(unit), obstacles=[_not_loaded(name, state)]), []
    triggers = {each: show(each) for each in unit.get("TriggeredBy", "").split()}
    of_cluster = (*DROP_INS, WANTS, guard.START, guard.PREPARING)
    drop_ins = [each for each in unit.get("DropInPaths", "").split() if Path(each).name not in of_cluster]
    start_s, stop_s = limits_s(unit)
    shown = unit_parts.gathered(name, unit, show)
    parts, bound = unit_parts.serving(name, shown), unit_parts.stopped_with(name, shown)
    settled = unit.get("ActiveState") == "active" and not unit.get("Job")
    of_parts = [found for each in parts for found in _missing(each, shown[each])]
    family = [shown[each] for each in (name, *parts)]
    guessed = [path for each in family for path, is_sure in _scripts(each) if not is_sure]
    needed = (path for each in family for path in (*_needed_files(each), *_settings(each)))
    inspected = Unit(
        name=unit["Id"],
        obstacles=tuple(dict.fromkeys((*obstacles(name, unit), *of_parts))),
        running=is_running(unit) or is_idle(name, shown),
        enabled=is_enabled(unit),
        start_s=start_s,
        stop_s=stop_s + sum(limits_s(shown[each])[1] for each in parts if each in bound),
        triggers=sorted(name for name, each in triggers.items() if is_running(each) or is_enabled(each)),
        wanted_by=_wanted_by(unit),
        definition=" ".join(map(_digest, (unit.get("FragmentPath", ""), *drop_ins))),
        files={path: _digest(path) for path in (*needed, *guessed)},
        programs=[program for each in family for program, _, _ in commands(each, *_EXECUTED)],
        optional=[path for each in family for path in _environment_files(each, optional="yes")],
        folders=_folders(unit),
        listens=sorted({place for each in family for place in _listens(each)}),
        wrapper=unit_parts.is_wrapper(unit),
        parts=parts,
        loose_parts=[each for each in parts if not (each in bound or is_started(each) or outlives_daemon(each))],
        dead_parts=unit_parts.dead(name, shown) if settled else (),
        enabled_parts=[each for each in parts if "multi-user.target" in unit_parts.named(shown[each], "WantedBy")],
        overridden=overridden(name, unit) if unit.get("NeedDaemonReload") != "yes" else (),
        guessed=[path for path in guessed if not presence.exists(Path(path))],
    )
    return containers.added_to(inspected, family), family


def limits_s(unit: Properties) -> tuple[int, int]:
    """Return the longest start and stop that systemd permits.

    `TimeoutStopSec=` applies anew to each stop command, and to the wait after SIGTERM (systemd.service(5)). The limit
    of the start is likewise renewed for each command.
    """

    def limit(name: str, *keys: str) -> int:
        text = unit.get(name) or unit.get("TimeoutUSec", "90s")
        seconds = sum(
            float(number) * _SECONDS.get(word, ENDLESS_S) for number, word in re.findall(r"([\d.]+)([a-z]+)", text)
        )
        return math.ceil(seconds) * (1 + len(commands(unit, *keys))) or ENDLESS_S

    return limit("TimeoutStartUSec", "ExecStartPre", "ExecStartPost"), limit(
        "TimeoutStopUSec", "ExecStop", "ExecStopPost"
    )


def _not_loaded(name: str, state: str | None) -> HostProblem:
    if state == "not-found":
        return HostProblem(Unmet.SOFTWARE_MISSING, f"{name} is not installed")
    if state == "masked":
        return HostProblem(
            Unmet.UNIT_UNUSABLE, f"{name} is masked", "see", command_line(("systemctl", "unmask", name)), item="masked"
        )
    return HostProblem(Unmet.UNIT_UNUSABLE, f"{name} has an error", "see", command_line(("systemctl", "status", name)))


def obstacles(name: str, unit: Properties) -> Iterator[HostProblem]:
    """Yield what keeps a loaded unit from being a resource here."""
    if unit.get("Type") == "oneshot" and unit.get("RemainAfterExit") != "yes":
        remedy = "protect its timer, or set RemainAfterExit=yes and give a --check"
        yield HostProblem(Unmet.UNIT_UNUSABLE, f"{name} ends after its work (Type=oneshot)", remedy, item="Type")
    if unit.get("Transient") == "yes":
        cause = f"{name} is transient, so it is gone after a stop"
        yield HostProblem(Unmet.UNIT_UNUSABLE, cause, "write a unit file", item="Transient")
    if unit.get("RefuseManualStart") == "yes":
        cause = f"{name} has RefuseManualStart=yes, so the cluster cannot start it"
        yield HostProblem(Unmet.UNIT_UNUSABLE, cause, item="RefuseManualStart")
    if awaits_restart(unit) and not rests(unit):
        cause = f"{name} has failed, and systemd is restarting it"
        yield HostProblem(Unmet.NOT_NOW, cause, "repair or stop it", command_line(("systemctl", "status", unit["Id"])))
    if guard.PREPARING in unit.get("DropInPaths", ""):
        cause, again = f"the installation of {name} has not ended", command_line(("crm", "protect", name))
        yield HostProblem(Unmet.SOFTWARE_MISSING, cause, "to finish it", again, item=UNFINISHED)
    yield from _missing(name, unit)


def _missing(name: str, unit: Properties) -> Iterator[HostProblem]:
    if unit.get("DynamicUser") != "yes":
        yield from _missing_accounts(name, unit)
    for other in unit.get("Requires", "").split():
        if other.endswith((".service", ".socket")) and show(other).get("LoadState") != "loaded":
            yield HostProblem(
                Unmet.SOFTWARE_MISSING, f"{name} requires {other}, which is missing or masked", item=other
            )
    # With these settings, the unit sees other files than this process.
    if not any(map(unit.get, ("RootDirectory", "RootImage", "BindPaths", "BindReadOnlyPaths"))):
        yield from _missing_paths(name, unit)


def _missing_accounts(name: str, unit: Properties) -> Iterator[HostProblem]:
    groups = f"{unit.get('Group', '')} {unit.get('SupplementaryGroups', '')}"
    for kind, names, find in (("user", unit.get("User", ""), pwd.getpwnam), ("group", groups, grp.getgrnam)):
        for account in (each for each in names.split() if not each.isdecimal()):
            try:
                find(account)
            except KeyError:
                cause = f"{name} needs the {kind} {account}, which does not exist"
                yield HostProblem(Unmet.ACCOUNT_MISSING, cause, item=f"{kind}:{account}")


def _missing_paths(name: str, unit: Properties) -> Iterator[HostProblem]:
    for program, _, optional in commands(unit, *_EXECUTED):
        if optional == "yes" or shutil.which(program, path=unit.get("ExecSearchPath") or None):
            continue
        if presence.exists(Path(program)):
            cause = f"{name} needs the program {program}, which is not executable"
            yield HostProblem(Unmet.PATH_UNUSABLE, cause, path=program)
        else:
            yield missing(name, "program", program)
    folder = unit.get("WorkingDirectory", "")
    made = tuple(f"/{each}" for key in _MADE_AT_START for each in unit.get(key, "").split())
    if folder.startswith("/") and not presence.is_dir(Path(folder)) and not folder.endswith(made):
        yield missing(name, "folder", folder)
    yield from (missing(name, "file", path) for path in _needed_files(unit) if not presence.exists(Path(path)))
    for path in (each for each, is_sure in _scripts(unit) if is_sure and _is_closed_to(unit, each)):
        cause = f"{name} needs the file {path}, which its user {unit['User']} cannot read"
        yield HostProblem(Unmet.PATH_UNUSABLE, cause, "to see the rights", command_line(("namei", "-l", path)), path)


def _is_closed_to(unit: Properties, path: str) -> bool:
    """Return whether a unit's user surely cannot read a file. The kernel decides, because it knows the ACLs."""
    # With these, the start changes owners, or the program has more rights than its user.
    special = any(map(unit.get, ("AmbientCapabilities", "ExecStartPre", *_MADE_AT_START)))
    if special or not unit.get("User") or re.search("privileged|no-setuid", unit.get("ExecStartEx", "")):
        return False
    with suppress(KeyError, OSError):
        file, user = Path(path).resolve(), pwd.getpwnam(unit["User"])
        if file.stat().st_mode & stat.S_IROTH and all(each.stat().st_mode & stat.S_IXOTH for each in file.parents):
            return False
        named = [grp.getgrnam(each).gr_gid for each in unit_parts.named(unit, "Group", "SupplementaryGroups")]
        groups = [*os.getgrouplist(user.pw_name, user.pw_gid), *named]
        ended = programs.run(("test", "-r", path), user=user.pw_uid, group=user.pw_gid, extra_groups=groups)
        return ended.returncode == 1
    return False


def _needed_files(unit: Properties) -> Iterator[str]:
    """Yield the environment files, and the script that an interpreter runs."""
    yield from _environment_files(unit, optional="no")
    yield from (path for path, is_sure in _scripts(unit) if is_sure)


def _environment_files(unit: Properties, *, optional: str) -> list[str]:
    return re.findall(rf"^(/[^*?\n]*) \(ignore_errors={optional}\)$", unit.get("EnvironmentFiles", ""), re.MULTILINE)


def _scripts(unit: Properties) -> Iterator[tuple[str, bool]]:
    """Yield the script that an interpreter runs, and whether that is more than a guess.

    systemctl shows a command line without its quotes. So a word may be a part of a path, or of a line for a shell.
    """
    folder = unit.get("WorkingDirectory", "").lstrip("!") or "/"
    for program, line, _ in commands(unit, "ExecStart"):
        words = line.split()[1:]
        first = _FIRST_WORD.match(line)
        script = first[1] if first else next(filter(_SCRIPT.fullmatch, words), "")
        if not (script and is_interpreter(program) and Path(folder, script).is_absolute()):
            continue
        before, after = words[: (place := words.index(script))], words[place + 1 :]
        if any(_INLINE.fullmatch(each) for each in before):
            continue
        spans = ((begin, end) for begin in range(place + 1) for end in range(place + 1, len(words) + 1))
        joined = (os.path.join(folder, " ".join(words[begin:end])) for begin, end in spans)
        if whole := next(filter(os.path.isfile, (os.path.join(folder, script), *joined)), ""):
            yield os.path.normpath(whole), True
            continue
        may_continue = not script.endswith(SCRIPTS) and any(re.match(r"[^-/].*[/.]", each) for each in after)
        is_plain = script[0] == "/" or all(each[0] == "-" or is_interpreter(each) for each in before)
        yield str(Path(folder, script)), is_plain and not may_continue


def _settings(unit: Properties) -> list[str]:
    texts = (unit.get(name, "") for name in ("ExecStart", "Environment", "EnvironmentFiles"))
    return re.findall(r"(?<![\w/])/etc/[\w./@+-]+", " ".join(texts))


def _digest(path: str) -> str:
    if not presence.is_file(Path(path)):
        return ""
    with Path(path).open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()[:16]


def _wanted_by(unit: Properties) -> list[str]:
    names = {name for key in ("WantedBy", "RequiredBy", "BoundBy", "UpheldBy") for name in unit.get(key, "").split()}
    # `systemctl disable` removes the links from targets.
    return sorted(name for name in names if not (is_enabled(unit) and name.endswith(".target")))


def _folders(unit: Properties) -> list[str]:
    state = (f"/var/lib/{each}" for each in unit.get("StateDirectory", "").split())
    named = (each for key in ("ReadWritePaths", "RequiresMountsFor") for each in unit.get(key, "").split())
    paths = {each.lstrip("-+!") for each in (unit.get("WorkingDirectory", ""), *state, *named)}
    return sorted(each for each in paths if each.startswith("/"))


def with_udp(unit: Unit) -> Unit:
    """Add the UDP sockets. `inspect` leaves them out, because that costs another program."""
    return replace(unit, udp=udp_of(map(show, (unit.name, *unit.parts) if unit.running else ())))


def runs_of(timer: str) -> tuple[int, ...]:
    """Return the last and the next run of a timer in seconds since 1970; nothing if this systemd prints no JSON."""
    try:
        (row,) = json.loads(run("systemctl", "list-timers", "--all", "--output=json", "--", timer))
        return tuple(int(row[each] or 0) // 1_000_000 for each in ("last", "next"))
    except StepError, ValueError, KeyError, TypeError:
        return ()


def udp_of(family: Iterable[Properties]) -> list[tuple[str, int]]:
    """Return the UDP sockets of a unit and its parts, the lowest ports first."""
    return sorted({place for each in family for place in _listens(each, udp=True)}, key=lambda each: each[::-1])


def _listens(unit: Properties, *, udp: bool = False) -> Iterator[tuple[str, int]]:
    kind = "Datagram" if udp else "Stream"
    yield from map(sockets.place, re.findall(rf"^(\S+:\d+) \({kind}\)$", unit.get("Listen", ""), re.MULTILINE))
    group = unit.get("ControlGroup", "")
    for each in sockets.listeners(udp=udp) if group else ():
        if re.search(rf":{re.escape(group)}(/|\n)", "".join(each.read("cgroup"))):
            yield each.host, each.port
