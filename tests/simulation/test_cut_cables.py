"""Two nodes with plain `two_node`, and a gateway that answers every connected node. A node whose cable is cut never
fences its peer.
"""

from functools import partial

import pytest
from messaging_world import World

from messaging.config import QuorumConfig
from messaging.effects import Installed, WaitingEnded

PAIR = QuorumConfig(2, two_node=True, wait_for_all=True)
DIRECTIONS = {
    "cut": ((1, 0), (0, 1)),
    "deaf": ((0, 1),),
    "unheard": ((1, 0),),
}
"""From the victim (1) to the others (0) and back."""


def pair(seed: int, *, witnesses: bool = True) -> World:
    world = World(seed, 2, PAIR, witnesses=witnesses)
    for node_id in (1, 2):
        world.boot(node_id)
    world.wait(lambda: world.agree({1, 2}), 5000, "a common view")
    world.run_for(3000)
    return world


def pull(world: World, victim: int, how: str = "cut") -> None:
    """Cut the cable of one node, to its peer and to the gateway."""
    ends = {1: victim, 0: 3 - victim}
    world.cut = {(ends[a], ends[b]) for a, b in DIRECTIONS[how]}
    world.see_outside({3 - victim})


def quorate(world: World, node_id: int) -> bool:
    view = world.machines[node_id].installed
    return view is not None and view.quorate


def serving(world: World) -> bool:
    return world.agree({1, 2}) and quorate(world, 1) and quorate(world, 2)


def claims(world: World, node_id: int) -> list[str]:
    """Return the views in which this node was alone and might have fenced its peer."""
    views = world.machines[node_id].views
    return [view.reason for view in views if view.quorate and view.member_ids == {node_id}]


@pytest.mark.parametrize("how", DIRECTIONS)
@pytest.mark.parametrize("victim", [1, 2])
def test_a_node_with_a_cut_cable_has_no_quorum_and_its_peer_continues_in_time(victim: int, how: str) -> None:
    for seed in range(5):
        world = pair(seed)
        pull(world, victim, how)
        world.run_for(1000 + 500)
        assert claims(world, 3 - victim), f"seed {seed}: the healthy one goes on within a deadtime and a half"
        world.run_for(30_000)
        assert not claims(world, victim), f"seed {seed}"
        assert quorate(world, 3 - victim)


def test_a_dead_switch_causes_no_fencing_and_all_continue_when_it_is_back() -> None:
    for seed in range(10):
        world = pair(seed)
        world.split({1}, {2})
        world.see_outside(())
        world.run_for(20_000)
        assert not quorate(world, 1)
        assert not quorate(world, 2)
        first = 1 + seed % 2
        world.see_outside({first})  # its port is up before the other's
        world.run_for(3000)
        world.heal()
        world.see_outside({1, 2})
        world.wait(partial(serving, world), 5000, "service again")
        assert not claims(world, 1) + claims(world, 2), f"seed {seed}"


def test_a_survivor_keeps_its_quorum_whatever_happens_to_its_network() -> None:
    world = pair(1)
    world.crash(1)
    world.wait(lambda: quorate(world, 2) and world.agree({2}), 1500, "the survivor goes on")
    world.see_outside(())
    world.run_for(60_000)
    assert quorate(world, 2)


def test_a_gateway_that_was_silent_before_the_death_is_ignored() -> None:
    world = pair(2)
    world.see_outside(())
    world.run_for(30_000)
    assert quorate(world, 1)
    world.crash(1)
    world.wait(lambda: quorate(world, 2) and world.agree({2}), 1500, "the survivor goes on")


def test_without_a_witness_both_halves_may_go_on_as_before() -> None:
    world = pair(3, witnesses=False)
    pull(world, 1)
    world.run_for(3000)
    assert claims(world, 1)
    assert claims(world, 2)


def test_the_operator_can_say_that_the_other_is_off() -> None:
    world = pair(4)
    pull(world, 1)
    world.run_for(3000)
    assert not quorate(world, 1)
    world.give(1, WaitingEnded())
    world.run_for(1000)
    assert quorate(world, 1)


def test_the_next_incarnation_knows_what_a_killed_daemon_was_saving() -> None:
    """Seed 700058: three nodes share a view for a moment, and one is killed while it saves that."""
    world = World(5, 3, None)
    world.machines[2].disk.slow_ms = world.swarm.timers.disk_wait_ms - 5
    for node_id in (1, 2, 3):
        world.boot(node_id)
    machine = world.machines[2]
    world.wait(
        lambda: machine.writing and isinstance(next(iter(machine.todo), None), Installed), 5000, "a view written down"
    )
    known = world.checkers.seen_all.copy()
    world.kill(2)
    assert (2, machine.incarnation) in world.checkers.seen_all - known
