#!/usr/bin/env python3
"""Measures how long an address is silent after a power cut: with `failover_ms`, and with keepalived in the same run.

Usage: python benchmarks/failover.py [--runs 20] [--failover-ms 400] [--keepalived PATH] [--advert-s 0.1]
           [--action reboot] [--load 0] [--minutes 0] [--busy 2]

A client sends an ICMP echo every 2 ms. The machine that holds the address loses its power: its processes are killed and
its cable is gone. The result is the time between the client's last answer before the cut and its first one after it.
Vigil runs in a lab of three nodes with a power switch that confirms at once; keepalived (Debian's package, VRRP 3) in
two network namespaces. The cuts take turns. After `--action off`, Vigil also asks the switch for the status of the
node, which is a second run of the fence agent.

With --minutes, both then run beside --busy busy loops without any fault. Each node that counts as dead in this time is
a false death.
"""

import argparse
import contextlib
import itertools
import os
import re
import shutil
import socket
import statistics
import struct
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from pathlib import Path

import labs
from labs import configure

from crm.shell.lab import cluster, cpu_load
from crm.shell.lab.client import ask
from crm.shell.lab.layout import Isolation, TieBreaker, Timers

EVERY_S = 0.002
LIMIT_S = 60.0
QUIET_S = 1.0
"""A failover is over when the address has answered again for this time."""

CONFIGURATION = """\
property stonith-enabled=true stonith-action=ACTION
primitive power stonith:fence_vigil_lab params ip={power} ipport={port} pcmk_host_list="{nodes}"
primitive addr ocf:vigil:IPaddr params ip={address} cidr_netmask={prefix} meta resource-stickiness=100
"""
VRRP = """\
global_defs {{ vrrp_version 3 }}
vrrp_instance V {{
    state BACKUP
    nopreempt
    interface eth0
    virtual_router_id 51
    priority {priority}
    advert_int {advert}
    virtual_ipaddress {{ {address}/24 dev eth0 }}
}}
"""


# --- the client


def checksum(data: bytes) -> int:
    total = sum(struct.unpack(f">{len(data) // 2}H", data))
    total = (total >> 16) + (total & 0xFFFF)
    return ~(total + (total >> 16)) & 0xFFFF


def ping(address: str) -> None:
    """Print the monotonic time of each answer in seconds. Runs in a process of the client's network."""
    own = os.getpid() & 0xFFFF
    with socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_ICMP) as made:
        made.settimeout(EVERY_S)
        number, due = 0, time.monotonic()
        while True:
            if time.monotonic() >= due:
                number, due = (number + 1) & 0xFFFF, time.monotonic() + EVERY_S
                head = struct.pack(">BBHHH", 8, 0, 0, own, number)
                with contextlib.suppress(OSError):
                    made.sendto(struct.pack(">BBHHH", 8, 0, checksum(head), own, number), (address, 0))
            with contextlib.suppress(TimeoutError):
                packet = made.recv(256)
                reply = packet[(packet[0] & 15) * 4 :]
                if reply[0] == 0 and reply[4:6] == own.to_bytes(2, "big"):
                    print(time.monotonic(), flush=True)


class Client:
    """Keeps the times of the answers."""

    def __init__(self, pid: int, address: str) -> None:
        command = ["nsenter", "--target", str(pid), "--net", "--", sys.executable, __file__, "--ping", address]
        self.answers: list[float] = []
        self._process = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self) -> None:
        assert self._process.stdout is not None
        for line in self._process.stdout:
            self.answers.append(float(line))

    def close(self) -> None:
        self._process.kill()
        self._process.wait()

    def answering(self) -> bool:
        return bool(self.answers) and time.monotonic() - self.answers[-1] < 20 * EVERY_S

    def gap_s(self, cut: Callable[[], None]) -> float:
        """Return the time without an answer after this cut."""
        wait(self.answering, "the address does not answer")
        began = time.monotonic()
        cut()
        time.sleep(QUIET_S)  # The search for the gap would take a processor from the failover.
        wait(
            lambda: self.widest_gap(began)[0] > 10 * EVERY_S and time.monotonic() - self.widest_gap(began)[1] > QUIET_S,
            "no failover",
        )
        wait(self.answering, "the address does not answer any more")
        return self.widest_gap(began)[0]

    def widest_gap(self, began: float) -> tuple[float, float]:
        """Return the longest time without an answer since then, and its end."""
        times = [at for at in self.answers[-20_000:] if at > began - 0.1]
        return max(((b - a, b) for a, b in itertools.pairwise(times)), default=(0.0, 0.0))


def wait(condition: Callable[[], bool], what: str) -> None:
    cluster.wait_for(condition, LIMIT_S, what)


# --- Vigil


class Vigil:
    name = "Vigil"

    def __init__(self, failover_ms: int, action: str, folder: Path) -> None:
        self.folder = folder
        self.lab, _ = cluster.plan(
            "failover", nodes=3, tie_breaker=TieBreaker.NONE, isolation_wanted=Isolation.MACHINE, timers=Timers()
        )
        cluster.up(self.lab, power_on=False)
        for node in self.lab.nodes:
            path = self.lab.config(node)
            text = re.sub(
                r"\[timers\].*?\n\n", f"[timers]\nfailover_ms = {failover_ms}\n\n", path.read_text(), flags=re.DOTALL
            )
            assert "failover_ms" in text
            path.write_text(text)
            ask(self.lab, "power-on", node=node)
        self.settle()
        configure(self.lab, CONFIGURATION.replace("ACTION", action))
        self.settle()
        self.client = Client(int(self.lab.keeper_pid.read_text()), self.lab.service_address)
        self.steps: list[str] = []

    def settle(self) -> None:
        wait(self.together, "the nodes are not together")
        with cluster.api(self.lab, "n1") as client:
            client.call("wait", timeout_ms=60_000)

    def together(self) -> bool:
        """Return whether all nodes are online. Report a node that is off without a cut, and switch it on.

        A node that stalls for longer than `deadtime` is fenced. With `--action off` it would stay off for ever.
        """
        for node, state in ask(self.lab, "status")["nodes"].items():
            if state["power"] == "off":
                logs = "".join(self.lab.log(each).read_text(errors="replace") for each in self.lab.nodes)
                causes = sorted(re.findall(rf".* (?:node {node} is dead|fencing {node} ).*", logs))
                print(f"{node} is off without a cut:", *causes[-2:], sep="\n  ", flush=True)
                ask(self.lab, "power-on", node=node)
        return cluster.online(self.lab) == set(self.lab.nodes)

    def owner(self) -> str:
        nodes = ask(self.lab, "status")["nodes"]
        entry = f"|-- {self.lab.service_address}\n"
        return next(n for n, each in nodes.items() if entry in Path(f"/proc/{each['pid']}/net/fib_trie").read_text())

    def once(self) -> float:
        victim, since_ms = self.owner(), int(time.time() * 1000)
        gap = self.client.gap_s(lambda: ask(self.lab, "crash", node=victim) and None)
        self.steps.append(self.explain(victim, since_ms))
        ask(self.lab, "power-on", node=victim)
        self.settle()
        return gap

    def explain(self, victim: str, since_ms: int) -> str:
        """Show where the time went, from the DC's records."""
        found = {}
        for node in set(self.lab.nodes) - {victim}:
            with cluster.api(self.lab, node) as client:
                for record in client.call("events.recent", since_ms=since_ms)["events"]:
                    key = record["event"] + (f" {record['action']}" if record["event"] == "fence_device" else "")
                    found.setdefault(key, record["mono_ms"])
                    if record["event"] == "action_result" and record.get("resource") == "addr":
                        found["address"] = record["mono_ms"]
        gap_s, ended = self.client.widest_gap(since_ms / 1000 - time.time() + time.monotonic())
        first = round(1000 * (ended - gap_s))
        return ", ".join(f"{key} {at - first}" for key, at in sorted(found.items(), key=lambda entry: entry[1]))

    def deaths(self) -> int:
        return sum(self.lab.log(node).read_text(errors="replace").count(" is dead: silent") for node in self.lab.nodes)

    def close(self) -> None:
        self.client.close()
        for node in self.lab.nodes:
            shutil.copy(self.lab.log(node), self.folder / f"{node}.log")
        cluster.down(self.lab.name)


# --- keepalived


class Keepalived:
    name = "keepalived"
    address = "10.99.0.100"

    def __init__(self, program: str, advert: str, folder: Path) -> None:
        self.program, self.folder = program, folder
        self.spaces = [subprocess.Popen(["unshare", "--net", "--", "sleep", "infinity"]) for _ in range(3)]
        self.hub = self.spaces[0].pid
        self.running: dict[int, subprocess.Popen[bytes]] = {}
        time.sleep(0.5)
        self.ip(self.hub, "link add lan0 type bridge forward_delay 0")
        self.ip(self.hub, "addr add 10.99.0.254/24 dev lan0")
        self.ip(self.hub, "link set lan0 up")
        for number in (1, 2):
            pid = self.spaces[number].pid
            self.ip(self.hub, f"link add p{number} type veth peer name eth0 netns {pid}")
            self.ip(self.hub, f"link set p{number} master lan0 up")
            self.ip(pid, "link set lo up")
            self.ip(pid, f"addr add 10.99.0.{number}/24 dev eth0")
            self.ip(pid, "link set eth0 up")
            text = VRRP.format(priority=100 + number, advert=advert, address=self.address)
            (folder / f"{number}.conf").write_text(text)
            self.start(number)
        self.client = Client(self.hub, self.address)

    def ip(self, pid: int, words: str, *, check: bool = True) -> None:
        command = ["nsenter", "--target", str(pid), "--net", "--", "ip", *words.split()]
        subprocess.run(command, check=check, stderr=None if check else subprocess.DEVNULL)

    def start(self, number: int) -> None:
        files = [self.folder / f"{number}.{what}" for what in ("pid", "vrrp_pid")]
        for left in files:
            left.unlink(missing_ok=True)
        options = ["--vrrp", "--dont-fork", "--log-console", "--log-detail", f"--use-file={self.folder}/{number}.conf"]
        alone = ["unshare", "--pid", "--fork", "--kill-child"]  # killing this process ends all its children
        inside = ["nsenter", "--target", str(self.spaces[number].pid), "--net", "--", *alone, self.program, *options]
        with (self.folder / f"{number}.log").open("ab") as log:
            command = [*inside, f"--pid={files[0]}", f"--vrrp_pid={files[1]}"]
            self.running[number] = subprocess.Popen(command, stdout=log, stderr=log)

    def owner(self) -> int:
        held = [
            n for n in (1, 2) if f"|-- {self.address}\n" in Path(f"/proc/{self.spaces[n].pid}/net/fib_trie").read_text()
        ]
        return held[0]

    def cut(self, number: int) -> None:
        self.running[number].kill()
        self.ip(self.hub, f"link set p{number} down")
        self.running.pop(number).wait()

    def once(self) -> float:
        victim = self.owner()
        gap = self.client.gap_s(lambda: self.cut(victim))
        self.ip(self.spaces[victim].pid, f"addr del {self.address}/24 dev eth0", check=False)
        self.ip(self.hub, f"link set p{victim} up")
        self.start(victim)
        time.sleep(2)
        return gap

    def deaths(self) -> int:
        return sum(
            (self.folder / f"{number}.log").read_text(errors="replace").count("MASTER STATE") for number in (1, 2)
        )

    def close(self) -> None:
        self.client.close()
        for each in self.running.values():
            each.kill()
        for space in self.spaces:
            space.kill()


def load() -> str:
    return f"load {os.getloadavg()[0]:.1f}"


def endure(peers: list[Vigil | Keepalived], minutes: float, count: int) -> None:
    before = [each.deaths() for each in peers]
    with cpu_load.loops(count, limit_s=60 * minutes + LIMIT_S):
        time.sleep(60 * minutes)
    for each, earlier in zip(peers, before, strict=True):
        print(
            f"{each.name}: {each.deaths() - earlier} false deaths in {minutes:g} minutes beside {count} busy loops, "
            f"{load()}",
            flush=True,
        )


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--runs", type=int, default=20)
    parser.add_argument("--failover-ms", type=int, default=400)
    parser.add_argument("--action", choices=("reboot", "off"), default="reboot", help="stonith-action")
    parser.add_argument("--keepalived", default=shutil.which("keepalived") or "")
    parser.add_argument("--advert-s", default="0.1", help="advert_int")
    parser.add_argument("--minutes", type=float, default=0.0)
    parser.add_argument("--busy", type=int, default=2)
    parser.add_argument("--steps", action="store_true", help="where the time went, a line a run")
    parser.add_argument("--ping", help=argparse.SUPPRESS)
    cpu_load.add_option(parser)
    options = parser.parse_args()
    if options.ping:
        ping(options.ping)
    folder = labs.own_home()
    os.environ["VIGIL_LAB_HOME"] = str(folder / "lab")
    print(f"{load()}; after an error, the logs stay in {folder}", flush=True)
    with contextlib.ExitStack() as stack:
        peers: list[Vigil | Keepalived] = [vigil := Vigil(options.failover_ms, options.action, folder)]
        stack.callback(vigil.close)
        if options.keepalived:
            peers.append(Keepalived(options.keepalived, options.advert_s, folder))
            stack.callback(peers[-1].close)
        gaps: dict[str, list[float]] = {each.name: [] for each in peers}
        with cpu_load.loops(options.load):
            for _ in range(options.runs):
                for each in peers:
                    gaps[each.name].append(each.once())
                if options.steps:
                    print(f"{gaps[vigil.name][-1] * 1000:.0f} ms: {vigil.steps[-1]}", flush=True)
        for name, found in gaps.items():
            if found:
                ms = sorted(round(1000 * each) for each in found)
                print(
                    f"{name}: median {statistics.median(ms):.0f} ms, {ms[0]} to {ms[-1]} in {len(ms)} power cuts, "
                    f"{load()}",
                    flush=True,
                )
        if options.minutes:
            endure(peers, options.minutes, options.busy)
    shutil.rmtree(folder)
    return 0


if __name__ == "__main__":
    sys.exit(main())
