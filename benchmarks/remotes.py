#!/usr/bin/env python3
"""Measures three members with many remote nodes: the time to start, the idle cost, and the loss of one remote node.

Usage: python benchmarks/remotes.py [--remotes 200] [--resources 1000] [--seconds 30]

Each resource is an `ocf:pacemaker:Dummy` that may run on two of the remote nodes (`resource-discovery=exclusive`, so
that it is not probed on all others) and is watched every minute. Then one remote node loses its power. The result is
how long it takes until its resources run on their second nodes, and whether anything else was started or stopped.
"""

import argparse
import time
from typing import Any

import labs
from idle import pss_kib, vigil_processes
from labs import cpu_s

from crm.shell.lab import cluster
from crm.shell.lab.client import ask
from crm.shell.lab.layout import Isolation, Lab, TieBreaker

LIMIT_S = 900
FENCING = """
property stonith-enabled=true
primitive power stonith:fence_vigil_lab params ip={power} ipport={port} pcmk_host_list="{nodes} {remotes}"
"""


def configuration(lab: Lab, resources: int) -> str:
    lines = [FENCING]
    lines += [f"primitive {name} ocf:pacemaker:remote op monitor interval=30s timeout=30s" for name in lab.remotes]
    for number in range(resources):
        first, second = (lab.remotes[(number + each) % len(lab.remotes)] for each in (0, 1))
        lines += [
            f"primitive d{number} ocf:pacemaker:Dummy op monitor interval=60s",
            f"location a{number} d{number} resource-discovery=exclusive 100: {first}",
            f"location b{number} d{number} resource-discovery=exclusive 50: {second}",
        ]
    return "\n".join(lines) + "\n"


def serving(lab: Lab) -> bool:
    """Return whether vigil-remote has started on all remote nodes."""
    return all((lab.run_dir(remote) / "crm.sock").exists() for remote in lab.remotes)


STEPS = ("remote_lost", "action_result", "decide", "transition", "fenced", "action")
"""The steps of the recovery after the loss of a remote node, in their order."""


def records(lab: Lab, since_ms: int) -> list[dict[str, Any]]:
    """Return what the members have recorded since that time, in its order."""
    found: list[dict[str, Any]] = []
    for node in lab.nodes:
        with cluster.api(lab, node) as client:
            found += client.call("events.recent", since_ms=since_ms)["events"]
    return sorted(found, key=lambda record: record["order"])


def operations(lab: Lab, since_ms: int) -> list[tuple[str, str]]:
    """Return the starts and stops that members and remote nodes have reported since that time."""
    return [
        (record["operation"], record["resource"])
        for record in records(lab, since_ms)
        if record["event"] == "action_result" and record["operation"] in ("start", "stop")
    ]


def steps(lab: Lab, since_ms: int) -> str:
    """Return when each step of a recovery was first reached, in seconds since the power cut."""
    told = iter(records(lab, since_ms))
    reached = []
    for name in STEPS:
        record = next((record for record in told if record["event"] == name), None)
        if record is not None:
            reached.append(f"{name} {(record['time_ms'] - since_ms) / 1000:.1f}")
    return ", ".join(reached)


def running(lab: Lab, path: str) -> int:
    with cluster.api(lab, "n1", timeout_s=60) as client:
        return int(client.call("cib.query", xpath=path)["xml"].count("<lrm_rsc_op"))


def settled(lab: Lab) -> None:
    with cluster.api(lab, "n1", timeout_s=LIMIT_S) as client:
        client.call("wait", timeout_ms=LIMIT_S * 1000)


def measure(lab: Lab, resources: int, seconds: float) -> None:
    used = labs.Usage(lab, lab.nodes + lab.remotes)
    began = time.monotonic()
    labs.configure(lab, configuration(lab, resources), remotes=" ".join(lab.remotes))
    print(f"the configuration was accepted after {time.monotonic() - began:.1f} s", flush=True)
    settled(lab)
    started = running(lab, "//node_state[@remote_node]//lrm_rsc_op[@operation='start' and @rc-code='0']")
    print(
        f"{started} of {resources} services run on {len(lab.remotes)} remote nodes after "
        f"{time.monotonic() - began:.1f} s"
    )
    print(used, flush=True)

    pids = {node: vigil_processes(lab, node) for node in lab.nodes}
    before = {node: cpu_s(each) for node, each in pids.items()}
    time.sleep(seconds)
    for node, each in pids.items():
        own = (cpu_s(each)[0] - before[node][0]) / seconds * 100
        print(f"{node} with nothing to do: {own:.1f}% of a core, {sum(map(pss_kib, each)) / 1024:.0f} MiB")

    lost = lab.remotes[6]
    since = int(time.time() * 1000)
    began = time.monotonic()
    ask(lab, "crash", node=lost)
    mine = {f"d{number}" for number in range(6, resources, len(lab.remotes))}

    def recovered() -> bool:
        return mine <= {resource for operation, resource in operations(lab, since) if operation == "start"}

    cluster.wait_for(recovered, LIMIT_S, f"the services of {lost} are not recovered")
    print(f"{lost} lost its power: its {len(mine)} services ran elsewhere after {time.monotonic() - began:.1f} s")
    print(f"  first {steps(lab, since)}")
    settled(lab)
    others = {resource for _, resource in operations(lab, since)} - mine - {lost}
    print(f"others that were started or stopped for it: {', '.join(sorted(others)) or 'none'}")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--remotes", type=int, default=200)
    parser.add_argument("--resources", type=int, default=1000)
    parser.add_argument("--seconds", type=float, default=30)
    options = parser.parse_args()
    labs.own_home()
    lab, _ = cluster.plan(
        "remotes",
        nodes=3,
        remotes=options.remotes,
        tie_breaker=TieBreaker.NONE,
        isolation_wanted=Isolation.MACHINE,
    )
    cluster.up(lab)
    try:
        cluster.wait_for(lambda: cluster.online(lab) == set(lab.nodes), LIMIT_S, "the cluster has not formed")
        cluster.wait_for(lambda: serving(lab), LIMIT_S, "vigil-remote does not run on all remote nodes")
        measure(lab, options.resources, options.seconds)
    finally:
        cluster.down("remotes")
    return 0


if __name__ == "__main__":
    raise SystemExit(main())
