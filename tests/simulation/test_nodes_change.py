"""Nodes are added and removed while the cluster runs.
All members continue, the votes follow, and every moment is safe.
"""

import pytest
from messaging_world import TIMERS, World, make_config

from crm.simulator.machine import STATE_DIR
from messaging.config import QuorumConfig
from messaging.daemon import electorate_requests, queries
from messaging.daemon.persist import STATE_FILE, newcomers_state
from messaging.effects import Relisted, WishMade
from messaging.membership.node import Node
from messaging.quorum.votes import roll_document
from messaging.types import View

LIMIT_MS = 4 * TIMERS.deadtime_ms


def cluster(running: int, machines: int, **rules: object) -> World:
    """Return a world with `running` nodes that know each other, and room for more."""
    world = World(1, machines, QuorumConfig(running, **rules))  # type: ignore[arg-type]
    world.count = running
    for node_id in range(1, running + 1):
        world.boot(node_id)
    together(world, *range(1, running + 1))
    return world


def core(world: World, node_id: int) -> Node:
    found = world.machines[node_id].core
    assert found is not None
    return found


def view(world: World, node_id: int) -> View:
    found = core(world, node_id).membership.view
    assert found is not None
    return found


def together(world: World, *nodes: int) -> None:
    world.wait(lambda: world.agree(set(nodes)), 2 * LIMIT_MS, f"a view of {nodes}")


def relist(world: World, nodes: set[int], count: int, **rules: object) -> None:
    quorum = QuorumConfig(count, **rules)  # type: ignore[arg-type]
    for node_id in nodes:
        world.give(node_id, Relisted(make_config(node_id, count, quorum)))
    world.count, world.quorum_config = count, quorum


def test_adding_a_node_changes_nothing_but_the_votes() -> None:
    world = cluster(3, 4)
    before = view(world, 1).members
    relist(world, {1, 2, 3}, 4)
    world.give(2, WishMade(electorate_requests.plan_nodes(core(world, 2))))
    world.run_for(TIMERS.keepalive_ms)
    for node_id in (1, 2, 3):
        assert core(world, node_id).membership.roll.current.members == (1, 2, 3), (
            "a node that never joins must not affect quorum"
        )
        assert all(not seen.left or seen.left == before for seen in world.machines[node_id].views)
    assert view(world, 1).members == before
    assert view(world, 1).quorate
    world.crash(3)
    together(world, 1, 2)
    assert view(world, 1).quorate, "2 of 3 votes, as before"
    world.boot(3)
    together(world, 1, 2, 3)
    world.boot(4)
    together(world, 1, 2, 3, 4)
    world.wait(lambda: core(world, 1).membership.roll.current.members == (1, 2, 3, 4), LIMIT_MS, "its vote to count")
    world.split({1, 2}, {3, 4})
    together(world, 1, 2)
    together(world, 3, 4)
    assert not view(world, 1).quorate
    assert not view(world, 3).quorate


PAIR = {"automatic_two_node": True, "automatic_wait_for_all": True}
"""The defaults of a cluster whose file says nothing about quorum."""


def pair_with_an_invited_third() -> World:
    world = cluster(2, 3, two_node=True, wait_for_all=True, **PAIR)
    relist(world, {1, 2}, 3, **PAIR)
    world.give(1, WishMade(electorate_requests.plan_nodes(core(world, 1))))
    world.run_for(TIMERS.keepalive_ms)
    return world


@pytest.mark.parametrize("lost", [1, 2])
def test_two_nodes_remain_a_pair_until_the_third_has_joined(lost: int) -> None:
    world = pair_with_an_invited_third()
    left = 3 - lost
    world.crash(lost)
    together(world, left)
    assert view(world, left).quorate, view(world, left).reason
    assert view(world, left).fences_later == (left == 2), "as in a cluster of two"
    world.boot(lost)
    together(world, 1, 2)
    world.boot(3)
    together(world, 1, 2, 3)
    world.wait(lambda: core(world, 3).membership.roll.current.members == (1, 2, 3), LIMIT_MS, "its vote to count")
    world.split({1}, {2, 3})
    together(world, 1)
    together(world, 2, 3)
    assert not view(world, 1).quorate, "the nodes are no longer a pair"
    assert view(world, 2).quorate


def test_a_node_of_a_pair_that_was_fenced_waits_for_the_other_but_not_for_the_invited_third() -> None:
    world = pair_with_an_invited_third()
    world.split({1}, {2})
    together(world, 1)
    world.crash(2)
    world.boot(2)
    world.run_for(TIMERS.initdead_ms + TIMERS.deadtime_ms)
    assert "wait_for_all: 1 not seen" in view(world, 2).reason
    world.crash(1)
    world.cut = set()
    world.crash(2)
    for node_id in (1, 2):
        world.boot(node_id)
    together(world, 1, 2)
    assert view(world, 1).quorate, view(world, 1).reason


def test_a_single_node_goes_on_after_a_reboot_while_the_invited_second_has_not_joined() -> None:
    world = cluster(1, 2, **PAIR)
    relist(world, {1}, 2, two_node=True, wait_for_all=True, **PAIR)
    world.give(1, WishMade(electorate_requests.plan_nodes(core(world, 1))))
    world.run_for(TIMERS.keepalive_ms)
    assert view(world, 1).quorate
    world.crash(1)
    world.boot(1)
    together(world, 1)
    assert view(world, 1).quorate, view(world, 1).reason


def test_no_watchdog_is_relied_on_while_two_nodes_remain_a_pair() -> None:
    world = pair_with_an_invited_third()
    for node_id in (1, 2):
        core(world, node_id).announce_watchdog(True)
    world.run_for(2 * TIMERS.keepalive_ms)
    assert core(world, 1).watched() == {"n2": False}
    world.boot(3)
    together(world, 1, 2, 3)
    world.wait(lambda: core(world, 1).membership.roll.current.members == (1, 2, 3), LIMIT_MS, "its vote to count")
    world.run_for(2 * TIMERS.keepalive_ms)
    assert core(world, 1).watched()["n2"], "one half at most has quorum now"


def test_a_node_cut_off_from_a_pair_is_not_left_to_its_watchdog() -> None:
    world = pair_with_an_invited_third()
    for node_id in (1, 2):
        core(world, node_id).announce_watchdog(True)
    world.run_for(2 * TIMERS.keepalive_ms)
    world.split({1}, {2, 3})
    together(world, 1)
    world.boot(3)
    together(world, 2, 3)
    world.wait(lambda: core(world, 2).membership.roll.current.members == (1, 2, 3), LIMIT_MS, "its vote to count")
    assert view(world, 1).quorate, "it was one of two when it was cut off"
    assert not core(world, 2).watched()["n1"]
    assert not core(world, 3).watched().get("n1", False)


def test_new_nodes_that_cannot_reach_the_cluster_have_no_quorum_even_if_they_are_the_majority() -> None:
    world = cluster(1, 3)
    relist(world, {1}, 3)
    told = roll_document(core(world, 1).membership.roll)
    world.split({1}, {2, 3})
    for node_id in (2, 3):
        machine = world.machines[node_id]
        first = newcomers_state(told, make_config(node_id, 3, QuorumConfig(3)))
        machine.disk.replace(STATE_DIR / STATE_FILE, first.encode())
        machine.disk.sync()
        world.boot(node_id)
    together(world, 2, 3)
    world.run_for(TIMERS.initdead_ms)
    assert not view(world, 2).quorate
    assert view(world, 1).quorate
    world.cut = set()
    together(world, 1, 2, 3)
    world.wait(lambda: core(world, 1).membership.roll.current.members == (1, 2, 3), LIMIT_MS, "their votes to count")


def test_a_node_that_starts_before_it_is_voted_for_is_counted_as_soon_as_it_is_a_member() -> None:
    world = cluster(2, 3)
    relist(world, {1, 2}, 3)
    world.boot(3)
    together(world, 1, 2, 3)
    world.run_for(TIMERS.keepalive_ms)
    assert core(world, 3).membership.roll.current.members == (1, 2, 3)
    world.crash(1)
    together(world, 2, 3)
    assert view(world, 2).quorate


@pytest.mark.parametrize("count", [2, 3, 4])
def test_a_node_is_removed_and_expected_votes_follow(count: int) -> None:
    world = cluster(count, count)
    rest = set(range(1, count))
    world.give(1, WishMade(electorate_requests.plan_retirement(core(world, 1), count)))
    world.run_for(TIMERS.keepalive_ms)
    assert view(world, 1).member_ids == {*rest, count}, "still a member"
    assert core(world, count).membership.roll.current.members == tuple(sorted(rest)), "without a vote"
    world.leave(count)
    together(world, *rest)
    assert view(world, 1).quorate
    relist(world, rest, count - 1)
    world.give(1, WishMade(electorate_requests.plan_nodes(core(world, 1))))
    world.run_for(TIMERS.keepalive_ms)
    roll = core(world, 1).membership.roll
    assert (roll.current.members, roll.current.expected, roll.current.retired) == (tuple(sorted(rest)), count - 1, ())
    for node_id in rest:
        node = core(world, node_id)
        said = (queries.quorum(node), queries.peers(node, world.now), node.watched())
        assert f"n{count}" not in str(said), "the node is no longer mentioned"
    for node_id in rest:
        world.crash(node_id)
    for node_id in rest:
        world.boot(node_id)
    together(world, *rest)
    assert view(world, 1).quorate


def test_a_removed_node_that_starts_again_is_no_member_and_has_no_quorum() -> None:
    world = cluster(2, 2)
    world.give(1, WishMade(electorate_requests.plan_retirement(core(world, 1), 2)))
    world.run_for(TIMERS.keepalive_ms)
    world.leave(2)
    together(world, 1)
    world.cut = {(1, 2), (2, 1)}
    world.boot(2)
    world.run_for(TIMERS.initdead_ms + TIMERS.deadtime_ms)
    assert view(world, 1).quorate
    assert not view(world, 2).quorate


@pytest.mark.parametrize("knows", [{1}, {2}, {3}, {1, 2}, {2, 3}, {1, 3}])
@pytest.mark.parametrize("side", [{1}, {2}, {3}])
@pytest.mark.parametrize("after_ms", [0, 2, 4, 6, 10, 40])
def test_wherever_the_network_breaks_while_a_node_is_added_one_side_at_most_has_quorum(
    knows: set[int], side: set[int], after_ms: int
) -> None:
    rules = {"auto_tie_breaker": "lowest"}
    world = cluster(3, 4, **rules)
    relist(world, knows, 4, **rules)
    asker = min(knows)
    world.give(asker, WishMade(electorate_requests.plan_nodes(core(world, asker))))
    world.run_for(after_ms)
    world.split(side | {4}, {1, 2, 3} - side)
    world.boot(4)
    for _ in range(12):
        world.run_for(300)
        views = [view(world, n).member_ids for n in (1, 2, 3) if view(world, n).quorate]
        fourth = core(world, 4).membership.view
        if fourth is not None and fourth.quorate:
            views.append(fourth.member_ids)
        assert all(one & other for one in views for other in views), views
