"""Runs fence agents, here or on another member.

Theory of operation. A call goes to one member with its own id. Fencing changes the membership, so the connection to
that member often breaks while its agent runs. The same call is then repeated, and finds the running agent or its
result. If the member has left, the result is lost. The call then fails with this reason, and never guesses a result.
The agent may still act after that. So the member that runs it notes its end, too.

Values that are `lrm://` are secrets, which each node has in files and the CIB does not have. The node that runs the
agent inserts them.
"""

import asyncio
import contextlib
import logging
from collections.abc import Callable, Mapping
from typing import Any, Final

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.runner.core import Runner
from agents.types import AgentId, ExecStatus, OcfCode, Operation, OperationResult
from crm.daemon.base.clock import epoch_ms
from crm.daemon.base.peers import Peers
from crm.daemon.executor.secret_parameters import SecretError, revealed

_log = logging.getLogger("vigil.fencing")
KEPT_CALLS: Final = 100
"""Number of stored results for other members, which may repeat their calls."""
ANSWER_LIMIT_S: Final = 10.0
"""Time for a result to arrive from another member, after the agent's own time limit."""
ASK_AGAIN_S: Final = 0.05
"""Pause before a call is repeated while the view changes."""
STOPPED: Final = OperationResult(OcfCode.UNKNOWN_ERROR, ExecStatus.CANCELLED, "nobody waits for it any more")


class Hands:
    """Runs fence agents.

    `members()` returns the group's other members: id by name. `ran_for_peer` gets the operation and the target of each
    agent that has ended here for another member.
    """

    def __init__(
        self,
        node: str,
        runner: Runner,
        peers: Peers,
        members: Callable[[], Mapping[str, int]],
        ran_for_peer: Callable[[Operation, str], None],
    ) -> None:
        self._ran_for_peer = ran_for_peer
        self._node = node
        self._runner = runner
        self._peers = peers
        self._members = members
        self._calls: dict[str, asyncio.Task[OperationResult]] = {}
        """Calls of other members, by the id that they chose."""
        self._mine: dict[int, asyncio.Task[OperationResult]] = {}
        self._theirs: dict[int, str] = {}
        """The members that switch a node on for this node."""
        self._ons: dict[asyncio.Task[OperationResult], str] = {}
        """Running `on`s after a reboot for other members, with their targets."""
        self._stops: set[asyncio.Task[None]] = set()
        self._life = 0
        peers.handler("fence_stop", self._stop_for_peer)
        peers.handler("fence_run", self._run_for_peer)

    async def run(
        self, call_id: int, on: str, operation: Operation, target: str = "", *, due: bool = False
    ) -> OperationResult:
        """Run an agent on the member `on`. `due`: it is the `on` after a reboot."""
        if on not in ("", self._node):
            if due or operation.action == "on":  # Other agents run to their end, which that member has to note.
                self._theirs[call_id] = on
            try:
                return await self._run_there(call_id, on, operation, target, due)
            finally:
                self._theirs.pop(call_id, None)
        task = self._mine[call_id] = asyncio.create_task(self._run_here(operation))
        try:
            return await task
        except asyncio.CancelledError:
            if not task.cancelled():
                task.cancel()
                raise
            return STOPPED
        finally:
            self._mine.pop(call_id, None)

    def stop(self, call_id: int) -> None:
        """End an agent, because its result is no longer needed."""
        task = self._mine.get(call_id)
        if task is not None:
            task.cancel()
        elif (member := self._members().get(self._theirs.get(call_id, ""))) is not None:
            stop = asyncio.create_task(self._stop_there(member, call_id))
            self._stops.add(stop)
            stop.add_done_callback(self._stops.discard)

    def stop_ons(self, target: str) -> None:
        """End the `on`s after a reboot of the target that run here for others. Who has asked for one may be dead."""
        for task in [task for task, name in self._ons.items() if name == target]:
            task.cancel()

    async def close(self) -> None:
        tasks = (*self._calls.values(), *self._stops)
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    def _key(self, call_id: int) -> str:
        self._life = self._life or epoch_ms()
        return f"{self._node}.{self._life}.{call_id}"

    async def _stop_there(self, member: int, call_id: int) -> None:
        with contextlib.suppress(ApiError):  # The member has left.
            await self._peers.call(member, "fence_stop", {"call": self._key(call_id)})

    async def _stop_for_peer(self, params: dict[str, Any]) -> dict[str, Any]:
        if (task := self._calls.get(str(params["call"]))) is not None:
            task.cancel()
        return {}

    async def _run_here(self, operation: Operation) -> OperationResult:
        try:
            return await self._runner.run(revealed(operation))
        except SecretError as error:
            return OperationResult(OcfCode.UNKNOWN_ERROR, ExecStatus.NO_SECRETS, str(error))
        except Exception as error:  # It must not end the crm: another device may still fence the node.
            _log.exception("internal error in %s of %s", operation.action, operation.resource)
            return OperationResult(OcfCode.UNKNOWN_ERROR, ExecStatus.ERROR, f"internal error: {error!r}")

    async def _run_there(self, call_id: int, on: str, operation: Operation, target: str, due: bool) -> OperationResult:
        params = {
            "call": self._key(call_id),
            "agent": operation.agent.type,
            "action": operation.action,
            "resource": operation.resource,
            "parameters": dict(operation.parameters),
            "environment": dict(operation.environment),
            "timeout_ms": operation.timeout_ms,
            "target": target,
            "due": due,
        }
        why = f"{on} is gone, and with it what it knows of the result"
        try:
            async with asyncio.timeout(operation.timeout_ms / 1000 + ANSWER_LIMIT_S):
                while (member := self._members().get(on)) is not None:
                    try:
                        answer = await self._peers.call(member, "fence_run", params)
                        return OperationResult(
                            int(answer["rc"]),
                            ExecStatus(int(answer["status"])),
                            str(answer["reason"]),
                            str(answer["stdout"]),
                            run_ms=int(answer["run_ms"]),
                        )
                    except ApiError as error:
                        if error.code != errors.UNAVAILABLE:
                            why = f"{on} cannot do that: {error.message}"
                            break
                    await asyncio.sleep(ASK_AGAIN_S)
        except TimeoutError:
            why = f"{on} does not answer"
        return OperationResult(OcfCode.UNKNOWN_ERROR, ExecStatus.NOT_CONNECTED, why)

    async def _run_and_note(self, operation: Operation, target: str) -> OperationResult:
        result = await self._run_here(operation)
        self._ran_for_peer(operation, target)
        return result

    async def _run_for_peer(self, params: dict[str, Any]) -> dict[str, Any]:
        key = str(params["call"])
        task = self._calls.get(key)
        if task is None:
            operation = Operation(
                agent=AgentId("stonith", "", str(params["agent"])),
                action=str(params["action"]),
                resource=str(params["resource"]),
                parameters={str(name): str(value) for name, value in params["parameters"].items()},
                environment={str(name): str(value) for name, value in params["environment"].items()},
                timeout_ms=int(params["timeout_ms"]),
                node=self._node,
            )
            target = str(params["target"])
            task = self._calls[key] = asyncio.create_task(self._run_and_note(operation, target))
            if params["due"]:
                self._ons[task] = target
                task.add_done_callback(self._ons.pop)
            for old in [key for key, task in self._calls.items() if task.done()][:-KEPT_CALLS]:
                del self._calls[old]
        await asyncio.wait((task,))
        result = STOPPED if task.cancelled() else task.result()
        return {
            "rc": int(result.rc),
            "status": int(result.status),
            "reason": result.exit_reason,
            "stdout": result.stdout,
            "run_ms": result.run_ms,
        }
