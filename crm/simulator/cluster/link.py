"""The Unix socket between crm and messaging: messaging's own client at one end, the simulated world at the other.

Bytes that were written can be read even after their writer has ended. Only then does the reader notice the end.
"""

import asyncio
from collections.abc import Callable
from functools import partial
from typing import Any, cast

from crm.simulator.clock import Clock
from messaging.client import MessagingClient
from messaging.types import MessagingEvent
from messaging.wire import ipc
from messaging.wire.ipc import Kind


class Link:
    """The simulated world's end of a connection. `frame(kind, body)` gets crm's frames. `closed()` is called when crm
    closes its end.
    """

    def __init__(
        self,
        clock: Clock,
        loop: asyncio.AbstractEventLoop,
        frame: Callable[[Link, Kind, bytes], None],
        closed: Callable[[Link], None],
    ) -> None:
        self.open = True
        self._clock = clock
        self._frame = frame
        self._closed = closed
        self._buffer = bytearray()
        self._reader = asyncio.StreamReader(limit=1 << 30, loop=loop)

    def client(self, welcome: dict[str, Any]) -> MessagingClient:
        """Return crm's end of the link. Call this in the context of crm's process."""
        return MessagingClient(self._reader, cast("asyncio.StreamWriter", self), welcome)

    # --- what the client does with its writer

    def write(self, data: bytes) -> None:
        if not self.open:
            return
        self._buffer += data
        while len(self._buffer) >= ipc.HEAD.size:
            size, kind = ipc.head(bytes(self._buffer[: ipc.HEAD.size]))
            end = ipc.HEAD.size + size
            if len(self._buffer) < end:
                break
            body = bytes(self._buffer[ipc.HEAD.size : end])
            del self._buffer[:end]
            self._clock.at(self._clock.now, partial(self._frame, self, kind, body))

    async def drain(self) -> None:
        pass

    def close(self) -> None:
        if self.open:
            self.open = False
            self._clock.at(self._clock.now, partial(self._closed, self))

    async def wait_closed(self) -> None:
        pass

    # --- what the world does

    def tell(self, event: MessagingEvent) -> None:
        self._reader.feed_data(ipc.event_frame(event))

    def answer(self, reply: dict[str, Any]) -> None:
        self._reader.feed_data(ipc.json_frame(Kind.REPLY, reply))

    def drop(self, reason: str) -> None:
        self._reader.feed_data(ipc.json_frame(Kind.DROPPED, {"reason": reason}))
        self.hang_up()

    def hang_up(self) -> None:
        """Close the connection. The client can still read what was sent before."""
        self.open = False
        if not self._reader.at_eof() and self._reader.exception() is None:
            self._reader.feed_eof()
