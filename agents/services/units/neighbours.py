"""Finds the services that run beside an application, and may belong to each node, as an exporter of metrics does.

Theory of operation. A neighbour has the application's user, its name as a prefix, or a unit file of the administrator.
But it is not from its package, is not bound to it, and shares no code or settings with it. Only the proposal knows
whether it also runs on the other nodes.
"""

import os
import re
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final

from agents.checks.notes import Notes
from agents.checks.settings import Settings
from agents.common.linux import presence
from agents.runner.host import has_systemd, run
from agents.runner.systemd import parts, variables
from agents.runner.systemd.parts import Properties
from agents.runner.systemd.units import is_started
from agents.services.units import packages
from agents.services.units.settings import UnitSettings
from agents.services.units.writes.places import OF_MANY

_SHOWN: Final = "Id,User,FragmentPath,ExecStart,WorkingDirectory,StateDirectory,Environment,EnvironmentFiles"
_COMMON: Final = re.compile(r"/?|.*/s?bin|/usr/lib(exec)?|/etc(/default|/sysconfig)?")


def bound_to(application: UnitSettings) -> set[str]:
    """Return the units that surely belong to an application."""
    near = {*application.package.units, *parts.named(application.family[0], "ConsistsOf", "BoundBy")}
    near |= {unit for each in application.hosted for unit in each.units}
    return near | {f"{each}.service" for each in application.row.companions.split()}


def of(application: UnitSettings) -> dict[str, list[str]]:
    """Return each neighbour with the folders that its unit or its package names."""
    own, users = {application.unit.name, *application.unit.parts, *bound_to(application)}, application.listed("User")
    code, found = {each for unit in application.family for each in _code_of(unit)}, {}
    for unit in _running() if has_systemd() else ():
        name = unit["Id"]
        is_alike = unit.get("User") in users or re.match(rf"{re.escape(application.stem)}[-_]", name) is not None
        is_near = is_alike or unit.get("FragmentPath", "").startswith("/etc/")
        if is_near and name not in own and not is_started(name) and code.isdisjoint(_code_of(unit)):
            shipped = packages.of_unit(unit.get("FragmentPath", ""), Notes()).shipped if is_alike else ()
            # A monitor or a backup names the application's folders, too, and they must still follow.
            named = (each for each in _named_by(unit) if is_alike or not _belongs_to(application, each))
            found[name] = sorted({*_state_of(unit), *named, *shipped} - {*application.package.shipped})
    return found


def _belongs_to(application: UnitSettings, path: str) -> bool:
    """Return whether a folder has the name of an application, or one of its users other than root as the owner."""
    owners = {*application.listed("User")} - {"", "root"}
    with suppress(OSError, KeyError):
        return Path(path).name == application.stem or Path(path).owner() in owners
    return False


def _running() -> list[Properties]:
    listed = run("systemctl", "list-units", "--plain", "--no-legend", "--state=running", "--type=service")
    names = [line.split()[0] for line in listed.splitlines()]
    shown = run("systemctl", "show", f"--property={_SHOWN}", "--", *names) if names else ""
    return [each for each in map(parts.all_properties, shown.split("\n\n")) if "Id" in each]


def _code_of(unit: Properties) -> Iterator[str]:
    """Yield the programs, scripts and environment files of a unit, and the folders that are theirs alone."""
    files = []
    for program, line, _ in parts.commands(unit, "ExecStart"):
        scripts = (each for each in line.split()[1:] if each.startswith("/") and presence.is_file(Path(each)))
        files += [next(scripts, "")] if parts.is_interpreter(program) else [program]
    yield from (*filter(None, files), *variables.find_files(unit))
    folders = (unit.get("WorkingDirectory", "").lstrip("!-"), *map(os.path.dirname, files))
    yield from (each for each in folders if not (_COMMON.fullmatch(each) or OF_MANY.fullmatch(each)))


def _state_of(unit: Properties) -> list[str]:
    return [f"/var/lib/{each.partition(':')[0]}" for each in unit.get("StateDirectory", "").split()]


def _named_by(unit: Properties) -> Iterator[str]:
    mentioned = Settings()
    for text in (*(line for _, line, _ in parts.commands(unit, "ExecStart")), *variables.read([unit]).values()):
        mentioned.mention(text)
    yield from mentioned.named
