#!/usr/bin/env python3
"""Measures the cost of a command on a running node, with and without the warm process (`crm.warm`).

Usage: python benchmarks/commands.py [--runs 20]

CPU time is that of the client and of the process that ran the command for it. Both ways take turns, so that other work
on the machine affects both alike. The figures are medians.
"""

from __future__ import annotations

import argparse
import os
import resource
import statistics
import subprocess
import sys
import time
from pathlib import Path

import labs
from labs import configure

from crm.lab import cluster
from crm.lab.client import ask
from crm.lab.layout import Isolation, Lab, TieBreaker

CONFIGURATION = """\
property stonith-enabled=false
primitive d1 ocf:pacemaker:Dummy op monitor interval=10s
primitive d2 ocf:pacemaker:Stateful
clone c2 d2 meta promotable=true
"""
COMMANDS = (
    ("crm", "status"),
    ("crm_mon", "-1"),
    ("crm_attribute", "-n", "speed", "-N", "n1", "-l", "reboot", "-v", "7"),
    ("crm_master", "-v", "10"),
    ("attrd_updater", "-n", "ready", "-U", "1"),
    ("crm", "configure", "show"),
)
TICKS = os.sysconf("SC_CLK_TCK")


def warm_cpu_s(lab: Lab) -> float:
    """Return the CPU time of the warm process of n1 and of all commands that it has run."""
    for pid in ask(lab, "pids", node="n1")["pids"]:
        if b"crm.warm.process" in Path(f"/proc/{pid}/cmdline").read_bytes():
            fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
            return sum(map(int, fields[11:15])) / TICKS
    return 0.0


def measure(words: tuple[str, ...], runs: int) -> None:
    """Print the CPU and wall time of each run in milliseconds. Runs on the node itself."""
    for _ in range(runs):
        for cold in ("", "1"):
            environment = {**os.environ, "OCF_RESOURCE_INSTANCE": "d2"}
            environment |= {"VIGIL_COLD": cold} if cold else {}
            before, began = resource.getrusage(resource.RUSAGE_CHILDREN), time.monotonic()
            subprocess.run(words, env=environment, check=True, stdout=subprocess.DEVNULL)
            took, after = time.monotonic() - began, resource.getrusage(resource.RUSAGE_CHILDREN)
            cpu = after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime
            print(cold or "0", cpu * 1000, took * 1000)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--runs", type=int, default=20)
    parser.add_argument("--on-node", nargs=argparse.REMAINDER, help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.on_node:
        measure(tuple(options.on_node), options.runs)
        return 0
    labs.own_home()
    lab, _ = cluster.plan("commands", nodes=2, tie_breaker=TieBreaker.NONE, isolation_wanted=Isolation.MACHINE)
    cluster.up(lab)
    try:
        cluster.wait_for(lambda: cluster.online(lab) == set(lab.nodes), 60, "the cluster has not formed")
        configure(lab, CONFIGURATION)
        with cluster.api(lab, "n1") as client:
            client.call("wait", timeout_ms=60_000)
        for words in COMMANDS:
            for runs in (3, options.runs):  # the first ones load what the command needs
                before = warm_cpu_s(lab)
                command = [sys.executable, __file__, "--runs", str(runs), "--on-node", *words]
                lines = cluster.run(lab, "n1", command, capture_output=True, text=True).stdout.split("\n")
                behind = 1000 * (warm_cpu_s(lab) - before) / runs
            rows = [tuple(map(float, line.split())) for line in lines if line]
            warm, cold = ([row[1:] for row in rows if row[0] == kind] for kind in (0, 1))
            cpu, wall = (statistics.median(column) for column in zip(*warm, strict=True))
            cpu_cold, wall_cold = (statistics.median(column) for column in zip(*cold, strict=True))
            print(
                f"{' '.join(words[:2])}: {cpu + behind:.0f} ms of CPU, {wall:.0f} ms; "
                f"by itself {cpu_cold:.0f} ms of CPU, {wall_cold:.0f} ms; load {os.getloadavg()[0]:.0f}",
                flush=True,
            )
    finally:
        cluster.down("commands")
    return 0


if __name__ == "__main__":
    sys.exit(main())
