#!/usr/bin/env python3
"""Measures the cost of a command on a running node, with and without the warm process (`crm.shell.forkserver`).

Usage: python benchmarks/commands.py [--runs 20] [--crmsh]

CPU time is that of the client and of the process that ran the command for it. Both ways take turns, so that other work
on the machine affects both alike. The figures are medians.

With --crmsh, a second lab runs Debian's Pacemaker with the same configuration. Its crmsh takes turns with Vigil's
commands without the warm process. This needs root. Exit code 1: one of Vigil's takes longer.
"""

import argparse
import os
import resource
import statistics
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

import labs
import pacemaker_lab
from labs import configure
from pacemaker_lab import CRMSH, DEBIANS, run

from crm.shell.lab import cluster
from crm.shell.lab.client import ask
from crm.shell.lab.layout import Isolation, Lab, TieBreaker

CONFIGURATION = """\
property stonith-enabled=false
primitive d1 ocf:pacemaker:Dummy params fake=1 op monitor interval=10s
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
BESIDE_CRMSH = (("status",), ("configure", "show"))
WARM = ("OCF_RESOURCE_INSTANCE=d2",)
COLD = (*WARM, "VIGIL_COLD=1")
FIRST_RUNS = 3
"""These are not counted, because they fill caches."""
Call = tuple[Lab, Sequence[str], Sequence[str]]
"""The lab, the arguments for `env`, and the command."""
TICKS = os.sysconf("SC_CLK_TCK")


def warm_cpu_s(lab: Lab) -> float:
    """Return the CPU time of the warm process of n1 and of all commands that it has run."""
    for pid in ask(lab, "pids", node="n1")["pids"]:
        if b"crm.shell.forkserver.process" in Path(f"/proc/{pid}/cmdline").read_bytes():
            fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
            return sum(map(int, fields[11:15])) / TICKS
    return 0.0


def measure(words: Sequence[str]) -> None:
    """Print the CPU and wall time of one run in milliseconds. Runs on the node itself."""
    before, began = resource.getrusage(resource.RUSAGE_CHILDREN), time.monotonic()
    subprocess.run(words, check=True, stdout=subprocess.DEVNULL)
    took, after = time.monotonic() - began, resource.getrusage(resource.RUSAGE_CHILDREN)
    print(1000 * (after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime), 1000 * took)


def medians(runs: int, *calls: Call) -> list[list[float]]:
    """Let the calls take turns. Return the CPU and wall time of each in milliseconds."""
    rows: list[list[list[str]]] = [[] for _ in calls]
    for _ in range(runs):
        for found, (lab, variables, words) in zip(rows, calls, strict=True):
            found.append(run(lab, "n1", *variables, sys.executable, __file__, "--on-node", *words).split())
    return [[statistics.median(map(float, column)) for column in zip(*found, strict=True)] for found in rows]


@contextmanager
def two_nodes(name: str) -> Iterator[Lab]:
    lab, _ = cluster.plan(name, nodes=2, tie_breaker=TieBreaker.NONE, isolation_wanted=Isolation.MACHINE)
    cluster.up(lab)
    try:
        cluster.wait_for(lambda: cluster.online(lab) == set(lab.nodes), 60, "the cluster has not formed")
        yield lab
    finally:
        cluster.down(name)


def compare_with_warm(lab: Lab, runs: int) -> None:
    for words in COMMANDS:
        calls = (lab, WARM, words), (lab, COLD, words)
        medians(FIRST_RUNS, *calls)
        before = warm_cpu_s(lab)
        (cpu, wall), (cpu_cold, wall_cold) = medians(runs, *calls)
        behind = 1000 * (warm_cpu_s(lab) - before) / runs
        print(
            f"{' '.join(words[:2])}: {cpu + behind:.0f} ms of CPU, {wall:.0f} ms; "
            f"by itself {cpu_cold:.0f} ms of CPU, {wall_cold:.0f} ms; load {os.getloadavg()[0]:.0f}",
            flush=True,
        )


def compare_with_crmsh(lab: Lab, peer: Lab, runs: int) -> bool:
    """Print the times, and return whether a command of Vigil takes longer."""
    slower = False
    for words in BESIDE_CRMSH:
        calls = (lab, COLD, ("crm", *words)), (peer, DEBIANS, (CRMSH, *words))
        medians(FIRST_RUNS, *calls)
        (cpu, wall), (cpu_peer, wall_peer) = medians(runs, *calls)
        slower |= wall > wall_peer
        print(
            f"crm {' '.join(words)}: by itself {cpu:.0f} ms of CPU, {wall:.0f} ms; "
            f"crmsh {cpu_peer:.0f} ms of CPU, {wall_peer:.0f} ms; "
            f"ratios {cpu / cpu_peer:.2f} and {wall / wall_peer:.2f}; load {os.getloadavg()[0]:.0f}",
            flush=True,
        )
    return slower


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--runs", type=int, default=20)
    parser.add_argument("--crmsh", action="store_true", help="compare with crmsh instead of the warm process")
    parser.add_argument("--on-node", nargs=argparse.REMAINDER, help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.on_node:
        measure(options.on_node)
        return 0
    if options.crmsh and not pacemaker_lab.is_installed():
        parser.error("--crmsh needs Debian's packages crmsh, pacemaker and corosync")
    labs.own_home()
    with two_nodes("commands") as lab:
        configure(lab, CONFIGURATION)
        with cluster.api(lab, "n1") as client:
            client.call("wait", timeout_ms=60_000)
        if not options.crmsh:
            compare_with_warm(lab, options.runs)
            return 0
        with two_nodes("pacemaker") as peer:
            pacemaker_lab.start(peer)
            pacemaker_lab.configure(peer, CONFIGURATION)
            pacemaker_lab.await_status(peer, "Promoted: [")
            return int(compare_with_crmsh(lab, peer, options.runs))


if __name__ == "__main__":
    sys.exit(main())
