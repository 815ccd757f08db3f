#!/usr/bin/env python3
"""Lets a site live through many edits, failures and connections, and shows whether a process grows.

Usage, as root: python benchmarks/ageing.py [--events 20000]

The site is that of quiet_site.py. Each cycle has 8 edits, 2 failures and 30 connections, and writes a mirrored file. It
makes two resources with names that were never used, lets them fail, and deletes them. So whatever is kept for each name
shows. Memory is the anonymous memory of a process, which other processes do not change. The exit code is 1 if a process
has restarted, or has grown by more than 2 MiB in the second half.
"""

import argparse
import os
import shutil
import sys
import time
from pathlib import Path

import labs
from idle_site import SERVER, programs
from quiet_site import findings, site

from crm.api.client import Client
from crm.shell.lab import cluster
from crm.shell.lab.layout import Lab

EVENTS_IN_A_CYCLE = 40
LOOKS = 10
MAX_GROWTH_MIB = 2.0
REST_S = 15
"""The daemons return free memory after their work. The crm waits up to 100 times as long as a collection takes."""
WAIT_MS = 120_000
QUESTIONS = ("status", "cib.query", "events.recent", "metrics", "attribute.query")
RESOURCE = """<primitive id="{0}" class="ocf" provider="vigil" type="Dummy">
<operations><op id="{0}-monitor" name="monitor" interval="10s"/></operations></primitive>"""
BAN = """<rsc_location id="{0}-ban" rsc="{0}" node="{1}" score="-INFINITY"/>"""


def cycle(lab: Lab, client: Client, number: int) -> None:
    def edit(operation: str, scope: str, xml: str) -> None:
        client.call("cib.apply", operation=operation, scope=scope, xml=xml)

    places = {f"job-{number}-{node}": node for node in lab.nodes}
    for name, node in places.items():
        [other] = set(lab.nodes) - {node}
        edit("create", "resources", RESOURCE.format(name))
        edit("create", "constraints", BAN.format(name, other))
    client.call("wait", timeout_ms=WAIT_MS)
    for name, node in places.items():
        client.call("resource.fail", resource=name, node=node)
    for node in lab.nodes:
        for question in QUESTIONS * 3:
            with cluster.api(lab, node) as asking:
                asking.call(question)
    client.call("wait", timeout_ms=WAIT_MS)
    for name in places:
        edit("delete", "constraints", f'<rsc_location id="{name}-ban"/>')
        edit("delete", "resources", f'<primitive id="{name}"/>')
    script = f"cd /srv/shop; echo {number} > upload-{number}; rm -f upload-{number - 50}"
    cluster.run(lab, "n1", ["sh", "-c", script]).check_returncode()


def look(lab: Lab) -> dict[tuple[str, str, int], tuple[float, int]]:
    """Return the memory and the number of descriptors of each process."""
    time.sleep(REST_S)
    return {
        (node, name, pid): (labs.memory_mib(pid, "Anonymous", "Swap"), len(list(Path(f"/proc/{pid}/fd").iterdir())))
        for node in lab.nodes
        for pid, name in programs(lab, node).items()
        if name != SERVER and not name.startswith(("agents.checks", "crm.health.self_check"))
    }


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--events", type=int, default=20_000)
    cycles = max(1, parser.parse_args().events // EVENTS_IN_A_CYCLE // LOOKS)
    home = labs.own_home()
    home.chmod(0o755)
    os.chdir(home)
    try:
        with site("ageing") as lab, cluster.api(lab, "n1") as client:
            looks = [look(lab)]
            for part in range(LOOKS):
                for number in range(part * cycles, (part + 1) * cycles):
                    cycle(lab, client, number)
                looks.append(look(lab))
                sizes = " ".join(f"{size:.1f}" for size, _ in looks[-1].values())
                print(f"{time.strftime('%T')} {(part + 1) * cycles * EVENTS_IN_A_CYCLE} events: {sizes}", flush=True)
            print(f"findings: {', '.join(findings(lab)) or 'none'}")
    finally:
        shutil.rmtree(home, ignore_errors=True)
    failed = False
    for process in looks[0]:
        if process not in looks[-1]:
            print(f"{process[0]} {process[1]} has ended")
            failed |= process[1] != "crm.shell.forkserver.process"
            continue
        sizes_mib, descriptors = zip(*(each[process] for each in looks), strict=True)
        growth = sizes_mib[-1] - sizes_mib[LOOKS // 2]
        failed |= growth > MAX_GROWTH_MIB
        course = " ".join(f"{each:5.1f}" for each in sizes_mib)
        files = f"descriptors {descriptors[0]} to {descriptors[-1]}"
        print(f"{process[0]} {process[1]:<25} {course} MiB, {growth:+.1f}; {files}")
    return int(failed)


if __name__ == "__main__":
    sys.exit(main())
