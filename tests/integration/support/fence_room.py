"""The fencer with its real runner and real agents, without a cluster around it.

Each agent gets the name of its node as the initiator of its SCSI commands.
"""

import asyncio
import time
from collections.abc import Iterable
from dataclasses import replace

from agents.runner.core import Runner
from agents.runner.paths import AgentPaths
from agents.types import AgentId, Operation, OperationResult
from fencing import abilities
from fencing.core import Fencer
from fencing.devices import Device, read
from fencing.topology import Level
from fencing.types import Answer, AskHeartbeats, Effect, FenceAction, Request, RunDevice, SetTimer

TIMEOUT_MS = 60_000


def device(identity: str, agent: str, **parameters: str) -> Device:
    """Return a configured device, with the abilities from its agent's meta-data."""
    named = AgentId("stonith", "", agent)
    described = asyncio.run(Runner(AgentPaths()).run(Operation(named, "metadata", identity)))
    found, problems = read(identity, named, parameters, abilities=abilities.from_metadata(described.stdout))
    assert problems == []
    return found


class Room:
    """Carries out the fencer's effects, and keeps the result of each agent."""

    def __init__(
        self,
        devices: Iterable[Device],
        levels: Iterable[Level] = (),
        paths: AgentPaths | None = None,
        *,
        proves: bool = False,
    ) -> None:
        self.results: list[tuple[str, str, OperationResult]] = []
        self._fencer = Fencer("n1")
        self._fencer.proves = proves
        self._fencer.configure(devices, levels)
        self._fencer.on_members(["n2"], {})
        self._runner = Runner(paths or AgentPaths())

    def fence(self, target: str, action: str = "reboot") -> Answer:
        """Fence a node. Return the answer after all agents of the request have ended."""
        return asyncio.run(self._fence(target, FenceAction(action)))

    async def _fence(self, target: str, action: FenceAction) -> Answer:
        answers: list[Answer] = []
        tasks: set[asyncio.Task[list[Effect]]] = set()
        request = Request(1, target, action, "test", timeout_ms=TIMEOUT_MS)
        effects = self._fencer.request(request, *_now())
        while effects or tasks:
            for effect in effects:
                match effect:
                    case RunDevice() | SetTimer() | AskHeartbeats():
                        tasks.add(asyncio.create_task(self._carry_out(effect)))
                    case Answer():
                        answers.append(effect)
            effects = []
            if tasks:
                done, tasks = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
                effects = [effect for task in done for effect in task.result()]
        assert len(answers) == 1
        return answers[0]

    async def _carry_out(self, effect: RunDevice | SetTimer | AskHeartbeats) -> list[Effect]:
        if isinstance(effect, AskHeartbeats):  # The target is cut off, so nobody hears it.
            return self._fencer.on_heartbeats(effect.job, "", *_now())
        if isinstance(effect, SetTimer):
            await asyncio.sleep(max(0, effect.at_ms - _now()[0]) / 1000)
            return self._fencer.on_timer(effect.name, *_now())
        environment = {**effect.operation.environment, "VIGIL_SCSI_INITIATOR": effect.on}
        result = await self._runner.run(replace(effect.operation, environment=environment))
        self.results.append((effect.device, effect.operation.action, result))
        return self._fencer.on_result(effect.call_id, result, *_now())


def _now() -> tuple[int, int]:
    return time.monotonic_ns() // 1_000_000, int(time.time())
