"""API methods for the whole cluster: status, events, waiting until it is idle, leaving it."""

import asyncio
from typing import Any, Final

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.common.version import VERSION
from crm.api.server import Call
from crm.daemon.methods.base import NodeMethods
from crm.daemon.node.overview import group_membership, overview
from messaging.client import QueryFailed

WAIT_DEFAULT_MS: Final = 120_000
PING_DEFAULT_MS: Final = 30_000


class ClusterMethods(NodeMethods):
    """One method for each API method of the same name."""

    # --- what is going on --------------------------------------------------------------------------------------------

    async def status(self, call: Call) -> dict[str, Any]:
        call.only()
        return await self.overview(call)

    async def overview(self, call: Call | None = None) -> dict[str, Any]:
        """Return the answer of `status` to a client; without a call, the complete one."""
        shared = self.node.member_facts
        dc, releases, facts = await asyncio.gather(
            self._dc_description(), self.node.releases.present(), shared.of_all()
        )
        found = overview(self.node, dc, None if call is None else self.visitor(call))
        found["releases"] = {} if found.get("restricted") else releases
        found["last_releases"] = dict(self.node.releases.last)  # The edits of every user have to pass the gate.
        found["older_keepers"] = {} if found.get("restricted") else self.node.releases.older_keepers()
        found["dc_state"] = None if dc is None else dc.get("state")
        found["unanswered"] = [f"the DC {found['dc']}"] if found["dc"] and dc is None else []
        own = facts[found["node"]]
        found["member_facts"] = {} if found.get("restricted") else facts
        found["unanswered"] += [
            *own.get("unanswered", ()),
            *(each for each in shared.unheard() if dc or each != found["dc"]),
        ]
        found["quorum"] |= {"risks": [each["text"] for each in own.get("risks", ())], "last_quorum": shared.last_quorum}
        found["silent_links"] = [each["text"] for each in own.get("links", ())]
        found["dlm_awaits"] = own.get("dlm_awaits", [])
        return found

    async def membership(self, call: Call) -> dict[str, Any]:
        """Return the membership as this node knows it, without asking others. Tools that agents call use it."""
        call.only()
        return group_membership(self.node)

    async def _dc_description(self) -> dict[str, Any] | None:
        """Return the DC's description of itself; None without a DC, or when it does not answer within a second."""
        node = self.node
        if node.controller.dc in (None, node.settings.node_id):
            return node.controller.describe() if node.controller.dc is not None else None
        try:
            async with asyncio.timeout(1):
                answer: dict[str, Any] = await node.peers.call(node.controller.dc or 0, "describe", {})
        except ApiError, TimeoutError:
            return None
        return answer

    async def ping(self, call: Call) -> dict[str, Any]:
        """Ask a member's controller for its state. The answer proves that the member lived after the question."""
        call.only("node", "timeout_ms")
        limit_ms = call.integer("timeout_ms") or PING_DEFAULT_MS
        answer = await self.ask_member(call.need_text("node"), "describe", {}, self.dc_describe, limit_ms / 1000)
        return {"state": answer["state"]}

    async def dc_describe(self, params: dict[str, Any]) -> dict[str, Any]:
        return {**self.node.controller.describe(), "release": VERSION}

    async def events(self, call: Call, feed: Any) -> None:
        call.only("since")
        since = call.integer("since")
        if since is not None:
            for event in self.node.journal.recent(since_seq=since):
                feed.push(event)
        await self.node.hub.serve(call, feed)

    async def events_recent(self, call: Call) -> dict[str, Any]:
        call.only("since", "since_ms", "limit")
        found = self.node.journal.recent(
            since_seq=call.integer("since", 0) or 0,
            since_ms=call.integer("since_ms", 0) or 0,
            limit=call.integer("limit", 5000) or 5000,
        )
        return {"events": found}

    async def messaging_query(self, call: Call) -> dict[str, Any]:
        call.only("name")
        name = call.need_text("name")
        if "." in name:  # names with a dot change something, and have API methods of their own
            raise ApiError(errors.INVALID, f"messaging.query asks only; {name!r} does something")
        client = self.node.group.client
        if client is None:
            raise ApiError(errors.UNAVAILABLE, "messaging is not running on this node just now")
        try:
            answer = await client.query(name)
        except QueryFailed as error:
            raise ApiError(errors.FAILED, str(error)) from None
        except (OSError, TimeoutError) as error:
            raise ApiError(errors.UNAVAILABLE, f"messaging does not answer: {error}") from None
        if name == "watchdog":
            answer["problem"] = self.node.fencing.watchdogs.problem(answer)
        return answer

    async def wait(self, call: Call) -> dict[str, Any]:
        """Return when the DC is idle."""
        call.only("timeout_ms")
        limit_ms = call.integer("timeout_ms", WAIT_DEFAULT_MS) or WAIT_DEFAULT_MS
        try:
            async with asyncio.timeout(limit_ms / 1000):
                await self.ask_dc("wait", {}, self.dc_wait)
        except TimeoutError:
            raise ApiError(errors.TIMEOUT, f"the cluster is still busy after {limit_ms} ms") from None
        return {}

    async def dc_wait(self, params: dict[str, Any]) -> dict[str, Any]:
        controller = self.node.controller
        async with self.node.changed:
            await self.node.changed.wait_for(lambda: controller.coordinator is None or not controller.busy)
        if controller.coordinator is None:
            raise ApiError(errors.UNAVAILABLE, "this node is not the DC any more")
        return {}

    async def shutdown(self, call: Call) -> dict[str, Any]:
        """Make this node leave the cluster; with `everywhere`, all members of the view at the same time."""
        call.only("everywhere")
        view = self.node.controller.view
        if call.params.get("everywhere") and view is not None:
            others = [each for each in view.group if each != self.node.settings.node_id]
            await asyncio.gather(*(self.node.peers.call(each, "nodes.leave", {}) for each in others))
        self.node.on_stop_signal()
        return {}
