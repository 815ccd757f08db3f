"""Compares the gaps of MariaDB after a crash and at a planned switch with those of PostgreSQL.

Usage: make mariadb-gaps [OPTIONS="--rounds 10 --steps --load 16 --release"]

Both have two nodes in a lab and the same clients, and take turns. The method is that of `database_gaps.py`.
Needs root. Exit code 1: a write is lost, or a ratio is beyond its limit.
"""

import argparse
import itertools
import os
import signal
import sys
from collections import defaultdict
from contextlib import ExitStack
from functools import partial

import earlier
from data_faults.services import SERVICES
from data_faults.site import built
from database_gaps import EVENTS, INTERVAL_S, VIGIL_TIMERS, Earlier, Gaps, Vigil, one, resting, summary, vigil

from crm.shell.lab import cpu_load

LIMIT = 1.5


class MariaDB(Vigil):
    """The output has the name of the class. There, Vigil stands for its PostgreSQL."""


KINDS = {earlier.NOW: MariaDB, earlier.EARLIER: Earlier}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=10)
    parser.add_argument("--steps", action="store_true", help="show where the time goes")
    cpu_load.add_option(parser)
    earlier.add_option(parser)
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the labs are taken down
    with earlier.pythons(options.release) as pythons, ExitStack() as labs:
        peer = labs.enter_context(vigil())
        mariadb = partial(built, SERVICES["mariadb"], timers=VIGIL_TIMERS, interval_s=INTERVAL_S, forgets=False)
        own = {name: KINDS[name](labs.enter_context(mariadb(python=python))) for name, python in pythons.items()}
        gaps: dict[Vigil, Gaps] = {each: defaultdict(list) for each in (*own.values(), peer)}
        with cpu_load.loops(options.load):
            for event, system in itertools.product(EVENTS * options.rounds, gaps):
                with resting(gaps, but=system):
                    one(system, event, gaps[system], options.steps)
    ours, *_, theirs = ({name: summary(each, name, values) for name, values in gaps[each].items()} for each in gaps)
    print(f"no write is lost; load {os.getloadavg()[0]:.1f}")
    for name in ours:
        print(f"{name}: {ours[name] / theirs[name]:.2f} of PostgreSQL's gap (limit {LIMIT})")
    missed = any(ours[name] > LIMIT * theirs[name] for name in ours)
    if options.release:
        missed |= earlier.compare(gaps[own[earlier.NOW]], gaps[own[earlier.EARLIER]], options.release)
    return int(missed)


if __name__ == "__main__":
    sys.exit(main())
