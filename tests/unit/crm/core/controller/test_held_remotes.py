"""A member that takes over another CIB keeps what it has started on its remote nodes during a split."""

import pytest
from controller_world import World, on_remote, rsc_op, two
from test_interlock_in_the_controller import Whims, order
from test_remote_nodes_in_the_controller import NOTHING_THERE, connect, connected, history

from crm.cib import xml
from crm.cib.xml import Version
from crm.core.controller import remote, status


def start_during_a_split(world: World) -> None:
    """Let n1 start db on r1 while n2 hears nothing of it. The CIB of n2 has the higher version."""
    one = world.nodes[1]
    world.install(1)
    if not remote.is_up(one.replica.document, "r1"):
        connect(world, 1, NOTHING_THERE, fresh=True)
    order(world, on_remote(rsc_op(1, "start", "db", 1), 1, "r1"))
    world.finish(one, one.run("db_start_0"))
    world.install(2)
    xml.set_version(world.nodes[2].replica.document, Version(1, 0, 0))


def runs_after_the_split(world: World) -> bool:
    world.install(1, 2)
    one, other = (node.replica.document for node in world.nodes.values())
    assert xml.to_bytes(one) == xml.to_bytes(other)
    assert xml.version(one).admin_epoch == 1
    known = status.lrm_resource(other, "r1", "db")
    return remote.is_up(other, "r1") and known is not None and not status.found_inactive(known)


@pytest.mark.parametrize("before", [None, NOTHING_THERE, history("stop")], ids=["never met", "empty", "stopped"])
def test_the_others_learn_of_a_start_before_the_remote_node_reports_again(before: str | None) -> None:
    world = two(Whims()) if before is None else connected(before)
    start_during_a_split(world)
    assert runs_after_the_split(world)


def test_the_report_to_a_member_that_has_taken_over_counts() -> None:
    world = connected()
    start_during_a_split(world)
    connect(world, 2, history("stop"))
    assert not runs_after_the_split(world)


def test_a_remote_node_that_the_others_have_fenced_stays_off() -> None:
    world = connected()
    start_during_a_split(world)
    world.perform(world.nodes[2], world.nodes[2].controller.confirmed_off("r1", "off", "", 1))
    assert not runs_after_the_split(world)
    assert not remote.is_up(world.nodes[2].replica.document, "r1")


@pytest.mark.parametrize("connecting", [True, False])
def test_a_release_counts_unless_the_member_was_told_to_connect_again(connecting: bool) -> None:
    world = connected()
    one = world.nodes[1]
    world.perform(one, one.controller.on_remote_gone("r1", left=True))
    if connecting:
        order(world, rsc_op(1, "start", "r1", 1))
    start_during_a_split(world)
    assert runs_after_the_split(world) == connecting
