"""The controller tells messaging that the other of two nodes is off, unless that node may be running."""

import pytest
from controller_world import fence_then_start, two

from crm.core.controller.effects import TellOff
from messaging.types import ConfirmedOff

PAIR = {1: 1, 2: 1}


def survivor(*, alone=True, votes=PAIR):
    world = two(fence_then_start)
    controller = world.nodes[1].controller
    controller.relist(frozenset({"n1", "n2"}), votes, len(votes), {})
    if alone:
        world.install(1)
    return controller


def told(effects):
    return [each.confirmation for each in effects if isinstance(each, TellOff)]


def test_a_confirmation_is_passed_on_with_the_present_view():
    controller = survivor()
    assert told(controller.confirmed_off("n2", "reboot")) == [ConfirmedOff(2, None, controller.view.view_id)]


@pytest.mark.parametrize("is_back", [False, True])
def test_the_fencing_of_a_member_counts_only_for_its_present_incarnation(is_back):
    controller = survivor(alone=False)
    ended = controller.view.member(2).incarnation - is_back
    assert bool(told(controller.confirmed_off("n2", "reboot", incarnation=ended))) != is_back


def test_a_node_that_has_been_back_is_not_off():
    assert not told(survivor().confirmed_off("n2", "reboot", outlived=True))


def test_a_node_that_has_only_lost_its_storage_is_not_off():
    controller = survivor()
    controller.note_fencing("n2", runs_on=True)
    assert not told(controller.confirmed_off("n2", "off"))


def test_a_larger_cluster_has_no_last_node():
    assert not told(survivor(votes={**PAIR, 3: 1}).confirmed_off("n2", "off"))


def test_a_pair_with_a_quorum_disk_or_an_arbiter_has_a_last_node():
    assert told(survivor(votes={}).confirmed_off("n2", "off"))
