"""The DC decides once more after a transition whose result may give the policy engine more to do."""

from __future__ import annotations

import pytest
from controller_world import NOTHING, World, crm_event, graph, rsc_op, two
from lxml import etree

from crm.cib import xml
from crm.controller import status

LIMITED = (
    '<cluster_property_set id="o"><nvpair id="o1" name="placement-strategy" value="balanced"/></cluster_property_set>'
)


def decisions_after_a_change(world: World, task: str, **meta: str) -> int:
    """Return how often the DC decides if its policy engine always wants this task."""
    asked = []

    def policy(document: etree._Element) -> str:
        asked.append(document)
        return graph((rsc_op(1, task, "web", 1, **meta), ()))

    world.policy = policy
    dc = world.nodes[1]
    world.perform(dc, dc.controller.on_configuration_changed("a change", world.now_ms))
    finished = 0
    while finished < len(asked) < 5:
        world.finish(dc, dc.run(f"web_{task}_0"))
        finished += 1
    return len(asked)


@pytest.mark.parametrize(
    ("task", "limited", "expected"),
    [("stop", False, 2), ("demote", False, 2), ("start", False, 1), ("stop", True, 2), ("start", True, 2)],
)
def test_each_event_gets_one_second_decision_at_most(task: str, limited: bool, expected: int) -> None:
    world = two()
    for node in world.nodes.values() if limited else ():
        xml.ensure_section(node.replica.document, "crm_config").append(etree.fromstring(LIMITED))
    assert [decisions_after_a_change(world, task) for _ in range(2)] == [expected, expected]


def test_the_start_of_a_promotable_instance_is_followed_by_a_decision() -> None:
    """Its node may have the promotion score already. Then the agent changes nothing that causes a decision."""
    assert decisions_after_a_change(two(), "start", promoted_max="1") == 2


def test_the_end_of_a_shutdown_lock_is_followed_by_a_decision() -> None:
    """The lock goes together with the history, so the resource has to be probed on that node."""
    world = two()
    primitive = '<primitive id="web" class="ocf" provider="vigil" type="Dummy"/>'
    plans = [graph((crm_event(1, "lrm_delete", 2).replace("<attributes", f"{primitive}<attributes"), ())), NOTHING]
    world.policy = lambda _: plans.pop(0)
    dc = world.nodes[1]
    world.perform(dc, dc.controller.on_configuration_changed("a change", world.now_ms))
    assert plans == []


@pytest.mark.parametrize(("locked", "expected"), [("web", 2), ("db", 1)])
def test_a_probe_on_a_shutdown_lock_is_followed_by_a_decision(locked: str, expected: int) -> None:
    """The policy engine deletes an expired lock only when its node needs no probe of the resource."""
    world = two()
    option = LIMITED.replace("placement-strategy", "shutdown-lock").replace("balanced", "true")
    history = f'<lrm id="1"><lrm_resources><lrm_resource id="{locked}" shutdown-lock="1"/></lrm_resources></lrm>'
    for node in world.nodes.values():
        xml.ensure_section(node.replica.document, "crm_config").append(etree.fromstring(option))
        status.apply(node.replica.document, [status.History("1", "n1", history)])
    assert decisions_after_a_change(world, "monitor") == expected
