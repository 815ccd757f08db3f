"""API methods that change quorum settings while the cluster runs: the expected votes, and the end of `wait_for_all`.

The members decide together, in messaging. These methods start the decision and wait for its result.
"""

import asyncio
from typing import Any, Final

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.api.server import Call
from crm.daemon.methods.base import NodeMethods

SETTLE_S: Final = 15.0
POLL_S: Final = 0.1


class QuorumMethods(NodeMethods):
    """One method for each API method of the same name."""

    async def change(self, call: Call) -> dict[str, Any]:
        """Set the expected votes (`action` expected-votes with `votes`), or end the wait for all nodes (`action`
        unblock).

        `force`: change the votes even if this partition has no quorum.
        """
        call.only("action", "votes", "force")
        action = call.text("action", choices=("expected-votes", "unblock"))
        parameters: dict[str, Any] = {"action": action}
        if action == "expected-votes":
            votes = call.integer("votes")
            if votes is None or not 1 <= votes <= 8160:
                raise ApiError(errors.BAD_REQUEST, f"votes: expected 1 to 8160, got {votes}")
            parameters |= {"votes": votes, "force": bool(call.params.get("force", False))}
        await self.ask_messaging("quorum.change", parameters)
        self.node.journal.record("quorum_changed", {"by": str(call.peer), **parameters})
        answer = await self.settled()
        if action == "expected-votes" and answer["expected_votes"] != parameters["votes"]:
            raise ApiError(errors.REFUSED, f"the members have not agreed to it: {answer['reason']}")
        return answer

    async def settled(self) -> dict[str, Any]:
        """Return the state of quorum once no change of the votes is in progress."""
        try:
            async with asyncio.timeout(SETTLE_S):
                while True:
                    answer = await self.ask_messaging("quorum", {})
                    if not answer["electorate_changes"]:
                        return answer
                    await asyncio.sleep(POLL_S)
        except TimeoutError:
            raise ApiError(errors.TIMEOUT, f"the members have not agreed within {SETTLE_S:.0f} s") from None
