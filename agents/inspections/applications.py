"""The lasting conditions of units and addresses."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from functools import cache
from typing import Final

from agents.application import address as addresses
from agents.application import sockets, units
from agents.application.facts import Unit
from agents.conditions.check import Check, Result, stamps
from agents.conditions.obstacle import Obstacle, Unmet
from agents.preparation.machine import has_systemd

_UNIT_FILES: Final = "/etc/systemd/system"
_OF_ALL_UNITS: Final = ("/etc/passwd", "/etc/group", "/run/systemd/generator", _UNIT_FILES)
"""systemd makes the folder of its generators anew at each reload."""


@cache
def _listeners() -> list[sockets.Listener]:
    return sockets.listeners() if shutil.which("ss") else []


def unit(check: Check) -> Result:
    if not has_systemd():  # The agent's probe reports that.
        return Result()
    found = units.inspect(check.given["unit"])
    watched = (f"{_UNIT_FILES}/{each}" for each in (found.name, f"{found.name}.d", "multi-user.target.wants"))
    parts = {"the list of its parts": " ".join(sorted(found.parts)) or "none"} if found.wrapper else {}
    optional = {path: "it" if digest else "none" for path, digest in found.files.items() if path in found.optional}
    return Result(
        (*found.obstacles, *_arrangements(check, found), *_of_parts(check, found), *_taken_ports(check, found)),
        shared=parts | optional,
        files={path: digest for path, digest in found.files.items() if digest or path not in optional},
        listens=found.listens if found.running else (),
        folders=found.folders,
        stamps=stamps(*_OF_ALL_UNITS, *watched, *found.files, *found.programs, *found.folders),
    )


def _arrangements(check: Check, found: Unit) -> Iterator[Obstacle]:
    if found.enabled and not check.given["cloned"]:
        cause = f"systemd starts {found.name} at boot, so it can run on two nodes"
        yield Obstacle(Unmet.STARTS_ITSELF, cause, "disable it", f"systemctl disable {found.name}")
    if found.overridden:
        cause = f"a drop-in of {found.name} outranks the cluster's, and sets {', '.join(found.overridden)}"
        yield Obstacle(Unmet.OVERRIDDEN, cause, "give it an earlier name", f"systemctl cat {found.name}")
    for action, needed_s, effect in (("start", found.start_s, "fails"), ("stop", found.stop_s, "gets the node fenced")):
        if 0 < (limit_s := check.given["timeouts_s"].get(action, 0)) < needed_s:
            cause = f"systemd gives {found.name} {needed_s} s to {action}, but a {action} of over {limit_s} s {effect}"
            yield Obstacle(
                Unmet.TIMEOUT_SHORT, cause, "to raise the cluster's timeout", f"crm protect {found.name}", item=action
            )


def _of_parts(check: Check, found: Unit) -> Iterator[Obstacle]:
    for part in found.dead_parts:
        yield Obstacle(Unmet.PART_DOWN, f"its part {part} does not run", "see", f"systemctl status {part}", item=part)
    if check.given["cloned"]:
        return
    for part in found.loose_parts if found.running else ():
        cause = f"{part} does not stop with {found.name}, so it can run on two nodes"
        yield Obstacle(Unmet.PART_STAYS, cause, f"give it PartOf={found.name}", f"systemctl edit {part}", item=part)
    for part in found.enabled_parts:
        cause = f"systemd starts its part {part} at boot, so it can run on two nodes"
        yield Obstacle(Unmet.STARTS_ITSELF, cause, "disable it", f"systemctl disable {part}", item=part)


def _taken_ports(check: Check, found: Unit) -> Iterator[Obstacle]:
    for host, port in () if found.running else check.given["listens"]:
        if any(each.port == port and (each.host == host or "" in (each.host, host)) for each in _listeners()):
            cause = f"another program has the port {port}, which {found.name} needs"
            yield Obstacle(Unmet.PORT_TAKEN, cause, "to find it", f"ss -ltnp sport = {port}", item=str(port))


def address(check: Check) -> Result:
    given, obstacles = check.given, list[Obstacle]()
    nic = given["nic"]
    if given["by_network"]:
        found = addresses.inspect(given["ip"], ask_network=False)
        nic, obstacles = found.nic, list(found.obstacles)
    obstacles += addresses.of_interface(nic) if nic else ()
    own = (each for each in (_listeners() if given["active"] else ()) if _belongs(check, each))
    return Result(obstacles, listens=sorted({(each.host, each.port) for each in own}))


def _belongs(check: Check, listener: sockets.Listener) -> bool:
    """Return whether a socket is one of the service behind an address. Daemons inherit their agent's environment."""
    marks = {f"OCF_RESOURCE_INSTANCE={each}" for each in check.given["servers"]}
    return any(marks.intersection(each.split("\0")) for each in listener.read("environ")) or any(
        each.strip() in check.given["programs"] for each in listener.read("comm")
    )
