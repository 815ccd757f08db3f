"""Fencing by controllers on a perfect network: its targets, the scope of a confirmation, and the actions that wait."""

from dataclasses import replace

import pytest
from controller_world import NOTHING, World, crm_event, fence_then_start, graph, idle, rsc_op, status_of, two
from lxml import etree

from crm.core.controller import status
from crm.core.controller.messages import Changes, Result
from crm.core.controller.types import OperationReport, Settings


def test_a_confirmation_does_not_cover_a_later_incarnation() -> None:
    world = two(fence_then_start)
    world.install(1)
    controller = world.nodes[1].controller
    (fence,) = world.nodes[1].fences
    controller.on_fencing_acts("n2")
    world.nodes[2].incarnation = 2
    world.install(1, 2)
    world.install(1)
    world.perform(world.nodes[1], controller.on_fenced(fence.token, True, "off and on", world.now_ms))
    assert world.nodes[1].orders == []
    world.pass_time(2000)
    assert len(world.nodes[1].fences) == 2  # the second incarnation needs its own fencing


@pytest.mark.parametrize("joined", [False, True])
def test_a_confirmation_covers_a_node_that_is_back_without_a_crm_unless_that_had_joined(joined: bool) -> None:
    world = two(fence_then_start)
    world.install(1)
    dc = world.nodes[1]
    (fence,) = dc.fences
    dc.controller.on_fencing_acts("n2")
    world.nodes[2].incarnation = 2
    if joined:
        world.install(1, 2)
    world.install(1, 2, group=[1])
    world.perform(dc, dc.controller.on_fenced(fence.token, True, "off and on", world.now_ms))
    assert status_of(dc, "n2")["expected"] == ("member" if joined else "down")
    assert ("fence_failed" if joined else "fenced") in [each.name for each in dc.records]


def test_a_node_that_is_back_before_the_device_acts_is_fenced_once() -> None:
    world = two(fence_then_start)
    world.install(1)
    controller = world.nodes[1].controller
    (fence,) = world.nodes[1].fences
    world.nodes[2].incarnation = 2
    world.install(1, 2)
    controller.on_fencing_acts("n2")
    world.install(1)
    world.perform(world.nodes[1], controller.on_fenced(fence.token, True, "off and on", world.now_ms))
    world.pass_time(2000)
    assert len(world.nodes[1].fences) == 1
    assert status_of(world.nodes[1], "n2")["expected"] == "down"


def start_many(document: etree._Element) -> str:
    done = {entry.getparent().get("id") for entry in document.iter("lrm_rsc_op") if entry.get("rc-code") == "0"}  # type: ignore[union-attr]
    return graph(*((rsc_op(n, "start", f"r{n}", 1), ()) for n in range(1, 9) if f"r{n}" not in done))


@pytest.mark.parametrize(
    ("options", "load_percent", "at_a_time"),
    [
        ({}, 0, 4),
        ({}, 300, 2),
        ({"load-threshold": "400%"}, 300, 4),
        ({"load-threshold": "0"}, 300, 4),
        ({"node-action-limit": "3"}, 0, 3),
    ],
    ids=["what the node says", "half of it when busy", "a higher threshold", "never", "the option"],
)
def test_a_node_gets_actions_up_to_its_limit_and_fewer_when_it_is_busy(
    options: dict[str, str], load_percent: int, at_a_time: int
) -> None:
    pairs = "".join(f'<nvpair id="o-{name}" name="{name}" value="{value}"/>' for name, value in options.items())
    cib = (
        '<cib admin_epoch="0" epoch="1" num_updates="0"><configuration><crm_config><cluster_property_set id="o">'
        f"{pairs}</cluster_property_set></crm_config><nodes/><resources/><constraints/></configuration><status/></cib>"
    )
    world = World(start_many)
    world.add(1, cib, Settings(action_limit=4))
    world.install(1)
    node = world.nodes[1]
    first = node.orders.pop(0)
    assert first.action.resource is not None
    report = OperationReport(
        "start", first.action.resource, 0, 0, 0, 0, first.transition_key, load_percent=load_percent
    )
    world.perform(node, node.controller.on_operation(report, world.epoch_s, world.now_ms))
    while len(node.orders) > at_a_time:
        order = node.orders.pop(0)
        world.perform(
            node,
            node.controller.on_operation(
                replace(report, transition_key=order.transition_key), world.epoch_s, world.now_ms
            ),
        )
    assert len(node.orders) == at_a_time


def probe_on_2(document: etree._Element) -> str:
    member = status.node_state_by_name(document, "n2")
    known = member is not None and list(member.iter("lrm_rsc_op"))
    return NOTHING if known else graph((rsc_op(1, "monitor", "web", 2, op_target_rc=7), ()))


def test_a_disconnected_dc_forgets_its_open_orders() -> None:
    world = two(probe_on_2)
    coordinator = world.nodes[1].controller.coordinator
    assert coordinator is not None
    memory = coordinator.memory
    assert list(memory.ordered) == [("n2", "web_monitor_0", "")]
    world.nodes[1].controller.on_disconnected(world.now_ms)  # its messaging restarts; the crm keeps running
    assert not memory.ordered


def fence_and_start_elsewhere(document: etree._Element) -> str:
    return graph((crm_event(1, "stonith", 2, stonith_action="reboot"), ()), (rsc_op(2, "start", "db", 1), ()))


def test_a_failed_fencing_that_waits_for_an_operation_does_not_spin() -> None:
    world = two(fence_and_start_elsewhere)
    world.install(1)
    controller = world.nodes[1].controller
    (fence,) = world.nodes[1].fences
    world.perform(world.nodes[1], controller.on_fenced(fence.token, False, "no answer", world.now_ms))
    world.pass_time(3000)
    wake = controller.next_wake_ms()
    assert wake is not None and wake > world.now_ms  # a time in the past would make the daemon's loop spin


def test_recovery_waits_until_fencing_is_confirmed_and_recorded() -> None:
    world = two(fence_then_start)
    world.perform(world.nodes[2], world.nodes[2].controller.set_attributes("2", "n2", {"standby": "on"}, "test"))
    world.install(1)
    node = world.nodes[1]
    assert [(fence.target, fence.action) for fence in node.fences] == [("n2", "reboot")]
    assert node.orders == []
    world.fenced(node)
    state = status_of(node, "n2")
    assert (state["in_ccm"], state["crmd"], state["join"], state["expected"]) == ("false", "offline", "down", "down")
    assert status.transient_attributes(node.replica.document, "2") == {}
    assert [order.action.key for order in node.orders] == ["web_start_0"]


def test_failed_fencing_is_tried_again_and_nothing_starts_meanwhile() -> None:
    world = two(fence_then_start)
    world.install(1)
    node = world.nodes[1]
    for attempt in range(3):
        world.fenced(node, ok=False)
        assert node.orders == [] and node.fences == []
        world.pass_time(500 * (attempt + 1) + 1)
        assert len(node.fences) == 1
    world.fenced(node)
    assert [order.action.key for order in node.orders] == ["web_start_0"]


def test_failing_fencing_is_retried_at_growing_intervals_and_after_a_change() -> None:
    world = two(fence_then_start)
    world.install(1)
    node = world.nodes[1]
    for _ in range(9):
        world.fenced(node, ok=False)
        world.pass_time(10_000)
    pauses = []
    for _ in range(7):
        world.fenced(node, ok=False)
        assert node.fences == [] and node.controller.state == "S_IDLE"
        wake = node.controller.next_wake_ms()
        assert wake is not None
        pauses.append((wake - world.now_ms) // 1000)
        world.pass_time(wake - world.now_ms)
        assert len(node.fences) == 1
    assert pauses == [5, 10, 20, 40, 60, 60, 60]
    assert [record.fields["again_ms"] for record in node.records if record.name == "fencing_given_up"][:2] == [
        5000,
        10_000,
    ]
    world.fenced(node, ok=False)
    world.perform(node, node.controller.on_configuration_changed("a device was added", world.now_ms))
    assert len(node.fences) == 1


def unfence_then_start(document: etree._Element) -> str:
    state = status.node_state_by_name(document, "n2")
    if state is not None and state.get("in_ccm") == "false" and state.get("expected") == "member":
        return graph((crm_event(1, "stonith", 2, stonith_action="reboot"), ()), (rsc_op(3, "start", "db", 1), (1,)))
    if "#node-unfenced" in status.transient_attributes(document, "2"):
        return NOTHING
    meta = {"digests_all": "scsi:fence_scsi:abc,", "digests_secure": "scsi:fence_scsi:def,"}
    return graph((crm_event(1, "stonith", 2, stonith_action="on", **meta), ()), (rsc_op(2, "start", "web", 2), (1,)))


def test_a_node_is_unfenced_once_and_its_devices_are_recorded() -> None:
    world = two(unfence_then_start)
    (fence,) = world.nodes[1].fences
    assert (fence.target, fence.action) == ("n2", "on")
    effects = world.nodes[1].controller.on_fenced(fence.token, True, "let in", world.now_ms, world.epoch_s)
    world.perform(world.nodes[1], effects)
    assert status.transient_attributes(world.nodes[2].replica.document, "2") == {
        "#node-unfenced": str(world.epoch_s),
        "#digests-all": "scsi:fence_scsi:abc,",
        "#digests-secure": "scsi:fence_scsi:def,",
    }
    assert [order.action.key for order in world.nodes[2].orders] == ["web_start_0"]
    world.perform(world.nodes[1], world.nodes[1].controller.on_configuration_changed("batch-limit", world.now_ms))
    assert len(world.nodes[1].fences) == 1


@pytest.mark.parametrize(
    "update",
    [
        status.Attributes("2", "n2", {"#digests-all": "outdated"}),
        status.NodeState("3", "n3", False, "offline", "down", "down"),
    ],
    ids=["unfenced", "fenced"],
)
def test_the_late_result_of_a_former_dc_causes_a_decision(update: status.Update) -> None:
    decided: list[etree._Element] = []

    def policy(document: etree._Element) -> str:
        decided.append(document)
        return NOTHING

    world = two(policy)
    before = len(decided)
    late = Changes((update,), (Result("1:1:0:former", True),), "a device has acted", expected=True)
    for _ in range(2):  # The second time, nothing changes.
        world.perform(world.nodes[2], world.nodes[2].controller.publish(late))
        world.pass_time(1000)
        assert len(decided) == before + 1


def test_unfencing_under_way_is_no_answer_to_a_request_to_fence() -> None:
    world = two(unfence_then_start)
    (letting_in,) = world.nodes[1].fences
    world.install(1)
    assert [fence.action for fence in world.nodes[1].fences] == ["on", "reboot"]
    world.perform(world.nodes[1], world.nodes[1].controller.on_fenced(letting_in.token, True, "let in", world.now_ms))
    assert world.nodes[1].orders == []


def fence_the_valuable(document: etree._Element) -> str:
    state = status.node_state_by_name(document, "n2")
    if state is not None and state.get("in_ccm") == "false":
        return graph((crm_event(1, "stonith", 2, stonith_action="reboot", priority_fencing_delay="15"), ()))
    return NOTHING


def test_the_more_valuable_half_is_fenced_after_a_delay() -> None:
    world = two(fence_the_valuable)
    world.install(1)
    assert world.nodes[1].fences[0].delay_ms == 15_000


def test_fencing_under_way_is_not_asked_for_twice_when_the_view_changes() -> None:
    world = World(fence_then_start)
    for number in (1, 2, 3):
        world.add(number)
    world.install(1, 2, 3)
    world.install(1, 3)
    assert len(world.nodes[1].fences) == 1
    world.install(1)
    assert len(world.nodes[1].fences) == 1
    world.fenced(world.nodes[1])
    assert [order.action.key for order in world.nodes[1].orders] == ["web_start_0"]


def test_a_node_that_came_back_meanwhile_keeps_its_new_state() -> None:
    world = two(fence_then_start)
    world.install(1)
    world.add(2, life=2)
    world.install(1, 2)
    world.fenced(world.nodes[1])
    assert status_of(world.nodes[1], "n2")["crmd"] == "online"
    assert world.equal()


def test_a_node_that_was_never_seen_is_known_to_be_off_once_it_was_fenced() -> None:
    cib = (
        '<cib epoch="5"><configuration><nodes><node id="1" uname="n1"/><node id="2" uname="n2"/></nodes></configuration>'
        "<status/></cib>"
    )

    def policy(document: etree._Element) -> str:
        if status.node_state(document, "2") is None:
            return graph((crm_event(1, "stonith", 2, stonith_action="reboot"), ()))
        return NOTHING

    world = World(policy)
    world.add(1, cib)
    world.install(1)
    world.pass_time(20_001)
    world.fenced(world.nodes[1])
    assert status_of(world.nodes[1], "n2")["expected"] == "down"
    assert world.nodes[1].fences == [] and world.dc().controller.state == "S_IDLE"


def test_a_manual_confirmation_counts_as_fencing() -> None:
    world = two(idle)
    world.install(1)
    world.perform(world.nodes[1], world.nodes[1].controller.confirmed_off("n2", "off"))
    assert status_of(world.nodes[1], "n2")["expected"] == "down"


def test_slow_fencing_does_not_block_recovery_on_other_nodes() -> None:
    """A device hangs, or waits for a person. Meanwhile a service fails on a healthy node."""
    world = two(fence_then_start)
    world.install(1)
    node = world.nodes[1]
    assert len(node.fences) == 1

    def mend(document: etree._Element) -> str:
        steps = [(rsc_op(4, "start", "other", 1), ())]
        return graph(
            (crm_event(1, "stonith", 2, stonith_action="reboot"), ()), (rsc_op(3, "start", "web", 1), (1,)), *steps
        )

    world.policy = mend
    world.perform(node, node.controller.on_configuration_changed("other failed", world.now_ms))
    assert node.orders == []
    world.pass_time(1500)
    assert [order.action.key for order in node.orders] == ["other_start_0"]
    assert len(node.fences) == 1, "the same request goes on"
    world.finish(node, node.run("other_start_0"))
    world.fenced(node)
    assert [order.action.key for order in node.orders] == ["web_start_0"]
