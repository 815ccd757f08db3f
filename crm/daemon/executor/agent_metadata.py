"""Reads the metadata of agents before they are needed.

Theory of operation. An agent's metadata decide whether a changed parameter means a reload or a restart, and which
parameters are private. The executor writes both into the history of each operation. So every agent of the configuration
is asked once, when the configuration is loaded or changed. At a cold start this happens while the nodes still wait for
each other. Few agents are asked at a time, and no operation waits for them. Only the record of a successful one waits,
until its agent has answered, for `PATIENCE_S` at most. An agent whose file has changed is asked again the next time it
starts a resource. Nothing polls.

Only OCF agents are asked. Init scripts and units have no parameters, and a changed fence device is registered again
whatever its parameters are.
"""

import asyncio
import logging
from collections.abc import Callable
from typing import Final

from agents.runner.metadata import Descriptions, MetadataError
from agents.types import AgentId, Standard
from crm.cib.inventory import Inventory
from crm.core.executor.types import AgentTraits, traits_of
from crm.daemon.base.tasks import Broken, Tasks

PATIENCE_S: Final = 1.0
"""Time that the record of a result waits for the metadata of its agent, which take some 50 ms."""
PROBED_PATIENCE_S: Final = 10.0
"""The same for a probe that finds its resource running. It comes while a new crm still asks all agents, and no start
will replace its record. Without the metadata, a reloadable change would restart the service."""
AT_A_TIME: Final = 2

_log = logging.getLogger("vigil.executor")


class Learning:
    """Reads metadata in the background. `tell` gets the results. `broken` is called when one of these tasks fails."""

    def __init__(
        self, descriptions: Descriptions, tell: Callable[[AgentId, AgentTraits], None], broken: Broken
    ) -> None:
        self._descriptions = descriptions
        self._tell = tell
        self._asked: set[AgentId] = set()
        self._learning: dict[AgentId, asyncio.Task[None]] = {}
        self._turn = asyncio.Semaphore(AT_A_TIME)
        self._tasks = Tasks(broken)

    def on_configuration(self, inventory: Inventory) -> None:
        """Ask the agents that are new in the configuration."""
        for standard, provider, kind in inventory.agents:
            if standard == Standard.OCF and (agent := AgentId(Standard.OCF, provider, kind)) not in self._asked:
                self.ask(agent)

    def ask(self, agent: AgentId) -> None:
        """Read the agent's current metadata. Only checks the agent's file when it has not changed."""
        if agent.standard != Standard.OCF or agent in self._learning:
            return
        self._asked.add(agent)
        task = self._learning[agent] = self._tasks.start(self._learn(agent))
        task.add_done_callback(lambda _: self._learning.pop(agent, None))

    async def known(self, agent: AgentId, *, probed: bool = False) -> None:
        """Wait until the agent has answered, or the patience has ended."""
        task = self._learning.get(agent)
        if task is not None:
            await asyncio.wait((task,), timeout=PROBED_PATIENCE_S if probed else PATIENCE_S)

    async def close(self) -> None:
        await self._tasks.cancel()

    async def _learn(self, agent: AgentId) -> None:
        async with self._turn:
            try:
                metadata = await self._descriptions.get(agent)
            except MetadataError as error:
                # The agent's operations report the same problem as an error.
                _log.info("%s", error)
                return
            except Exception:  # One agent that cannot be described must not end the crm.
                _log.exception("internal error in the description of %s", agent)
                return
        self._tell(agent, traits_of(metadata))
