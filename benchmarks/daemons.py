#!/usr/bin/env python3
"""Measures the CPU time of a whole cluster's daemons, without agents, sockets and other processes.

Usage: python benchmarks/daemons.py [--remotes 200] [--resources 1000] [--profile 40]

Three members and their remote nodes run in this process. The simulator runs the daemons' own code in virtual time. One
change adds the remote nodes and the resources, as in remotes.py; without remote nodes they run on the members, as in
start_many.py. The CPU time is that of all daemons together, with the simulator's checkers. The number of callbacks and
of decisions does not depend on the machine. `--profile` lists the functions that take most.
"""

import argparse
import asyncio
import cProfile
import gc
import logging
import pstats
import tempfile
import time
from dataclasses import replace
from pathlib import Path

from crm.daemon.base import clock
from crm.simulator.cluster.agents import Temper
from crm.simulator.cluster.configuration import Configuration
from crm.simulator.cluster.course import Course
from crm.simulator.cluster.dice import Dice
from crm.simulator.cluster.power import Switches
from crm.simulator.cluster.swarm import ClusterSwarm, draw
from crm.simulator.cluster.world import ClusterWorld
from crm.simulator.swarm import Mode

LIMIT_MS = 3_600_000
STEP_MS = 100


def configuration(remotes: int, resources: int) -> Configuration:
    names = [f"r{number + 1}" for number in range(remotes)]
    made = Configuration(options={"stonith-enabled": "true" if remotes else "false"})
    devices = f'<nvpair id="hosts" name="pcmk_host_list" value="{" ".join(["n1 n2 n3", *names])}"/>'
    made.resources = [
        f'<primitive id="power" class="stonith" type="fence_sim"><instance_attributes '
        f'id="power-ia">{devices}</instance_attributes></primitive>'
    ]
    for name in names:
        made.resources.append(
            f'<primitive id="{name}" class="ocf" provider="pacemaker" type="remote"><operations>'
            f'<op id="{name}-m" name="monitor" interval="30s" timeout="30s"/></operations></primitive>'
        )
    for number in range(resources):
        monitor = f'<operations><op id="d{number}-m" name="monitor" interval="60s"/></operations>' if remotes else ""
        made.resources.append(
            f'<primitive id="d{number}" class="ocf" provider="sim" type="Dummy">{monitor}</primitive>'
        )
        made.primitives.append(f"d{number}")
        made.tops.append(f"d{number}")
        for each, score in ((0, 100), (1, 50)) if remotes else ():
            place = names[(number + each) % remotes]
            made.constraints.append(
                f'<rsc_location id="l{number}-{each}" rsc="d{number}" node="{place}" score="{score}" '
                f'resource-discovery="exclusive"/>'
            )
    return made


def swarm(dice: Dice, remotes: int, resources: int) -> ClusterSwarm:
    """Return a calm cluster of three members."""
    drawn = draw(dice)
    messaging = replace(
        drawn.messaging,
        size=3,
        mode=Mode.MAJORITY,
        votes=(),
        watchdog_ms=0,
        loss=0.0,
        duplication=0.0,
        max_delay_ms=1,
        drift_ppm=(0, 0, 0),
    )
    return replace(
        drawn,
        messaging=messaging,
        configuration=configuration(remotes, resources),
        temper=Temper(),
        switches=Switches(),
        remotes=remotes,
        parts=(),
        decide_ms=5,
    )


def measure(world: ClusterWorld, resources: int, rows: int) -> None:
    course = Course(world)
    for node_id in (*world.boxes, *world.remotes.boxes):
        world.power_on(node_id)
    world.run_for(10_000)
    decisions = 0

    def count(record: dict[str, object]) -> None:
        nonlocal decisions
        decisions += record["event"] == "decide"

    for box in world.boxes.values():
        assert box.node is not None
        box.node.journal.listeners.append(count)
    profile = cProfile.Profile(time.process_time)  # not the clock, since other work on the machine would count
    gc.collect()
    gc.freeze()
    gc.set_threshold(50_000, 20, 20)
    began, virtual = time.process_time(), world.now
    if rows:
        profile.enable()
    course.clients.configure(world.boxes[1])
    last = 0
    while world.now < virtual + LIMIT_MS:
        world.run_for(STEP_MS)
        running = sum(name.startswith("d") for box in world.places for name in box.running)
        dc = world.dc()
        idle = dc is not None and dc.node is not None and dc.node.controller.coordinator is not None
        if running != last:
            last = running
        elif running == resources and idle and dc.node.controller.coordinator.idle:  # type: ignore[union-attr]
            break
    profile.disable()
    print(
        f"{running} of {resources} resources run on {len(world.remotes.boxes) or 3} nodes after "
        f"{(world.now - virtual) / 1000:.1f} virtual s: "
        f"{time.process_time() - began:.2f} s of CPU, {decisions} decisions"
    )
    if rows:
        pstats.Stats(profile).strip_dirs().sort_stats("tottime").print_stats(rows)
        pstats.Stats(profile).strip_dirs().sort_stats("cumtime").print_stats(2 * rows)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--remotes", type=int, default=200)
    parser.add_argument("--resources", type=int, default=1000)
    parser.add_argument("--profile", type=int, default=0, metavar="ROWS")
    options = parser.parse_args()
    logging.disable(logging.CRITICAL)
    dice = Dice(1)
    place = "/dev/shm" if Path("/dev/shm").is_dir() else None
    with tempfile.TemporaryDirectory(prefix="vigil-sim-", dir=place) as folder:
        world = ClusterWorld(swarm(dice, options.remotes, options.resources), dice, Path(folder))
        clock.wall = world.wall_s
        asyncio._set_running_loop(world.loop)
        try:
            measure(world, options.resources, options.profile)
        finally:
            world.loop.end(world.processes)
            asyncio._set_running_loop(None)
    return 0


if __name__ == "__main__":
    raise SystemExit(main())
