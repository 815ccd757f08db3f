"""Measures how long each fault costs an address, with the same files under keepalived and under Vigil, in turns.

A gap is the number of requests that `Client` misses, times their interval. A boot and a failed check count from the
event until the address is on the right node, because the service is useless for all that time.
"""

from __future__ import annotations

import random
import statistics
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

from beside_keepalived.client import INTERVAL_S, LIMIT_S, Client
from beside_keepalived.comparison import KEEPALIVED, VIGIL, install
from beside_keepalived.room import SITE, Room, host
from beside_keepalived.scenarios import Scenario, block
from crm.lab.cluster import wait_for

ADDRESS = host(100, "eth0")
POWER_CUT_LIMIT = 0.9
REST_S = 3.0
FAULTS = {
    "power cut": ("cut n1", "boot n1"),
    "pulled cable": ("pull n1 eth0", "plug n1 eth0"),
    "pulled cable of a tracked link": ("pull n1 eth1", "plug n1 eth1"),
    "failed check": ("fail n1 web", "heal n1 web"),
    "clean stop": ("stop n1", ""),
}
FILES = {
    node: block("global_defs", f"router_id {node}")
    + block("vrrp_script web", f'script "{SITE}/check web"', "interval 1")
    + block(
        "vrrp_instance A",
        f"interface eth0\nvirtual_router_id 1\npriority {priority}\nadvert_int 1",
        block("virtual_ipaddress", f"{ADDRESS}/24"),
        block("track_script", "web"),
        block("track_interface", "eth1"),
    )
    for node, priority in (("n1", 150), ("n2", 100))
}


def report(rounds: int) -> int:
    """Print a table. Return 1 if Vigil misses a limit."""
    found: dict[str, tuple[list[float], list[float]]] = {}
    with (
        tempfile.TemporaryDirectory(prefix="beside-keepalived-") as folder,
        closing(Room(Path(folder, "keepalived"), list(FILES), KEEPALIVED)) as old,
        closing(Room(Path(folder, "vigil"), list(FILES), VIGIL)) as new,
    ):
        install(Scenario(FILES, {"A": [ADDRESS]}, ["eth0"], []), old, new)
        for _ in range(rounds):
            for side, room in enumerate((old, new)):
                for fault, seconds in _round(room):
                    found.setdefault(fault, ([], []))[side].append(seconds)
    sys.stdout.write("| median (least to most), s | keepalived | Vigil | ratio |\n|---|---|---|---|\n")
    slow = []
    for fault, (theirs, ours) in found.items():
        cells = [f"{statistics.median(each):.2f} ({min(each):.2f} to {max(each):.2f})" for each in (theirs, ours)]
        ratio = statistics.median(ours) / statistics.median(theirs)
        sys.stdout.write(f"| {fault} | {' | '.join(cells)} | {ratio:.2f} |\n")
        if ratio > POWER_CUT_LIMIT if fault == "power cut" else statistics.median(ours) > max(theirs):
            slow.append(f"TOO SLOW: {fault}\n")
    sys.stdout.writelines(slow)
    return int(bool(slow))


def _round(room: Room) -> Iterator[tuple[str, float]]:
    yield "boot alone", _moved(room, "boot n1", "n1")
    checks = len(room.lines("n2", "checks"))
    room.boot("n2")
    wait_for(lambda: len(room.lines("n2", "checks")) > checks + 3, LIMIT_S, "n2 does not run its check")
    with closing(Client(room.outside, ADDRESS)) as client:
        for fault, (step, repair) in FAULTS.items():
            time.sleep(REST_S + random.random())  # The fault must not be in step with the timers.
            client.missed()
            seconds, missed = _moved(room, step, "n2"), client.missed()
            yield fault, seconds if fault == "failed check" else missed * INTERVAL_S
            if repair:
                _moved(room, repair, "n1")
    for node in FILES:
        room.cut(node)


def _moved(room: Room, step: str, node: str) -> float:
    """Take a step, and return the seconds until the node has the address."""
    action, *arguments = step.split()
    getattr(room, action)(*arguments)
    began = time.monotonic()
    while ADDRESS not in room.addresses(node):
        assert time.monotonic() < began + LIMIT_S, f"{room.folder.name}: no address on {node} after {step}"
        time.sleep(INTERVAL_S)
    return time.monotonic() - began
