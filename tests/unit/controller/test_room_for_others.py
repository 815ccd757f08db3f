"""When nodes have limited capacity, one decision does not always place every resource."""

from __future__ import annotations

import pytest
from controller_world import NOTHING, World, graph, rsc_op
from lxml import etree

CIB = (
    '<cib admin_epoch="0" epoch="5" num_updates="0"><configuration><crm_config><cluster_property_set id="o">'
    '<nvpair id="p" name="placement-strategy" value="{strategy}"/></cluster_property_set></crm_config></configuration><status/></cib>'
)


def always_moving(asked: list[str]) -> str:
    """Start something at each decision, as in a cluster that is too small for everything."""
    asked.append("asked")
    return graph((rsc_op(1, "start", f"web{len(asked)}", 1), ()))


def starts(world: World) -> int:
    """Carry out orders until no more come. Return their number."""
    node, count = world.nodes[1], 0
    while node.orders:
        world.finish(node, node.orders.pop(0))
        count += 1
        assert count < 10
    return count


@pytest.mark.parametrize("strategy, expected", [("default", 1), ("utilization", 2), ("balanced", 2)])
def test_there_is_one_more_decision_after_services_have_started(strategy: str, expected: int) -> None:
    asked: list[str] = []

    def policy(document: etree._Element) -> str:
        return always_moving(asked) if wanted else NOTHING

    wanted = False
    world = World(policy)
    world.add(1, CIB.format(strategy=strategy))
    world.install(1)
    wanted = True
    for _ in range(2):
        dc = world.nodes[1]
        world.perform(dc, dc.controller.on_configuration_changed("a change", world.now_ms))
        assert starts(world) == expected, "the extra decisions come to an end"
