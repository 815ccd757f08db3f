#!/usr/bin/env python3
"""Measures how much CPU time the checks of spare nodes add to an idle cluster and its agents.

Usage: python benchmarks/spare_checks.py [--nodes 3] [--resources 200] [--seconds 300]

Each resource is an `ocf:vigil:Dummy` with a monitor every 10 s. The cluster runs for the same time without checks, and
with those of the default interval.
"""

import argparse
import sys
import time

import labs

from crm.shell.lab import cluster
from crm.shell.lab.layout import Isolation, Lab, TieBreaker, Timers

FENCING = 'primitive power stonith:fence_vigil_lab params ip={power} ipport={port} pcmk_host_list="{nodes}"\n'
FIRST_CHECK_S = 60
"""The time from a change of the default interval to the first check."""


def cpu_s(lab: Lab, seconds: float) -> float:
    """Return the CPU time that Vigil and its agents use on all nodes in this time."""
    pids = [pid for kind in labs.processes(lab, lab.nodes).values() for pid in kind]
    before = sum(labs.cpu_s(pids))
    time.sleep(seconds)
    return sum(labs.cpu_s(pids)) - before


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--resources", type=int, default=200)
    parser.add_argument("--seconds", type=float, default=300)
    options = parser.parse_args()
    labs.own_home()
    lab, _ = cluster.plan(
        "spares",
        nodes=options.nodes,
        tie_breaker=TieBreaker.NONE,
        isolation_wanted=Isolation.MACHINE,
        timers=Timers(keepalive_ms=500, warntime_ms=2500, deadtime_ms=5000, initdead_ms=10_000),
    )
    cluster.up(lab)
    try:
        cluster.wait_for(lambda: cluster.online(lab) == set(lab.nodes), 120, "the cluster has not formed")
        services = (f"primitive r{n} ocf:vigil:Dummy op monitor interval=10s\n" for n in range(options.resources))
        labs.configure(lab, f"{FENCING}property spare-check-interval=0\n{''.join(services)}")
        with cluster.api(lab, "n1") as client:
            client.call("wait", timeout_ms=300_000)
        without = cpu_s(lab, options.seconds)
        labs.configure(lab, "property spare-check-interval=5min\n")
        time.sleep(FIRST_CHECK_S - 5)
        checked = cpu_s(lab, options.seconds)
        print(f"without checks {without:.1f} s of CPU, with checks {checked:.1f} s: {checked / without - 1:+.1%}")
    finally:
        cluster.down("spares")
    return 0


if __name__ == "__main__":
    sys.exit(main())
