#!/usr/bin/env python3
"""Measures the CPU time and the memory of commands in a cluster with a large configuration.

Usage: python benchmarks/large_commands.py [--primitives 10000]

Three nodes have groups of five primitives. The first `RUNNING` groups run. The others are stopped, and nothing is
probed. Each command runs once, without the warm process. Its figures do not include the daemons.
"""

import argparse
import os
import resource
import subprocess
import sys
import time
from pathlib import Path

import labs

from agents.common.process.heap import REST_S
from crm.shell.lab import cluster
from crm.shell.lab.layout import Isolation, Lab, TieBreaker

RUNNING = 22
MEMBERS = 5
LIMIT_S = 600


def configuration(groups: int) -> str:
    lines = []
    for group in range(groups):
        names = [f"p{group}-{member}" for member in range(MEMBERS)]
        lines += [f"primitive {name} ocf:vigil:Dummy op monitor interval=60s" for name in names]
        role = "Started" if group < RUNNING else "Stopped"
        lines.append(f"group g{group} {' '.join(names)} meta target-role={role}")
    return "\n".join(lines) + "\n"


def measure(words: list[str]) -> None:
    """Run a command on this node, and print its cost."""
    program = Path(sys.executable).with_name(words[0])
    subprocess.run([program, *words[1:]], env=os.environ | {"VIGIL_COLD": "1"}, check=True, stdout=subprocess.DEVNULL)
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    print(f"{used.ru_utime + used.ru_stime:5.1f} s of CPU {used.ru_maxrss / 1024:5.0f} MiB  {' '.join(words[:4])}")


def on_node(lab: Lab, *words: str) -> None:
    cluster.run(lab, "n1", [sys.executable, __file__, "--on-node", *words]).check_returncode()
    with cluster.api(lab, "n1", timeout_s=LIMIT_S) as client:
        client.call("wait", timeout_ms=LIMIT_S * 1000)


def resident_mib(pid: int) -> int:
    return int(Path(f"/proc/{pid}/status").read_text().partition("VmRSS:")[2].split()[0]) // 1024


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--primitives", type=int, default=10_000)
    parser.add_argument("--on-node", nargs=argparse.REMAINDER, help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.on_node:
        measure(options.on_node)
        return 0
    file = labs.own_home() / "large.crm"
    groups = options.primitives // MEMBERS
    file.write_text(configuration(groups))
    lab, _ = cluster.plan("large", nodes=3, tie_breaker=TieBreaker.NONE, isolation_wanted=Isolation.MACHINE)
    cluster.up(lab)
    try:
        cluster.wait_for(lambda: cluster.online(lab) == set(lab.nodes), 60, "the cluster has not formed")
        labs.configure(lab, "property stonith-enabled=false enable-startup-probes=false")
        on_node(lab, "crm", "configure", "load", "update", str(file))
        on_node(lab, "crm", "status")
        on_node(lab, "crm", "configure", "show")
        on_node(lab, "crm_mon", "-1")
        on_node(lab, "crm", "resource", "param", "p0-0", "set", "fake", "changed")
        on_node(lab, "crm", "why", f"g{groups - 1}")
        on_node(lab, "crm", "why", f"p{groups - 1}-2")
        time.sleep(2 * REST_S)  # The daemons return free memory after a pause.
        for kind, pids in labs.processes(lab, lab.nodes).items():
            print(f"{kind}: {max(map(resident_mib, pids))} MiB at most")
    finally:
        cluster.down("large")
    return 0


if __name__ == "__main__":
    sys.exit(main())
