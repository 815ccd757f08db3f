"""Carries questions between the crms of the members, so that any node can ask for what only the DC can answer or do.

Theory of operation. A question goes to one member of the view as a direct message, and the answer returns as another.
Both are JSON with an id. A question fails when the view changes. The caller then asks the current DC again, until its
own time is up. Handlers are those of the local API, so a client may use any node.
"""

import asyncio
import json
import logging
from collections.abc import Awaitable, Callable, Iterable
from typing import Any

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError

Handler = Callable[[dict[str, Any]], Awaitable[Any]]

_log = logging.getLogger("vigil.peers")


class Peers:
    """Questions to other members, and answers to theirs. `send(node, payload)` sends a direct message."""

    def __init__(self, send: Callable[[int, bytes], None]) -> None:
        self._send = send
        self._handlers: dict[str, Handler] = {}
        self._waiting: dict[int, asyncio.Future[Any]] = {}
        self._last = 0
        self._serving: set[asyncio.Task[None]] = set()

    def handler(self, name: str, handler: Handler) -> None:
        self._handlers[name] = handler

    async def call(self, node: int, name: str, params: dict[str, Any]) -> Any:
        """Return the answer of that node.

        Raise the ApiError that the node has sent, or an ApiError `unavailable` if the view changes first.
        """
        self._last += 1
        number = self._last
        future: asyncio.Future[Any] = asyncio.get_running_loop().create_future()
        self._waiting[number] = future
        self._send(node, json.dumps({"id": number, "method": name, "params": params}).encode())
        try:
            return await future
        finally:
            self._waiting.pop(number, None)

    async def ask_all(
        self,
        members: Iterable[int],
        name: str,
        params: dict[str, Any],
        limit_s: float | None,
        *,
        me: int | None = None,
        take: Callable[[int, Any], Awaitable[None]] | None = None,
    ) -> dict[int, Any]:
        """Ask members at once, and return their answers in the same order. One that refuses or is late is left out.

        Without a limit, a question is open until the view changes. `me`: this node's id, if it is among the members.
        `take` gets each answer as it arrives, so that a slow member does not hold back the others' news.
        """

        async def ask(member: int) -> dict[int, Any]:
            try:
                async with asyncio.timeout(limit_s):
                    answer = await (self._handlers[name](params) if member == me else self.call(member, name, params))
            except ApiError, TimeoutError:
                return {}
            if take is not None:
                await take(member, answer)
            return {member: answer}

        return {member: answer for each in await asyncio.gather(*map(ask, members)) for member, answer in each.items()}

    def on_view(self) -> None:
        """Fail all open questions, since messages to departed members are lost. Callers may ask again."""
        for future in self._waiting.values():
            if not future.done():
                future.set_exception(ApiError(errors.UNAVAILABLE, "the view changed"))

    def on_message(self, sender: int, payload: bytes) -> None:
        try:
            message = json.loads(payload)
            number = int(message["id"])
        except ValueError, KeyError, TypeError:
            _log.warning("node %d sent a message that is no question and no answer", sender)
            return
        if "method" in message:
            task = asyncio.create_task(self._serve(sender, number, message))
            self._serving.add(task)
            task.add_done_callback(self._serving.discard)
            return
        future = self._waiting.get(number)
        if future is None or future.done():
            return
        if "error" in message:
            future.set_exception(ApiError.from_json(message["error"]))
        else:
            future.set_result(message.get("result"))

    async def _serve(self, sender: int, number: int, message: dict[str, Any]) -> None:
        handler = self._handlers.get(str(message["method"]))
        answer: dict[str, Any] = {"id": number}
        try:
            if handler is None:
                raise ApiError(errors.UNKNOWN_METHOD, f"this node knows no {message['method']}")
            answer["result"] = await handler(message.get("params") or {})
        except ApiError as error:
            answer["error"] = error.to_json()
        self._send(sender, json.dumps(answer).encode())
