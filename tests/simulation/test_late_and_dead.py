"""A delayed node suspects itself first. A silent node is late before it is dead. Both happen within the configured
times.
"""

from typing import Any

import pytest
from messaging_world import TIMERS, World

from messaging.config import Timers
from messaging.types import PeerBack, PeerDeaf, PeerLate, View

FAST = Timers(keepalive_ms=40, warntime_ms=100, deadtime_ms=200, initdead_ms=2200, vouch_ms=3000)


def cluster(count: int, timers: Timers = TIMERS, seed: int = 1) -> World:
    world = World(seed, count, timers=timers)
    for node_id in world.machines:
        world.boot(node_id)
    world.wait(lambda: world.agree(set(world.machines)), 2000, "the first view")
    world.run_for(2 * timers.deadtime_ms)
    return world


def said(world: World, node_id: int, words: str) -> list[int]:
    """Return the times at which a node logged these words."""
    return [int(line.split()[0]) for line in world.log if f" n{node_id} " in line and words in line]


@pytest.mark.parametrize("timers", [TIMERS, FAST])
@pytest.mark.parametrize("part", [0.55, 0.75, 0.95])
@pytest.mark.parametrize("seed", range(5))
def test_a_node_paused_for_less_than_deadtime_accuses_no_peer(timers: Timers, part: float, seed: int) -> None:
    world = cluster(3, timers, seed)
    views = len(world.machines[1].views)
    stopped_ms = int(part * timers.deadtime_ms)
    world.pause(2, stopped_ms)
    world.run_for(3 * timers.deadtime_ms)
    for accused in ("n1", "n3"):
        assert not said(world, 2, f"node {accused} is late"), "the node itself was paused"
        assert not said(world, 2, f"node {accused} is dead")
    assert len(world.machines[2].views) == len(world.machines[1].views)
    assert len(world.machines[1].views) - views in (0, 2), "the node leaves and rejoins, or stays"


@pytest.mark.parametrize("timers", [TIMERS, FAST])
@pytest.mark.parametrize("seed", range(5))
def test_a_dying_node_is_late_first_and_dead_within_a_tenth_more_than_deadtime(timers: Timers, seed: int) -> None:
    world = cluster(3, timers, seed)
    died_ms = world.now
    world.crash(3)
    world.wait(lambda: world.agree({1, 2}), 2 * timers.deadtime_ms, "a view without it")
    for node_id in (1, 2):
        late, dead = said(world, node_id, "node n3 is late"), said(world, node_id, "node n3 is dead")
        assert len(late) == len(dead) == 1
        assert late[0] + timers.deadtime_ms - timers.warntime_ms - 10 <= dead[0]
        assert dead[0] - died_ms <= 1.1 * timers.deadtime_ms
    assert world.now - died_ms <= 1.1 * timers.deadtime_ms + 60


def heard_by_crm(world: World, node_id: int) -> list[object]:
    """Return a list that collects the events which this node's crm gets from now on."""
    told: list[object] = []
    check = world.checkers.told

    def collect(machine: Any, session: Any, event: Any) -> None:
        if machine.node_id == node_id:
            told.append(event)
        check(machine, session, event)

    world.checkers.told = collect  # type: ignore[method-assign]
    return told


def test_crm_learns_of_a_late_node_before_the_view_without_it() -> None:
    world = cluster(2)
    told = heard_by_crm(world, 1)
    world.crash(2)
    world.wait(lambda: world.agree({1}), 2 * TIMERS.deadtime_ms, "a view without it")
    kinds = [type(event).__name__ for event in told]
    assert kinds == ["PeerLate", "View"]
    first = told[0]
    assert isinstance(first, PeerLate)
    assert first.node_id == 2
    assert TIMERS.warntime_ms <= first.silent_ms < TIMERS.deadtime_ms
    assert isinstance(told[1], View)
    assert told[1].dead == {2}


@pytest.mark.parametrize("seed", range(5))
def test_crm_learns_of_a_deaf_node_before_the_view_without_it(seed: int) -> None:
    world = cluster(3, seed=seed)
    told = heard_by_crm(world, 1)
    world.cut = {(1, 3), (2, 3)}
    world.wait(lambda: world.agree({1, 2}), 4 * TIMERS.deadtime_ms, "a view without it")
    assert told[0] == PeerDeaf(3) and type(told[-1]).__name__ == "View"


@pytest.mark.parametrize("seed", range(3))
def test_crm_of_a_paused_node_learns_that_the_others_went_on(seed: int) -> None:
    """Seed 1770001605: otherwise the node assumes that its peer is restarting, and starts resources that the peer
    already runs.
    """
    world = cluster(2, seed=seed)
    told = heard_by_crm(world, 2)
    world.pause(2, 2 * TIMERS.deadtime_ms)
    world.run_for(3 * TIMERS.deadtime_ms)
    assert told[0] == PeerDeaf(1) and type(told[1]).__name__ == "View"


def test_crm_learns_when_a_late_node_is_back() -> None:
    world = cluster(3)
    told = heard_by_crm(world, 1)
    world.pause(2, (TIMERS.warntime_ms + TIMERS.deadtime_ms) // 2)
    world.run_for(3 * TIMERS.deadtime_ms)
    assert [type(event) for event in told] == [PeerLate, PeerBack]
