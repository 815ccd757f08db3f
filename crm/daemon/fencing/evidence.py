"""Checks whether a node is really off after a fence device has said so, and detects a wrong configuration of this node.

Theory of operation. A node that is off is silent. If a device reports that a node is off, and the node was heard until
then, its heartbeats must stop. The fencer listens until they have been missing for longer than their interval allows,
or until they have continued for so long that the device's report must be false. A node that was lost before is silent
already, which proves nothing: perhaps only its cable is broken. If there is a quorum disk, the node's block there must
stop changing too.

A node that starts with wrong keys or a wrong list of nodes finds itself alone, and would treat the healthy cluster as
dead. It can detect this: it receives frames that it has to reject.
"""

import asyncio
from typing import Any, Final

from agents.common.ipc.errors import ApiError
from crm.daemon.base.clock import now_ms
from crm.daemon.fencing.host import FencingHost
from messaging.types import Member

QUIET_PART: Final = 4
"""A node counts as silent after deadtime divided by this number."""
LISTEN_MS: Final = 5_000
"""Time after which heartbeats cannot have been sent before the node went off."""
DISK_LOOKS: Final = 10
"""How many times per deadtime a node's block of the quorum disk is checked for changes."""
MISUNDERSTOOD: Final = (
    *("unknown-key", "bad-mac", "not-encrypted"),
    *("wrong-cluster", "unlisted-node", "unknown-version", "wrong-link"),
)
"""Reasons for which messaging rejects frames of a node with another configuration."""


class Evidence:
    """Evidence about the state of other nodes, from the view, messaging and the quorum disk."""

    def __init__(self, host: FencingHost) -> None:
        self._host = host

    def member(self, name: str) -> Member | None:
        """Return the node's entry in the view; None when it is not a member."""
        view = self._host.view
        return None if view is None else next((each for each in view.members if each.name == name), None)

    async def still_heard(self, target: str) -> str:
        """Return a text that says how a target is still active although a device has reported it as off.

        The text is empty if the target is silent, or if nothing is known.
        """
        heard, writes = await asyncio.gather(self._still_speaks(target), self._still_writes(target))
        return heard or writes

    async def _still_writes(self, target: str) -> str:
        """Return a text about it if the target still changes its block of the quorum disk. Otherwise return "".

        A disk that cannot be read proves nothing, and neither does a newer incarnation.
        """
        began, first = now_ms(), None
        while True:
            disk = (await self._ask("quorum")).get("evidence_detail") or {}
            life = disk.get("lives", {}).get(target)
            if life is None or disk.get("error") or disk["nodes"].get(target) == "silent" or first not in (None, life):
                return ""
            first = life
            if now_ms() - began >= LISTEN_MS + self._host.deadtime_ms:
                return (
                    f"{target} still writes to the quorum disk {(now_ms() - began) // 1000} s after a "
                    f"device said that it is off"
                )
            await asyncio.sleep(self._host.deadtime_ms / DISK_LOOKS / 1000)

    async def _still_speaks(self, target: str) -> str:
        quiet_ms = max(self._host.deadtime_ms // QUIET_PART, 1)
        before = self.member(target)
        began = now_ms()
        while before is not None and self.member(target) == before:
            silent_ms = await self._silent_ms(target)
            if silent_ms is None or silent_ms >= quiet_ms:
                return ""
            if now_ms() - began >= LISTEN_MS + self._host.deadtime_ms:
                return f"{target} is still heard {(now_ms() - began) // 1000} s after a device said that it is off"
            await asyncio.sleep((quiet_ms - silent_ms + 1) / 1000)
        return ""

    async def _silent_ms(self, target: str) -> int | None:
        answer = await self._ask("links")
        known = next((peer for peer in answer.get("peers", ()) if peer["name"] == target), None)
        return None if known is None else known["silent_ms"]

    async def misunderstood(self) -> str:
        """Return why messaging rejects frames from a cluster with another configuration; "" when there are none."""
        before = await self._rejected()
        if not before:
            return ""
        await asyncio.sleep(self._host.deadtime_ms / 1000)
        after = await self._rejected()
        return ", ".join(reason for reason, count in after.items() if count > before.get(reason, 0))

    async def _rejected(self) -> dict[str, int]:
        counts = (await self._ask("links")).get("rejected", {})
        return {reason: counts[reason] for reason in MISUNDERSTOOD if counts.get(reason)}

    async def reset(self, why: str) -> bool:
        """Let the watchdog reset this node. Return whether there is a watchdog that will do it."""
        known = await self._ask("watchdog")
        if not known.get("own", {}).get("open"):
            return False
        return "problem" not in await self._ask("watchdog.starve", reason=why)

    async def _ask(self, name: str, **parameters: Any) -> dict[str, Any]:
        try:
            return await self._host.ask_messaging(name, **parameters)
        except ApiError as error:
            return {"problem": error.message}
