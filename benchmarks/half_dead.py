"""Measures how long clients wait when the primary loses its cable or its disk, beside a power cut of the same node.

Usage: make half-dead [OPTIONS="--rounds 3 --busy 15 postgresql --release"]

Two nodes have two links, a ping node, fencing, and the default timers. The clients are those of `make data-faults`, and
so are the checks. With `--busy`, the processors and the nodes' disks are then overloaded, and nothing may move.
Needs root. Exit code 1: a check has failed, or a gap is beyond its limit.
"""

import argparse
import itertools
import os
import signal
import statistics
import sys
import time
from collections import defaultdict
from collections.abc import Mapping
from contextlib import ExitStack

import earlier
from data_faults import folders, mariadb, services
from data_faults.services import sh
from data_faults.site import Site, built
from data_faults.trial import Recovery, Trial

from crm.cib.records.node_faults import ATTRIBUTE
from crm.config.model import DEFAULT_DEADTIME_MS
from crm.shell.lab import cpu_load
from crm.shell.lab.configuration import timers_for

SERVICES = {
    "postgresql": (services.SERVICES["postgresql"], Trial),
    "mariadb": (services.SERVICES["mariadb"], mariadb.MariadbTrial),
    "folders": (folders.SERVICE, folders.FolderTrial),
}
PEER = "crash"
LIMITS_S = {"pull": 10, "fail-disk": 30, "lock-disk": 30, "hang-disk": 90}
DEFAULT_TIMERS = timers_for(DEFAULT_DEADTIME_MS)
WRITERS = 4
WRITE = "while :; do dd if=/dev/zero of=/srv/load{} bs=1M count=64 conv=fsync status=none; done"
LOOK_S = 2


def gap_s(site: Site, kind: type[Trial], fault: str) -> float:
    # The power cut at the end lets the node forget its fault. Otherwise the next round would count as flapping.
    result = kind(site, f"{fault}:0 left:0 crash:0").run()
    if result.wrongs:
        raise SystemExit("\n".join([*result.diary, *map(str, result.wrongs)]))
    return result.gap_s


def overload(site: Site, minutes: float) -> None:
    """Exit if a node calls itself unfit under load, or if the service moves."""
    lab, primary = site.lab, Recovery(site).primary()
    began, seconds = time.time(), round(minutes * 60)
    for node in site.nodes:
        for number in range(WRITERS):
            sh(lab, node, f"setsid timeout {seconds} sh -c '{WRITE.format(number)}' > /dev/null 2>&1 &")
    with cpu_load.loops(4 * (os.cpu_count() or 1)):
        while time.time() < began + seconds:
            if ATTRIBUTE in (said := site.run(primary, "cibadmin", "-Q").stdout):
                raise SystemExit("\n".join(line for line in said.splitlines() if ATTRIBUTE in line))
            time.sleep(LOOK_S)
        load = os.getloadavg()[0]
    if lab.fenced_since(began) or site.clients.served(began).keys() & {lab.other(primary)}:
        raise SystemExit("the service has moved under load")
    print(f"  {minutes:g} minutes at load {load:.0f}, with {WRITERS} writers on each disk: nothing has moved")


def report(gaps: earlier.Times, name: str) -> bool:
    """Print the gaps beside that of a power cut. Return whether one is beyond its limit."""
    peer_s = statistics.median(gaps[f"{name}, {PEER}"])
    for fault, limit_s in LIMITS_S.items():
        values = gaps[f"{name}, {fault}"]
        print(
            f"{name}, {fault}: {statistics.median(values):.1f} s ({min(values):.1f} to {max(values):.1f}; limit "
            f"{limit_s}), {statistics.median(values) / peer_s:.1f} times the {peer_s:.1f} s of a power cut"
        )
    return any(max(gaps[f"{name}, {fault}"]) > limit_s for fault, limit_s in LIMITS_S.items())


def measure(name: str, pythons: Mapping[str, str], options: argparse.Namespace) -> bool:
    """Measure one service. Return whether a limit is missed."""
    print(f"{name}: {DEFAULT_TIMERS}", flush=True)
    service, kind = SERVICES[name]
    with ExitStack() as labs:
        sites = {
            version: labs.enter_context(built(service, timers=DEFAULT_TIMERS, second_link=True, python=python))
            for version, python in pythons.items()
        }
        gaps: dict[str, dict[str, list[float]]] = {version: defaultdict(list) for version in sites}
        for fault, version in itertools.product((PEER, *LIMITS_S) * options.rounds, sites):
            gaps[version][f"{name}, {fault}"].append(took_s := gap_s(sites[version], kind, fault))
            print(f"  {version}, {fault}: {took_s:.1f} s", flush=True)
        missed = bool(options.rounds) and report(gaps[earlier.NOW], name)
        if options.release:
            missed |= earlier.compare(gaps[earlier.NOW], gaps[earlier.EARLIER], options.release)
        if options.busy:
            overload(sites[earlier.NOW], options.busy)
    return missed


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("service", nargs="?", choices=SERVICES, help="without it, all are measured")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--busy", type=float, default=0, metavar="MINUTES")
    earlier.add_option(parser)
    options = parser.parse_args()
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the lab is taken down
    with earlier.pythons(options.release) as pythons:
        missed = [measure(name, pythons, options) for name in ([options.service] if options.service else SERVICES)]
    return int(any(missed))


if __name__ == "__main__":
    sys.exit(main())
