#!/usr/bin/env python3
"""Measures how soon a service starts elsewhere once a fence device has confirmed that its node is off.

Usage: python benchmarks/fence_agents.py [--runs 5]

Three nodes of machine isolation; the node that runs `svc` loses its power. The result is the time from the end of the
fence agent (`fence_device`) to the order to start `svc` (`action`), on the monotonic clock that all nodes of a lab
share. It includes the answer of the fencer, the controller's change in all members' status sections, and the order's
way to the node that starts the service.
"""

import argparse
import sys
import time

import labs
from reactions import Rehearsal, line, three_nodes

from crm.shell.lab.client import ask


def confirmed_to_start(run: Rehearsal) -> float:
    nodes, dc = set(run.lab.nodes), run.dc()
    victim = run.owner(dc)
    since_ms = int(time.time() * 1000)
    ask(run.lab, "crash", node=victim)
    run.started(since_ms, nodes - {victim})
    records = run.records(since_ms, nodes - {victim})
    confirmed = next(
        r for r in records if r["event"] == "fence_device" and r["action"] in ("off", "reboot") and r["ok"]
    )
    start = next(
        r
        for r in records
        if r["event"] == "action" and r["operation"] == "start" and r["mono_ms"] >= confirmed["mono_ms"]
    )
    ask(run.lab, "power-on", node=victim)
    run.settle(nodes)
    return float(start["mono_ms"] - confirmed["mono_ms"])


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--runs", type=int, default=5)
    options = parser.parse_args()
    labs.own_home()
    with three_nodes("fencing", "reboot") as run:
        line("confirmed by the device to the order to start", [confirmed_to_start(run) for _ in range(options.runs)])
    return 0


if __name__ == "__main__":
    sys.exit(main())
