"""API method that measures the delay of a standby at once, so that a command need not rely on the last monitor."""

import asyncio
from typing import Any, Final

from agents.common.formats import replication_lag
from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.types import AgentId, Operation, OperationResult
from crm.api.server import Call
from crm.core.controller.messages import Changes
from crm.daemon.base import clock
from crm.daemon.methods.base import NodeMethods
from crm.policy.replicas.records import FOLDERS, METER

MEASURE: Final = "replication.measure"
LIMIT_S: Final = 40.0
"""Time for two monitors with the timeout that the agent advises."""


class ReplicationLagMethods(NodeMethods):
    async def measure(self, call: Call) -> dict[str, Any]:
        """Run the monitor of `resource`, an `ocf:vigil:Replication`, on a member. Return when it has ended.

        For folders, only ask the keeper, and return the number of the question.
        """
        call.only("resource", "node")
        params = {"resource": call.need_text("resource")}
        return await self.ask_member(call.need_text("node"), MEASURE, params, self.here, LIMIT_S)

    async def here(self, params: dict[str, Any]) -> dict[str, Any]:
        executing, resource = self.node.executing, params.get("resource")
        if resource in executing.core.active_resources(AgentId.parse(FOLDERS)):
            return {"question": await self._ask_keeper(str(resource))}
        if resource not in executing.core.active_resources(AgentId.parse(METER)):
            raise ApiError(
                errors.NOT_FOUND, f"no {METER} with the id {resource} runs on {self.node.settings.node_name}"
            )
        results: asyncio.Queue[OperationResult] = asyncio.Queue()

        def listen(operation: Operation, result: OperationResult) -> None:
            if operation.resource == resource:
                results.put_nowait(result)

        executing.listeners.append(listen)
        try:
            async with asyncio.timeout(LIMIT_S):
                for _ in range(2):  # The first result can be that of a monitor that began before the question.
                    executing.look_now(resource)
                    result = await results.get()
        except TimeoutError:
            raise ApiError(errors.TIMEOUT, f"the monitor of {resource} did not end within {LIMIT_S:g} s") from None
        finally:
            executing.listeners.remove(listen)
        if not result.ok:
            raise ApiError(errors.FAILED, f"the monitor of {resource} failed: {result.exit_reason}")
        return {}

    async def _ask_keeper(self, resource: str) -> int:
        await self.synchronised()
        settings, table = self.node.settings, self.node.controller.attributes
        me, name = str(settings.node_id), replication_lag.QUESTION.format(resource)
        # A keeper can outlive the attribute, with its last answer. The time keeps a new number above that.
        number = max(replication_lag.number_in(table.unwritten(me).get(name) or "") + 1, int(clock.wall() * 1000))
        wish = table.wish(me, settings.node_name, name, str(number), private=True)
        await self.publish(Changes(reason=f"{name} was set", words=(wish,)))
        return number
