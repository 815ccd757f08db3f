"""Looks, which enter the history only with news, and agents that cannot see their service."""

from __future__ import annotations

import pytest
from test_executor_absent import NO_BINARY, last
from test_executor_core import DUMMY, OK, STOPPED, TIMED_OUT, World

from agents.types import ExecStatus, OcfCode, OperationResult
from crm.executor.types import Order


def look(world: World, keep: str, expected: int, result: OperationResult, occasion: str = "vanished") -> None:
    meta = {"CRM_meta_look": keep, "CRM_meta_look_occasion": occasion}
    order = Order("web", DUMMY, "monitor", f"{len(world.reports)}:9:{expected}:dc", 0, expected, meta)
    world.take(world.executor.on_order(order, 0, 0))
    world.done(result)


def after(action: str, result: OperationResult) -> World:
    world = World()
    world.order(action)
    world.done(result)
    return world


@pytest.mark.parametrize(
    ("keep", "result", "recorded"),
    [
        ("nothing", OK, False),
        ("clear", OK, True),
        ("clear", STOPPED, False),
        ("clear", TIMED_OUT, False),
        ("all", TIMED_OUT, True),
        ("all", NO_BINARY, False),
        ("all", OperationResult(OcfCode.NOT_CONFIGURED), False),
    ],
)
def test_a_look_at_a_spare_node(keep: str, result: OperationResult, recorded: bool) -> None:
    world = after("monitor", STOPPED)
    before = world.executor.history()
    look(world, keep, 7, result)
    assert (world.executor.history() != before, world.executor.active()) == (recorded, recorded)
    assert world.reports[-1].rc == (result.rc if recorded or keep == "nothing" else 7)


def test_a_look_that_finds_the_service_as_expected_keeps_the_entry_of_its_start() -> None:
    world = after("start", OK)
    look(world, "clear", 0, OK)
    assert world.entries()["web_last_0"]["operation"] == "start"


def test_a_repair_deletes_the_probe_that_lacked_the_software() -> None:
    world = after("monitor", STOPPED)
    look(world, "clear", 7, NO_BINARY, "spare-check")
    assert world.entries()["web_last_failure_0"]["rc-code"] == "5"
    look(world, "clear", 7, STOPPED, "spare-check")
    assert {name: entry["rc-code"] for name, entry in world.entries().items()} == {"web_last_0": "7"}
    assert world.reports[-1].forget == ("web_last_failure_0",)


@pytest.mark.parametrize(
    ("monitor", "reported"),
    [
        (STOPPED, (0, ExecStatus.DONE)),
        (NO_BINARY, (5, ExecStatus.NOT_INSTALLED)),
        (TIMED_OUT, (5, ExecStatus.NOT_INSTALLED)),
        (OK, (1, ExecStatus.DONE)),
    ],
)
def test_the_stop_of_a_blind_agent_needs_a_monitor(monitor: OperationResult, reported: tuple[int, ExecStatus]) -> None:
    world = after("migrate_from", NO_BINARY)
    world.order("stop")
    world.done(OK)
    world.done(monitor)
    assert last(world) == ("stop", *reported)
    assert world.executor.active() == (monitor is not STOPPED)


def test_an_agent_stays_blind_through_a_restart_of_the_daemon() -> None:
    world = after("migrate_from", NO_BINARY).restarted()
    world.done(STOPPED)  # The new executor checks the resource with a probe.
    world.done(NO_BINARY)
    assert world.executor.active()


def test_a_start_that_lacks_the_software_leaves_nothing_to_confirm() -> None:
    world = after("start", NO_BINARY)
    world.order("stop")
    world.done(OK)
    assert last(world) == ("stop", 0, ExecStatus.DONE)
