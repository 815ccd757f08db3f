"""Checks whether one interface leads to its network: by its carrier, and by its witnesses
(`messaging.links.witnesses`).

`messaging.links.witness_probe` asks that about the whole node, before a split is decided. This module asks it for the
services on one network, again and again. Its calls block, so they belong in a thread.

A machine is a gateway while a route names it. If there is no gateway, or none answers, the other members and the
neighbours show whether the cable works.

A switch with ARP inspection disables a port that sends too many questions. So the probe asks one machine at a time,
and begins with the one that has answered last.

The first question of a check is no broadcast. On a backup that still runs keepalived, the interface of a virtual
hardware address would answer a broadcast, too. The switches would then send the master's traffic to the backup.
"""

import contextlib
import select
import socket
import time
from collections.abc import Collection, Sequence
from enum import Enum, auto
from typing import Final, NamedTuple

from agents.common.net.local_addresses import SIOCGIFFLAGS, ask_interface
from messaging.links import arp, witnesses
from messaging.links.witness_probe import kernel_tables
from messaging.links.witnesses import Tables, Witness

SPACING_S: Final = 0.25
"""Least time between two questions."""
LAST_WAIT_S: Final = 0.15
"""Time for the answer to the last question. So a check of the gateways ends before the next one is due."""
GATEWAY_CHECKS: Final = 4
"""So many checks of a silence ask only the gateways, because further questions would delay the services' move."""
CHOOSE_EVERY: Final = 10
"""The witnesses are chosen again at every so many checks, and after each silence."""
_ETHERNET: Final = 1
_IFF_RUNNING, _IFF_NOARP = 0x40, 0x80
_SIOCGIFHWADDR: Final = 0x8927


class Reach(Enum):
    """What the carrier and the gateways show."""

    ANSWERED = auto()
    LINKED = auto()
    """The interface has a carrier. No witness speaks against it."""
    DOWN = auto()
    GATEWAY_LOST = auto()
    """A gateway has answered before, and none does now."""
    NOBODY = auto()
    """Those who should answer do not, but they may be off."""


class Check(NamedTuple):
    """`neighbours`: whether a neighbour or a member has answered. None: that is not known."""

    reach: Reach
    neighbours: bool | None = None


class Clock:
    """The time of a probe. Tests replace it."""

    def now_s(self) -> float:
        return time.monotonic()

    def wait(self, sockets: select.poll, limit_s: float) -> None:
        """Return when one of the sockets has a packet, or after the limit."""
        sockets.poll(limit_s * 1000)


def interface_for(tables: Tables, address: str, named: str) -> str:
    """Return the interface that has or would get an address; "" if there is none. `named`: the configured one."""
    if not named:
        return witnesses.interface_of(tables, address)
    with contextlib.suppress(OSError, ValueError):
        socket.if_nametoindex(named)
        return "" if named == "lo" else named
    return ""


class InterfaceProbe:
    def __init__(self, interface: str, clock: Clock | None = None) -> None:
        self._interface = interface
        self._clock = clock or Clock()
        self._gateways: list[Witness] = []
        self._members: list[Witness] = []
        self._neighbours: list[Witness] = []
        self._have_answered: set[str] = set()
        self._last_answer = ""
        self._checks_left = self._silences = 0
        self._next_question_s = 0.0

    def ask(self, members: Collection[str], resources: Collection[str]) -> Check:
        """Check the interface once. `members` and `resources` are addresses, as in `witnesses.choose`."""
        if not is_running(self._interface):
            self._checks_left = self._silences = 0
            return Check(Reach.DOWN)
        if not self._checks_left:
            self._choose(members, resources)
        self._checks_left -= 1
        try:
            return self._ask_gateways() if self._gateways else self._ask_without_gateway()
        except OSError:  # Packet sockets are not permitted, or the interface has just gone.
            return Check(Reach.LINKED)

    def _ask_gateways(self) -> Check:
        if self._is_answered(self._gateways):
            self._have_answered.add(self._last_answer)
            self._silences = 0
            return Check(Reach.ANSWERED)
        self._checks_left, self._silences = 0, self._silences + 1
        reach = Reach.GATEWAY_LOST if self._have_answered else Reach.NOBODY
        return Check(reach, self._ask_neighbours() if self._silences > GATEWAY_CHECKS else None)

    def _ask_without_gateway(self) -> Check:
        neighbours = self._ask_neighbours()
        return Check(Reach.NOBODY if neighbours is False else Reach.LINKED, neighbours)

    def _ask_neighbours(self) -> bool | None:
        """Return whether somebody answers. Neighbours may be off, so their silence counts only beside a member's."""
        if self._is_answered([*self._members, *self._neighbours]):
            return True
        self._checks_left = 0 if self._members or self._neighbours else self._checks_left
        return False if self._members else None

    def _choose(self, members: Collection[str], resources: Collection[str]) -> None:
        self._checks_left = CHOOSE_EVERY
        if not _has_neighbours(self._interface):
            return
        interface, tables = self._interface, kernel_tables()
        self._gateways = witnesses.gateways_on(tables, interface, {*members, *resources})
        self._have_answered &= {each.address for each in self._gateways}
        self._neighbours = witnesses.neighbours_on(tables, interface, {*members, *resources})
        near = (each for each in sorted(members) if witnesses.interface_of(tables, each) == interface)
        self._members = [Witness(each, interface) for each in near if not _is_own(each)][: witnesses.MAX_WITNESSES]

    def _is_answered(self, asked: Sequence[Witness]) -> bool:
        """Ask in turn, until somebody answers. An answer waits in its socket, however busy this machine is."""
        wanted = {each.address for each in asked}
        with contextlib.ExitStack() as stack:
            versions = {each.version for each in asked}
            askers = {
                each: stack.enter_context(contextlib.closing(arp.opened(self._interface, each, unicast_first=True)))
                for each in versions
            }
            sockets = select.poll()
            for asker in askers.values():
                sockets.register(asker, select.POLLIN)
            turns = witnesses.take_turns(asked, self._last_answer)
            for number, witness in enumerate(turns, 1):
                self._clock.wait(select.poll(), max(0.0, self._next_question_s - self._clock.now_s()))
                askers[witness.version].ask(witness.address)
                asked_s = self._clock.now_s()
                self._next_question_s = asked_s + SPACING_S
                until_s = asked_s + (SPACING_S if number < len(turns) else LAST_WAIT_S)
                if found := self._collect(sockets, askers.values(), wanted, until_s):
                    self._last_answer = min(found)
                    return True
        return False

    def _collect(
        self, sockets: select.poll, askers: Collection[arp.Asker], wanted: set[str], until_s: float
    ) -> set[str]:
        """Wait for an answer. The sockets also get the other machines' questions."""
        while True:
            left_s = max(0.0, until_s - self._clock.now_s())
            self._clock.wait(sockets, left_s)
            found = wanted.intersection(who for asker in askers for who in asker.answers())
            if found or not left_s:
                return found


def is_running(interface: str) -> bool:
    """Return whether an interface is up and has a carrier."""
    return bool(ask_interface(interface, SIOCGIFFLAGS) & _IFF_RUNNING)


def _has_neighbours(interface: str) -> bool:
    """Return False for a tunnel and the like, where nobody answers such questions."""
    is_ethernet = ask_interface(interface, _SIOCGIFHWADDR) == _ETHERNET
    return is_ethernet and not ask_interface(interface, SIOCGIFFLAGS) & _IFF_NOARP


def _is_own(address: str) -> bool:
    """Return whether this machine has an address. The kernel then also chooses it as the sender."""
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    with contextlib.suppress(OSError), socket.socket(family, socket.SOCK_DGRAM) as probe:
        probe.connect((address, 9))
        return bool(probe.getsockname()[0] == address)
    return False
