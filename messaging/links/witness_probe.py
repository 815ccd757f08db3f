"""Checks whether this node still has its network. It does so by asking machines outside the cluster, the *witnesses*.

`messaging.links.witnesses` chooses them, and `messaging.links.arp` sends the questions.

It asks them from time to time, to know whether any of them answers. If a node may be lost, `look` asks them at once.
The sockets exist only while it asks. At other times this process receives none of the segment's traffic. Each question
is a broadcast, so it asks one witness at a time, and only one in each round of a lasting silence.

A firewall on this node lets ARP through, even if it drops all that clients send. So the witness that has answered also
gets a ping. `messaging.links.deafness` judges the answers, and a deaf node counts as cut off.

If there are no witnesses, it checks whether the links to the clients are up. Uncertain results are valid for `HOLD_S`:
no carrier without any witness, or no answer from machines that are not gateways.

While the witnesses answer, they are chosen again regularly. If none answers, the previous ones stay in use for a while,
because a cut cable may have removed the addresses and routes from which they were found. But a gateway is forgotten if
only its route has gone.
"""

import asyncio
import contextlib
import logging
import os
import socket
import time
from collections.abc import Callable, Collection, Sequence
from pathlib import Path
from typing import Any

from agents.common.net.echo import Echo
from messaging.config import HOSTS, MessagingConfig
from messaging.links import arp, witnesses
from messaging.links.deafness import Contact, Deafness
from messaging.links.witnesses import Outlook, Tables, Witness
from messaging.quorum.network_state import Finding, look_ms

REST_S = 10.0
DARK_REST_S = 1.0
HOLD_S = 10.0
"""Seconds for which an uncertain result is valid. Fencing takes less time. So a node that was not fenced by then may
assume that there is no other half.
"""

DEAF_DEADTIMES = 2
"""A node may turn deaf a deadtime before the split, and the other half needs another one for its tie-breaker. So
lost pings count by themselves for so many deadtimes longer than `HOLD_S`.
"""

QUIET_S = 60.0
"""A node pings nobody for so long after its start, unless a resource has an address. A cluster that is being set up
has no clients yet, and a ping would enter its witness into the kernel's table of neighbours.
"""

PING_SHARE = 0.75
"""Time for the answer to a ping, as a share of that for the witnesses. Both together stay below the limit of a look."""

FORGET_S = 600.0
"""Seconds without any answer after which the witnesses are chosen again, because the network may have changed."""

MAX_TABLE_BYTES = 1 << 18
"""Part of a kernel's table that is read: about 2,000 routes.

The heartbeats wait meanwhile, and a router with BGP has a million routes.
"""

_ECHO_NUMBER = -1  # `messaging.links.mtu` counts upwards from 0.
log = logging.getLogger("messaging")


class WitnessProbe:
    """Checks whether this node still has its network, by asking the witnesses.

    `on_word` gets the result after each check that `look` began, and whenever the result changes.
    """

    def __init__(self, config: MessagingConfig, on_word: Callable[[Finding], None]) -> None:
        self._on_word = on_word
        self._own: list[str] = []
        self._members: list[str] = []
        self._resources: frozenset[str] = frozenset()
        self._outlook = Outlook()
        self._answers: frozenset[str] = frozenset()
        self._last_answer = ""
        self._dark_rounds = 0
        self._deafness = Deafness(HOLD_S)
        self._ports: dict[str, int] = {}
        """The addresses of the other members, each with the port of its streams."""
        self._quiet_until_s = time.monotonic() + QUIET_S
        self._has_clients = asyncio.Event()
        """Ends the rest when the first address is known."""
        self._word = Finding.UNKNOWN
        self._bright_s = 0.0
        """Last time at which the network was not known to be down."""
        self._task: asyncio.Task[None] | None = None
        self._permitted = True
        self.relist(config)

    def relist(self, config: MessagingConfig) -> None:
        """Use other nodes, addresses or timers from now on."""
        self._look_s = look_ms(config.timers.deadtime_ms) / 1000
        self._deafness.grace_s = HOLD_S + DEAF_DEADTIMES * config.timers.deadtime_ms / 1000
        self._own = [end.host for end in config.node(config.node_id).endpoints]
        self._members = [end.host for node in config.nodes for end in node.endpoints]
        others = (end for node in config.nodes if node.node_id != config.node_id for end in node.endpoints)
        self._ports = {HOSTS.get(end.host, end.host): end.port for end in others}

    def serve(self, addresses: Collection[str]) -> None:
        """Store the addresses of the cluster's resources, which decide which networks count."""
        if addresses and not self._resources:
            self._has_clients.set()
        self._resources = frozenset(addresses)

    def start(self) -> None:
        self._begin(urgent=False)

    def look(self) -> None:
        """Ask the witnesses now. The result of a check that is already running would be too old."""
        self._begin(urgent=True)

    def close(self) -> None:
        if self._task is not None:
            self._task.cancel()

    def status(self) -> dict[str, Any]:
        return {
            "found": self._word.value,
            "witnesses": {
                f"{each.address} on {each.interface}": each.address in self._answers for each in self._outlook.witnesses
            },
        }

    def _begin(self, *, urgent: bool) -> None:
        self.close()
        self._task = asyncio.get_running_loop().create_task(self._run(urgent=urgent))

    async def _run(self, *, urgent: bool) -> None:
        loop = asyncio.get_running_loop()
        while True:
            self._choose(in_the_dark=self._word is Finding.BLIND and loop.time() - self._bright_s <= FORGET_S)
            self._answers = await self._round(self._turns(urgent=urgent), self._outlook.witnesses)
            self._last_answer = min(self._answers, default=self._last_answer)
            word = self._judge(urgent=urgent)
            if word is not Finding.BLIND:
                self._bright_s = loop.time()
                word = Finding.BLIND if self._answers and await self._is_deaf(urgent=urgent) else word
            elif not self._outlook.certain and loop.time() - self._bright_s > HOLD_S:
                word = Finding.UNKNOWN
            if urgent or word is not self._word:
                self._word, urgent = word, False
                self._on_word(word)
            await _is_set_within(self._has_clients, REST_S if word in (Finding.SEES, Finding.LINKED) else DARK_REST_S)
            self._has_clients.clear()

    async def _is_deaf(self, *, urgent: bool) -> bool:
        """Ping the witness that has just answered. Only a regular check waits for one that may never answer pings."""
        witness = next(each for each in self._outlook.witnesses if each.address in self._answers)
        deafness, now_s = self._deafness, time.monotonic()
        may_learn = not urgent and (bool(self._resources) or now_s >= self._quiet_until_s)
        is_asked = deafness.expects_answer(witness.address) or may_learn
        if is_asked and await _answers_ping(witness, PING_SHARE * self._look_s):
            deafness.on_answer(witness.address)
        elif deafness.on_silence(witness.address, now_s):
            log.warning("%s answers ARP, but no ping any more: does a firewall drop all input here?", witness.address)
        elif not urgent and deafness.needs_contact(now_s):
            contact = await self._contact_members(witness.interface)
            if deafness.on_contact(contact):
                log.warning("another member answers ARP and nothing else, so this node's firewall keeps it out")
        return deafness.is_deaf

    async def _contact_members(self, interface: str) -> Contact:
        """Ask the machines of the other members, on the witness's interface if they have addresses there."""
        try:
            members = witnesses.members_near(kernel_tables(), self._ports, interface)
        except ValueError:  # `_choose` reports that.
            members = []
        if not members:
            return Contact.UNKNOWN
        alive = await self._round(witnesses.take_turns(members, ""), members)
        for each in (each for each in members if each.address in alive):
            if await _answers_ping(each, self._look_s):
                return Contact.IP
            if await _accepts_connection(each.address, self._ports[each.address], DARK_REST_S):
                return Contact.IP
        return Contact.ONLY_ARP if alive else Contact.NONE

    def _judge(self, *, urgent: bool) -> Finding:
        """Return what the last check shows: answers or silence of the witnesses, else the carrier of the links."""
        outlook, before = self._outlook, self._word
        if self._answers:
            return Finding.SEES
        answered_before = before is Finding.BLIND or (urgent and before is Finding.SEES)
        if outlook.witnesses and self._permitted and (outlook.certain or answered_before):
            return Finding.BLIND
        if not outlook.interfaces:
            return Finding.UNKNOWN
        return Finding.LINKED if any(map(has_carrier, outlook.interfaces)) else Finding.BLIND

    def _choose(self, *, in_the_dark: bool) -> None:
        """Choose witnesses from the kernel's current tables. Keep the earlier ones if the tables offer none."""
        try:
            tables = kernel_tables()
        except ValueError as error:
            log.warning("the kernel's routes cannot be read: %s", error)
            return
        found = witnesses.choose(tables, own=self._own, members=self._members, resources=self._resources)
        if in_the_dark and not self._has_only_other_routes(found):
            return
        if found.interfaces and found != self._outlook:
            names = ", ".join(each.address for each in found.witnesses) or "nobody to ask"
            log.info("whether this node has its network: %s, on %s", names, ", ".join(found.interfaces))
            self._outlook = found

    def _has_only_other_routes(self, found: Outlook) -> bool:
        """Return whether the interfaces of the gateways still have their addresses and their carrier."""
        before = self._outlook
        return before.certain and found.interfaces == before.interfaces and all(map(has_carrier, found.interfaces))

    def _turns(self, *, urgent: bool) -> list[Witness]:
        """Return whom to ask in this round, one after the other."""
        turns = witnesses.take_turns(self._outlook.witnesses if self._permitted else (), self._last_answer)
        is_dark = not urgent and not self._answers and self._word in (Finding.BLIND, Finding.UNKNOWN)
        self._dark_rounds = self._dark_rounds + 1 if is_dark else 0
        return [turns[self._dark_rounds % len(turns)]] if turns and self._dark_rounds > 1 else turns

    async def _round(self, turns: Sequence[Witness], wanted: Collection[Witness]) -> frozenset[str]:
        """Ask until one of the `wanted` machines answers. Return the addresses that have answered."""
        loop = asyncio.get_running_loop()
        heard = asyncio.Event()
        answers: set[str] = set()
        known = {each.address for each in wanted}

        def read(asker: arp.Asker) -> None:
            answers.update(known.intersection(asker.answers()))
            if answers:
                heard.set()

        with contextlib.ExitStack() as stack:
            askers: dict[tuple[str, int], arp.Asker] = {}
            for way in {(each.interface, each.version) for each in turns}:
                with contextlib.suppress(OSError):  # a missing interface counts as no answer
                    askers[way] = asker = self._open(*way)
                    stack.callback(asker.close)
                    loop.add_reader(asker.fileno(), read, asker)
                    stack.callback(loop.remove_reader, asker.fileno())
            for witness in turns:
                if (witness.interface, witness.version) in askers:
                    askers[witness.interface, witness.version].ask(witness.address)
                if await _is_set_within(heard, self._look_s / len(turns)):
                    break
        return frozenset(answers)

    def _open(self, interface: str, version: int) -> arp.Asker:
        try:
            return arp.opened(interface, version)
        except PermissionError:
            self._permitted = False
            log.warning("this node cannot ask whether it has its network: packet sockets are not permitted here")
            raise


async def _accepts_connection(address: str, port: int, limit_s: float) -> bool:
    """Return whether a TCP port answers. A refusal does not count, because this node's firewall may have sent it."""
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    with contextlib.suppress(OSError), socket.socket(family) as knocker:  # also a timeout
        knocker.setblocking(False)
        async with asyncio.timeout(limit_s):
            await asyncio.get_running_loop().sock_connect(knocker, (address, port))
        return True
    return False


async def _answers_ping(witness: Witness, limit_s: float) -> bool:
    """Return whether a ping gets through this node's firewall in both directions. False if it may send none."""
    loop, heard = asyncio.get_running_loop(), asyncio.Event()

    def read(echo: Echo) -> None:
        if any(sender.partition("%")[0] == witness.address for _, sender in echo.replies()):
            heard.set()

    with contextlib.suppress(OSError), contextlib.ExitStack() as stack:
        echo = Echo(socket.AF_INET6 if witness.version == 6 else socket.AF_INET, _ECHO_NUMBER)
        stack.enter_context(echo.socket).setsockopt(
            socket.SOL_SOCKET, socket.SO_BINDTODEVICE, os.fsencode(witness.interface)
        )
        loop.add_reader(echo.socket, read, echo)
        stack.callback(loop.remove_reader, echo.socket)
        for sequence in range(witnesses.LEAST_QUESTIONS):
            echo.request(witness.address, sequence)
            if await _is_set_within(heard, limit_s / witnesses.LEAST_QUESTIONS):
                break
        read(echo)  # On a busy machine the time may end while the answer waits.
    return heard.is_set()


async def _is_set_within(event: asyncio.Event, limit_s: float) -> bool:
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(limit_s):
            await event.wait()
    return event.is_set()


def kernel_tables() -> Tables:
    """Return the kernel's present tables. Raise ValueError if one has an unknown form."""
    return Tables(
        [
            *witnesses.read_routes(kernel_text("/proc/net/route")),
            *witnesses.read_routes_v6(kernel_text("/proc/net/ipv6_route")),
        ],
        witnesses.read_neighbours(kernel_text("/proc/net/arp")),
        witnesses.read_addresses(kernel_text("/proc/net/if_inet6")),
    )


def has_carrier(interface: str) -> bool:
    """Return whether the other end of the cable is plugged in. False if the interface is down or gone."""
    return kernel_text(f"/sys/class/net/{interface}/carrier").strip() == "1"


def kernel_text(path: str) -> str:
    """Return the first lines of a kernel file, up to `MAX_TABLE_BYTES`; empty if the file does not exist."""
    try:
        with Path(path).open(encoding="utf-8", errors="surrogateescape") as file:  # as names of interfaces in Python
            return "".join(file.readlines(MAX_TABLE_BYTES))
    except OSError:
        return ""
