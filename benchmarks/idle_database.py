"""Measures CPU time and memory of an idle PostgreSQL pair, with Vigil and with Patroni.

Usage: make idle-database [OPTIONS="--seconds 600"]

The labs are those of database_gaps.py, and run at the same time. Both systems have their default timers. Patroni has
one etcd, although a real site needs three. Both rest first, until the warm process for commands has ended. The exit
code is 1 if a limit is missed.
"""

import argparse
import sys
import time
from collections import Counter
from contextlib import suppress
from pathlib import Path

import labs
from busy_site import DEFAULT_TIMERS
from database_gaps import patroni, resting, vigil
from idle_site import SERVER, cpu_s, own, programs

from crm.shell.lab.client import ask
from crm.shell.lab.layout import Lab

LIMITS = {"s of CPU an hour": 1.0, "MiB as PSS": 1.6, "s of CPU an hour for PostgreSQL itself": 3.0}


def processes(lab: Lab) -> dict[int, str]:
    found = {}
    for node in lab.nodes:
        found |= programs(lab, node)
        for pid in ask(lab, "pids", node=node)["pids"]:
            with suppress(OSError):
                if (name := Path(f"/proc/{pid}/comm").read_text().strip()) in ("patroni", "etcd"):
                    found[pid] = name
    return found


def costs(lab: Lab, before: Counter[str], hours: float) -> tuple[float, float, float]:
    """Print the costs of each program, and return those of `LIMITS`."""
    names, memory = processes(lab), Counter[str]()
    used = cpu_s(names) - before
    for pid, name in names.items():
        with suppress(OSError):
            memory.update({name: labs.memory_mib(pid)})
    for name in sorted({*used, *memory}):
        print(f"  {name:<26}{used[name] / hours:8.1f} s of CPU an hour {memory[name]:8.1f} MiB")
    return own(used) / hours, own(memory), used[SERVER] / hours


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("patroni", type=Path, help="Patroni's program")
    parser.add_argument("--seconds", type=float, default=300)
    parser.add_argument("--settle", type=float, default=180)
    options = parser.parse_args()
    with patroni(options.patroni.absolute(), {}) as peer, vigil(DEFAULT_TIMERS) as ours:
        ours.settle()
        with resting((ours, peer)):
            time.sleep(options.settle)
            before = [(each.lab.lab, cpu_s(processes(each.lab.lab))) for each in (ours, peer)]
            time.sleep(options.seconds)
            results = [costs(lab, used, options.seconds / 3600) for lab, used in before]
    missed = False
    for (title, limit), mine, theirs in zip(LIMITS.items(), *results, strict=True):
        print(f"{title}: Vigil {mine:.1f}, Patroni with etcd {theirs:.1f}, ratio {mine / theirs:.2f} (limit {limit})")
        missed |= mine > limit * theirs
    return int(missed)


if __name__ == "__main__":
    sys.exit(main())
