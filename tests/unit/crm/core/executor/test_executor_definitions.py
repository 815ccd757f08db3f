"""A resource whose agent or parameters change while it runs stays under the control of its former definition."""

from typing import Any

import pytest
from test_executor_core import DUMMY, FENCE, OK, STOPPED, TIMED_OUT, World

from agents.types import AgentId, ExecStatus, OcfCode, OperationResult

UNIT = AgentId.parse("systemd:nginx")
MISSING = OperationResult(OcfCode.NOT_INSTALLED, ExecStatus.NOT_INSTALLED, "not installed")
FORMER = (DUMMY, {"ip": "10.0.0.1"})
CHANGES = pytest.mark.parametrize(
    "new",
    [{"agent": UNIT}, {"agent": UNIT, "ip": "10.0.0.1"}, {"ip": "10.0.0.2"}],
    ids=["agent and parameters", "agent", "parameters"],
)


def started(*actions: str) -> World:
    world = World()
    for action in ("start", *actions):
        world.order(action, ip="10.0.0.1")
        world.done()
    return world


def at_work(world: World) -> tuple[AgentId, dict[str, str]]:
    """Return the agent that runs, and its parameters."""
    (run,) = world.running.values()
    return run.operation.agent, dict(run.operation.parameters)


@CHANGES
def test_the_former_definition_demotes_and_stops_and_the_new_one_starts(new: dict[str, Any]) -> None:
    world = started("promote")
    for action in ("demote", "stop"):
        world.order(action, **new)
        assert at_work(world) == FORMER, action
        world.done()
    world.order("start", **new)
    assert at_work(world) != FORMER


@CHANGES
def test_a_stop_that_waits_behind_the_start_gets_its_definition(new: dict[str, Any]) -> None:
    world = World()
    world.order("start", ip="10.0.0.1")
    world.order("stop", **new)
    world.done()
    assert at_work(world) == FORMER


@CHANGES
def test_a_restarted_daemon_remembers_the_former_definition(new: dict[str, Any]) -> None:
    world = started().restarted()
    world.done()
    world.order("stop", **new)
    assert at_work(world) == FORMER


@CHANGES
@pytest.mark.parametrize("action", ["start", "promote", "reload-agent"])
def test_a_failed_action_does_not_take_a_running_service_over(new: dict[str, Any], action: str) -> None:
    world = started()
    world.order(action, **new)
    world.done(TIMED_OUT)
    world.order("stop", **new)
    assert at_work(world) == FORMER


def test_a_service_that_becomes_a_fence_device_is_really_stopped() -> None:
    world = started()
    world.order("stop", agent=FENCE)
    assert at_work(world) == FORMER


def test_a_demotion_keeps_a_parameter_of_its_own() -> None:
    world = started("promote")
    world.order("demote", ip="10.0.0.2", patience="5")
    assert at_work(world) == (DUMMY, {"ip": "10.0.0.1", "patience": "5"})


@CHANGES
@pytest.mark.parametrize("interval_ms", [0, 5000], ids=["probe", "monitor"])
@pytest.mark.parametrize("answer", [STOPPED, MISSING, TIMED_OUT], ids=["stopped", "missing", "timed out"])
def test_the_new_definition_cannot_deny_what_the_former_one_finds(
    new: dict[str, Any], interval_ms: int, answer: OperationResult
) -> None:
    """The definition was changed in maintenance, or together with a refresh. The resource would start a second time."""
    world = started()
    world.take(world.executor.forget("web"))
    world.order("monitor", interval_ms=interval_ms, **new)
    world.done(answer)
    assert at_work(world) == FORMER
    world.done(OK)
    report = world.reports[-1]
    assert (report.rc, report.status) == (OcfCode.UNKNOWN_ERROR, ExecStatus.ERROR)
    assert (
        report.text == f"web still runs with its former {'agent ocf:vigil:Dummy' if 'agent' in new else 'parameters'}"
    )
    world.order("stop", **new)
    assert at_work(world) == FORMER


def test_a_promoted_instance_of_the_former_definition_counts_as_promoted() -> None:
    world = started("promote")
    world.order("monitor", agent=UNIT)
    world.done(STOPPED)
    world.done(OperationResult(OcfCode.RUNNING_PROMOTED))
    assert world.reports[-1].rc == OcfCode.FAILED_PROMOTED


@CHANGES
@pytest.mark.parametrize(
    "former",
    [STOPPED, OperationResult(OcfCode.NOT_INSTALLED), OperationResult(OcfCode.NOT_CONFIGURED)],
    ids=lambda each: each.rc,
)
def test_a_former_definition_that_finds_nothing_is_forgotten(new: dict[str, Any], former: OperationResult) -> None:
    """An administrator corrects a wrong definition, and cleans up. That must end the trouble."""
    world = started()
    world.order("monitor", **new)
    world.done(STOPPED)
    world.done(former)
    assert world.reports[-1].rc == OcfCode.NOT_RUNNING
    assert not world.executor.active()


@CHANGES
@pytest.mark.parametrize("status", [ExecStatus.TIMEOUT, ExecStatus.DONE])
def test_a_former_definition_whose_monitor_fails_is_stopped_once(new: dict[str, Any], status: ExecStatus) -> None:
    """Its service may still run. If the stop fails, too, a cleanup must end the trouble."""
    failed = OperationResult(OcfCode.UNKNOWN_ERROR, status)
    world = started()
    for reported in (OcfCode.UNKNOWN_ERROR, OcfCode.NOT_RUNNING):
        world.order("monitor", **new)
        world.done(STOPPED)
        world.done(failed)
        assert world.reports[-1].rc == reported
        if reported == OcfCode.UNKNOWN_ERROR:
            assert world.reports[-1].text == "web may still run with its former definition, whose monitor fails"
            world.order("stop", **new)
            assert at_work(world) == FORMER
            world.done(failed)


@CHANGES
@pytest.mark.parametrize("start", [OK, TIMED_OUT], ids=["started", "start failed"])
@pytest.mark.parametrize("reason", ["monitor was ended by signal 9", "Dummy cannot be executed: Too many open files"])
def test_a_monitor_without_an_answer_cannot_show_that_a_service_has_ended(
    new: dict[str, Any], start: OperationResult, reason: str
) -> None:
    world = World()
    world.order("start", ip="10.0.0.1")
    world.done(start)
    world.order("stop", **new)
    world.done(TIMED_OUT)
    unanswered = OperationResult(OcfCode.UNKNOWN_ERROR, ExecStatus.ERROR, reason)
    for former, reported in ((unanswered, OcfCode.UNKNOWN_ERROR), (STOPPED, OcfCode.NOT_RUNNING)):
        world.order("monitor", **new)
        world.done(STOPPED)
        assert at_work(world) == FORMER
        world.done(former)
        assert world.reports[-1].rc == reported


def test_a_former_agent_that_is_gone_cannot_show_that_its_service_has_ended() -> None:
    world = started()
    world.order("monitor", agent=UNIT)
    world.done(STOPPED)
    world.done(MISSING)
    assert world.reports[-1].text == "web may still run, and its former agent ocf:vigil:Dummy is not installed"
    assert world.executor.active()


def test_a_missing_new_agent_blocks_nothing_after_the_service_has_ended() -> None:
    world = started()
    world.order("monitor", agent=UNIT)
    world.done(MISSING)
    world.done(STOPPED)
    assert world.reports[-1].rc == OcfCode.NOT_INSTALLED
    assert not world.executor.active()


def test_a_new_agent_that_finds_the_service_takes_it_over() -> None:
    """This is the way to change an agent without a restart: maintenance, edit, refresh."""
    world = started()
    world.order("monitor", agent=UNIT)
    world.done(OK)
    assert (world.running, world.reports[-1].agent) == ({}, UNIT)
    world.order("stop", agent=UNIT)
    assert at_work(world) == (UNIT, {})


def test_a_service_that_a_monitor_of_the_role_stopped_finds_belongs_to_its_definition() -> None:
    world = started("stop")
    world.order("monitor", interval_ms=5000, target_rc=OcfCode.NOT_RUNNING, ip="10.0.0.2")
    world.done(OK)
    world.order("stop", ip="10.0.0.3")
    assert at_work(world) == (DUMMY, {"ip": "10.0.0.2"})


def test_a_deep_check_is_no_other_definition() -> None:
    world = started()
    world.order("monitor", interval_ms=5000, ip="10.0.0.1", OCF_CHECK_LEVEL="10", trace_ra="1")
    world.done(STOPPED)
    assert (world.running, world.reports[-1].rc) == ({}, OcfCode.NOT_RUNNING)


@CHANGES
def test_a_restarted_daemon_remembers_that_the_former_definition_has_run_the_service(new: dict[str, Any]) -> None:
    """Seed 2930001771: one failure of the former monitor then counted as a stop, and the service ran on unknown."""
    world = started()
    world.order("monitor", interval_ms=1000, ip="10.0.0.1")
    world.done()
    world = world.restarted()
    world.order("monitor", **new)
    world.done(STOPPED)
    world.done(OperationResult(OcfCode.UNKNOWN_ERROR))
    assert world.reports[-1].rc == OcfCode.UNKNOWN_ERROR
    assert world.executor.active()


@pytest.mark.parametrize("answer", [MISSING, OperationResult(OcfCode.NOT_INSTALLED)], ids=["agent", "program"])
@pytest.mark.parametrize("failed_stops", [0, 1])
def test_a_probe_that_sees_nothing_does_not_take_a_service_over(answer: OperationResult, failed_stops: int) -> None:
    """Seeds 2930002321 and 2930002584: the parameters were edited while a package was missing."""
    world = started()
    for _ in range(failed_stops):
        world.order("stop", ip="10.0.0.1")
        world.done(answer)
    world.order("monitor", ip="10.0.0.2")
    world.done(answer)
    world.done(answer)
    world.order("stop", ip="10.0.0.2")
    assert at_work(world) == FORMER


@CHANGES
@pytest.mark.parametrize("action", ["migrate_to", "promote", "reload-agent", "start"])
def test_a_crash_during_an_action_of_the_new_definition_loses_no_service(new: dict[str, Any], action: str) -> None:
    """Seed 2955000209: only the interrupted action's definition was probed, and the service started a second time."""
    world = started()
    world.order(action, **new)
    world = world.restarted()
    world.done(STOPPED)
    assert at_work(world) == FORMER
    world.done(OK)
    assert world.executor.active()
    world.order("stop", **new)
    assert at_work(world) == FORMER


@pytest.mark.parametrize("interrupted", ["start", "stop", "promote"])
@pytest.mark.parametrize("event", ["refresh", "leave"])
def test_the_definition_outlives_two_restarts_of_the_executor(interrupted: str, event: str) -> None:
    """The second restart comes while the first executor's successor still probes the resource."""
    world = World() if interrupted == "start" else started()
    world.order(interrupted, ip="10.0.0.1")
    world = world.restarted()
    world.take(world.executor.forget("web") if event == "refresh" else world.executor.left_running())
    world = world.restarted()
    world.take(world.executor.find_removed((), world.now, 0))
    assert at_work(world) == FORMER


def test_a_monitor_that_fails_with_new_parameters_replaces_the_former_one() -> None:
    """Otherwise the cluster keeps ordering it for an unmanaged resource, and counts a failure each time."""
    world = started()
    world.order("monitor", interval_ms=1000, ip="10.0.0.1")
    world.done()
    world.order("monitor", interval_ms=1000, ip="10.0.0.2")
    world.done(STOPPED)
    world.done(OK)
    assert "web_monitor_1000" in world.reports[-1].forget
    assert set(world.entries()) == {"web_last_0", "web_last_failure_0"}


@pytest.mark.parametrize("action", ["stop", "demote"])
@pytest.mark.parametrize("before", [{}, {"trace_ra": "1", "trace_dir": "/old"}])
@pytest.mark.parametrize("now", [{}, {"trace_ra": "1", "trace_dir": "/new"}])
def test_tracing_follows_the_present_order(action: str, before: dict[str, Any], now: dict[str, Any]) -> None:
    world = World()
    world.order("start", ip="10.0.0.1", **before)
    world.done()
    world.order(action, ip="10.0.0.2", **now)
    assert at_work(world) == (DUMMY, {"ip": "10.0.0.1", **now})
