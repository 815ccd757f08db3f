"""In a large transition, expected results travel together. Nothing else waits."""

from controller_world import NOTHING, Node, World, graph, operation_entry, rsc_op

from crm.core.controller.orders import GATHER_MS, LARGE


def starting(count: int) -> tuple[World, Node]:
    """Return two members, and the one that has just got the orders to start `count` resources."""
    plans: list[str] = []
    world = World(lambda document: plans.pop() if plans else NOTHING)
    world.add(1)
    node = world.add(2)
    world.install(1, 2)
    plans.append(graph(*((rsc_op(number, "start", f"r{number}", 2), ()) for number in range(1, count + 1))))
    dc = world.dc()
    assert dc.controller.coordinator is not None
    dc.controller.coordinator.facts = {}  # without the members' limits, all orders are given at once
    world.perform(dc, dc.controller.on_configuration_changed("a change", world.now_ms))
    assert len(node.orders) == count
    return world, node


def is_known(world: World, resource: str) -> bool:
    """Return whether the other member has the result of this resource's start."""
    return operation_entry(world.nodes[1].replica.document, "2", resource, f"{resource}_last_0") is not None


def test_the_results_of_a_small_transition_are_sent_at_once() -> None:
    world, node = starting(LARGE)
    world.finish(node, node.run("r1_start_0"))
    assert is_known(world, "r1")


def test_a_result_waits_for_others_but_no_longer_than_its_time() -> None:
    world, node = starting(LARGE + 1)
    world.finish(node, node.run("r1_start_0"))
    world.pass_time(GATHER_MS - 1)
    world.finish(node, node.run("r2_start_0"))
    assert not is_known(world, "r1") and node.controller.busy
    world.pass_time(1)
    assert is_known(world, "r1") and is_known(world, "r2")


def test_the_last_result_flushes_the_others() -> None:
    world, node = starting(LARGE + 1)
    while node.orders:
        world.finish(node, node.orders.pop())
    assert all(is_known(world, f"r{number}") for number in range(1, LARGE + 2))
    assert not world.dc().controller.busy


def test_a_failure_is_sent_at_once_and_after_the_earlier_results() -> None:
    world, node = starting(LARGE + 1)
    world.finish(node, node.run("r1_start_0"))
    world.finish(node, node.run("r2_start_0"), rc=1)
    assert is_known(world, "r1") and is_known(world, "r2")


def test_a_waiting_result_is_not_lost_with_its_view() -> None:
    world, node = starting(LARGE + 1)
    world.finish(node, node.run("r1_start_0"))
    world.install(1, 2)
    assert is_known(world, "r1")
