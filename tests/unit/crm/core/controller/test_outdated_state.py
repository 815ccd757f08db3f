"""The DC does not act on a membership, a history or a decision that later events have overtaken."""

import pytest
from controller_world import NOTHING, crm_event, graph, status_of, two
from lxml import etree
from test_controller_core import shutdown_policy, start_web_on, trio

from crm.cib.settings import default_of
from crm.core.controller import status
from crm.core.controller.dc import MAX_OVERTAKEN


@pytest.mark.parametrize("delivered", range(5))
def test_a_fenced_member_without_a_crm_is_never_pending(delivered: int) -> None:
    """The result of the fencing comes after `delivered` messages of the view in which the node is back."""
    world = trio()
    seen: list[tuple[str | None, str | None]] = []
    world.policy = lambda document: fence_without_crm(document, seen)
    world.install(1, 2, 3, group=[1, 3])
    world.pass_time(default_of("crm-restart-grace").ms + 1)
    world.install(1, 2, 3, group=[1, 3], deliver=False)
    world.deliver(delivered)
    while world.nodes[1].fences:
        world.fenced(world.nodes[1])
    state = status_of(world.nodes[1], "n2")
    assert (state["in_ccm"], state["expected"]) == ("false", "down")
    assert ("true", "down") not in seen


@pytest.mark.parametrize("how", ["withdrawn", "disconnected"])
@pytest.mark.parametrize("witness", [False, True], ids=["alone", "with a member that stayed"])
def test_a_crm_that_was_away_trusts_no_history_of_a_restarting_one(how: str, witness: bool) -> None:
    world = trio()
    away = world.nodes[1]
    view = world.install(1, 2, 3, group=[2, 3])
    told = away.controller.on_view if how == "withdrawn" else lambda _, now: away.controller.on_disconnected(now)
    world.effects(away, told(view, world.now_ms))
    world.install(1, 2, 3, group=[1, 2] if witness else [1])
    assert status_of(away, "n3")["in_ccm"] == ("true" if witness else "false")
    assert world.dc().controller.state == "S_INTEGRATION", "the crm of n3 still has time to return"
    world.install(1, 2, 3)
    assert status_of(away, "n3")["in_ccm"] == "true"


def fence_without_crm(document: etree._Element, seen: list[tuple[str | None, str | None]]) -> str:
    """Return a graph that fences n2 if its crm is missing. Append the state of n2 to `seen`."""
    state = status.node_state_by_name(document, "n2")
    assert state is not None
    seen.append((state.get("in_ccm"), state.get("expected")))
    lost = (state.get("crmd"), state.get("expected")) == ("offline", "member")
    return graph((crm_event(1, "stonith", 2, stonith_action="reboot"), ())) if lost else NOTHING


@pytest.mark.parametrize("runs", [False, True])
def test_a_decision_on_a_former_configuration_lets_only_an_empty_node_leave(runs: bool) -> None:
    world = two(start_web_on(2 if runs else 1))
    dc, leaver = world.dc(), world.nodes[2]
    host = leaver if runs else dc
    for key in ("web_start_0", "web_monitor_10000"):
        world.finish(host, host.run(key))
    world.policy, world.deciding = shutdown_policy, False
    world.perform(leaver, leaver.controller.request_shutdown(world.epoch_s, world.now_ms))
    for _ in range(MAX_OVERTAKEN + 1):
        assert not leaver.controller.leaving
        world.perform(dc, dc.controller.on_configuration_changed("maintenance has ended", world.now_ms))
        world.answer(dc)
    assert leaver.controller.leaving is not runs
    world.answer(dc)
    assert leaver.controller.leaving


@pytest.mark.parametrize("number", [1, 2], ids=["the DC", "another member"])
def test_a_node_that_owes_a_result_leaves_only_with_a_later_order(number: int) -> None:
    leave = graph((crm_event(9, "do_shutdown", number, op_no_wait="true"), ()))
    plans: list[str] = []
    world = two(lambda _: plans.pop() if plans else NOTHING)
    node, dc = world.nodes[number], world.dc()
    node.executor.owes = True
    plans.append(leave)
    world.perform(node, node.controller.request_shutdown(world.epoch_s, world.now_ms))
    assert not plans and not node.controller.leaving
    node.executor.owes = False
    plans.append(leave)
    world.perform(dc, dc.controller.on_configuration_changed("the result has come", world.now_ms))
    assert node.controller.leaving


@pytest.mark.parametrize("in_view", [False, True], ids=["its messaging is gone", "only its crm is gone"])
def test_no_node_is_unfenced_while_an_awaited_one_may_be_beyond_a_split(in_view: bool) -> None:
    world = two()
    one = world.nodes[1]
    world.policy = lambda _: graph((crm_event(1, "stonith", 1, stonith_action="on"), ()))
    if in_view:
        world.install(1, 2, group=[1])
    else:
        world.install(1, abrupt=True)
    assert [each.action for each in one.fences] == (["on"] if in_view else [])
    world.pass_time(default_of("crm-restart-grace").ms + 1)
    assert [each.action for each in one.fences] == ["on"]
