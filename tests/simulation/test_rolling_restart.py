"""Two nodes have a quorum disk or an arbiter. One stops just after the other has started. That one keeps its quorum."""

import random

import pytest
from test_killed_messaging import TIMERS, swarm

from crm.simulator.swarm import Mode
from crm.simulator.world import World
from messaging.types import View

STEP_MS = 5
CALM_MS = 4 * TIMERS.deadtime_ms


def run_until_both_agree(world: World) -> None:
    end = world.now + CALM_MS
    while not all(each.installed and each.installed.member_ids == {1, 2} for each in world.machines.values()):
        assert world.now < end, "\n".join(world.log[-40:])
        world.clock.run_until(world.now + STEP_MS)


@pytest.mark.parametrize("mode", [Mode.QDISK, Mode.ARBITER])
@pytest.mark.parametrize("stays", [1, 2])
@pytest.mark.parametrize("rolling", [True, False], ids=["rolling restart", "first start"])
def test_a_node_that_has_just_started_keeps_quorum_when_the_other_stops(mode: Mode, stays: int, rolling: bool) -> None:
    for seed in range(0, TIMERS.deadtime_ms, 90):
        world = World(swarm(mode), random.Random(seed), trace=True)
        outside = world.disk or world.arbiter
        assert outside is not None
        outside.calm = True
        world.boot(3 - stays)
        world.boot(stays)
        if rolling:
            world.clock.run_until(world.now + CALM_MS)
            world.leave(stays)
            world.clock.run_until(world.now + CALM_MS)
            world.boot(stays)
        run_until_both_agree(world)
        world.clock.run_until(world.now + seed)
        views: dict[int, list[View]] = {1: [], 2: []}
        world.on_install = lambda node_id, view, views=views: views[node_id].append(view)

        world.leave(3 - stays)
        world.clock.run_until(world.now + CALM_MS)

        assert views[stays][-1].member_ids == {stays}
        assert all(view.quorate for view in views[stays]), f"seed {seed}\n" + "\n".join(world.log[-40:])
