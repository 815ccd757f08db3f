"""Agents and services that are not installed: no node may be fenced for what was never there, and none may be forgotten
that may still run.
"""

from __future__ import annotations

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
def test_what_was_never_started_is_stopped_without_its_agent(absent: OperationResult) -> None:
    world = World()
    world.order("monitor")
    world.done(absent)
    assert last(world)[:2] == ("monitor", OcfCode.NOT_INSTALLED)
    assert not world.executor.active()
    world.order("start")
    world.done(absent)
    assert last(world)[1] == absent.rc, "the start failed, and says how"
    assert not world.executor.active()
    world.order("stop")
    world.done(absent)
    assert last(world) == ("stop", OcfCode.OK, ExecStatus.DONE)


@ABSENT
def test_what_runs_cannot_be_stopped_by_an_agent_that_has_gone(absent: OperationResult) -> None:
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
    """Seed 1770001311: the policy engine promoted another instance again and again, and only the interlock prevented
    it.
    """
    world = World()
    for action in ("start", "promote"):
        world.order(action)
        world.done(OK)
    for action in ("demote", "stop"):
        world.order(action)
        world.done(absent)
    assert last(world) == ("stop", OcfCode.FAILED_PROMOTED, ExecStatus.NOT_INSTALLED)


@ABSENT
def test_a_probe_does_not_forget_what_was_started_and_never_stopped(absent: OperationResult) -> None:
    """The history was cleaned up after the agent's package had been removed.

    Taken for stopped, it would be started elsewhere.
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
    """Two databases would be written to if another node were promoted.

    The recurring monitor that found the agent missing says nothing of the role.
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


@pytest.mark.parametrize("answer", [MISSING, NO_BINARY, NOT_EXECUTABLE, REFUSED], ids=lambda each: each.exit_reason)
def test_a_reload_that_did_not_take_place_does_not_deny_what_runs(answer: OperationResult) -> None:
    """Seed 910008: the history has a failed reload as a monitor, and one that finds no agent means that
    nothing runs.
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
    """The shell answers 127 for the missing command.

    The service may run all the same, so a probe must not say that it does not.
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


def test_a_stop_of_which_nothing_is_known_fails_without_an_agent() -> None:
    world = World()
    world.order("stop")
    world.done(MISSING)
    assert last(world)[1] == OcfCode.NOT_INSTALLED


@ABSENT
def test_what_arrived_by_live_migration_is_there_without_its_agent(absent: OperationResult) -> None:
    """It came by the source's doing. A stop that is taken for done would let it be started a second time."""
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
def test_a_probe_that_cannot_look_does_not_deny_what_may_have_arrived(answer: OperationResult) -> None:
    """The source died while it was sending. The controller names it in the order."""
    world = World()
    world.order("monitor")
    world.done(STOPPED)
    world.order("monitor", CRM_meta_migrating_from="n1")
    world.done(answer)
    assert last(world) == ("monitor", OcfCode.UNKNOWN_ERROR, ExecStatus.ERROR)
    assert "may have arrived here by live migration" in world.reports[-1].text
    assert world.executor.active()


@ABSENT
def test_a_stop_without_an_agent_fails_for_what_may_have_arrived(absent: OperationResult) -> None:
    world = World()
    world.order("monitor")
    world.done(STOPPED)
    world.order("stop", CRM_meta_migrating_from="n1")
    world.done(absent)
    assert last(world)[1] == absent.rc


def test_what_was_not_found_after_a_live_migration_is_not_there() -> None:
    world = World()
    world.order("monitor", CRM_meta_migrating_from="n1")
    world.done(STOPPED)
    assert not world.executor.active()
    world.order("monitor")
    world.done(MISSING)
    assert last(world)[:2] == ("monitor", OcfCode.NOT_INSTALLED)


def test_a_probe_that_refuses_the_parameters_says_nothing_of_a_node_that_was_never_involved() -> None:
    world = World()
    world.order("monitor")
    world.done(REFUSED)
    assert last(world) == ("monitor", OcfCode.INVALID_PARAM, ExecStatus.DONE)
    assert not world.executor.active()
