"""Looks, which enter the history only with news, and agents that cannot see their service."""

import pytest
from test_executor_absent import NO_BINARY, last
from test_executor_core import DUMMY, OK, STOPPED, TIMED_OUT, World

from agents.types import AgentId, ExecStatus, OcfCode, OperationResult
from crm.core.executor.types import Order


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


MACHINE, APACHE, OWN = map(AgentId.parse, ("ocf:heartbeat:VirtualDomain", "ocf:heartbeat:apache", "ocf:site:App"))
ERROR = OperationResult(OcfCode.UNKNOWN_ERROR)


def play(
    world: World, agent: AgentId, action: str, *answers: tuple[str, OperationResult], interval_ms: int = 0
) -> None:
    """Order an action, and expect the agent to be run for exactly these actions."""
    world.order(action, agent=agent, interval_ms=interval_ms)
    for asked, answer in answers:
        assert world.actions() == [asked]
        world.done(answer)
    assert world.actions() == []


def running(agent: AgentId, monitor: OperationResult = OK) -> World:
    world = World()
    play(world, agent, "start", ("start", OK))
    play(world, agent, "monitor", ("monitor", monitor), interval_ms=30_000)
    return world


@pytest.mark.parametrize(("agent", "monitor"), [(MACHINE, ERROR), (MACHINE, OK), (APACHE, ERROR)])
def test_a_stop_without_the_agents_file_blocks_until_the_file_is_back(agent: AgentId, monitor: OperationResult) -> None:
    world = running(agent, monitor)
    play(world, agent, "stop", ("stop", OK), ("validate-all", NO_BINARY), ("monitor", ERROR))
    assert last(world) == ("stop", 5, ExecStatus.NOT_INSTALLED) and world.executor.active()
    play(world, agent, "stop", ("stop", OK), ("monitor", STOPPED))
    assert not world.executor.active()


@pytest.mark.parametrize("validated", [OK, TIMED_OUT, OperationResult(OcfCode.NOT_CONFIGURED)])
def test_the_stop_of_an_agent_that_lacks_nothing_counts(validated: OperationResult) -> None:
    world = running(MACHINE, ERROR)
    play(world, MACHINE, "stop", ("stop", OK), ("validate-all", validated))
    assert last(world) == ("stop", 0, ExecStatus.DONE) and not world.executor.active()


@pytest.mark.parametrize(("agent", "monitor"), [(APACHE, OK), (MACHINE, STOPPED), (DUMMY, ERROR), (OWN, ERROR)])
def test_other_stops_cost_no_further_call(agent: AgentId, monitor: OperationResult) -> None:
    world = running(agent, monitor)
    play(world, agent, "stop", ("stop", OK))
    assert not world.executor.active()


def test_a_cleanup_does_not_lose_a_machine_whose_file_is_gone() -> None:
    world = running(MACHINE)
    world.take(world.executor.forget("web"))
    play(world, MACHINE, "monitor", ("monitor", STOPPED), ("validate-all", NO_BINARY), ("monitor", ERROR))
    assert world.executor.active()


def test_a_machine_that_never_started_here_may_start_elsewhere() -> None:
    world = World()
    play(world, MACHINE, "start", ("start", NO_BINARY))
    play(world, MACHINE, "stop", ("stop", OK))
    assert not world.executor.active()


@pytest.mark.parametrize(("monitor", "active"), [(ERROR, True), (STOPPED, False)])
def test_a_start_may_show_that_the_stop_before_it_was_blind(monitor: OperationResult, active: bool) -> None:
    world = running(OWN, ERROR)
    play(world, OWN, "stop", ("stop", OK))
    world = world.restarted()
    play(world, OWN, "start", ("start", NO_BINARY))
    play(world, OWN, "stop", ("stop", OK), ("monitor", monitor))
    assert world.executor.active() is active
