"""API methods that try a fence device or a watchdog before the cluster relies on it.

Theory of operation. A device reports "off" also if it has switched the wrong machine. So a trial looks at the members:
it succeeds if its target has fallen silent, and nobody else. That confirms no fencing, because the device may power
the target's network switch. The caller learns that from the target's incarnation when it is back.

The wrong machine may be the one that leads the trial. So the target watches, too. If it outlives the leader, it
switches the device on again. It remembers the result until it restarts, which it must do for a change of its cable.
A trial goes on if its client disconnects, so that no machine is left off. Another member leads the trial of the node
that the client has asked. That node answers only if it has survived, which is a failure.
"""

import asyncio
import contextlib
from collections.abc import Callable
from typing import Any, Final

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.runner.process import run_process
from agents.types import AgentId, Operation, OperationResult
from crm.api.server import Call
from crm.config import releases
from crm.daemon.auth.access import name_of
from crm.daemon.base.tasks import Tasks
from crm.daemon.methods.base import NodeMethods
from crm.daemon.methods.fencing import LOOK_S
from crm.daemon.node.assembly import Node
from fencing import power
from messaging.types import Member

PROBE: Final = "fencing.probe"
WATCH: Final = "fencing.watch"
LEAD: Final = "fencing.lead"
QUESTION_S: Final = 25
FLUSH_MS: Final = 10_000
SWITCH_S: Final = 120
LEAD_S: Final = 600
"""Longer than all the steps of a trial together."""
SILENT_S: Final = 5
"""Time beyond `deadtime` for the members to agree that a node has ended."""
PLACE: Final = ("ip", "ipport", "hosts", "plug", "outlet", "systems_uri", "mac", "devices")
"""The parameters that decide which machine a device switches."""
Trial = dict[str, Any]


class TrialMethods(NodeMethods):
    def __init__(self, node: Node) -> None:
        super().__init__(node)
        self._tasks = Tasks(node.broken)
        self._busy = asyncio.Lock()
        self._watching: asyncio.Task[None] | None = None
        self._failed: dict[tuple[str, ...], str] = {}
        """The last failed trials of this node's devices."""
        node.peers.handler(PROBE, self._probe_here)
        node.peers.handler(WATCH, self._watch)
        node.peers.handler(LEAD, self._lead_here)

    async def probe(self, call: Call) -> dict[str, Any]:
        """Let a member ask a device that need not be configured. `last-trial` asks only the member's memory."""
        call.only("node", "agent", "parameters", "action")
        action = call.need_text("action", choices=("monitor", "status", "describe", "last-trial"))
        params = {**_device_in(call), "action": action}
        return await self.ask_member(call.need_text("node"), PROBE, params, self._probe_here, QUESTION_S + 2)

    async def _probe_here(self, params: Trial) -> dict[str, Any]:
        if params["action"] == "last-trial":
            return {"text": self._failed.get(_place(params), "")}
        result = await self._run(params, params["action"], QUESTION_S)
        return {"ok": result.ok, "rc": int(result.rc), "text": result.exit_reason, "output": result.stdout}

    async def _run(self, device: Trial, action: str, limit_s: int = SWITCH_S) -> OperationResult:
        agent = AgentId("stonith", "", device["agent"])
        operation = Operation(agent, action, "fencing-setup", device["parameters"], timeout_ms=limit_s * 1000)
        return await self.node.executing.runner.run(operation)

    async def trial(self, call: Call) -> dict[str, Any]:
        """End a member by a device, or without `agent` by its watchdog. Raise ApiError unless exactly it has ended."""
        call.only("node", "agent", "parameters")
        target, own = self.known_node(call.need_text("node")), self.node.settings.node_name
        others = sorted(each.name for each in self._members() if each.name != own)
        if target == own and not others:
            raise ApiError(errors.BAD_REQUEST, f"{target} is the only member, so nobody could watch its test")
        leader = others[0] if target == own else own
        trial = {**_device_in(call), "target": target, "leader": leader, "by": name_of(call.peer)}
        if leader == own:
            return await self._lead_here(trial)
        try:
            return await self.ask_member(leader, LEAD, trial, self._lead_here, LEAD_S)
        except ApiError as error:
            if error.code == errors.UNKNOWN_METHOD:
                raise ApiError(error.code, releases.too_old(leader)) from None
            raise

    async def _lead_here(self, trial: Trial) -> dict[str, Any]:
        if self._busy.locked():
            raise ApiError(errors.CONFLICT, "another test of fencing is under way")
        if problem := await asyncio.shield(self._tasks.start(self._lead(trial))):
            raise ApiError(errors.FAILED, problem)
        return {}

    async def _lead(self, trial: Trial) -> str:
        """Return why the trial has failed; "" for a success."""
        target = trial["target"]
        async with self._busy:
            before = self._members()
            if len(before) < len(self.node.settings.nodes):
                return "a node has left the cluster, so no other one is switched off"
            self.node.journal.record("requested", {"by": trial["by"], "text": f"asked to test the fencing of {target}"})
            await _flush()
            try:
                reset_ms = (await self.ask_member(target, WATCH, trial, self._watch, QUESTION_S))["reset_ms"]
            except ApiError as error:
                return error.message
            problem = await self._end(trial, before, reset_ms)
            if problem:
                with contextlib.suppress(ApiError):  # The target may be off.
                    await self.ask_member(target, WATCH, {**trial, "result": problem}, self._watch, QUESTION_S)
            elif _switches(trial):  # The cluster's own fencing must not hit the target while it boots.
                await _until(lambda: not self.node.fencing.core.past.pending(), QUESTION_S)
            problem = "; ".join(filter(None, (problem, await self._switch_on(trial))))
            text = f"tested the fencing of {target}: {problem or 'it went down, and no other node'}"
            self.node.journal.record("requested", {"by": trial["by"], "text": text})
            return problem

    async def _end(self, trial: Trial, before: frozenset[Member], reset_ms: int) -> str:
        """End the target, and return what has gone wrong."""
        target = trial["target"]
        if not trial["agent"]:
            await _until(lambda: bool(self._lost(before)), reset_ms / 1000)
        elif not (result := await self._run(trial, "off" if _switches(trial) else "reboot")).ok:
            # The order may take effect although its answer is lost. An earlier `on` would find nothing to do.
            await _until(lambda: bool(self._lost(before)), self._silent_s)
            reason = result.exit_reason or f"{trial['agent']} has failed"
            return f"{reason}. It may have switched all the same: if {target} stays off, switch it on by hand"
        if await _until(lambda: bool(self._lost(before)), self._silent_s):
            # A second machine on the same outlet may be missed a moment later.
            await asyncio.sleep(self.node.settings.deadtime_ms / 1000)
            return _wrong_machine(target, self._lost(before))
        if not trial["agent"]:
            return f"the watchdog has not reset {target}. It is not fed any more, so restart that machine"
        return (
            f"the device reported success, but {target} ran on. "
            f"It controls something else, or {target} has a second power supply or a battery"
        )

    async def _switch_on(self, trial: Trial) -> str:
        if not _switches(trial) or (result := await self._run(trial, "on")).ok:
            return ""
        return f"the device has not switched on again, so do that by hand: {result.exit_reason}"

    async def _watch(self, trial: Trial) -> dict[str, Any]:
        """Take part in a trial as its target. With `result`, the trial is over."""
        if self._busy.locked():
            raise ApiError(errors.CONFLICT, "another test of fencing is under way")
        if self._watching is not None:
            self._watching.cancel()
        if "result" in trial:
            self._failed[_place(trial)] = trial["result"]
            return {}
        await _flush()
        if trial["agent"]:
            self._watching = self._tasks.start(self._outlive(trial, self._members()))
            return {"reset_ms": 0}
        own = (await self.ask_messaging("watchdog", {}))["own"]
        await self.ask_messaging("watchdog.starve", {"reason": f"{trial['by']} tests the watchdog"})
        return {"reset_ms": 2 * own["timeout_ms"]}

    async def _outlive(self, trial: Trial, before: frozenset[Member]) -> None:
        if await _until(lambda: trial["leader"] in self._lost(before), SWITCH_S + self._silent_s):
            text = self._failed[_place(trial)] = _wrong_machine(trial["target"], self._lost(before))
            self.node.journal.record("requested", {"by": trial["by"], "text": f"tested fencing, and {text}"})
            await self._switch_on(trial)

    @property
    def _silent_s(self) -> float:
        return self.node.settings.deadtime_ms / 1000 + SILENT_S

    def _members(self) -> frozenset[Member]:
        view = self.node.controller.view
        return frozenset(view.members if view else ())

    def _lost(self, before: frozenset[Member]) -> list[str]:
        """Return the members that are gone, or that have started again."""
        return sorted(each.name for each in before - self._members())


async def _flush() -> None:
    """Write this machine's cached files to its disks. A trial often follows an installation within seconds."""
    with contextlib.suppress(OSError):
        await run_process(("/bin/sync",), {}, FLUSH_MS)


async def _until(condition: Callable[[], bool], limit_s: float) -> bool:
    for _ in range(round(limit_s / LOOK_S)):
        if condition():
            break
        await asyncio.sleep(LOOK_S)
    return condition()


def _wrong_machine(target: str, lost: list[str]) -> str:
    return "" if lost == [target] else f"the device for {target} switched off {' and '.join(lost)}"


def _switches(trial: Trial) -> bool:
    return power.is_switch(trial["agent"], trial["parameters"], "")


def _place(device: Trial) -> tuple[str, ...]:
    return (device["agent"], *(device["parameters"].get(name, "") for name in PLACE))


def _device_in(call: Call) -> Trial:
    agent, given = call.text("agent") or "", call.params.get("parameters") or {}
    if (agent and not agent.isidentifier()) or not isinstance(given, dict):
        raise ApiError(errors.BAD_REQUEST, "expected the name of a fence agent, and an object with its parameters")
    return {"agent": agent, "parameters": {str(name): str(value) for name, value in given.items()}}
