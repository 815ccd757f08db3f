"""Timers change node by node while the cluster runs. No node is declared dead, whatever the order."""

import random
from dataclasses import replace

import pytest
from messaging_world import TIMERS, World, make_config

from messaging.config import Timers, transitional
from messaging.effects import Relisted

SLOW = Timers(keepalive_ms=2000, warntime_ms=5000, deadtime_ms=10_000, initdead_ms=30_000, vouch_ms=3000)
QUICK = Timers(keepalive_ms=40, warntime_ms=100, deadtime_ms=200, initdead_ms=2200, vouch_ms=3000)


def use(world: World, timers: Timers, rng: random.Random) -> None:
    """Apply the timers to one node after the other, in random order and with random pauses."""
    for node_id in rng.sample(range(1, world.count + 1), world.count):
        world.give(node_id, Relisted(make_config(node_id, world.count, timers=timers)))
        world.run_for(rng.randrange(3 * TIMERS.deadtime_ms))


@pytest.mark.parametrize("wanted", [SLOW, QUICK], ids=["slower", "quicker"])
@pytest.mark.parametrize("seed", range(5))
def test_in_two_steps_no_node_is_taken_for_dead(wanted: Timers, seed: int) -> None:
    rng = random.Random(seed)
    world = World(seed, 3)
    for node_id in (1, 2, 3):
        world.boot(node_id)
    world.wait(lambda: world.agree({1, 2, 3}), 8 * TIMERS.deadtime_ms, "all three together")
    views = [len(world.machines[node_id].views) for node_id in (1, 2, 3)]
    use(world, transitional(TIMERS, wanted), rng)
    use(world, wanted, rng)
    world.run_for(3 * wanted.deadtime_ms)
    assert views == [len(world.machines[node_id].views) for node_id in (1, 2, 3)], "no node was lost"
    world.crash(3)
    took_ms = world.wait(lambda: world.agree({1, 2}), 2 * wanted.deadtime_ms + 1000, "a death to be noticed")
    assert took_ms >= wanted.deadtime_ms // 2
    assert took_ms > TIMERS.deadtime_ms or wanted is QUICK, "the new timers are in force"


def test_both_steps_stay_between_the_old_and_the_new_timers() -> None:
    between = transitional(TIMERS, SLOW)
    assert between == replace(SLOW, keepalive_ms=TIMERS.keepalive_ms)
    assert transitional(SLOW, QUICK) == replace(SLOW, keepalive_ms=QUICK.keepalive_ms)
    assert transitional(between, SLOW) == between, "the command may be repeated"
