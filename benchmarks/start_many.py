#!/usr/bin/env python3
"""Measures the time and the CPU time in which a cluster starts many resources that one change has added.

Usage: python benchmarks/start_many.py [--count 300] [--nodes 3] [--floor]

The resources are `ocf:pacemaker:Dummy` without a monitor, on a lab of machine isolation without fencing. Time counts
from the sending of the change until the last start has its result in the CIB and no transition is left. For each node,
it prints the CPU time of each Vigil process and of the agents. `--floor` measures instead what running the agents alone
costs: a probe on every node and a start for each resource, as many at a time as there are cores, without a cluster.
"""

import argparse
import asyncio
import os
import resource
import sys
import tempfile
import time

import labs

from agents.runner.core import Runner
from agents.runner.paths import AgentPaths
from agents.types import AgentId, Operation
from crm.shell.lab import cluster
from crm.shell.lab.layout import Isolation, TieBreaker

LIMIT_S = 600
STARTS = "//lrm_rsc_op[@operation='start' and @rc-code='0']"


def dummies(count: int) -> str:
    rows = "".join(
        f'<primitive id="d{number}" class="ocf" provider="pacemaker" type="Dummy"/>' for number in range(1, count + 1)
    )
    return f"<resources>{rows}</resources>"


def in_a_cluster(count: int, nodes: int) -> None:
    labs.own_home()
    lab, _ = cluster.plan("many", nodes=nodes, tie_breaker=TieBreaker.NONE, isolation_wanted=Isolation.MACHINE)
    cluster.up(lab)
    try:
        cluster.wait_for(lambda: cluster.online(lab) == set(lab.nodes), 60, "the cluster has not formed")
        with cluster.api(lab, "n1", timeout_s=LIMIT_S) as client:
            off = '<nvpair id="fencing" name="stonith-enabled" value="false"/>'
            client.call(
                "cib.apply",
                operation="modify",
                scope="crm_config",
                xml=f'<crm_config><cluster_property_set id="options">{off}</cluster_property_set></crm_config>',
            )
            client.call("wait", timeout_ms=30_000)
            used = labs.Usage(lab, lab.nodes)
            began = time.monotonic()
            client.call("cib.apply", operation="modify", scope="resources", xml=dummies(count))
            accepted = time.monotonic() - began
            client.call("wait", timeout_ms=LIMIT_S * 1000)
            took = time.monotonic() - began
            started = client.call("cib.query", xpath=STARTS)["xml"].count("<lrm_rsc_op")
        print(f"{started} of {count} started after {took:.2f} s (the change was accepted after {accepted:.2f} s)")
        print(used)
    finally:
        cluster.down("many")


async def alone(count: int, nodes: int) -> None:
    state = tempfile.mkdtemp(prefix="vigil-floor")
    os.environ["HA_VARRUN"] = state  # where the agent keeps its state files
    paths = AgentPaths.from_environment({**os.environ, "HA_RSCTMP": state})
    runner = Runner(paths)
    agent = AgentId("ocf", "pacemaker", "Dummy")
    slots = asyncio.Semaphore(os.cpu_count() or 1)

    async def run(number: int) -> None:
        async with slots:
            for action in (*["monitor"] * nodes, "start"):
                # Without parameters, as in the cluster: the agent starts another program to name its state file.
                await runner.run(Operation(agent, action, f"d{number}"))

    began = time.monotonic()
    await asyncio.gather(*(run(number) for number in range(count)))
    took, runs = time.monotonic() - began, count * (nodes + 1)
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    cpu = used.ru_utime + used.ru_stime
    print(f"{runs} runs of the agent alone: {took:.2f} s, {cpu:.2f} s of CPU, {cpu / runs * 1000:.1f} ms each")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--count", type=int, default=300)
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--floor", action="store_true")
    options = parser.parse_args()
    if options.floor:
        asyncio.run(alone(options.count, options.nodes))
    else:
        in_a_cluster(options.count, options.nodes)
    return 0


if __name__ == "__main__":
    sys.exit(main())
