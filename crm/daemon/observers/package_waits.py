"""Tells the cluster which units of this node wait for a package (`crm.policy.history.stalls`).

It sends nothing while the attribute is right. After each join it looks again, because an earlier crm may have left one.
"""

import asyncio
from collections.abc import Mapping
from contextlib import suppress
from typing import Any, Final

from agents.common.ipc.errors import ApiError
from crm.core.controller.messages import Changes
from crm.daemon.base.tasks import Tasks
from crm.daemon.node.assembly import Node
from crm.policy.history import stalls

RETRY_S: Final = 1.0


class PackageWaits:
    """`on_record` is a listener of the journal."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._tasks = Tasks(node.broken)
        self._due = asyncio.Event()
        self._has_waits = False

    def on_record(self, record: Mapping[str, Any]) -> None:
        if record["event"] == "crm_started":
            self._tasks.start(self._watch())
        # A stop ends a wait without a record of its own.
        elif record["event"] in ("upkeep", "view") or (self._has_waits and record["event"] == "action_result"):
            self._due.set()

    async def close(self) -> None:
        await self._tasks.cancel()

    async def _watch(self) -> None:
        while True:
            self._due.clear()
            is_told = await self._publish()
            with suppress(TimeoutError):
                async with asyncio.timeout(None if is_told else RETRY_S):
                    await self._due.wait()

    async def _publish(self) -> bool:
        """Send the waits, if the cluster has others. Return whether it has them now."""
        controller, settings = self._node.controller, self._node.settings
        waits = {name.partition(":")[0]: cause for name, cause in self._node.executing.package_waits().items()}
        self._has_waits, value = bool(waits), stalls.text_of(waits)
        if not controller.synced:
            return False
        if controller.own_attributes().get(stalls.PACKAGE_WAITS) != value:
            word = controller.attributes.wish(str(settings.node_id), settings.node_name, stalls.PACKAGE_WAITS, value)
            reason = f"on {settings.node_name}, {' and '.join(waits) or 'nothing'} must wait for a package"
            try:
                await self._node.controlling.promise(Changes(reason=reason, words=(word,)))
            except ApiError:
                return False
        return True
