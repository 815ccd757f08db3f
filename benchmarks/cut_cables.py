#!/usr/bin/env python3
"""Cuts the cables of two nodes again and again. Checks which node is fenced, and that the address never has two owners.

Usage: python benchmarks/cut_cables.py [--rounds 20] [--tie-breakers none,ping,qdisk,arbiter] [--seed N]
           [--deadtime-ms 2000]

A lab of machine isolation for each tie-breaker, one after the other, with an address as the service and a power switch
as the fence device. Each round cuts the cable of one node: pulled out (no carrier), deaf or unheard. The healthy node
has to fence the other and hold the address. Meanwhile the kernel's own tables of both nodes are read every few
milliseconds. Then the victim gets a new cable and power. Both nodes are cut equally often, in an order from the seed,
which is printed. Exit code 1 when a healthy node was reset, or the address had two owners.
"""

import argparse
import os
import random
import statistics
import sys
import threading
import time
from contextlib import suppress
from pathlib import Path

import labs
from labs import configure

from agents.common.ipc.errors import ApiError
from crm.shell.lab import cluster
from crm.shell.lab.client import ask
from crm.shell.lab.layout import Isolation, Lab, LabError, TieBreaker, Timers

LIMIT_S = 90.0
LOOK_S = 0.002
CONFIGURATION = """\
property stonith-enabled=true stonith-action=off
primitive power stonith:fence_vigil_lab params ip={power} ipport={port} pcmk_host_list="{nodes}"
primitive addr ocf:vigil:IPaddr params ip={address} cidr_netmask={prefix} op monitor interval=5s meta resource-stickiness=100
"""  # noqa: E501
ONE_WAY = "table netdev cable {{ chain c {{ type filter hook {hook} device eth0 priority 0; policy drop; }}; }}"
HOOKS = {"deaf": "ingress", "unheard": "egress"}
WAYS = ("out", "deaf", "unheard")


class Owners:
    """Reads the owner of the address all the time from each node's routing table.

    `doubled`: moments with two owners.
    """

    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        self.looks = 0
        self.doubled: list[float] = []
        self._entry = f"|-- {lab.service_address}\n"
        self._pids: dict[str, int] = {}
        self._ended = threading.Event()
        self._thread = threading.Thread(target=self._watch, daemon=True)

    def __enter__(self) -> Owners:
        self.refresh()
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._ended.set()
        self._thread.join()

    def refresh(self) -> None:
        """Check which nodes have power now. A node that has restarted has another process id."""
        nodes = ask(self.lab, "status")["nodes"]
        self._pids = {name: each["pid"] for name, each in nodes.items() if each["power"] == "on" and each["pid"]}

    def now(self) -> set[str]:
        found = set()
        for node, pid in self._pids.items():
            with suppress(OSError):
                if self._entry in Path(f"/proc/{pid}/net/fib_trie").read_text(encoding="ascii"):
                    found.add(node)
        return found

    def _watch(self) -> None:
        while not self._ended.wait(LOOK_S):
            self.looks += 1
            # The address may move while the nodes are read one after the other. So only an owner in two readings
            # counts.
            if len(self.now()) > 1 and len(self.now()) > 1:
                self.doubled.append(time.time())


class Rounds:
    """The rounds with one tie-breaker."""

    def __init__(self, lab: Lab, dice: random.Random) -> None:
        self.lab = lab
        self.dice = dice
        self.wrong: list[str] = []
        self.moves_s: list[float] = []

    def wait(self, condition: object, what: str) -> None:
        cluster.wait_for(condition, LIMIT_S, what)  # type: ignore[arg-type]

    def settle(self) -> None:
        self.wait(lambda: cluster.online(self.lab) == set(self.lab.nodes), "the nodes are not together")
        for node in self.lab.nodes:
            with cluster.api(self.lab, node) as client:
                client.call("wait", timeout_ms=60_000)

    def at_rest(self) -> bool:
        """Return whether the next cut may begin.

        With an arbiter: both nodes are connected to it, and neither still holds its vote.
        """
        if self.lab.tie_breaker is not TieBreaker.ARBITER:
            return True
        for node in self.lab.nodes:
            with suppress(ApiError), cluster.api(self.lab, node, timeout_s=5.0) as client:
                detail = client.call("messaging.query", name="quorum").get("evidence_detail") or {}
                if detail.get("connected") and not detail.get("granted_to"):
                    continue
            return False
        return True

    def cut(self, victim: str, how: str) -> None:
        if how == "out":
            ask(self.lab, "cable", node=victim, up=False)
            return
        rules = ONE_WAY.format(hook=HOOKS[how])
        done = cluster.run(self.lab, victim, ["nft", rules], text=True, capture_output=True)
        if done.returncode:
            raise SystemExit(f"nft on {victim}: {done.stderr}")

    def resets(self, since: float) -> set[str]:
        log = ask(self.lab, "status")["power_log"]
        return {entry["plug"] for entry in log if entry["at"] >= since and entry["action"] != "on"}

    def one(self, number: int, victim: str, how: str, owners: Owners) -> None:
        healthy = next(node for node in self.lab.nodes if node != victim)
        held = owners.now() == {victim}
        at, began = time.time(), time.monotonic()
        self.cut(victim, how)
        self.wait(lambda: self.resets(at), f"round {number}: nobody was reset after the cable of {victim} was {how}")
        self.wait(lambda: len(owners.now()) == 1, f"round {number}: nobody holds the address")
        took_s = time.monotonic() - began
        with cluster.api(self.lab, next(iter(owners.now()))) as client:
            client.call("wait", timeout_ms=60_000)
        lost, holders = self.resets(at), owners.now()
        if lost != {victim} or holders != {healthy}:
            self.wrong.append(
                f"round {number}: cable of {victim} {how}, reset {sorted(lost)}, address at {sorted(holders)}"
            )
        if held:
            self.moves_s.append(took_s)
        for node in sorted(lost):
            ask(self.lab, "power-on", node=node)
        if victim not in lost:
            cluster.run(self.lab, victim, ["nft", "flush", "ruleset"])
        ask(self.lab, "heal")
        owners.refresh()
        self.settle()
        self.wait(self.at_rest, f"round {number}: the arbiter does not come to rest")

    def run(self, rounds: int) -> bool:
        self.wait(lambda: cluster.online(self.lab) == set(self.lab.nodes), "the cluster has not formed")
        configure(self.lab, CONFIGURATION)
        self.settle()
        victims = [self.lab.nodes[number % 2] for number in range(rounds)]
        self.dice.shuffle(victims)
        with Owners(self.lab) as owners:
            self.wait(lambda: len(owners.now()) == 1, "nobody holds the address")
            for number, victim in enumerate(victims, 1):
                self.one(number, victim, WAYS[number % len(WAYS)], owners)
        moves = (
            f"median {statistics.median(self.moves_s):.2f} s, at most {max(self.moves_s):.2f} s"
            if self.moves_s
            else "none"
        )
        print(
            f"{self.lab.tie_breaker.value}: the healthy node survived {rounds - len(self.wrong)} of {rounds}; "
            f"two owners of the address {len(owners.doubled)} times in {owners.looks} looks; "
            f"cut to the address on the other node ({len(self.moves_s)} moves): {moves}",
            *self.wrong,
            sep="\n    ",
            flush=True,
        )
        return not self.wrong and not owners.doubled


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=20)
    parser.add_argument("--tie-breakers", default="none,ping,qdisk,arbiter")
    parser.add_argument("--seed", type=int, default=int(time.time()))
    parser.add_argument("--deadtime-ms", type=int, default=2000)
    options = parser.parse_args()
    kinds = [TieBreaker(name) for name in options.tie_breakers.split(",")]
    labs.own_home()
    deadtime_ms = options.deadtime_ms
    timers = Timers(deadtime_ms // 5, deadtime_ms * 3 // 5, deadtime_ms, 3 * deadtime_ms)
    print(f"seed {options.seed}, deadtime {deadtime_ms} ms, load {os.getloadavg()[0]:.1f}", flush=True)
    good = True
    for kind in kinds:
        lab, _ = cluster.plan(
            f"cut-{kind.value}", nodes=2, tie_breaker=kind, isolation_wanted=Isolation.MACHINE, timers=timers
        )
        cluster.up(lab)
        try:
            good = Rounds(lab, random.Random(f"{options.seed} {kind}")).run(options.rounds) and good
        except LabError as error:
            print(f"{kind.value}: {error}", flush=True)
            good = False
        finally:
            cluster.down(lab.name)
    print(f"load at the end {os.getloadavg()[0]:.1f}", flush=True)
    return 0 if good else 1


if __name__ == "__main__":
    sys.exit(main())
