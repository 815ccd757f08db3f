"""The state of a node that returns: fencing results, shutdown requests, cleared failures, and migrations in flight."""

import pytest
from controller_world import (
    NOTHING,
    World,
    crm_event,
    fence_then_start,
    graph,
    idle,
    operation_entry,
    rsc_op,
    status_of,
    two,
)
from lxml import etree

from crm.cib.settings import default_of
from crm.core.controller import status
from crm.core.controller.effects import Forget
from crm.core.controller.transitions.graph import ResourceDefinition
from crm.core.controller.types import OperationReport, Settings


def _fence_the_lost_while_the_view_changes(world: World, life: int) -> None:
    """Confirm to n1 that n2 is off. Let n2 rejoin the view before the other members receive the confirmation."""
    world.install(1)
    controller, (fence,) = world.nodes[1].controller, world.nodes[1].fences
    controller.on_fencing_acts("n2")
    world.perform(world.nodes[1], [])
    effects = controller.on_fenced(fence.token, True, "off", world.now_ms)
    world.effects(world.nodes[1], effects)
    world.nodes[2].incarnation = life
    world.install(1, 2)


@pytest.mark.parametrize("life", [1, 2], ids=["cut off from its storage only", "restarted"])
def test_a_returned_node_is_not_recorded_as_off(life: int) -> None:
    world = two(fence_then_start)
    _fence_the_lost_while_the_view_changes(world, life)
    assert status_of(world.nodes[1], "n2")["in_ccm"] == "true"
    assert status_of(world.nodes[1], "n2")["crmd"] == "online"
    assert world.equal()


def test_the_history_of_a_new_incarnation_survives_the_fencing_of_the_old_one() -> None:
    world = two(fence_then_start)
    world.nodes[2].executor.lrm = '<lrm id="2"><lrm_resources><lrm_resource id="new"/></lrm_resources></lrm>'
    _fence_the_lost_while_the_view_changes(world, life=2)
    assert status.lrm_resource(world.nodes[1].replica.document, "2", "new") is not None


def test_a_shutdown_request_lost_with_the_view_is_sent_again() -> None:
    world = two()
    leaving = world.nodes[2]
    world.perform(leaving, leaving.controller.request_shutdown(world.epoch_s, world.now_ms))
    for _ in range(2):
        world.install(1)
        assert "shutdown" not in status.transient_attributes(world.nodes[1].replica.document, "2")
        world.install(1, 2)
        assert status.transient_attributes(world.nodes[1].replica.document, "2")["shutdown"] == str(world.epoch_s)


def test_a_deleted_shutdown_request_is_sent_again() -> None:
    world = two()
    leaving = world.nodes[2]
    world.perform(leaving, leaving.controller.request_shutdown(world.epoch_s, world.now_ms))
    world.perform(world.nodes[1], world.nodes[1].controller.set_attributes("2", "n2", {"shutdown": None}, "a refresh"))
    assert "shutdown" in leaving.controller.own_attributes()


def test_clearing_the_fail_count_of_an_absent_node_also_clears_its_failure() -> None:
    world = World(idle)
    for number in (1, 2, 3):
        world.add(number)
    world.install(1, 2, 3)
    counts = {"fail-count-web#monitor_1000": "1", "last-failure-web#monitor_1000": "1700000000"}
    world.perform(world.nodes[3], world.nodes[3].controller.set_attributes("3", "n3", dict(counts), "it failed"))
    world.install(1, 2, 3, group=(1, 2))
    world.perform(
        world.nodes[1], world.nodes[1].controller.set_attributes("3", "n3", dict.fromkeys(counts), "it expired")
    )
    world.nodes[3].executor.lrm = (
        '<lrm id="3"><lrm_resources><lrm_resource id="web"><lrm_rsc_op id="web_last_failure_0" operation="monitor" rc-code="1"/>'
        '<lrm_rsc_op id="web_monitor_1000" operation="monitor" rc-code="0"/></lrm_resource></lrm_resources></lrm>'
    )
    world.install(1, 2, 3)
    document = world.nodes[1].replica.document
    assert status.transient_attributes(document, "3") == {}
    assert operation_entry(document, "3", "web", "web_last_failure_0") is None
    assert operation_entry(document, "3", "web", "web_monitor_1000") is not None


def test_a_migration_target_does_not_shut_down_before_the_migration_ends() -> None:
    """Like Pacemaker's, the policy engine counts the resource on its source, and has nothing to stop at the target."""

    def let_go(document: etree._Element) -> str:
        wanted = "shutdown" in status.transient_attributes(document, "2")
        return graph((crm_event(1, "do_shutdown", 2), ())) if wanted else NOTHING

    def move(document: etree._Element) -> str:
        return graph((rsc_op(1, "migrate_to", "vm", 1, migrate_source="n1", migrate_target="n2"), ()))

    world = World(move)
    for number in (1, 2, 3):
        world.add(number)
    world.install(1, 2, 3)
    order = world.nodes[1].run("vm_migrate_to_0")
    assert status.migration_targets(world.nodes[3].replica.document) == {"n2"}
    world.policy = let_go
    world.install(1, 2, 3)
    leaving = world.nodes[2]
    world.perform(leaving, leaving.controller.request_shutdown(world.epoch_s, world.now_ms))
    assert leaving.left is None
    world.finish(world.nodes[1], order)
    assert leaving.left == "the cluster has moved everything off this node"
    assert status.migration_targets(world.nodes[3].replica.document) == frozenset()


@pytest.mark.parametrize("counted", [True, False])
def test_a_failure_cleared_just_before_the_crm_was_killed_is_not_reported_again(counted: bool) -> None:
    """Seed 465074351: the executor has not yet stored that the failure was cleared."""
    failure = '<lrm_rsc_op id="web_last_failure_0" operation="monitor" interval="1000" rc-code="1" op-status="0"/>'
    lrm = f'<lrm id="2"><lrm_resources><lrm_resource id="web">{failure}</lrm_resource></lrm_resources></lrm>'
    world = World(idle)
    world.add(1)
    world.install(1)
    attributes = {"fail-count-web#monitor_1000": "1"} if counted else {}
    node = world.add(2, settings=Settings(attributes=attributes, resumes=True), lrm=lrm)
    world.install(1, 2)
    document = world.nodes[1].replica.document
    assert status.lrm_resource(document, "2", "web") is not None
    assert (operation_entry(document, "2", "web", "web_last_failure_0") is not None) is counted
    assert (Forget("web", "web_last_failure_0") in node.told) is not counted


def test_a_failure_whose_count_is_not_yet_published_is_not_treated_as_cleared() -> None:
    """Seed 692400358: otherwise the executor forgets the failure and the cluster keeps it.

    In maintenance, every decision would then cancel the monitor.
    """
    world = two()
    node = world.nodes[2]
    entry = {"id": "web_last_failure_0", "operation": "monitor", "interval": "1000", "rc-code": "1", "op-status": "0"}
    text = "".join(f' {name}="{value}"' for name, value in entry.items())
    node.executor.lrm = (
        f'<lrm id="2"><lrm_resources><lrm_resource id="web"><lrm_rsc_op{text}/></lrm_resource></lrm_resources></lrm>'
    )
    web = ResourceDefinition("web", None, "ocf", "x", "y")
    report = OperationReport("monitor", web, 1000, 1, 0, 0, "1:1:0:x", failure_entry=entry)
    world.install(1)
    node.controller.on_disconnected(world.now_ms)
    world.perform(node, node.controller.on_operation(report, world.epoch_s, world.now_ms))
    world.install(1, 2)
    document = world.nodes[1].replica.document
    assert Forget("web", "web_last_failure_0") not in node.told
    assert operation_entry(document, "2", "web", "web_last_failure_0") is not None
    assert status.transient_attributes(document, "2")["fail-count-web#monitor_1000"] == "1"


def test_a_node_that_only_lost_its_storage_is_not_fenced_twice_for_one_failure() -> None:
    """Seed 3300000191: the node must not report again the failed stop for which it was fenced."""
    world = World(idle)
    for number in (1, 2, 3):
        world.add(number)
    world.install(1, 2, 3)
    failed = '<lrm_rsc_op id="web_last_0" operation="stop" rc-code="1" op-status="0" interval="0"/>'
    world.nodes[
        3
    ].executor.lrm = f'<lrm id="3"><lrm_resources><lrm_resource id="web">{failed}</lrm_resource></lrm_resources></lrm>'
    view = world.nodes[1].controller.view
    assert view is not None
    incarnation = next(member.incarnation for member in view.members if member.name == "n3")
    world.perform(world.nodes[1], world.nodes[1].controller.confirmed_off("n3", "reboot", "", incarnation))
    world.install(1, 2, 3, group=(1, 2))
    world.install(1, 2, 3)
    assert status.lrm_resource(world.nodes[2].replica.document, "3", "web") is None, "it is probed"


@pytest.mark.parametrize("joins", [True, False], ids=["its crm joins", "its crm does not come"])
def test_a_lost_node_that_is_a_member_again_is_fenced_only_if_its_crm_does_not_join(joins: bool) -> None:
    def fence_without_crm(document: etree._Element) -> str:
        state = status.node_state_by_name(document, "n2")
        lost = state is not None and state.get("crmd") == "offline" and state.get("expected") == "member"
        quorate = document.get("have-quorum") == "1"
        return graph((crm_event(1, "stonith", 2, stonith_action="off"), ())) if lost and quorate else NOTHING

    world = World(fence_without_crm)
    for number in (1, 2, 3):
        world.add(number)
    world.install(1, 2, 3)
    world.install(1, quorate=False)
    world.nodes[2].incarnation += 1
    world.install(1, 2, group=(1,))
    world.pass_time(1_000)
    assert world.nodes[1].fences == []
    if joins:
        world.install(1, 2)
    world.pass_time(default_of("dc-deadtime").ms)
    assert bool(world.nodes[1].fences) is not joins
