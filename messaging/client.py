"""The connection of crm to the messaging daemon of its node (asyncio).

    client = await MessagingClient.connect(run_dir / "messaging.sock")
    async for event in client.events():          # first a View, then its events in order
        ...

With `attach=True` (the default), this connection is *the* crm of the node. Only one can exist at a time. It is in the
group, gets events, and must call `vouch()` at least every `vouch_interval_ms`. With `attach=False`, the connection can
only `query`. The iterator ends with the connection. `lost_reason` has the reason, if the daemon gave one.

Messages may have up to `MAX_MESSAGE_BYTES`. Those with more than `FRAGMENT_BYTES` travel in fragments, so that the
daemons only handle small pieces. This module splits and joins them. The place of a message in the order is that of its
last fragment. All members see the same fragments in the same order, so they also see the same messages in the same
order. A message whose last fragment missed its view is delivered nowhere.

A multicast belongs to the last view that `events()` has returned here. If the cluster has a newer view by now, the
answer is `Undelivered`, and the iterator returns the newer view next.
"""

import asyncio
import contextlib
from collections import deque
from collections.abc import AsyncIterator, Iterable, Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

from messaging.errors import Malformed, MessagingError
from messaging.types import MAX_PAYLOAD_BYTES, NO_VIEW, Delivered, Direct, MessagingEvent, Undelivered, View, ViewId
from messaging.wire import ipc
from messaging.wire.ipc import Kind

CONNECT_TIMEOUT_S = 10.0
QUERY_TIMEOUT_S = 10.0
FRAGMENT_BYTES = MAX_PAYLOAD_BYTES - 1
MAX_MESSAGE_BYTES = 64 * 1024 * 1024

_FIRST, _LAST = 1, 2
"""Bits of the byte before each fragment."""


class AttachRefused(MessagingError):
    """Raised if the daemon already has a crm, or did not understand this one."""


class QueryFailed(MessagingError):
    """Raised if the daemon could not answer a query."""


class Puzzle:
    """Puts fragments together, sender by sender."""

    def __init__(self) -> None:
        self._parts: dict[int, list[bytes]] = {}

    def add(self, sender: int, fragment: bytes) -> bytes | None:
        """Add a fragment. Return the message if it is complete now, else None."""
        if not fragment:
            raise Malformed("a fragment without a head")
        flags, body = fragment[0], fragment[1:]
        if flags == _FIRST | _LAST:
            return body
        if flags & _FIRST:
            self._parts[sender] = []
        parts = self._parts.get(sender)
        if parts is None:
            return None  # the first fragment came before this crm attached
        parts.append(body)
        if not flags & _LAST:
            return None
        del self._parts[sender]
        return b"".join(parts)

    def drop(self, senders: Iterable[int] | None = None) -> None:
        """Forget incomplete messages from these senders, or from all."""
        for sender in list(self._parts) if senders is None else senders:
            self._parts.pop(sender, None)


def fragments_of(payload: bytes) -> Iterator[bytes]:
    if len(payload) > MAX_MESSAGE_BYTES:
        raise ValueError(f"a message of {len(payload)} bytes; at most {MAX_MESSAGE_BYTES} can be sent")
    for start in range(0, max(1, len(payload)), FRAGMENT_BYTES):
        flags = (_FIRST if start == 0 else 0) | (_LAST if start + FRAGMENT_BYTES >= len(payload) else 0)
        yield bytes([flags]) + payload[start : start + FRAGMENT_BYTES]


class MessagingClient:
    """One connection to the messaging daemon. Use `connect` to open it."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, welcome: dict[str, Any]) -> None:
        self.node_id: int = welcome["node_id"]
        self.node_name: str = welcome["name"]
        self.cluster: str = welcome["cluster"]
        self.vouch_interval_ms: int = welcome["vouch_interval_ms"]
        self.weighs: bool = bool(welcome.get("weighs"))
        """True if the tie-breaker needs to know what this node runs (`weight.set`)."""
        self.has_watchdog: bool = bool(welcome.get("has_watchdog"))
        """True if messaging feeds a watchdog on this node."""
        self.looks: bool = bool(welcome.get("looks"))
        """True if messaging needs the addresses of the resources (`addresses.set`)."""
        self.lost_reason = ""
        self._reader = reader
        self._writer = writer
        self._events: asyncio.Queue[MessagingEvent | None] = asyncio.Queue()
        self._queries: dict[int, asyncio.Future[dict[str, Any]]] = {}
        self._last_token = 0
        self._on_the_way: deque[tuple[int, int]] = deque()  # first and last token of each multicast
        self._multicasts = Puzzle()
        self._directs = Puzzle()
        self._place = 0
        self._last_query = 0
        self._view_id: ViewId = NO_VIEW
        self._task = asyncio.create_task(self._read())

    @classmethod
    async def connect(cls, path: Path | str, *, attach: bool = True) -> MessagingClient:
        """Connect to the daemon. Raise OSError if none listens, and AttachRefused if it refuses this client."""
        async with asyncio.timeout(CONNECT_TIMEOUT_S):
            reader, writer = await asyncio.open_unix_connection(str(path))
            try:
                writer.write(ipc.json_frame(Kind.ATTACH, {"attach": attach}))
                size, kind = ipc.head(await reader.readexactly(ipc.HEAD.size))
                document = ipc.read_json(await reader.readexactly(size))
                if kind is not Kind.WELCOME:
                    raise AttachRefused(str(document.get("reason", kind.name)))
            except (asyncio.IncompleteReadError, Malformed) as error:
                writer.close()
                raise ConnectionResetError(f"the messaging daemon closed the connection: {error}") from None
            except BaseException:
                writer.close()
                raise
            return cls(reader, writer, document)

    async def events(self) -> AsyncIterator[MessagingEvent]:
        """Yield events in order until the connection ends."""
        while True:
            event = await self._events.get()
            if event is None:
                self._events.put_nowait(None)
                return
            if isinstance(event, View):
                self._view_id = event.view_id
            yield event

    @property
    def in_view(self) -> bool:
        """True if crm has received a view. No message is delivered before that."""
        return self._view_id != NO_VIEW

    def multicast(self, payload: bytes) -> int:
        """Send to the whole group, this node included. Return the token that `Delivered` or `Undelivered` will have.

        Raise ValueError if the payload is larger than `MAX_MESSAGE_BYTES`.
        """
        first = self._last_token + 1
        for fragment in fragments_of(payload):
            self._last_token += 1
            self._writer.write(ipc.multicast_frame(self._last_token, self._view_id, fragment))
        self._on_the_way.append((first, self._last_token))
        return self._last_token

    def send(self, node_id: int, payload: bytes) -> None:
        """Send a message to the crm of one member.

        It is lost if that crm is not in the group. crm knows this from its views. Raise ValueError as `multicast` does.
        """
        for fragment in fragments_of(payload):
            self._writer.write(ipc.send_frame(node_id, fragment))

    def vouch(self) -> None:
        """Tell the daemon that this crm is healthy. Call this every `vouch_interval_ms`."""
        self._writer.write(ipc.frame(Kind.VOUCH))

    async def drain(self) -> None:
        """Wait until the daemon accepts more. Call this while you send many messages."""
        await self._writer.drain()

    async def query(self, name: str, **parameters: Any) -> dict[str, Any]:
        """Ask for `status`, `links` or `quorum`.

        Raise QueryFailed if the daemon refuses, or ConnectionError if it is gone.
        """
        if self._task.done():
            raise ConnectionResetError("the messaging daemon closed the connection")
        self._last_query += 1
        future = self._queries[self._last_query] = asyncio.get_running_loop().create_future()
        document = {"id": self._last_query, "name": name, "parameters": parameters}
        self._writer.write(ipc.json_frame(Kind.QUERY, document))
        async with asyncio.timeout(QUERY_TIMEOUT_S):
            reply = await future
        if "error" in reply:
            raise QueryFailed(str(reply["error"]))
        result: dict[str, Any] = reply["result"]
        return result

    async def leave(self) -> None:
        """Leave the group and close the connection. The node stays a member. The others know that its crm left on
        purpose.
        """
        self._writer.write(ipc.frame(Kind.LEAVE))
        await self.close()

    async def close(self) -> None:
        """End the connection. If an attached crm did not call `leave` before, the other nodes take it for dead."""
        self._writer.close()
        with contextlib.suppress(OSError):  # the other side was faster
            await self._writer.wait_closed()
        await self._task

    def _whole(self, event: MessagingEvent) -> MessagingEvent | None:
        """Turn an event about a fragment into one about its whole message. Return None if this is not complete."""
        match event:
            case Delivered(sender=sender, payload=payload, token=token):
                whole = self._multicasts.add(sender, payload)
                if whole is None:
                    return None
                self._place += 1
                if sender == self.node_id:
                    self._settle(token)
                return replace(event, payload=whole, sequence=self._place)
            case Direct(sender, payload):
                whole = self._directs.add(sender, payload)
                return None if whole is None else Direct(sender, whole)
            case Undelivered(token):
                last = self._settle(token)
                return None if last is None else Undelivered(last)
            case View():
                self._place = 0
                self._multicasts.drop()
                self._directs.drop([member.node_id for member in event.left])
        return event

    def _settle(self, token: int) -> int | None:
        """Finish the multicast to which this fragment belongs. Return its token, or None if it was finished before."""
        for place, (first, last) in enumerate(self._on_the_way):
            if first <= token <= last:
                del self._on_the_way[place]
                return last
            if token < first:
                break
        return None

    async def _read(self) -> None:
        try:
            while True:
                size, kind = ipc.head(await self._reader.readexactly(ipc.HEAD.size))
                body = await self._reader.readexactly(size)
                if kind is Kind.REPLY:
                    reply = ipc.read_json(body)
                    future = self._queries.pop(int(reply.get("id", 0)), None)
                    if future is not None and not future.done():
                        future.set_result(reply)
                elif kind is Kind.DROPPED:
                    self.lost_reason = str(ipc.read_json(body).get("reason", ""))
                else:
                    event = self._whole(ipc.read_event(kind, body))
                    if event is not None:
                        self._events.put_nowait(event)
        except asyncio.IncompleteReadError, OSError:
            self.lost_reason = self.lost_reason or "the messaging daemon closed the connection"
        except Malformed as error:
            self.lost_reason = f"the messaging daemon sent nonsense: {error}"
        finally:
            self._writer.close()
            self._events.put_nowait(None)
            for future in self._queries.values():
                if not future.done():
                    future.set_exception(ConnectionResetError(self.lost_reason))
            self._queries.clear()
