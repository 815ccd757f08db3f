"""Checks whether one interface leads to its network: by its carrier, and by its witnesses
(`messaging.links.witnesses`).

`messaging.links.witness_probe` asks that about the whole node, before a split is decided. This module asks it for the
services on one network, again and again. Its calls block, so they belong in a thread.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import select
import socket
import struct
import time
from collections.abc import Collection
from enum import Enum, auto
from typing import Final

from messaging.links import arp, witnesses
from messaging.links.witness_probe import kernel_tables
from messaging.links.witnesses import Tables, Witness

REPEATS: Final = 4
WAIT_S: Final = 0.2
"""Time for the answer to each repetition of the question."""
CHOOSE_EVERY: Final = 10
"""The witnesses are chosen again at every so many checks, and after each silence."""
_ETHERNET: Final = 1
_IFF_RUNNING, _IFF_NOARP = 0x40, 0x80
_SIOCGIFFLAGS, _SIOCGIFHWADDR = 0x8913, 0x8927
_REQUEST: Final = struct.Struct("16sH22x")


class Reach(Enum):
    ANSWERED = auto()
    LINKED = auto()
    """The interface has a carrier. No witness says more."""
    DOWN = auto()
    GATEWAY_LOST = auto()
    """A gateway has answered before, and none does now."""
    NOBODY = auto()
    """Nobody answers, but all who were asked may be off."""


def interface_for(tables: Tables, address: str, named: str) -> str:
    """Return the interface that has or would get an address; "" if there is none. `named`: the configured one."""
    if not named:
        return witnesses.interface_of(tables, address)
    with contextlib.suppress(OSError, ValueError):
        socket.if_nametoindex(named)
        return "" if named == "lo" else named
    return ""


class InterfaceProbe:
    def __init__(self, interface: str) -> None:
        self._interface = interface
        self._outside: tuple[Witness, ...] = ()
        self._members: tuple[Witness, ...] = ()
        self._are_gateways = False
        self._have_answered: set[str] = set()
        self._checks_left = 0

    def ask(self, members: Collection[str], resources: Collection[str]) -> Reach:
        """Check the interface once. `members` and `resources` are addresses, as in `witnesses.choose`."""
        if not _asked(self._interface, _SIOCGIFFLAGS) & _IFF_RUNNING:
            self._checks_left = 0
            return Reach.DOWN
        if not self._checks_left:
            self._choose(members, resources)
        self._checks_left -= 1
        try:
            answers = self._answers(self._outside)
            self._have_answered |= answers
            if answers:
                return Reach.ANSWERED
            self._checks_left = 0 if self._outside else self._checks_left
            return self._after_silence()
        except OSError:  # Packet sockets are not permitted, or the interface has just gone.
            return Reach.LINKED

    def _after_silence(self) -> Reach:
        if self._are_gateways:
            is_lost = any(each.address in self._have_answered for each in self._outside)
            return Reach.GATEWAY_LOST if is_lost else Reach.NOBODY
        # The neighbours may have been switched off. Another member that answers shows that the cable works.
        return Reach.NOBODY if self._members and not self._answers(self._members) else Reach.LINKED

    def _choose(self, members: Collection[str], resources: Collection[str]) -> None:
        """Keep a gateway whose route has gone, because the kernel deletes it when the interface is set down."""
        self._checks_left = CHOOSE_EVERY
        if not _has_neighbours(self._interface):
            return
        tables = kernel_tables()
        found, are_gateways = witnesses.on_interface(tables, self._interface, {*members, *resources})
        if are_gateways or not self._are_gateways:
            self._outside, self._are_gateways = tuple(found), are_gateways
        near = (each for each in members if witnesses.interface_of(tables, each) == self._interface)
        self._members = tuple(Witness(each, self._interface) for each in near if not _is_own(each))
        self._have_answered &= {each.address for each in self._outside}

    def _answers(self, asked: Collection[Witness]) -> set[str]:
        """Ask several times, until somebody answers. An answer waits in its socket, however busy this machine is."""
        wanted = {each.address for each in asked}
        with contextlib.ExitStack() as stack:
            versions = {each.version for each in asked}
            askers = {
                each: stack.enter_context(contextlib.closing(arp.opened(self._interface, each))) for each in versions
            }
            sockets = select.poll()
            for asker in askers.values():
                sockets.register(asker, select.POLLIN)
            for _ in range(REPEATS if asked else 0):
                for witness in asked:
                    askers[witness.version].ask(witness.address)
                if found := _collect(sockets, askers.values(), wanted):
                    return found
        return set()


def _collect(sockets: select.poll, askers: Collection[arp.Asker], wanted: set[str]) -> set[str]:
    """Wait for an answer. The sockets also get the other machines' questions."""
    until_s = time.monotonic() + WAIT_S
    while True:
        left_s = max(0.0, until_s - time.monotonic())
        sockets.poll(left_s * 1000)
        found = wanted.intersection(who for asker in askers for who in asker.answers())
        if found or not left_s:
            return found


def _has_neighbours(interface: str) -> bool:
    """Return False for a tunnel and the like, where nobody answers such questions."""
    return _asked(interface, _SIOCGIFHWADDR) == _ETHERNET and not _asked(interface, _SIOCGIFFLAGS) & _IFF_NOARP


def _asked(interface: str, question: int) -> int:
    """Return the flags or the type of an interface; 0 if it is gone. /sys may show another network namespace."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as any_socket, contextlib.suppress(OSError):
        return int(_REQUEST.unpack(fcntl.ioctl(any_socket, question, _REQUEST.pack(os.fsencode(interface), 0)))[1])
    return 0


def _is_own(address: str) -> bool:
    """Return whether this machine has an address. The kernel then also chooses it as the sender."""
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    with contextlib.suppress(OSError), socket.socket(family, socket.SOCK_DGRAM) as probe:
        probe.connect((address, 9))
        return bool(probe.getsockname()[0] == address)
    return False
