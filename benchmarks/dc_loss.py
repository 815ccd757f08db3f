#!/usr/bin/env python3
"""Measures the time from the power cut of the DC until its services run elsewhere, and what that costs each member.

Usage: python benchmarks/dc_loss.py [--nodes 4,16,32] [--per-node 3] [--runs 1] [--systems vigil,pacemaker]
           [--deadtime-ms 5000] [--cpu-seconds 0] [--release ac50b573]

Each run has a new lab, and the systems take turns. All have the same configuration, fence agent and resource agent.
That agent creates a file when it starts, so no system is asked while it recovers. corosync's `token` is Vigil's
`deadtime`. Its `consensus` has the default of 1.2 times that, which is part of Pacemaker's time. This needs root.

`--cpu-seconds 45` also measures the CPU time of Vigil and its agents for so long from the power cut, less that of an
equally long rest. So it includes the work that waits until the services run. The system `earlier` is the commit
of `--release`. The exit code is 1 if Vigil does not recover, or misses the limit for its CPU time.
"""

import argparse
import itertools
import os
import signal
import statistics
import subprocess
import sys
import time
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from pathlib import Path

import earlier
import labs
import pacemaker_lab
from pacemaker_lab import DEBIANS, run

from agents.common.ipc.errors import ApiError
from crm.shell.lab import cluster
from crm.shell.lab.client import ask
from crm.shell.lab.layout import Isolation, Lab, LabError, TieBreaker, Timers
from fencing import plugins

AGENT = """\
#!/bin/sh
read -r node < /proc/sys/kernel/hostname
mark="{folder}/$OCF_RESOURCE_INSTANCE.$node"
case "$1" in
start) : > "$mark" ;;
stop) rm -f "$mark" ;;
monitor) [ -e "$mark" ] || exit 7 ;;
validate-all) ;;
meta-data) echo '<?xml version="1.0"?><resource-agent name="Mark"><version>1.0</version><parameters/><actions>
<action name="start" timeout="20s"/><action name="stop" timeout="20s"/><action name="meta-data" timeout="5s"/>
<action name="monitor" timeout="20s" interval="15s"/></actions></resource-agent>' ;;
*) exit 3 ;;
esac
"""
CLUSTER = """\
property stonith-enabled=true stonith-action=off
rsc_defaults resource-stickiness=100
primitive power stonith:fence_vigil_lab params ip={power} ipport={port} pcmk_host_list="{nodes}"
"""
SERVICE = "primitive r{} ocf:benchmark:Mark op monitor interval=15s\n"
LIMIT_S = 600
REST_S = 10
REST_FOR_CPU_S = 65
"""Within a minute after the set-up, the members list their checks and complete their availability records."""
MAX_CPU_RATIO = 0.4
PACEMAKER_NODES_PER_CORE = 8
"""With 16 nodes on two cores, Pacemaker makes five probes a second. A larger cluster would miss the set-up's limit."""
SYSTEMS = (earlier.NOW, "pacemaker", earlier.EARLIER)


@dataclass(frozen=True)
class Recovery:
    """Seconds from the power cut to the start of the first and of the last service. `cpu_s`: the median member's."""

    first_s: float
    last_s: float
    cpu_s: float = 0


def install(lab: Lab, node: str, path: str, text: str) -> None:
    run(lab, node, "sh", "-ec", 'mkdir -p "${0%/*}"; cat > "$0"; chmod 755 "$0"', path, text=text)


def start_vigil(lab: Lab, text: str) -> str:
    """Return the DC, when the configuration runs."""
    cluster.wait_for(lambda: cluster.online(lab) == set(lab.nodes), LIMIT_S, "the cluster has not formed")
    labs.configure(lab, text)
    with cluster.api(lab, "n1", timeout_s=LIMIT_S) as client:
        client.call("wait", timeout_ms=1000 * LIMIT_S)
        return str(client.call("status")["dc"])


def start_pacemaker(lab: Lab, text: str) -> str:
    """Return the DC, when the configuration runs."""
    switch = Path(plugins.__file__).with_name("fence_vigil_lab")
    for node in lab.nodes:
        install(lab, node, f"/usr/sbin/{switch.name}", switch.read_text())
    pacemaker_lab.start(lab, lab.timers.deadtime_ms)
    pacemaker_lab.configure(lab, text)
    # Under the load of all probes, the command can lose its connection to the CIB.
    run(lab, "n1", *DEBIANS, "sh", "-c", "until crm_resource --wait; do sleep 1; done")
    return run(lab, "n1", *DEBIANS, "crmadmin", "--dc_lookup").split()[-1]


def started(marks: Path, names: Iterable[str]) -> list[float]:
    """Return the times at which these services have started."""
    wanted = set(names)
    return [each.stat().st_mtime for each in marks.iterdir() if each.stem in wanted]


def cut_power(lab: Lab, dc: str, marks: Path) -> Recovery:
    own = list(marks.glob(f"*.{dc}"))
    names = [each.stem for each in own]
    if not names:
        raise LabError(f"the DC {dc} runs no service")
    cut_at = ask(lab, "crash", node=dc)["at"]
    for each in own:
        each.unlink()
    cluster.wait_for(lambda: len(started(marks, names)) == len(names), LIMIT_S, "the services have not started")
    times = started(marks, names)
    return Recovery(min(times) - cut_at, max(times) - cut_at)


def members_cpu_s(lab: Lab, dc: str) -> list[float]:
    """Return the CPU time of each other node. Policy workers come and go, so the ended children count, too."""
    kinds = (labs.processes(lab, [node]) for node in lab.nodes if node != dc)
    return [sum(labs.cpu_s(itertools.chain(*each.values()))) for each in kinds]


def cut_and_count(lab: Lab, dc: str, marks: Path, seconds: float) -> Recovery:
    """Cut the power, and print the CPU time that this costs the other members."""
    rested = members_cpu_s(lab, dc)
    time.sleep(seconds)
    before, began = members_cpu_s(lab, dc), time.monotonic()
    recovery = cut_power(lab, dc, marks)
    running, urgent_s = members_cpu_s(lab, dc), time.monotonic() - began
    time.sleep(max(0, seconds - urgent_s))
    after, whole_s = members_cpu_s(lab, dc), time.monotonic() - began
    idle = [(end - begin) / seconds for begin, end in zip(rested, before, strict=True)]
    costs: list[float] = []
    for what, used, took_s in (("until the services run", running, urgent_s), (f"in {whole_s:.0f} s", after, whole_s)):
        costs = [end - begin - rate * took_s for begin, end, rate in zip(before, used, idle, strict=True)]
        print(f"  CPU time of a member {what}: median {statistics.median(costs):.2f} s, most {max(costs):.2f} s")
    print(f"  (without the {statistics.median(idle) * 1000:.1f} ms a second of its rest)")
    return replace(recovery, cpu_s=statistics.median(costs))


def measure(system: str, nodes: int, python: str, options: argparse.Namespace) -> Recovery:
    dead_ms = options.deadtime_ms
    timers = Timers(keepalive_ms=dead_ms // 5, warntime_ms=dead_ms // 2, deadtime_ms=dead_ms, initdead_ms=3 * dead_ms)
    lab, _ = cluster.plan(
        "loss",
        nodes=nodes,
        tie_breaker=TieBreaker.NONE,
        isolation_wanted=Isolation.MACHINE,
        timers=timers,
        python=python,
    )
    cluster.up(lab)
    try:
        pacemaker_lab.need_disks(lab)
        marks, count = lab.shared / "marks", nodes * options.per_node
        marks.mkdir()
        for node in lab.nodes:
            install(lab, node, "/usr/lib/ocf/resource.d/benchmark/Mark", AGENT.format(folder=marks))
        text = CLUSTER.format(power=lab.power_address, port=lab.power_port(), nodes=" ".join(lab.nodes))
        start = start_pacemaker if system == "pacemaker" else start_vigil
        dc = start(lab, text + "".join(map(SERVICE.format, range(count))))
        cluster.wait_for(lambda: len(list(marks.iterdir())) == count, LIMIT_S, "not all services run")
        counts_cpu = system != "pacemaker" and options.cpu_seconds
        time.sleep(REST_FOR_CPU_S if counts_cpu else REST_S)
        recovery = cut_and_count(lab, dc, marks, options.cpu_seconds) if counts_cpu else cut_power(lab, dc, marks)
        if sorted(each.stem for each in marks.iterdir()) != sorted(f"r{number}" for number in range(count)):
            raise LabError("not every service runs exactly once")
        return recovery
    finally:
        cluster.down(lab.name)


def compare(nodes: int, pythons: Mapping[str, str], options: argparse.Namespace) -> bool:
    """Print the figures for one size. Return whether Vigil has recovered in each run, and has kept its limit."""
    results: dict[str, list[Recovery]] = {system: [] for system in options.systems}
    size, is_good = f"{nodes} nodes, {nodes * options.per_node} resources", True
    if nodes > PACEMAKER_NODES_PER_CORE * (os.cpu_count() or 1) and results.pop("pacemaker", None) is not None:
        print(f"{size}, pacemaker: left out, because this machine has too few cores")
    for _ in range(options.runs):
        for system, found in results.items():
            try:
                found.append(measure(system, nodes, pythons.get(system, sys.executable), options))
            except (LabError, ApiError, subprocess.TimeoutExpired) as error:
                print(f"{size}, {system}: no result: {error}", flush=True)
                is_good &= system != "vigil"
                continue
            print(
                f"{size}, {system}: the first service starts after {found[-1].first_s:.2f} s, the last after "
                f"{found[-1].last_s:.2f} s; load {os.getloadavg()[0]:.0f}",
                flush=True,
            )
    own = results.pop("vigil", [])
    for system, found in results.items():
        if own and found:
            ours, theirs = (statistics.median(each.last_s for each in runs) for runs in (own, found))
            print(f"{size}, beside {system}: medians {ours:.2f} s and {theirs:.2f} s, ratio {ours / theirs:.2f}")
            ours, theirs = (statistics.median(each.cpu_s for each in runs) for runs in (own, found))
            if theirs > 0:
                print(f"  CPU time: {ours:.2f} s and {theirs:.2f} s, ratio {ours / theirs:.2f} (limit {MAX_CPU_RATIO})")
                is_good &= ours <= MAX_CPU_RATIO * theirs
    return is_good


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--nodes", type=lambda text: [*map(int, text.split(","))], default="4,16,32")
    parser.add_argument("--per-node", type=int, default=3, help="resources for each node")
    parser.add_argument("--runs", type=int, default=1)
    parser.add_argument("--systems", type=lambda text: text.split(","), default="vigil,pacemaker")
    parser.add_argument("--deadtime-ms", type=int, default=5000)
    parser.add_argument("--cpu-seconds", type=float, default=0)
    parser.add_argument("--release", default=earlier.LAST_RELEASE, help="the commit of the system `earlier`")
    options = parser.parse_args()
    if not set(options.systems) <= set(SYSTEMS):
        parser.error(f"--systems: expected some of {', '.join(SYSTEMS)}")
    if min(options.nodes) < 3:
        parser.error("--nodes: expected at least 3, so that the survivors have quorum")
    if min(options.runs, options.per_node, options.deadtime_ms) < 1 or options.cpu_seconds < 0:
        parser.error("expected positive numbers")
    if "pacemaker" in options.systems and not pacemaker_lab.is_installed():
        parser.error("Debian's packages crmsh, pacemaker and corosync are missing; --systems vigil needs none")
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the lab is taken down
    labs.own_home().chmod(0o755)
    with earlier.pythons(options.release if earlier.EARLIER in options.systems else None) as pythons:
        verdicts = [compare(nodes, pythons, options) for nodes in options.nodes]
    return int(not all(verdicts))


if __name__ == "__main__":
    raise SystemExit(main())
