"""An action that waits for the order of an earlier transition judges the result by its own expectation."""

import pytest
from controller_world import NOTHING, graph, rsc_op, two

RUNNING, STOPPED, PROMOTED = 0, 7, 8


@pytest.mark.parametrize(
    ("interval", "earlier", "now", "new_dc"),
    [
        (0, RUNNING, STOPPED, False),
        (0, PROMOTED, STOPPED, False),
        (0, STOPPED, RUNNING, False),
        (0, STOPPED, STOPPED, False),
        (5000, RUNNING, PROMOTED, False),
        (5000, RUNNING, PROMOTED, True),
        (5000, RUNNING, RUNNING, True),
    ],
)
def test_a_start_follows_a_monitor_only_if_its_own_transition_expects_the_result(
    interval: int, earlier: int, now: int, new_dc: bool
) -> None:
    def monitor(expected: int) -> tuple[str, tuple[int, ...]]:
        return rsc_op(1, "monitor", "web", 2, interval=interval, op_target_rc=expected), ()

    plans = [graph(monitor(earlier))]
    world = two(lambda _: plans[-1])
    node = world.nodes[2]
    order = node.run(f"web_monitor_{interval}")
    plans.append(graph(monitor(now), (rsc_op(2, "start", "other", 2), (1,))))
    world.install(*([2] if new_dc else [1, 2]))
    assert node.orders == [], "the running monitor is not ordered again"
    plans.append(NOTHING)
    world.finish(node, order)
    assert [each.action.key for each in node.orders] == (["other_start_0"] if now == earlier else [])
    assert (world.dc().controller.state == "S_IDLE") == (now != earlier)
