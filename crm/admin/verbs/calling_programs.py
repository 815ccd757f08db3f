"""Finds programs on this machine that call the cluster's commands, and would not get Vigil's.

Theory of operation. Agents get Vigil's commands through PATH and HA_SBIN_DIR. That does not help a program that names
/usr/sbin, sets its own PATH, or is started by cron, systemd or the kernel. Such a program often ignores the failure,
and a safeguard is lost. This module reads the programs, and never runs them. It follows plain assignments of variables
and calls of other scripts. It cannot see a path that a program computes.
"""

import os
import re
import shutil
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Final

from lxml import etree

from agents.runner.paths import ENV_SBIN, PACEMAKERS_COMMANDS, SYSTEM_PATH, AgentPaths, first_existing
from agents.runner.systemd.units import unit_name
from agents.types import Standard
from crm.api.client import COMMANDS_FOLDER, socket_path
from crm.cib import connections
from crm.cib.nvpairs import PARAMETERS
from crm.cib.settings import Reader

MAX_BYTES: Final = 1 << 20
"""How much of each program is read."""
MAX_DEPTH: Final = 2
"""Number of calls from script to script that are followed."""

_MAX_VALUE: Final = 4096
"""A variable that a script appends to itself must not grow without end."""
_OF_THE_MACHINE: Final = {
    "etc/crontab": "/usr/bin:/bin",
    "etc/cron.d/*": "/usr/bin:/bin",
    "var/spool/cron/**/*": "/usr/bin:/bin",
    "etc/cron.*ly/*": SYSTEM_PATH,
    "etc/systemd/system/*.service": SYSTEM_PATH,
    "etc/systemd/system/*.service.d/*.conf": SYSTEM_PATH,
    "etc/sudoers": SYSTEM_PATH,  # SAP HANA's hooks and monitoring plugins call the commands through sudo
    "etc/sudoers.d/*": SYSTEM_PATH,
}
"""Files that start programs outside the cluster, with the PATH that these get."""
_UNITS: Final = ("/etc/systemd/system", "/run/systemd/system", "/usr/lib/systemd/system", "/lib/systemd/system")
_HELPERS: Final = {"sfex": tuple(Path("/usr", lib, "heartbeat/sfex_daemon") for lib in ("libexec", "lib", "lib64"))}
"""Compiled programs that agents start."""
_NAMES_A_PROGRAM: Final = re.compile("command|cmd|script|program|binfile|hook|^check$")
_NAMES: Final = "|".join(name for name in PACEMAKERS_COMMANDS if name not in ("iso8601", "pacemakerd"))
"""Those two are also the names of a format and of a process, and a call of them needs no cluster."""
_CALL: Final = re.compile(rf"(?<![\w./$}})])((?:/[\w.-]+)*/s?bin/)?({_NAMES})(?![\w./=-])")
# Other folders may be on a file server that does not answer.
_SCRIPT: Final = re.compile(r"(?<![\w./})])/(?:usr|etc|opt|root)/[\w./-]+")
_NO_CODE: Final = re.compile(r"(?:^|\s)#.*|^(?:Description|Documentation)=.*|^\s*(?:import|from) .*")
_ASSIGNMENT: Final = re.compile(r"""\b(\w+)=["']?([/$][^\s;"']*)""")
_VARIABLE: Final = re.compile(r"\$(?:(\w+)|\{(\w+)(?::?([-=])([^{}]*))?\})")


@dataclass(frozen=True, slots=True)
class Call:
    caller: str
    finds: str
    """The path that it calls, or `no COMMAND`."""

    @property
    def cure(self) -> str:
        if self.finds.startswith(("/usr/sbin/", "/sbin/")):
            return "Put Vigil's commands there, on each node:  vigil takeover commands"
        return "Let it use /usr/sbin, and put Vigil's commands there, on each node:  vigil takeover commands"

    def __str__(self) -> str:
        return f"{self.caller} {'calls' if self.finds.startswith('/') else 'finds'} {self.finds} and cannot reach Vigil"


def commands_folder(run_dir: str | None = None) -> Path:
    """Return the folder in which this node's daemon provides the commands."""
    return Path(socket_path(run_dir)).with_name(COMMANDS_FOLDER)


def is_vigils(program: Path) -> bool:
    """Return whether a path leads to a command of an installation of Vigil."""
    daemon = shutil.which("vigild", path=Path(os.path.realpath(program)).parent)
    return daemon is not None and not Path(daemon).is_symlink() and program.exists()  # /usr/bin has only a link


def instead_of(command: str, line: str, path: str, ours: Collection[Path]) -> str:
    """Return what a line of the shell finds in place of Vigil's command; empty if it finds Vigil's.

    `path`: the PATH that it starts with. `ours`: folders that have Vigil's commands, or will have them.
    """
    variables = {"PATH": path}
    _expand(line, variables)
    return _found(command, variables["PATH"], ours)


def of_cluster(
    cib: etree._Element, paths: AgentPaths, ours: tuple[Path, ...], only: Collection[str] | None = None
) -> Iterator[tuple[etree._Element, Call]]:
    """Yield the resources and alerts whose programs miss Vigil. Agents get the first folder of `ours`.

    `only`: check only these ids.
    """
    given = {"PATH": f"{ours[0]}:{SYSTEM_PATH}", ENV_SBIN: str(ours[0])}

    @cache
    def of_file(file: Path) -> list[Call]:
        return list(_in_file(file, {"PATH": SYSTEM_PATH} if str(file.parent) in _UNITS else given, ours))

    @cache
    def of_agent(agent: connections.Agent) -> list[Call]:
        return [call for file in _files(agent, paths) for call in of_file(file)]

    settings = Reader(cib)
    for element, agent in connections.agents(cib):
        if (only is None or element.get("id") in only) and next(element.iterancestors("bundle"), None) is None:
            calls = list(of_agent(agent))
            for name, value in (pair for each in settings.inherited(element, PARAMETERS) for pair in each.pairs):
                if _NAMES_A_PROGRAM.search(name):
                    calls += _in_text(f"parameter {name}", value, given, ours)
                    if value.startswith("/") and not _CALL.match(value):
                        calls += of_file(Path(value.split()[0]))
            yield from ((element, call) for call in _one_each(calls))
    for alert in cib.iterfind("configuration/alerts/alert"):
        if only is None or alert.get("id") in only:
            yield from ((alert, call) for call in _one_each(of_file(Path(alert.get("path", "")))))


def of_machine(ours: Collection[Path], root: Path = Path("/")) -> list[Call]:
    """Return the cron jobs, units and rules of sudo that miss Vigil."""
    return _one_each(
        call
        for pattern, path in _OF_THE_MACHINE.items()
        for file in sorted(root.glob(pattern))
        if not file.relative_to(root).as_posix().startswith("etc/systemd/system/pacemaker")  # It is out of use.
        for call in _in_file(file, {"PATH": path}, ours)
    )


def beginning(file: Path, length: int = MAX_BYTES) -> bytes:
    """Return the beginning of a regular file; nothing if it cannot be read."""
    try:
        if not file.is_file():
            return b""
        with file.open("rb") as opened:
            return opened.read(length)
    except OSError:
        return b""


def _one_each(calls: Iterable[Call]) -> list[Call]:
    return list({call.caller: call for call in calls}.values())


def _files(agent: connections.Agent, paths: AgentPaths) -> Iterator[Path]:
    standard, provider, name = agent
    units = tuple(Path(folder, unit_name(name)) for folder in _UNITS)
    candidates: dict[str, tuple[Path, ...]] = {
        Standard.OCF: paths.ocf_candidates(provider, name),
        Standard.STONITH: paths.fence_candidates(name),
        Standard.HEARTBEAT: (paths.heartbeat / name,),
        Standard.LSB: (paths.lsb / name,),
        Standard.SERVICE: (paths.lsb / name, *units),
        Standard.SYSTEMD: units,
    }
    return filter(None, map(first_existing, (candidates.get(standard, ()), _HELPERS.get(name, ()))))


def _in_file(file: Path, given: Mapping[str, str], ours: Collection[Path], depth: int = 0) -> Iterator[Call]:
    content = beginning(file)
    if b"\0" in content:  # In a compiled program, only whole paths mean something.
        content, depth = b"\n".join(re.findall(rb"/usr/sbin/\w+", content)), MAX_DEPTH
    return _in_text(str(file), content.decode(errors="replace"), given, ours, depth)


def _in_text(
    caller: str, text: str, given: Mapping[str, str], ours: Collection[Path], depth: int = 0
) -> Iterator[Call]:
    variables = dict(given)
    followed = {caller}
    for written in text.splitlines():
        line = _expand(_NO_CODE.sub("", written), variables)
        for folder, command in _CALL.findall(line):
            if wrong := _found(command, folder or variables["PATH"], ours):
                yield Call(caller, folder + command if folder else wrong)
        for script in _SCRIPT.findall(line) if depth < MAX_DEPTH else ():
            if script not in followed and not _CALL.match(script) and beginning(Path(script), 2) == b"#!":
                followed.add(script)
                yield from _in_file(Path(script), variables, ours, depth + 1)


def _expand(line: str, variables: dict[str, str]) -> str:
    """Return a line with the values of known variables, and note the paths that it assigns."""

    def value_of(used: re.Match[str]) -> str:
        name, default = used[1] or used[2], used[4]
        if used[3] == "=":
            variables.setdefault(name, default)
        return variables.get(name) or default or used[0]

    line = _VARIABLE.sub(value_of, line).replace('"/', "/")
    variables.update((name, value[:_MAX_VALUE]) for name, value in _ASSIGNMENT.findall(line))
    return line


def _found(command: str, path: str, ours: Collection[Path]) -> str:
    for folder in path.split(":"):
        # Before a takeover our folders do not have the commands yet.
        if os.path.realpath(folder) in map(os.path.realpath, ours):
            return ""
        if program := shutil.which(command, path=folder):
            linked = os.path.realpath(program) in (os.path.realpath(each / command) for each in ours)
            return "" if linked or is_vigils(Path(program)) else program
    return f"no {command}"
