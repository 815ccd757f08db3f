"""The DC decides again after each transition with real actions. One limit ends plans that never come to rest."""

from collections.abc import Iterable
from itertools import chain, count, cycle, repeat

import pytest
from controller_world import NOTHING, World, crm_event, graph, rsc_op, two

from crm.policy.decision_limit import MAX_ROUNDS


def only(task: str, resource: str = "web") -> str:
    return graph((rsc_op(1, task, resource, 1), ()))


def after_a_change(world: World, plans: Iterable[str]) -> list[str]:
    """Return the operations that one change causes, if the policy engine makes these plans."""
    answers, dc, done = chain(plans, repeat(NOTHING)), world.nodes[1], []
    world.policy = lambda _: next(answers)
    world.perform(dc, dc.controller.on_configuration_changed("a change", world.now_ms))
    while dc.orders and len(done) <= MAX_ROUNDS:
        done.append(dc.orders[0].action.key)
        world.finish(dc, dc.orders.pop(0))
    assert dc.controller.state == "S_IDLE"
    return done


def dropped(world: World) -> int:
    return sum(each.name == "transition_dropped" for each in world.nodes[1].records)


def test_each_kind_of_operation_is_followed_by_a_decision() -> None:
    tasks = ["monitor", "start", "promote", "reload-agent", "demote", "stop", "delete"]
    world = two()
    assert after_a_change(world, [*map(only, tasks), only("start", "db")]) == [
        *(f"web_{task}_0" for task in tasks),
        "db_start_0",
    ]
    assert dropped(world) == 0


def test_the_end_of_a_shutdown_lock_is_followed_by_a_probe() -> None:
    primitive = '<primitive id="web" class="ocf" provider="vigil" type="Dummy"/>'
    unlock = graph((crm_event(1, "lrm_delete", 2).replace("<attributes", f"{primitive}<attributes"), ()))
    assert after_a_change(two(), [unlock, only("monitor")]) == ["web_monitor_0"]


MARK = '<pseudo_event id="2" operation="stop" operation_key="g_stop_0"><attributes/></pseudo_event>'


@pytest.mark.parametrize("plan", [NOTHING, graph((MARK, ()))], ids=["empty", "a pseudo-action"])
def test_no_decision_follows_a_plan_without_real_actions(plan: str) -> None:
    assert after_a_change(two(), [plan, only("start")]) == []


@pytest.mark.parametrize("tasks", [["monitor"], ["start", "stop"], ["start", "promote", "stop"]])
def test_plans_that_alternate_run_once_for_each_event(tasks: list[str]) -> None:
    world = two()
    for events in (1, 2):
        assert after_a_change(world, cycle(map(only, tasks))) == [f"web_{task}_0" for task in tasks]
        assert dropped(world) == events


def test_plans_that_always_differ_end_too() -> None:
    world = two()
    assert len(after_a_change(world, (only("start", f"r{number}") for number in count()))) == MAX_ROUNDS
    assert dropped(world) == 1
