"""A fence agent on a busy machine needs long to describe itself."""

import asyncio

from agents.types import AgentId, ExecStatus, Operation, OperationResult
from crm.daemon.fencing.agents import FenceAgents

METADATA = '<resource-agent><actions><action name="on" on_target="1"/></actions></resource-agent>'


def test_the_cluster_still_learns_that_it_unfences_on_the_target() -> None:
    async def run(member: str, operation: Operation) -> OperationResult:
        if operation.timeout_ms < 25_000:
            return OperationResult(1, ExecStatus.TIMEOUT)
        return OperationResult(0, ExecStatus.DONE, stdout=METADATA)

    scsi, agents = AgentId.parse("stonith:fence_scsi"), FenceAgents(run, list)
    agents.want([scsi])
    assert asyncio.run(agents.learn()) and agents.known[scsi].on_target == {"on"}
