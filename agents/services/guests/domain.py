"""Finds the state of a virtual machine without libvirtd, which may be stopped or hang while its machines run.

QEMU's process decides whether the machine exists. The details come from the file in which libvirtd keeps them for its
own restart. If that file says nothing known, the machine counts as running.
"""

import os
import signal
import socket
from contextlib import suppress
from enum import Enum, auto
from pathlib import Path
from typing import Final
from xml.etree import ElementTree

from agents.common.process.waiting import poll
from agents.services.guests.programs import ANSWER_S

RUN: Final = Path("/run/libvirt/qemu")
LOOK_S: Final = 0.2
_FOR_A_JOB: Final = frozenset(("migration", "post-copy", "save", "dump", "snapshot", "from snapshot", "starting up"))
"""libvirt's reasons for a pause (virDomainPausedReason) that ends with its job."""


class Phase(Enum):
    OFF = auto()
    ARRIVING = auto()
    """A migration fills its memory. It has not run here, and writes nothing."""
    RUNNING = auto()
    """A pause for a snapshot or a migration counts as running."""
    SUSPENDED = auto()
    NO_DISK = auto()
    CRASHED = auto()
    HUNG = auto()
    """Its watchdog has paused it."""
    STALLED = auto()
    """It is paused for another reason, and nothing is going to resume it."""
    TORN = auto()
    """A migration by post-copy has failed. Each of two hosts has a part of its memory."""
    LEFT = auto()
    """It is paused after a migration whose end libvirt does not know. It may run on the target."""

    @property
    def can_shut_down(self) -> bool:
        return self in (Phase.RUNNING, Phase.SUSPENDED, Phase.STALLED)


def phase_in(status: ElementTree.Element) -> Phase:
    """Return the phase of a machine whose process exists."""
    state, why = status.get("state"), status.get("reason")
    job = next((each.get("async") for each in status.iterfind("job")), "none")
    if state == "crashed" or (state, why) == ("paused", "panicked"):
        return Phase.CRASHED
    if why == "post-copy failed":
        return Phase.TORN
    if state != "paused":
        return Phase.RUNNING
    if job == "migration in" and why in ("migration", "starting up"):
        return Phase.ARRIVING
    if job == "none" and why == "migration":
        return Phase.LEFT
    if why == "shutdown" or (job != "none" and why in _FOR_A_JOB):
        return Phase.RUNNING
    return {"ioerror": Phase.NO_DISK, "user": Phase.SUSPENDED, "watchdog": Phase.HUNG}.get(why or "", Phase.STALLED)


class Domain:
    def __init__(self, name: str) -> None:
        self.name = name

    def pid(self) -> int:
        """Return the id of QEMU's process, or 0."""
        try:
            candidates = [(RUN / f"{self.name}.pid").read_text(encoding="ascii").strip()]
        except FileNotFoundError:
            candidates = [each.name for each in Path("/proc").glob("[0-9]*") if _read(each / "comm")[:4] == b"qemu"]
        mark = f"\0guest={self.name},".encode()
        return next((int(each) for each in candidates if mark in _read(Path("/proc", each, "cmdline"))), 0)

    def phase(self) -> Phase:
        for _ in poll(ANSWER_S, LOOK_S):  # At the beginning and the end of a process, the file lags behind.
            if (status := self._status()).get("state") not in (None, "shutoff") or not self.pid():
                break
        return phase_in(status) if self.pid() else Phase.OFF

    def press_power_button(self) -> None:
        """Ask the guest to shut down, by QEMU's own socket. That is free only while libvirtd is down."""
        for monitor in self._status().iterfind("monitor"):
            with suppress(OSError), socket.socket(socket.AF_UNIX) as connection:
                connection.settimeout(ANSWER_S)
                connection.connect(monitor.get("path", ""))
                # libvirt lets QEMU pause after a shutdown, and ends it itself.
                connection.sendall(
                    b'{"execute":"qmp_capabilities"}{"execute":"set-action","arguments":{"shutdown":"poweroff"}}'
                    b'{"execute":"system_powerdown","id":"pressed"}'
                )
                with connection.makefile("rb") as answers:
                    any(b"pressed" in line for line in answers)

    def kill(self) -> None:
        with suppress(ProcessLookupError):
            if pid := self.pid():
                os.kill(pid, signal.SIGKILL)

    def _status(self) -> ElementTree.Element:
        try:
            return ElementTree.parse(RUN / f"{self.name}.xml").getroot()
        except OSError, ElementTree.ParseError:
            return ElementTree.Element("domstatus")


def _read(path: Path) -> bytes:
    try:
        return path.read_bytes()
    except FileNotFoundError, ProcessLookupError:
        return b""
