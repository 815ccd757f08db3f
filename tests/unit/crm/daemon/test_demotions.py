"""A demotion is reported only after the meter of its database has judged the standbys."""

import asyncio
from dataclasses import replace
from pathlib import Path

import pytest

from agents.types import AgentId, OcfCode, Operation, OperationResult
from crm.daemon.executor.demotions import METER, Demotions

METERS = {"delay": {"resource": "db"}, "other-delay": {"resource": "other"}}
DEMOTE = Operation(AgentId.parse("ocf:heartbeat:redis"), "demote", "db", meta={"CRM_meta_notify_promote_uname": "n2"})
PROBE = replace(DEMOTE, action="monitor")


def notified(folder: Path, operation: Operation, *, ok: bool | None = True) -> list[Operation]:
    """Return the runs of meters in a new daemon. None: the daemon dies during the operation."""
    found = []

    async def run(notice: Operation) -> OperationResult:
        found.append(notice)
        return OperationResult(OcfCode.OK)

    guard = Demotions(lambda: METERS, run, folder)
    assert not asyncio.run(guard.before(operation))
    if ok is not None:
        asyncio.run(guard.after(operation, ok))
    return found


@pytest.mark.parametrize("instance", ["db", "db:1"])
def test_the_meter_of_the_database_learns_of_the_demotion_and_the_successor(tmp_path: Path, instance: str) -> None:
    (notice,) = notified(tmp_path, replace(DEMOTE, resource=instance))
    assert (notice.agent, notice.action, notice.resource) == (METER, "notify", "delay")
    assert (notice.meta["CRM_meta_notify_operation"], notice.meta["CRM_meta_notify_promote_uname"]) == ("demote", "n2")
    assert not notified(tmp_path, replace(PROBE, resource=instance))


def test_a_crashed_primary_delays_no_failover(tmp_path: Path) -> None:
    assert not notified(tmp_path, DEMOTE, ok=False) + notified(tmp_path, PROBE)


@pytest.mark.parametrize("is_demoted", [True, False])
def test_the_probe_after_a_crash_of_the_daemon_ends_the_work_once(tmp_path: Path, is_demoted: bool) -> None:
    notified(tmp_path, DEMOTE, ok=None)
    assert bool(notified(tmp_path, PROBE, ok=is_demoted)) is is_demoted
    assert not notified(tmp_path, PROBE)
