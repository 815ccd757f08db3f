"""A node whose disk refuses writes or hangs stays a member, and no electorate comes into force that it could forget."""

import pytest
from messaging_world import TIMERS, World, make_config

from messaging.config import QuorumConfig
from messaging.daemon import electorate_requests
from messaging.effects import Relisted, WishMade
from messaging.membership.node import Node
from messaging.membership.view_numbers import SEQUENCE_RESERVE

LIMIT_MS = 10 * TIMERS.deadtime_ms


def core(world: World, node_id: int) -> Node:
    found = world.machines[node_id].core
    assert found is not None
    return found


def cluster(running: int, machines: int) -> World:
    world = World(1, machines, QuorumConfig(running))
    world.count = running
    for node_id in range(1, running + 1):
        world.boot(node_id)
    world.wait(lambda: world.agree(set(range(1, running + 1))), LIMIT_MS, "the first view")
    return world


def test_a_node_that_cannot_save_its_state_stays_while_others_come_and_go() -> None:
    """A starting node leads views with much higher numbers, and each member tries to save them."""
    world = cluster(3, 3)
    world.set_read_only(2, True)
    first = core(world, 2).me
    for _ in range(3):
        world.crash(1)
        world.wait(lambda: world.agree({2, 3}), LIMIT_MS, "a view of two")
        world.boot(1)
        world.wait(lambda: world.agree({1, 2, 3}), LIMIT_MS, "a view of three")
    view = core(world, 2).membership.view
    assert view is not None
    assert view.quorate
    assert core(world, 2).me == first
    assert view.view_id.sequence > world.machines[2].store.durable.sequence_ceiling > SEQUENCE_RESERVE


def test_an_electorate_comes_into_force_when_the_last_disk_has_it() -> None:
    world = cluster(3, 4)
    world.set_read_only(2, True)
    for node_id in (1, 2, 3):
        world.give(node_id, Relisted(make_config(node_id, 4, QuorumConfig(4))))
    world.count, world.quorum_config = 4, QuorumConfig(4)
    world.give(1, WishMade(electorate_requests.plan_nodes(core(world, 1))))
    world.boot(4)
    world.wait(lambda: world.agree({1, 2, 3, 4}), LIMIT_MS, "a view with the new node")
    world.run_for(LIMIT_MS)
    pending = core(world, 1).membership.roll.pending
    assert pending is not None
    assert pending.members == (1, 2, 3, 4)
    views = core(world, 1).membership.view_changes
    world.run_for(10 * LIMIT_MS)
    assert core(world, 1).membership.view_changes == views, "the view change is not retried again and again"

    world.set_read_only(2, False)
    world.wait(lambda: {core(world, each).membership.roll.pending for each in (1, 2, 3, 4)} == {None}, LIMIT_MS, "it")
    assert core(world, 1).membership.roll.current.members == (1, 2, 3, 4)


@pytest.mark.parametrize("slow", [1, 2])
def test_a_node_whose_disk_hangs_stays_while_another_one_comes_and_goes(slow: int) -> None:
    world = cluster(3, 3)
    machine = world.machines[slow]
    views: list[frozenset[int]] = []
    machine.disk.slow_ms = 1000 * TIMERS.deadtime_ms
    world.on_install = lambda node_id, view: views.append(view.member_ids)
    for _ in range(3):
        world.crash(3)
        world.wait(lambda: world.agree({1, 2}), LIMIT_MS, "a view of two")
        world.boot(3)
        world.wait(lambda: world.agree({1, 2, 3}), LIMIT_MS, "a view of three")
    assert machine.late, "the disk still hangs"
    assert set(views) - {frozenset({3})} == {frozenset({1, 2}), frozenset({1, 2, 3})}, (
        "the nodes that stayed were never apart"
    )


@pytest.mark.parametrize("broken", [1, 2], ids=["the leader", "a follower"])
def test_a_view_says_that_the_disk_lacks_its_number_until_the_disk_works_again(broken: int) -> None:
    def unsaved() -> set[int]:
        views = {each: core(world, each).membership.view for each in (1, 2, 3)}
        return {each for each, view in views.items() if view is not None and view.unsaved}

    world = cluster(3, 3)
    world.set_read_only(broken, True)
    for restarted in (3, 3 - broken, 3, 3 - broken):  # A node that leads after a restart raises the numbers.
        world.crash(restarted)
        world.boot(restarted)
        world.run_for(LIMIT_MS)
    world.wait(lambda: world.agree({1, 2, 3}), LIMIT_MS, "a view of three")
    assert unsaved() == {broken}
    views = core(world, 1).membership.view_changes
    world.run_for(LIMIT_MS)
    assert core(world, 1).membership.view_changes == views

    world.set_read_only(broken, False)
    world.run_for(LIMIT_MS)
    assert world.agree({1, 2, 3})
    assert unsaved() == set()
    assert core(world, 1).membership.view_changes == views + 1
