"""Measures how long each fault costs an address, with the same files under keepalived and under Vigil.

Both systems begin each fault together, so they meet the same load of the host.

A gap is the number of requests that `Client` misses, times their interval, for the worse of the first and the last
address. A boot and a failed check count from the event until all addresses are on the right node, because the service
is useless for all that time. A check fails half an interval after a run, so that chance favours neither system.
"""

import os
import random
import statistics
import sys
import tempfile
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from pathlib import Path

from beside_keepalived.client import INTERVAL_S, LIMIT_S, Client
from beside_keepalived.comparison import KEEPALIVED, VIGIL, install
from beside_keepalived.room import SITE, Room, host
from beside_keepalived.scenarios import Scenario, block
from crm.shell.lab import cpu_load

FIRST_HOST, MAX_ADDRESSES = 10, 240
PRIORITIES = {"n1": 150, "n2": 100}
POWER_CUT_LIMIT = 0.9
LIMITS_UNDER_LOAD = {"power cut": 0.6, "boot alone": 1.0}
FAULTS = {
    "boot alone": ("boot n1", ""),
    "power cut": ("cut n1", "boot n1"),
    "pulled cable": ("pull n1 eth0", "plug n1 eth0"),
    "pulled cable of a tracked link": ("pull n1 eth1", "plug n1 eth1"),
    "failed check": ("fail n1 web", "heal n1 web"),
    "clean stop": ("stop n1", "boot n1"),
}
"""The step, and its repair."""
USUAL_FAULTS = ("power cut", "failed check")


def _files(addresses: list[str]) -> dict[str, str]:
    return {
        node: block("global_defs", f"router_id {node}")
        + block("vrrp_script web", f'script "{SITE}/check web"', "interval 1")
        + block(
            "vrrp_instance A",
            f"interface eth0\nvirtual_router_id 1\npriority {priority}\nadvert_int 1",
            block("virtual_ipaddress", *(f"{each}/24" for each in addresses)),
            block("track_script", "web"),
            block("track_interface", "eth1"),
        )
        for node, priority in PRIORITIES.items()
    }


def report(rounds: int, count: int = 1, faults: Sequence[str] = USUAL_FAULTS, load: int = 0) -> int:
    """Print a table. Return 1 if Vigil misses a limit. `load`: the number of busy processes."""
    found: dict[str, tuple[list[float], list[float]]] = {}
    loads = []
    addresses = [host(FIRST_HOST + number, "eth0") for number in range(count)]
    with (
        tempfile.TemporaryDirectory(prefix="beside-keepalived-") as folder,
        closing(Room(Path(folder, "keepalived"), list(PRIORITIES), KEEPALIVED)) as old,
        closing(Room(Path(folder, "vigil"), list(PRIORITIES), VIGIL)) as new,
        ExitStack() as stack,
        ThreadPoolExecutor(2) as pool,
    ):
        install(Scenario(_files(addresses), {"A": addresses}, ["eth0"], []), old, new)
        ends = {addresses[0], addresses[-1]}
        pairs = [
            _Pair(room, addresses, [stack.enter_context(closing(Client(room.outside, each))) for each in ends])
            for room in (old, new)
        ]
        list(pool.map(_Pair.boot, pairs))
        stack.enter_context(cpu_load.loops(load))
        for fault in list(faults) * rounds:
            for side, seconds in enumerate(pool.map(_Pair.measure, pairs, (fault, fault))):
                found.setdefault(fault, ([], []))[side].append(seconds)
            loads.append(os.getloadavg()[0])
    sys.stdout.write(f"addresses: {count}, rounds: {rounds}, load: {min(loads):.1f} to {max(loads):.1f}\n")
    sys.stdout.write("| median (least to most), s | keepalived | Vigil | ratio |\n|---|---|---|---|\n")
    slow = []
    for fault, (theirs, ours) in found.items():
        cells = [f"{statistics.median(each):.2f} ({min(each):.2f} to {max(each):.2f})" for each in (theirs, ours)]
        ratio = statistics.median(ours) / statistics.median(theirs)
        sys.stdout.write(f"| {fault} | {' | '.join(cells)} | {ratio:.2f} |\n")
        worst = max(ratio, max(ours) / max(theirs))
        missed = worst > POWER_CUT_LIMIT if fault == "power cut" else statistics.median(ours) > max(theirs)
        if missed or (load and ratio > LIMITS_UNDER_LOAD.get(fault, ratio)):
            slow.append(f"TOO SLOW: {fault}\n")
    sys.stdout.writelines(slow)
    return int(bool(slow))


class _Pair:
    """The two machines of one system. Between the faults both run, and n1 has the addresses."""

    def __init__(self, room: Room, addresses: list[str], clients: list[Client]) -> None:
        self.room, self.addresses, self.clients = room, addresses, clients

    def boot(self) -> float:
        """Boot one machine after the other. Return the seconds until the first had the addresses."""
        seconds = _moved(self.room, "boot n1", "n1", self.addresses)
        self.room.boot("n2")
        self._await_checks("n2", 4)
        return seconds

    def measure(self, fault: str) -> float:
        """Cause a fault and repair it. Return its gap in seconds."""
        step, repair = FAULTS[fault]
        if fault == "boot alone":
            for node in PRIORITIES:
                self.room.cut(node)
            return self.boot()
        self._missed()
        self._await_checks("n1", 1)
        # These pauses choose the moment within the timers' period of a second.
        time.sleep(0.5 if fault == "failed check" else random.random())
        seconds, missed = _moved(self.room, step, "n2", self.addresses), self._missed()
        if fault == "clean stop":
            self.room.cut("n1")
        _moved(self.room, repair, "n1", self.addresses)
        return seconds if fault == "failed check" else missed * INTERVAL_S

    def _missed(self) -> int:
        with ThreadPoolExecutor() as pool:
            return max(pool.map(Client.missed, self.clients))

    def _await_checks(self, node: str, count: int) -> None:
        runs, began = len(self.room.lines(node, "checks")), time.monotonic()
        while len(self.room.lines(node, "checks")) < runs + count:
            assert time.monotonic() < began + LIMIT_S, f"{node} does not run its check"
            time.sleep(INTERVAL_S)


def _moved(room: Room, step: str, node: str, addresses: list[str]) -> float:
    """Take a step, and return the seconds until the node has all addresses."""
    action, *arguments = step.split()
    getattr(room, action)(*arguments)
    began = time.monotonic()
    while not room.addresses(node).issuperset(addresses):
        assert time.monotonic() < began + LIMIT_S, f"{room.folder.name}: no address on {node} after {step}"
        time.sleep(INTERVAL_S)
    return time.monotonic() - began
