"""Agents and services that are not installed.

No node may be fenced for a resource that never ran on it. No resource may be forgotten while it may still run.
"""

import pytest
from test_executor_core import OK, STOPPED, World

from agents.types import ExecStatus, OcfCode, OperationResult

MISSING = OperationResult(OcfCode.NOT_INSTALLED, ExecStatus.NOT_INSTALLED, "agent ocf:vigil:Dummy is not installed")
NO_BINARY = OperationResult(OcfCode.NOT_INSTALLED, ExecStatus.DONE, "nginx is not installed")
NOT_EXECUTABLE = OperationResult(OcfCode.INSUFFICIENT_PRIV, ExecStatus.ERROR, "Dummy is not executable")
REFUSED = OperationResult(OcfCode.INVALID_PARAM, ExecStatus.DONE, "/srv/web.conf is missing")
ABSENT = pytest.mark.parametrize("absent", [MISSING, NO_BINARY, NOT_EXECUTABLE], ids=lambda each: each.exit_reason)


def last(world: World) -> tuple[str, int, ExecStatus]:
    report = world.reports[-1]
    return report.action, report.rc, report.status


@ABSENT
def test_a_resource_that_never_started_is_stopped_without_its_agent(absent: OperationResult) -> None:
    world = World()
    world.order("monitor")
    world.done(absent)
    assert last(world)[:2] == ("monitor", OcfCode.NOT_INSTALLED)
    assert not world.executor.active()
    world.order("start")
    world.done(absent)
    assert last(world)[1] == absent.rc, "the start keeps its own exit code"
    assert not world.executor.active()
    world.order("stop")
    world.done(absent)
    assert last(world) == ("stop", OcfCode.OK, ExecStatus.DONE)


@ABSENT
def test_a_running_resource_cannot_be_stopped_without_its_agent(absent: OperationResult) -> None:
    world = World()
    world.order("monitor")
    world.done(STOPPED)
    world.order("start")
    world.done(OK)
    world.order("stop")
    world.done(absent)
    assert last(world) == ("stop", absent.rc, ExecStatus.NOT_INSTALLED), "so the node is not fenced"
    assert world.executor.active()


@ABSENT
def test_a_promoted_instance_that_cannot_be_stopped_is_still_promoted(absent: OperationResult) -> None:
    """Seed 1770001311: otherwise the policy engine orders a second promotion, and only the interlock refuses it."""
    world = World()
    for action in ("start", "promote"):
        world.order(action)
        world.done(OK)
    for action in ("demote", "stop"):
        world.order(action)
        world.done(absent)
    assert last(world) == ("stop", OcfCode.FAILED_PROMOTED, ExecStatus.NOT_INSTALLED)


@ABSENT
@pytest.mark.parametrize("promotion", [MISSING, OperationResult(OcfCode.UNKNOWN_ERROR, ExecStatus.TIMEOUT)])
def test_an_instance_whose_promotion_has_failed_may_be_promoted(
    promotion: OperationResult, absent: OperationResult
) -> None:
    """Seed 2793000540: otherwise the policy engine orders a second promotion again and again."""
    world = World()
    for action, result in (("start", OK), ("promote", promotion), ("demote", absent), ("stop", absent)):
        world.order(action)
        world.done(result)
    assert last(world) == ("stop", OcfCode.FAILED_PROMOTED, ExecStatus.NOT_INSTALLED)


FAILURES = [
    OperationResult(OcfCode.UNKNOWN_ERROR, ExecStatus.TIMEOUT, "too slow"),
    OperationResult(OcfCode.UNKNOWN_ERROR, ExecStatus.ERROR, "killed"),
    OperationResult(OcfCode.UNKNOWN_ERROR, ExecStatus.DONE, "no connection"),
    OperationResult(OcfCode.NOT_CONFIGURED, ExecStatus.DONE, "no password"),
]
FAILING = pytest.mark.parametrize("answer", FAILURES, ids=lambda each: each.exit_reason)


@FAILING
@pytest.mark.parametrize("demotion", [OK, STOPPED, FAILURES[0], FAILURES[2]], ids=["ok", "gone", "timeout", "error"])
def test_a_failed_stop_does_not_hide_a_failed_demotion(demotion: OperationResult, answer: OperationResult) -> None:
    """The entry of the stop replaces that of the demotion. Without fencing, the instance is then only blocked."""
    world = World()
    for action, result in (("start", OK), ("promote", OK), ("demote", demotion), ("stop", answer)):
        world.order(action)
        world.done(result)
    assert last(world) == ("stop", OcfCode.FAILED_PROMOTED if demotion in FAILURES else answer.rc, answer.status)
    assert world.reports[-1].text == answer.exit_reason


@ABSENT
def test_a_probe_does_not_forget_a_started_resource(absent: OperationResult) -> None:
    """The history was cleaned up after the agent's package had been removed.

    If the resource counted as stopped, it would be started elsewhere.
    """
    world = World()
    world.order("start")
    world.done(OK)
    world.take(world.executor.forget("web"))
    world.order("monitor")
    world.done(absent)
    assert last(world) == ("monitor", OcfCode.UNKNOWN_ERROR, ExecStatus.ERROR)
    assert "may still run" in world.reports[-1].text
    assert world.executor.active()


@ABSENT
def test_a_probe_without_its_agent_does_not_deny_a_promoted_instance(absent: OperationResult) -> None:
    """Promoting another node would give two writable databases.

    The recurring monitor that found the agent missing says nothing about the role.
    """
    world = World()
    for action in ("start", "promote"):
        world.order(action)
        world.done(OK)
    world.order("monitor", interval_ms=5000)
    world.done(absent)
    world.take(world.executor.forget("web"))
    world.order("monitor")
    world.done(absent)
    assert last(world) == ("monitor", OcfCode.FAILED_PROMOTED, ExecStatus.ERROR)
    world.order("monitor")
    world.done(OK)
    world.order("monitor")
    world.done(absent)
    assert last(world)[1] == OcfCode.UNKNOWN_ERROR, "it was seen unpromoted in the meantime"


@FAILING
@pytest.mark.parametrize("promoted", [False, True])
def test_a_failed_probe_does_not_hide_the_role(answer: OperationResult, promoted: bool) -> None:
    """Seed 2796000814: the instance was in maintenance, so it was not stopped. Another one was to be promoted."""
    world = World()
    for action in ("start", "promote") if promoted else ("start",):
        world.order(action)
        world.done(OK)
    world.take(world.executor.forget("web"))
    world.order("monitor")
    world.done(answer)
    assert last(world) == ("monitor", OcfCode.FAILED_PROMOTED if promoted else answer.rc, answer.status)
    assert world.reports[-1].text == answer.exit_reason


@pytest.mark.parametrize("answer", [MISSING, NO_BINARY, NOT_EXECUTABLE, REFUSED], ids=lambda each: each.exit_reason)
def test_a_reload_without_its_agent_does_not_deny_a_running_resource(answer: OperationResult) -> None:
    """Seed 910008: the history records a failed reload as a monitor.

    A monitor that finds no agent would mean that the resource is stopped.
    """
    world = World()
    world.order("start")
    world.done(OK)
    world.order("reload-agent")
    world.done(answer)
    assert last(world) == ("reload-agent", OcfCode.UNKNOWN_ERROR, ExecStatus.ERROR)
    assert world.entries()["web_last_0"]["rc-code"] == "1"
    assert world.executor.active()


def test_an_agent_whose_program_is_missing_gets_no_node_fenced_and_denies_nothing() -> None:
    """The shell exits with 127 for the missing command.

    The service may still run, so a probe must not report it as stopped.
    """
    missing = OperationResult(127, ExecStatus.DONE, "/usr/lib/ocf/resource.d/own/web: 12: webctl: not found")
    world = World()
    world.order("monitor")
    world.done(missing)
    assert last(world) == ("monitor", 127, ExecStatus.DONE)
    assert world.executor.active()
    world.order("stop")
    world.done(missing)
    assert last(world) == ("stop", 127, ExecStatus.NOT_INSTALLED)
    assert world.executor.active()


def test_a_stop_of_a_resource_in_an_unknown_state_fails_without_an_agent() -> None:
    world = World()
    world.order("stop")
    world.done(MISSING)
    assert last(world)[1] == OcfCode.NOT_INSTALLED


@ABSENT
def test_a_migrated_resource_stays_active_without_its_agent(absent: OperationResult) -> None:
    """The source has brought the resource here. If the stop counted as done, the resource would start a second time."""
    world = World()
    world.order("monitor")
    world.done(STOPPED)
    world.order("migrate_from")
    world.done(absent)
    assert world.executor.active()
    world.order("stop")
    world.done(absent)
    assert last(world)[1] == absent.rc
    assert world.executor.active()


@pytest.mark.parametrize("answer", [MISSING, NO_BINARY, NOT_EXECUTABLE, REFUSED], ids=lambda each: each.exit_reason)
def test_a_probe_without_an_agent_does_not_deny_a_possible_arrival(answer: OperationResult) -> None:
    """The source died during the migration. The controller names the source in the order."""
    world = World()
    world.order("monitor")
    world.done(STOPPED)
    world.order("monitor", CRM_meta_migrating_from="n1")
    world.done(answer)
    assert last(world) == ("monitor", OcfCode.UNKNOWN_ERROR, ExecStatus.ERROR)
    assert "may have arrived here by live migration" in world.reports[-1].text
    assert world.executor.active()


@ABSENT
def test_a_stop_without_an_agent_fails_after_a_possible_arrival(absent: OperationResult) -> None:
    world = World()
    world.order("monitor")
    world.done(STOPPED)
    world.order("stop", CRM_meta_migrating_from="n1")
    world.done(absent)
    assert last(world)[1] == absent.rc


def test_a_resource_not_found_after_a_live_migration_is_inactive() -> None:
    world = World()
    world.order("monitor", CRM_meta_migrating_from="n1")
    world.done(STOPPED)
    assert not world.executor.active()
    world.order("monitor")
    world.done(MISSING)
    assert last(world)[:2] == ("monitor", OcfCode.NOT_INSTALLED)


def test_a_probe_with_invalid_parameters_leaves_an_uninvolved_node_inactive() -> None:
    world = World()
    world.order("monitor")
    world.done(REFUSED)
    assert last(world) == ("monitor", OcfCode.INVALID_PARAM, ExecStatus.DONE)
    assert not world.executor.active()


@pytest.mark.parametrize("answer", [MISSING, NO_BINARY, NOT_EXECUTABLE, REFUSED], ids=lambda each: each.exit_reason)
def test_a_monitor_of_the_role_stopped_needs_no_agent_where_nothing_ran(answer: OperationResult) -> None:
    """Seed 2824000359: the resource counted as active on this node, and the node was fenced for a lost ticket."""
    world = World()
    world.order("monitor", interval_ms=5000, target_rc=OcfCode.NOT_RUNNING)
    world.done(answer)
    assert last(world) == ("monitor", OcfCode.NOT_RUNNING, ExecStatus.DONE)
    assert world.reports[-1].failure_entry is None
