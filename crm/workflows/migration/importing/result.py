"""The result of an import, and functions that write its statements."""

import ipaddress
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from enum import Enum, auto
from typing import Any, Final

from crm.admin.editing.grammar.words import attribute, is_id
from crm.workflows.migration.keepalived.folder import ChangeOver

MAX_ID: Final = 60


SLOW: Final = {
    "ocf:heartbeat:Filesystem": (60, 60),
    "ocf:heartbeat:LVM": (30, 30),
    "ocf:heartbeat:LVM-activate": (90, 90),
    "ocf:heartbeat:VirtualDomain": (90, 90),
    "ocf:heartbeat:apache": (40, 60),
    "ocf:heartbeat:ethmonitor": (60, 20),
    "ocf:heartbeat:exportfs": (40, 120),
    "ocf:heartbeat:mysql": (120, 120),
    "ocf:heartbeat:named": (60, 60),
    "ocf:heartbeat:nfsserver": (40, 20),
    "ocf:heartbeat:SAPDatabase": (1800, 1800),
    "ocf:heartbeat:SAPInstance": (180, 240),
    "ocf:heartbeat:oracle": (120, 120),
    "ocf:heartbeat:oralsnr": (120, 120),
    "ocf:heartbeat:pgsql": (120, 120),
    "ocf:heartbeat:tomcat": (60, 120),
}
"""Timeouts in seconds for start and stop, from the metadata of agents for which the default of 20 is too short."""


class NotUnderstoodError(Exception):
    """Raised when a file cannot be understood. The text has its name, the line, and the expected content."""


@dataclass(frozen=True, slots=True)
class Source:
    """A file's name and text. Lines end with `\\n`."""

    name: str
    text: str

    def at(self, line: int) -> Place:
        """Return the place of a line, counted from 1."""
        return Place(self.name, line)


@dataclass(frozen=True, slots=True)
class Place:
    """A line of a user's file. Line 0 means the whole file."""

    file: str
    line: int = 0

    def __str__(self) -> str:
        return f"{self.file}, line {self.line}" if self.line else self.file


class Input(Enum):
    CIB = auto()
    ADDRESSES = auto()


@dataclass(frozen=True, slots=True)
class Note:
    """A message about a setting without a counterpart, or one to check.

    `needed` is False if the user has nothing to do. `unread`: a part of the input is missing in the result.
    `wants`: a further input that would settle it.
    """

    place: Place
    text: str
    needed: bool = True
    unread: bool = False
    wants: Input | None = None

    def __str__(self) -> str:
        return f"{self.place}: {self.text}"


@dataclass(frozen=True, slots=True)
class FoundNode:
    """A node from the files.

    `id` is 0 if the file has none. `old_id` is the id in the files, if Vigil needs another one.
    """

    name: str
    addresses: tuple[str, ...] = ()
    votes: int = 1
    id: int = 0
    place: Place | None = None
    old_id: int = 0


@dataclass(frozen=True, slots=True)
class ImportResult:
    """Result of an import: what the files contain, as settings of Vigil.

    `settings`: sections of vigil.toml with their keys, except for the nodes. `statements`: in the configure language,
    in order. `places`: the origin of each value, by SECTION.KEY of vigil.toml and by the id of each object of the
    configure language.
    """

    name: str = ""
    nodes: tuple[FoundNode, ...] = ()
    settings: Mapping[str, Mapping[str, Any]] = frozendict()
    links: tuple[Mapping[str, Any], ...] = ()
    statements: tuple[str, ...] = ()
    notes: tuple[Note, ...] = ()
    places: Mapping[str, Place] = frozendict()
    change_over: ChangeOver | None = None


class Names:
    """Creates valid and unique ids."""

    def __init__(self) -> None:
        self._used: set[str] = set()

    def new(self, wanted: str) -> str:
        base = re.sub(r"[^\w.-]+", "-", wanted, flags=re.ASCII).strip("-.")[:MAX_ID] or "r"
        if not is_id(base):
            base = f"r-{base}"
        name, number = base, 1
        while name in self._used:
            number += 1
            name = f"{base}-{number}"
        self._used.add(name)
        return name


def is_address(text: str) -> bool:
    """Return whether a text is an IP address."""
    try:
        ipaddress.ip_address(text)
    except ValueError:
        return False
    return True


def words(text: str) -> frozenset[str]:
    """Return the words of a paragraph as a set."""
    return frozenset(text.split())


def pairs(values: Mapping[str, str]) -> str:
    return " ".join(attribute(name, value) for name, value in values.items() if value != "")


def primitive(
    name: str,
    agent: str,
    parameters: Mapping[str, str],
    meta: Mapping[str, str] | None = None,
    operations: Iterable[str] = (),
) -> str:
    """Return the statement of a resource, with one section per line."""
    lines = [f"primitive {name} {agent}"]
    if pairs(parameters):
        lines.append(f"params {pairs(parameters)}")
    if meta:
        lines.append(f"meta {pairs(meta)}")
    times = zip(("start", "stop"), SLOW.get(agent, (20, 20)), strict=True)
    lines += [f"op {action} timeout={seconds}s" for action, seconds in times if seconds > 20]
    lines += [f"op {operation}" for operation in operations]
    return " \\\n    ".join(lines)


def address_agent(parameters: Mapping[str, str]) -> str:
    """Return the agent for an address of Heartbeat or rgmanager.

    IPaddr2 calls a missing `nic` a wrong configuration. So the fault of one node would ban the address from all.
    """
    return "ocf:vigil:IPaddr" if parameters.get("nic") else "ocf:heartbeat:IPaddr2"


def link_monitor(name: str, interface: str, interval_s: int) -> str:
    """Return the statement of a resource that keeps the state of an interface's link in the node attribute `name`."""
    values = {
        "interface": interface,
        "name": name,
        "link_status_only": "true",
        "repeat_count": "1",
        "repeat_interval": "1",
    }
    return primitive(
        name, "ocf:heartbeat:ethmonitor", values, operations=(f"monitor interval={interval_s}s timeout=60s",)
    )
