"""Allows only one change of the nodes or settings at a time in the whole cluster.

Theory of operation. Each member prepares a changed vigil.toml next to the current one. Two changes at the same time
would replace each other's file, and one of them would be lost although its command has said that it is done. So the
node that leads a change gives it a token, and each member remembers the token that it has prepared last. When another
change arrives, the member asks the leader of the earlier one whether that still goes on. A leader that has failed does
not answer, so nothing has to be cleaned up after it.
"""

import asyncio
import os
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from typing import Any, Final

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError

CURRENT: Final = "changes.current"
"""Question to a leader: which change goes on?"""
GOING_ON: Final = (
    "another change of the nodes or settings is going on, perhaps one whose command was interrupted. "
    "Repeat the command when it has ended, after 10 minutes at the latest"
)
"""Refusal of a second change.

The longest part of a change is a node that leaves (`crm.daemon.methods.nodes.LEAVE_S`).
"""


class ChangeLock:
    """The change that this node leads, and the one that it has prepared last. `ask(leader)` asks `CURRENT`."""

    def __init__(self) -> None:
        self.lock = asyncio.Lock()
        """Held while this node leads a change."""
        self._own = ""
        self._prepared: tuple[int, str] | None = None
        self._admitting = asyncio.Lock()

    @contextmanager
    def leading(self) -> Iterator[None]:
        """Give the change inside this context a token."""
        self._own = os.urandom(8).hex()
        try:
            yield
        finally:
            self._own = ""

    async def current(self, params: dict[str, Any]) -> dict[str, Any]:
        """Return the token of the change that this node leads. Empty if there is none."""
        return {"token": self._own}

    async def admit(self, change: Any, ask: Callable[[int], Awaitable[dict[str, Any]]]) -> None:
        """Let this node prepare a change. Raise an ApiError while another one goes on.

        `change`: the leader's node id and the token.
        """
        leader, token = int(change[0]), str(change[1])
        async with self._admitting:
            if self._prepared not in (None, (leader, token)) and await self._goes_on(ask):
                raise ApiError(errors.CONFLICT, GOING_ON)
            self._prepared = leader, token

    async def _goes_on(self, ask: Callable[[int], Awaitable[dict[str, Any]]]) -> bool:
        """Return whether the change that this node has prepared last still goes on."""
        if self._prepared is None:
            return False
        leader, token = self._prepared
        try:
            return (await ask(leader)).get("token") == token
        except ApiError as error:
            return error.code == errors.TIMEOUT  # Otherwise the leader is no longer a member.

    def ticket(self, node_id: int) -> list[Any]:
        """Return the leader's id and token that `admit` needs for the change that this node leads."""
        return [node_id, self._own]
