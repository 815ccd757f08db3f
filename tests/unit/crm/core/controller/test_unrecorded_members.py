"""A node that is lost while it joins is fenced, because it may have joined on the other side of a split."""

from dataclasses import replace

import pytest
from controller_world import World, status_of
from test_controller_core import trio

from crm.core.controller import membership


def with_n3_off() -> World:
    world = trio()
    world.install(1, 2)
    world.perform(world.nodes[1], world.nodes[1].controller.confirmed_off("n3", "off", "", 1))
    assert membership.is_off(world.nodes[2].replica.document, "n3")
    world.add(3, life=2)
    return world


@pytest.mark.parametrize("delivered", range(8))
@pytest.mark.parametrize("rest", [(1,), (2,), (1, 2)], ids=["the DC", "another member", "both"])
def test_a_node_that_is_lost_at_any_step_of_its_join_is_not_off(rest: tuple[int, ...], delivered: int) -> None:
    world = with_n3_off()
    world.install(1, 2, 3, deliver=False)
    world.deliver(delivered)
    world.install(*rest)
    state = status_of(world.dc(), "n3")
    assert (state["in_ccm"], state["expected"]) == ("false", "member")
    assert world.equal()


def test_the_doubt_survives_a_second_interrupted_view() -> None:
    world = with_n3_off()
    world.install(1, 2, 3, deliver=False)
    world.install(1, 2, deliver=False)
    world.install(2)
    assert status_of(world.dc(), "n3")["expected"] == "member"


def test_a_node_whose_crm_never_announced_itself_stays_off() -> None:
    world = with_n3_off()
    world.install(1, 2, 3, group=[1, 2], deliver=False)
    world.install(1, 2)
    assert membership.is_off(world.dc().replica.document, "n3")


def test_a_node_whose_crm_ends_on_this_side_stays_off() -> None:
    world = with_n3_off()
    world.install(1, 2, 3, deliver=False)
    world.install(1, 2, 3, group=[1, 2])
    assert membership.is_off(world.dc().replica.document, "n3")


def test_a_node_that_says_goodbye_stays_off() -> None:
    world = with_n3_off()
    joining = world.install(1, 2, 3, deliver=False)
    one = world.nodes[1]
    alone = replace(joining, members=joining.members[:1], group=frozenset({1}), left=joining.members[1:])
    one.controller.on_view(replace(alone, graceful=frozenset({3})), world.now_ms)
    assert membership.is_off(one.replica.document, "n3")


def test_a_member_that_was_fenced_before_the_view_ended_stays_off() -> None:
    world = trio()
    world.perform(world.nodes[1], world.nodes[1].controller.confirmed_off("n3", "off", "", 1))
    world.install(1, 2)
    assert membership.is_off(world.dc().replica.document, "n3")
