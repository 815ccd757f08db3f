"""Carry the events of `crm.console.live` to a browser.

Theory of operation. A browser opens at most six HTTP/1.1 connections to a host, so a tab must not keep one. A tab first
asks for one update. The status of this answer also tells whether its login and the daemon are there. Then it opens a
WebSocket, which does not count towards the six. If a proxy refuses that, the tab goes on asking for single updates.

All messages have the format of server-sent events. Other clients can read them as an endless answer.
"""

import asyncio
import contextlib
import json
from collections.abc import Awaitable, Callable
from typing import Final

from aiohttp import hdrs, web

from agents.common.ipc.errors import ApiError
from crm.console.daemon import SessionOverError
from crm.console.live import ALIVE, Page, Viewer, event
from crm.console.web import Console, Visitor, check_form

Send = Callable[[bytes], Awaitable[None]]
WAYS_OUT_S: Final = 5.0
"""Time in seconds after which a page gets new links to the other nodes. A node may have come back meanwhile."""
LINGER_S: Final = 4.0
"""Time in seconds within which a tab asks again after a single update."""
HEARTBEAT_S: Final = 60.0
"""Time in seconds after which a silent browser is asked whether it is still there."""


class Stream:
    """The updates of one page in one tab."""

    def __init__(self, console: Console, request: web.Request, visitor: Visitor, page: Page) -> None:
        self._console, self._request, self._visitor = console, request, visitor
        self._once = "once" in request.query
        self._events = console.watches.stream(
            visitor.name, Viewer(visitor.session, page), request.query.get("state", ""), LINGER_S if self._once else 0
        )

    async def serve(self) -> web.StreamResponse:
        """Answer in the way that the browser has asked for."""
        if hdrs.SEC_WEBSOCKET_KEY in self._request.headers:
            return await self._over_socket()
        answer = web.StreamResponse(headers={"Content-Type": "text/event-stream", "X-Accel-Buffering": "no"})
        await answer.prepare(self._request)
        await self._send(answer.write)
        return answer

    async def _over_socket(self) -> web.StreamResponse:
        # The same-origin policy does not cover WebSockets. So the page proves itself as a form does.
        check_form(self._visitor, {"csrf": self._request.headers.get(hdrs.SEC_WEBSOCKET_PROTOCOL, "")})
        socket = web.WebSocketResponse(protocols=(self._visitor.csrf,), compress=False, heartbeat=HEARTBEAT_S)
        await socket.prepare(self._request)
        # A page sends nothing but the end of the connection.
        await _until_first(socket.receive(), self._send(lambda text: socket.send_str(text.decode())))
        await socket.close()
        return socket

    async def _send(self, send: Send) -> None:
        with contextlib.suppress(ConnectionError):
            try:
                if self._once:
                    await self._send_updates(send)
                    await self._send_links(send)
                else:
                    # The links go beside the updates, so a silent node delays none.
                    await _until_first(self._send_updates(send), self._renew_links(send))
            except SessionOverError:
                await send(event("ended", ""))

    async def _send_updates(self, send: Send) -> None:
        async with contextlib.aclosing(self._events):
            async for text in self._events:
                await send(text)
                if self._once and text != ALIVE:
                    return

    async def _renew_links(self, send: Send) -> None:
        while True:
            await self._send_links(send)
            await asyncio.sleep(WAYS_OUT_S)

    async def _send_links(self, send: Send) -> None:
        try:
            await send(event("elsewhere", json.dumps(await self._console.ways_out(self._visitor))))
        except SessionOverError:
            raise
        except ApiError:  # The updates tell about problems of the daemon.
            return


async def _until_first(*work: Awaitable[object]) -> None:
    """Run all until one ends. Raise its error."""
    tasks = [asyncio.ensure_future(each) for each in work]
    try:
        done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        done.pop().result()
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
