#!/usr/bin/env python3
"""Measures what an idle site costs, beside an earlier release: CPU time, memory and fsyncs.

Usage, as root: python benchmarks/idle_site.py [--seconds 900] [--settle 720] [--release ac50b573]

Two labs run at the same time, one with each version. Each is the site of quiet_site.py: two nodes with systemd, an
application with a check and a mirrored folder, and PostgreSQL. Nobody asks them anything during the measurement.
Vigil's time includes that of the programs which it has run, such as monitors and checks. Memory is PSS. perf(1) counts
the calls. In the crm, only the probes of disks use fdatasync. The exit code is 1 if a limit is missed.
"""

import argparse
import re
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

import earlier
import labs
from quiet_site import both_sites

from crm.shell.lab.client import ask
from crm.shell.lab.layout import Lab

MAX_FSYNCS_A_DAY = 1000
DAY_S = 24 * 3600
CALLS = ("fsync", "fdatasync", "syncfs")
CHILDREN = "agents and checks"
SERVER = "PostgreSQL itself"
_PROGRAM = re.compile(r"-m\0((?!crm\.shell\.lab)(?:crm|agents|messaging)[\w.]*)\0|from (agents\.[\w.]+\.keeper) import")


class Cost(NamedTuple):
    """Each counter has a value for each program. `calls` has the key (program, system call)."""

    cpu_s: Counter[str]
    pss_mib: Counter[str]
    calls: Counter[tuple[str, str]]


def programs(lab: Lab, node: str) -> dict[int, str]:
    """Return the name of each process of Vigil and of PostgreSQL on a node."""
    found = {}
    for pid in ask(lab, "pids", node=node)["pids"]:
        with suppress(OSError):
            if match := _PROGRAM.search(Path(f"/proc/{pid}/cmdline").read_text()):
                found[pid] = match[1] or match[2]
            elif Path(f"/proc/{pid}/comm").read_text() == "postgres\n":
                found[pid] = SERVER
    return found


def cpu_s(names: Mapping[int, str]) -> Counter[str]:
    total: Counter[str] = Counter()
    for pid, name in names.items():
        with suppress(OSError):
            own, children = labs.cpu_s([pid])
            total.update({name: own})
            total.update({name if name == SERVER else CHILDREN: children})
    return total


@contextmanager
def measured(lab: Lab, node: str) -> Iterator[Cost]:
    """Yield the cost of a node. It is filled in when the block ends."""
    cost, names = Cost(Counter(), Counter(), Counter()), programs(lab, node)
    events = ",".join(f"syscalls:sys_enter_{each}" for each in CALLS)
    counters = {
        pid: subprocess.Popen(
            ["perf", "stat", "-x,", "-e", events, "-p", str(pid), "--", "cat"],
            stdin=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )
        for pid, name in names.items()
        if name != SERVER
    }
    before = cpu_s(names)
    try:
        yield cost
        cost.cpu_s.update(cpu_s(names := programs(lab, node)) - before)
        for pid, name in names.items():
            cost.pss_mib.update({name: labs.memory_mib(pid)})
    finally:
        for pid, counter in counters.items():
            for count, call in re.findall(r"^(\d+),,syscalls:sys_enter_(\w+)", counter.communicate()[1], re.MULTILINE):
                cost.calls[names.get(pid, CHILDREN), call] += int(count)


def own(values: Mapping[str, float]) -> float:
    return sum(value for name, value in values.items() if name != SERVER)


def flushes(cost: Cost, seconds: float) -> tuple[float, float]:
    """Return the calls of a day: those of the probes, and all others."""
    probes = cost.calls["crm.daemon", "fdatasync"]
    return probes * DAY_S / seconds, (cost.calls.total() - probes) * DAY_S / seconds


def show(node: str, old: Cost, new: Cost, seconds: float) -> None:
    print(f"{node:<38}{'CPU s/hour':>12}{'earlier':>9}{'MiB':>7}{'earlier':>9}  calls")
    hours = seconds / 3600
    for name in sorted({*old.cpu_s, *new.cpu_s, *new.pss_mib}):
        calls = ", ".join(f"{count} {call}" for (each, call), count in new.calls.items() if each == name and count)
        cpu = f"{new.cpu_s[name] / hours:>12.1f}{old.cpu_s[name] / hours:>9.1f}"
        print(f"  {name:<36}{cpu}{new.pss_mib[name]:>7.1f}{old.pss_mib[name]:>9.1f}  {calls}")
    cpu = f"{own(new.cpu_s) / hours:>12.1f}{own(old.cpu_s) / hours:>9.1f}"
    print(f"  {'Vigil':<36}{cpu}{own(new.pss_mib):>7.1f}{own(old.pss_mib):>9.1f}")
    probes, others = flushes(new, seconds)
    print(f"  fsyncs a day: {others:.0f}, and {probes:.0f} of probes; earlier {sum(flushes(old, seconds)):.0f}")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=900)
    parser.add_argument("--settle", type=float, default=720, help="seconds between the set-up and the measurement")
    parser.add_argument("--release", default=earlier.LAST_RELEASE)
    options = parser.parse_args()
    with ExitStack() as stack:
        sites = stack.enter_context(both_sites(options.release))
        time.sleep(options.settle)
        nodes = sites["new"].nodes
        with ExitStack() as measuring:
            costs = {
                name: [measuring.enter_context(measured(lab, node)) for node in nodes] for name, lab in sites.items()
            }
            time.sleep(options.seconds)
    for node, old, new in zip(nodes, costs["old"], costs["new"], strict=True):
        show(node, old, new, options.seconds)
    used = {name: sum(own(each.cpu_s) for each in both) for name, both in costs.items()}
    ratio, most = used["new"] / used["old"], max(flushes(each, options.seconds)[1] for each in costs["new"])
    print(f"CPU time of both nodes: {ratio:.2f} of that of {options.release} (limit {earlier.MAX_RATIO})")
    return int(ratio > earlier.MAX_RATIO or most > MAX_FSYNCS_A_DAY)


if __name__ == "__main__":
    sys.exit(main())
