"""The process that connects a `Router` with its sockets, the kernel's addresses and the node attribute.

It never waits for the cluster, so its advertisements go on while the daemons are busy. SIGTERM ends it without a
resignation, because the addresses stay when VRRP is switched off.
"""

import json
import select
import socket
import subprocess
import sys
import time
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final, NoReturn

from agents.common.linux import presence
from agents.common.net import garp, local_addresses
from agents.common.net.local_addresses import Address, plain
from agents.network.vrrp import handover
from agents.network.vrrp.packet import Rejected
from agents.network.vrrp.router import Advertise, Effect, Facts, Router, State
from agents.network.vrrp.settings import Instance, Track, weight_of
from agents.network.vrrp.wire import Wire
from agents.sdk.agent import cluster_tool

LOOK_MS: Final = 50
"""Time between two looks at the results of checks."""
SURVEY_MS: Final = 1000
"""Time between two searches for keepalived, signs of life, and attempts to set the same attribute."""
MAX_COMPLAINTS: Final = 100
MAX_PACKETS: Final = 64
"""Packets that are read from a socket before the timers get their turn."""
_LINKS_AND_ADDRESSES: Final = 0x1 | 0x10 | 0x100
"""Groups of rtnetlink(7)."""


@dataclass(frozen=True, slots=True)
class Plan:
    """`addresses`: all that move, advertised or not. `sign`: a file that stands for them if there are none.

    `alive`: the file that gets the monotonic time in seconds, once the cluster has the attribute.
    """

    instances: tuple[Instance, ...]
    addresses: frozenset[Address]
    sign: Path | None
    tracks: tuple[Track, ...]
    attribute: str
    run_dir: Path
    alive: Path


class Speaker:
    def __init__(self, plan: Plan) -> None:
        self._plan = plan
        self._router = Router(plan.instances)
        self._attribute = _Attribute(plan.attribute)
        self._wires: dict[Instance, Wire] = {}
        self._held: dict[Address, int] = {}
        self._keepalived: list[int] = []
        self._survey_ms = self._announce_ms = 0
        self._complaints: set[str] = set()

    def run(self) -> NoReturn:
        kernel = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_NONBLOCK, socket.NETLINK_ROUTE)
        kernel.bind((0, _LINKS_AND_ADDRESSES))
        while True:
            self._look(_now_ms())
            due_ms = self._router.due_ms
            wait_ms = LOOK_MS if due_ms is None else min(LOOK_MS, max(0, due_ms - _now_ms()))
            sockets: list[socket.socket | Wire] = [*self._wires.values(), kernel]
            for ready in select.select(sockets, [], [], wait_ms / 1000)[0]:
                if isinstance(ready, Wire):
                    self._receive(ready)
                    continue
                with suppress(OSError):
                    while kernel.recv(1):
                        pass
                self._read_kernel()
                break  # Sockets may have been replaced.

    def _look(self, now_ms: int) -> None:
        plan = self._plan
        if now_ms >= self._survey_ms:
            self._survey(now_ms)
        self._keepalived = local_addresses.keepalived(self._keepalived)
        known: dict[str, str] = {}
        with suppress(OSError, ValueError):
            known = json.loads((plan.run_dir / "attributes.json").read_bytes())
        has_any = presence.exists(plan.sign) if plan.sign else bool(self._held)
        # A node that boots waits for its checks. One that has the addresses keeps them meanwhile.
        checked = has_any or all(each.attribute in known for each in plan.tracks)
        facts = Facts(
            has_any=has_any,
            has_all=has_any and len(self._held) == len(plan.addresses),
            weight=weight_of(plan.tracks, known) if checked and len(self._wires) == len(plan.instances) else None,
            keepalived=bool(self._keepalived),
            leaving=handover.is_leaving(plan.run_dir),
        )
        self._perform(self._router.on_facts(facts, now_ms))
        self._attribute.keep(self._router.state, known.get(plan.attribute), has_any, now_ms)

    def _read_kernel(self) -> None:
        present = local_addresses.addresses()
        self._held = local_addresses.held(self._plan.addresses, present)
        for instance in self._plan.instances:
            try:
                self._connect(instance, present)
            except PermissionError:
                raise
            except OSError as error:
                self._disconnect(instance)
                self._complain(f"router {instance.id} cannot use {instance.nic}: {error}")

    def _survey(self, now_ms: int) -> None:
        self._read_kernel()
        self._keepalived = local_addresses.keepalived()
        if self._attribute.was_set:
            self._survey_ms = now_ms + SURVEY_MS
            with suppress(OSError):
                new = self._plan.alive.with_suffix(".new")
                new.write_text(str(now_ms // 1000), encoding="ascii")
                new.replace(self._plan.alive)

    def _connect(self, instance: Instance, present: list[tuple[int, Address]]) -> None:
        """Open the socket, or replace it if the interface was created again or has another address."""
        index = socket.if_nametoindex(instance.nic) if instance.nic else 0
        own = [each for at, each in present if at == index and each.version == instance.to[0].version]
        moving = set(map(plain, self._plan.addresses))
        own.sort(key=lambda each: (each in moving, each.is_link_local != (each.version == 6)))
        source, wire = instance.source or next(iter(own), None), self._wires.get(instance)
        if source is None:
            raise OSError("it has no address")
        if wire is None or (wire.index, wire.source) != (index, source):
            self._disconnect(instance)
            self._wires[instance] = Wire(instance, index, source)

    def _disconnect(self, instance: Instance) -> None:
        if wire := self._wires.pop(instance, None):
            wire.close()

    def _receive(self, wire: Wire) -> None:
        for _ in range(MAX_PACKETS):
            try:
                if advert := wire.receive():
                    self._perform(self._router.on_advert(wire.instance, advert, wire.source, _now_ms()))
            except Rejected as why:
                self._complain(f"router {wire.instance.id} ignores an advertisement: {why}")
            except OSError:
                return

    def _perform(self, effects: list[Effect]) -> None:
        for effect in effects:
            if not isinstance(effect, Advertise):
                self._announce()
            elif wire := self._wires.get(effect.instance):
                for target in effect.instance.to:
                    try:
                        wire.send(effect.priority, target)
                    except OSError as error:
                        self._complain(f"router {effect.instance.id} cannot send to {target}: {error}")

    def _announce(self) -> None:
        if _now_ms() < self._announce_ms:
            return
        self._announce_ms = _now_ms() + LOOK_MS
        groups: dict[tuple[int, int], list[str]] = {}
        for address, index in self._held.items():
            groups.setdefault((index, address.version), []).append(str(plain(address)))
        for (index, version), addresses in groups.items():
            send = garp.announce_ipv4 if version == 4 else garp.announce_ipv6
            with suppress(OSError):
                send(socket.if_indextoname(index), ",".join(addresses))

    def _complain(self, text: str) -> None:
        """Log each text once, so that packets cannot fill the disk."""
        if text not in self._complaints and len(self._complaints) < MAX_COMPLAINTS:
            self._complaints.add(text)
            with suppress(OSError):
                sys.stderr.write(f"{text}\n")


class _Attribute:
    """Keeps a node attribute up to date, with one command at a time."""

    def __init__(self, name: str) -> None:
        self.was_set = False
        self._name = name
        self._command: subprocess.Popen[bytes] | None = None
        self._sent = ""
        self._again_ms = self._same_ms = 0

    def keep(self, wanted: str, known: str | None, has_any: bool, now_ms: int) -> None:
        # Each change interrupts the cluster's transition. Those that only report a move wait until it has ended.
        reports = (self._sent, wanted) == (State.READY, State.MASTER) or (self._sent == State.LEAVING and not has_any)
        if not reports:
            self._same_ms = now_ms
        elif now_ms < self._same_ms + SURVEY_MS:
            return
        if self._command is not None:
            if self._command.poll() is None:
                return
            self.was_set |= self._command.returncode == 0
            self._command = None
        if wanted != self._sent or ((wanted != known or not self.was_set) and now_ms >= self._again_ms):
            self._sent, self._again_ms = wanted, now_ms + SURVEY_MS
            words = [cluster_tool("attrd_updater"), "-n", self._name, "-U", wanted]
            self._command = subprocess.Popen(words, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)


def _now_ms() -> int:
    return time.monotonic_ns() // 1_000_000
