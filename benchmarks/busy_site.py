#!/usr/bin/env python3
"""Shows that a busy machine causes no false failure.

Usage, as root: python benchmarks/busy_site.py [--minutes 15] [--load 16]

The site is that of quiet_site.py, with the default timers of a server. The exit code is 1 if the members have changed,
a node was fenced, a helper was replaced, or health had a finding. A failed operation is such a finding.
"""

import argparse
import os
import shutil
import sys
import time
from contextlib import ExitStack

import labs
from quiet_site import LOOK_S, findings, site

from crm.shell.lab import cluster, cpu_load
from crm.shell.lab.client import ask
from crm.shell.lab.layout import Lab, Timers

DEFAULT_TIMERS = Timers(keepalive_ms=400, warntime_ms=1000, deadtime_ms=2000, initdead_ms=6000)


def replaced_helpers(lab: Lab) -> set[str]:
    lines = ((node, line) for node in lab.nodes for line in lab.log(node).read_text(errors="replace").splitlines())
    return {f"{node}: {line}" for node, line in lines if "is replaced" in line or "is started again" in line}


def facts(lab: Lab) -> set[str]:
    views = {f"{node} has the view {cluster.view_at(lab, node)}" for node in lab.nodes}
    switched = [each for each in ask(lab, "status")["power_log"] if each["action"] in ("off", "reboot")]
    return findings(lab) | views | replaced_helpers(lab) | {f"{each['plug']} was fenced" for each in switched}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--minutes", type=float, default=15)
    cpu_load.add_option(parser)
    parser.set_defaults(load=16)
    options = parser.parse_args()
    with ExitStack() as stack:
        home = labs.own_home()
        stack.callback(shutil.rmtree, home, ignore_errors=True)
        home.chmod(0o755)
        lab = stack.enter_context(site("busy", DEFAULT_TIMERS))
        before, changes = facts(lab), set()
        stack.enter_context(cpu_load.loops(options.load))
        print(f"{time.strftime('%T')} the load begins", flush=True)
        end = time.monotonic() + 60 * options.minutes
        while time.monotonic() < end:
            time.sleep(LOOK_S)
            for each in facts(lab) - before - changes:
                print(f"{time.strftime('%T')} {each}", flush=True)
                changes.add(each)
    print(f"false failures in {options.minutes:g} minutes: {len(changes)}; load {os.getloadavg()[1]:.1f}")
    return int(bool(changes))


if __name__ == "__main__":
    sys.exit(main())
