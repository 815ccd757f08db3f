#!/usr/bin/env python3
"""Shows that the checks raise no finding on a healthy site, and measures their CPU time beside an earlier release.

Usage, as root: python benchmarks/quiet_site.py [--minutes 20] [--release ac50b573]

Two labs run at the same time, one with each version. Each has two nodes with systemd, an application with a check and
a mirrored folder, and PostgreSQL. The checks have their default intervals. In the second half, busy loops use all
processors. The CPU time is that of all processes of the nodes. The exit code is 1 after a finding, or if the CPU time
grows by more than a tenth.
"""

import argparse
import os
import re
import subprocess
import sys
import time
from collections import defaultdict
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

import earlier
import labs

from agents.common.ipc.errors import ApiError
from crm.admin.verbs import target
from crm.api.status_answer import StatusAnswer
from crm.health.status.read import read
from crm.shell.lab import cluster
from crm.shell.lab.client import ask
from crm.shell.lab.layout import SUBNET, Isolation, Lab, TieBreaker, Timers

SHOWN_S = 0.1
LOOK_S = 5
SET_UP_S = 300
TIMERS = Timers(keepalive_ms=1000, warntime_ms=5000, deadtime_ms=10_000, initdead_ms=30_000)
FENCING = (
    'primitive power stonith:fence_vigil_lab params ip={power} ipport={port} pcmk_host_list="{nodes}" '
    "op monitor interval=60s\n"
)
ON_EACH = r"""
mkdir -p /srv/shop
printf '[Service]\nExecStart=/usr/bin/python3 -m http.server -d /srv/shop 8080\n' > /etc/systemd/system/shop.service
systemctl daemon-reload
"""
ON_FIRST = f"""
echo open > /srv/shop/index.html
crm script run postgresql ip={SUBNET}.101
crm protect shop --ip {SUBNET}.100 --check http://localhost:8080/ --folder /srv/shop --source n1
"""


@contextmanager
def both_sites(commit: str) -> Iterator[dict[str, Lab]]:
    """Yield the sites "old" and "new"."""
    labs.own_home().chmod(0o755)
    with earlier.pythons(commit) as pythons, site("old", python=pythons[earlier.EARLIER]) as old, site("new") as new:
        yield {"old": old, "new": new}


@contextmanager
def site(name: str, timers: Timers = TIMERS, python: str = sys.executable) -> Iterator[Lab]:
    lab, _ = cluster.plan(
        name,
        nodes=2,
        tie_breaker=TieBreaker.PING,
        isolation_wanted=Isolation.MACHINE,
        timers=timers,
        systemd=True,
        python=python,
    )
    cluster.up(lab)
    try:
        cluster.wait_for(lambda: cluster.online(lab) == set(lab.nodes), SET_UP_S, f"{name} has not formed")
        labs.configure(lab, FENCING)
        for node, script in (("n1", ON_EACH), ("n2", ON_EACH), ("n1", ON_FIRST)):
            done = cluster.run(lab, node, ["bash", "-ec", script], input="", text=True, capture_output=True)
            if done.returncode:
                raise SystemExit(f"the set-up of {name} has failed: {done.stdout}{done.stderr}")
        cluster.wait_for(lambda: not findings(lab), SET_UP_S, f"{name} is not healthy")
        yield lab
    finally:
        cluster.down(name)


def findings(lab: Lab) -> set[str]:
    try:
        with cluster.api(lab, "n1") as client:
            status = read(target.read(client), StatusAnswer.decode(client.call("status")), int(time.time()))
    except ApiError as error:
        return {f"no answer: {error}"}
    return {f"{each.code}: {each.cause}" for each in status.verdict.problems}


def cpu_s(lab: Lab) -> dict[str, float]:
    """Return the time of all processes, by program. One that has ended counts for its parent."""
    total: dict[str, float] = defaultdict(float)
    for pid in (pid for node in lab.nodes for pid in ask(lab, "pids", node=node)["pids"]):
        with suppress(OSError):
            module = re.search(r"\0((?:crm|agents|messaging)[\w.]*)\0", Path(f"/proc/{pid}/cmdline").read_text())
            name, (own, children) = module[1] if module else "others", labs.cpu_s([pid])
            total[name] += own
            total[f"children of {name}"] += children
    return total


def watch(sites: Mapping[str, Lab], seconds: float, found: Mapping[str, set[str]]) -> dict[str, float]:
    """Add the findings of each site to `found`, and return its CPU time."""
    before, end = {name: cpu_s(lab) for name, lab in sites.items()}, time.monotonic() + seconds
    while time.monotonic() < end:
        time.sleep(LOOK_S)
        for name, lab in sites.items():
            for each in findings(lab) - found[name]:
                print(f"{time.strftime('%T')} {name}: {each}", flush=True)
                found[name].add(each)
    after = {name: cpu_s(lab) for name, lab in sites.items()}
    for program in sorted({*after["old"], *after["new"]}):
        old, new = (after[name][program] - before[name][program] for name in ("old", "new"))
        if max(old, new) >= SHOWN_S:
            print(f"  {program}: {new:.1f} s, earlier {old:.1f} s", flush=True)
    return {name: sum(after[name].values()) - sum(before[name].values()) for name in sites}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--minutes", type=float, default=20)
    parser.add_argument("--release", default=earlier.LAST_RELEASE)
    options = parser.parse_args()
    with ExitStack() as stack:
        sites = stack.enter_context(both_sites(options.release))
        found: dict[str, set[str]] = {name: set() for name in sites}
        idle = watch(sites, options.minutes * 30, found)
        for _ in os.sched_getaffinity(0):
            stack.callback(stack.enter_context(subprocess.Popen(["sh", "-c", "while :; do :; done"])).kill)
        loaded = watch(sites, options.minutes * 30, found)
    both = {name: idle[name] + loaded[name] for name in sites}
    for title, used in (("idle", idle), ("under load", loaded), ("together", both)):
        old, new = used["old"], used["new"]
        print(f"{title}: {new:.1f} s of CPU, {options.release} {old:.1f} s, ratio {new / old:.2f}")
    print(f"findings: {len(found['new'])}, {options.release} {len(found['old'])}")
    return int(bool(found["new"]) or both["new"] > earlier.MAX_RATIO * both["old"])


if __name__ == "__main__":
    sys.exit(main())
