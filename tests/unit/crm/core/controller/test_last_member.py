"""The only member of a cluster knows after a restart of its crm which nodes are off, unless they may have been back."""

from dataclasses import replace

import pytest
from controller_world import World, fence_then_start, two

from crm.core.controller import status
from crm.core.controller.status import Operation
from crm.core.controller.transitions.graph import ResourceDefinition
from crm.core.controller.types import Settings

DB = ResourceDefinition("db", None, "ocf", "vigil", "Dummy")


def alone_after_a_fencing() -> World:
    world = two(fence_then_start)
    world.install(1)
    world.fenced(world.nodes[1])
    return world


def restart(world: World, *, views_missed: int = 0, life: int = 1) -> str | None:
    """Restart the crm of n1. Return what it expects of n2 afterwards."""
    node = world.add(1, settings=Settings(off=world.nodes[1].off), life=life)
    world.sequence += views_missed
    view = world.install(1, group=[])
    world.perform(node, node.controller.on_view(replace(view, joined=view.members), world.now_ms))
    world.install(1)
    state = status.node_state_by_name(node.replica.document, "n2")
    return None if state is None else state.get("expected")


def test_a_fenced_node_stays_off_through_several_restarts() -> None:
    world = alone_after_a_fencing()
    assert [restart(world) for _ in range(3)] == ["down"] * 3


@pytest.mark.parametrize("gap", [{"views_missed": 1}, {"life": 2}], ids=["a missed view", "messaging has restarted"])
def test_a_node_that_may_have_been_back_counts_as_never_seen(gap: dict[str, int]) -> None:
    assert restart(alone_after_a_fencing(), **gap) is None


def test_a_node_that_was_back_and_is_lost_is_not_remembered() -> None:
    world = alone_after_a_fencing()
    world.install(1, 2)
    world.install(1)
    assert restart(world) is None


@pytest.mark.parametrize("wrong", [{"x y": "n3"}, {"1": "n1"}, {"3": [1]}], ids=["id", "itself", "name"])
def test_a_damaged_list_is_not_believed(wrong: dict[str, object]) -> None:
    world = alone_after_a_fencing()
    world.nodes[1].off["off"].update(wrong)
    assert restart(world) is None


def test_nothing_is_remembered_without_quorum() -> None:
    world = alone_after_a_fencing()
    world.install(1, quorate=False)
    assert restart(world) is None


def test_a_node_that_has_left_a_resource_running_is_not_remembered() -> None:
    world = alone_after_a_fencing()
    entry = {"id": "db_last_0", "operation": "start", "rc-code": "0", "op-status": "0", "interval": "0", "call-id": "1"}
    status.apply(world.nodes[1].replica.document, [Operation("2", "n2", DB, entry)])
    world.install(1)
    assert restart(world) is None
