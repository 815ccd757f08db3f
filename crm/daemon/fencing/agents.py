"""Finds out what the configured fence agents can do, by reading their metadata.

Each agent is asked once, shortly after it appears in the configuration, or at once when a node is to be fenced. If an
agent is missing on this node, another member is asked, and again before the next fencing. Until its metadata are known,
an agent counts as one with the usual actions. So a device that only cuts a node off from its storage would get the
order to reboot it.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Collection
from dataclasses import replace
from typing import Final

from agents.types import AgentId, ExecStatus, Operation, OperationResult
from fencing.abilities import from_metadata
from fencing.devices import AgentAbilities

METADATA_TIMEOUT_MS: Final = 10_000
SECOND_TIMEOUT_MS: Final = 60_000
"""Limit for the second attempt on a busy machine. Without its metadata, `fence_scsi` would run on the wrong node."""
CURIOSITY_S: Final = 3.0
"""Time between the appearance of a new agent in the configuration and the question for its metadata."""

_log = logging.getLogger("vigil.fencing")


class FenceAgents:
    """The metadata of fence agents.

    `run(member, operation)` runs an agent on a member ("": this node); `members()` names the others.
    """

    def __init__(
        self, run: Callable[[str, Operation], Awaitable[OperationResult]], members: Callable[[], Collection[str]]
    ) -> None:
        self.known: dict[AgentId, AgentAbilities] = {}
        self._run = run
        self._members = members
        self._wanted: set[AgentId] = set()
        self._hopeless: set[AgentId] = set()
        """Agents that are installed but return no valid metadata."""
        self._lock = asyncio.Lock()

    @property
    def curious(self) -> bool:
        return bool(self._wanted - self.known.keys() - self._hopeless)

    def want(self, agents: Collection[AgentId]) -> bool:
        """Add the agents of the configuration. Return whether one of them is new."""
        new = set(agents) - self._wanted
        self._wanted |= new
        return bool(new)

    async def learn(self, delay_s: float = 0.0) -> bool:
        """Ask the agents whose metadata are unknown. Return whether one of them has answered."""
        await asyncio.sleep(delay_s)
        async with self._lock:
            unknown = sorted(self._wanted - self.known.keys() - self._hopeless)
            await asyncio.gather(*(self._learn(agent) for agent in unknown))
        return any(agent in self.known for agent in unknown)

    async def _learn(self, agent: AgentId) -> None:
        operation = Operation(agent, "metadata", str(agent), timeout_ms=METADATA_TIMEOUT_MS)
        for member in ("", *self._members()):
            result = await self._run(member, operation)
            if result.status is ExecStatus.TIMEOUT:
                result = await self._run(member, replace(operation, timeout_ms=SECOND_TIMEOUT_MS))
            if result.status not in (ExecStatus.NOT_INSTALLED, ExecStatus.NOT_CONNECTED):
                break
        else:
            return
        abilities = from_metadata(result.stdout)
        if abilities is None:
            self._hopeless.add(agent)
            _log.warning("%s does not describe itself; taken to know the usual actions", agent)
        else:
            self.known[agent] = abilities
