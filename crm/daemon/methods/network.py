"""API methods for keys and the network: rotating the key, testing the links."""

from typing import Any

from crm.api.server import Call
from crm.daemon.methods.base import NodeMethods


class NetworkMethods(NodeMethods):
    """One method for each API method of the same name. Each starts a task; `messaging.query` reports its progress."""

    async def rotate_key(self, call: Call) -> dict[str, Any]:
        """Replace the cluster's key, or finish an interrupted rotation.

        `messaging.query name=keys` reports the progress.
        """
        call.only()
        answer = await self.ask_messaging("keys.rotate", {})
        self.node.journal.record("key_rotation_begun", {"by": str(call.peer)})
        return answer

    async def try_links(self, call: Call) -> dict[str, Any]:
        """Test every path on every link, on all nodes, for some seconds.

        `messaging.query name=doctor` returns the findings.
        """
        call.only()
        return await self.ask_messaging("doctor.start", {})
