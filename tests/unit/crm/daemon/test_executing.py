"""The daemon around the executor: an error of ours in one operation."""

import asyncio
from pathlib import Path
from unittest.mock import Mock

import pytest

from agents.runner.core import Runner
from agents.runner.paths import AgentPaths
from agents.types import AgentId, ExecStatus, OcfCode, Operation, OperationResult
from crm.cib import xml
from crm.cib.inventory import Inventory
from crm.core.controller.messages import Order
from crm.core.controller.transitions.graph import Action, ActionKind, ResourceDefinition
from crm.core.controller.types import OperationReport
from crm.daemon.executor.local import ExecutorHost, LocalExecutor
from crm.daemon.fencing.runs import Hands


class FaultyRunner(Runner):
    async def run(self, operation: Operation) -> OperationResult:
        raise RuntimeError("a case that nobody thought of")


def test_an_internal_error_in_an_operation_fails_this_operation_only(tmp_path: Path) -> None:
    """An unhandled error would end the crm, and the restarted crm would hit the same error."""

    async def scene() -> tuple[OperationReport, list[BaseException]]:
        reported: asyncio.Queue[OperationReport] = asyncio.Queue()
        broken: list[BaseException] = []
        runner = FaultyRunner(AgentPaths(rsctmp=tmp_path / "rsctmp", run_dir=tmp_path))
        executing = LocalExecutor(
            "n1", "1", tmp_path, runner, "boot", ExecutorHost(reported.put_nowait, broken.append, Mock())
        )
        db = ResourceDefinition("db", None, "ocf", "vigil", "Dummy")
        monitor = Action(1, ActionKind.RESOURCE, "monitor", "db_monitor_0", "n1", "1", None, {}, db, 0, 0, 7)
        executing.order(Order("1:1:7:x", monitor))
        return await reported.get(), broken

    report, broken = asyncio.run(scene())
    assert (report.rc, report.op_status, broken) == (1, ExecStatus.ERROR, [])
    assert "a case that nobody thought of" in report.text


def test_an_internal_error_in_a_fence_agent_leaves_the_node_to_other_devices(tmp_path: Path) -> None:
    hands = Hands("n1", FaultyRunner(AgentPaths(rsctmp=tmp_path / "rsctmp", run_dir=tmp_path)), Mock(), dict, Mock())
    result = asyncio.run(hands.run(1, "n1", Operation(AgentId("stonith", "", "fence_x"), "off", "d")))
    assert (result.rc, result.status) == (1, ExecStatus.ERROR)


def test_the_end_of_a_fence_agent_is_noted_where_it_ran_although_the_caller_is_gone() -> None:
    """The target has to check its storage then. The member that asked may have given up long before."""

    async def scene() -> tuple[str, str, str]:
        begun, may_end = asyncio.Event(), asyncio.Event()
        noted: asyncio.Queue[tuple[str, str, str]] = asyncio.Queue()

        async def agent(operation: Operation) -> OperationResult:
            begun.set()
            await may_end.wait()
            return OperationResult(0)

        def note(operation: Operation, target: str) -> None:
            noted.put_nowait((operation.resource, operation.action, target))

        there = Mock()
        Hands("n1", Mock(run=agent), there, dict, note)
        handler = there.handler.call_args.args[1]
        here = Hands("n2", Mock(), Mock(call=lambda member, name, params: handler(params)), lambda: {"n1": 1}, Mock())
        call = asyncio.create_task(here.run(1, "n1", Operation(AgentId("stonith", "", "fence_x"), "off", "d"), "n3"))
        await begun.wait()
        call.cancel()
        may_end.set()
        return await noted.get()

    assert asyncio.run(scene()) == ("d", "off", "n3")


@pytest.mark.parametrize("found", [OcfCode.OK, OcfCode.RUNNING_PROMOTED])
def test_the_probe_of_a_running_resource_records_what_can_be_reloaded(tmp_path: Path, found: OcfCode) -> None:
    class QuickProbe(Runner):
        async def run(self, operation: Operation) -> OperationResult:
            return OperationResult(found) if operation.action == "monitor" else await super().run(operation)

    async def scene() -> OperationReport:
        reported: asyncio.Queue[OperationReport] = asyncio.Queue()
        runner = QuickProbe(AgentPaths(rsctmp=tmp_path / "rsctmp", run_dir=tmp_path))
        executing = LocalExecutor(
            "n1", "1", tmp_path, runner, "boot", ExecutorHost(reported.put_nowait, Mock(), Mock())
        )
        primitive = '<primitive id="db" class="ocf" provider="vigil" type="PostgreSQL"/>'
        cib = xml.parse(f"<cib><configuration><resources>{primitive}</resources></configuration></cib>")
        executing.on_configuration(Inventory.of(cib))
        db = ResourceDefinition("db", None, "ocf", "vigil", "PostgreSQL")
        probe = Action(1, ActionKind.RESOURCE, "monitor", "db_monitor_0", "n1", "1", None, {}, db, 0, 0, 7)
        executing.order(Order("1:1:7:x", probe))
        return await reported.get()

    assert "op-restart-digest" in repr(asyncio.run(scene()))
