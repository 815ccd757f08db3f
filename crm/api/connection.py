"""Serves one client of the local API: reads its requests, runs their handlers, and writes the answers.

A reader task takes requests. Each request runs in a task of its own, so a slow one blocks no others. Only the writer
task writes. Limits apply to all data that a client can make the server keep:

- a frame: `agents.common.ipc.wire.MAX_REQUEST_BYTES`;
- unanswered requests: `MAX_PENDING` (the server then stops reading: the client waits, and nothing is lost);
- events of a subscription: `MAX_QUEUED_EVENTS`, answers: `MAX_PENDING`. A subscriber that does not read is dropped with
  the reason `slow-client`, since silently missing events would be worse.

A handler returns a JSON value or raises `ApiError`. Any other exception is an internal error: the log gets its
traceback, the client gets `internal`, and the daemon continues. The broad `except` is right here, at the daemon's
border.
"""

import asyncio
import contextlib
import logging
import os
from collections import deque
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field, replace
from typing import Any, Final

from agents.common.ipc import errors, wire
from agents.common.ipc.errors import ApiError
from crm.api.calls import (
    FOR_GATEWAY,
    LOGIN,
    Call,
    Peer,
    Session,
    not_text,
)
from crm.api.name_services import look_up_users
from crm.api.peer_credentials import identified, with_named_user

MAX_PENDING: Final = 64
"""Unanswered requests of one client after which the server stops reading from it."""
MAX_QUEUED_EVENTS: Final = 1024
"""Unsent events of one subscription after which the client counts as slow."""
MAX_SUBSCRIPTIONS: Final = 16
"""Subscriptions of one client. The limit is lower than MAX_PENDING, so there is always room for other requests."""
SLOW_GRACE_S: Final = 2.0
"""Time for a slow client to read its last frame before the connection is cut."""
CONFIRM_S: Final = 2.0
"""Time between two checks of the account behind an open session. Nothing announces that an account was locked."""
_CHUNK = 256 * 1024

_log = logging.getLogger("vigil.api")

Handler = Callable[[Call], Awaitable[Any]]
Guard = Callable[[Call], None]
"""Function that sees every request before its handler, and refuses it with an ApiError."""
SubscriptionHandler = Callable[[Call, "Feed"], Awaitable[Any]]


class Feed:
    """The events of one subscription on their way to its client."""

    def __init__(self, connection: Connection, request: int) -> None:
        self._connection = connection
        self._request = request
        self._queued = 0
        self._closed = asyncio.Event()

    @property
    def open(self) -> bool:
        return not self._closed.is_set()

    def push(self, event: Any) -> bool:
        """Queue one event (a JSON value).

        Return False when the subscription is over, for example because the queue is full.
        """
        if self._closed.is_set():
            return False
        if self._queued >= MAX_QUEUED_EVENTS:
            self._connection.drop_slow(self._request, self._queued)
            return False
        self._queued += 1
        self._connection.put({"id": self._request, "event": event}, self)
        return True

    async def closed(self) -> None:
        """Wait until the subscription is over. A handler that only registers the feed elsewhere waits here."""
        await self._closed.wait()

    def _sent(self) -> None:
        self._queued -= 1

    def _close(self) -> None:
        self._closed.set()


@dataclass(slots=True)
class Counters:
    """Numbers since the start of the server, for `status` and metrics."""

    clients: int = 0
    accepted: int = 0
    refused: int = 0
    requests: int = 0
    errors: int = 0
    wire_errors: int = 0
    slow_clients: int = 0


@dataclass(slots=True)
class Methods:
    """The handlers and checks of a server, which all its connections share."""

    calls: dict[str, Handler] = field(default_factory=dict)
    subscriptions: dict[str, SubscriptionHandler] = field(default_factory=dict)
    guard: Guard = lambda call: None
    gateway_uid: int | None = None
    sessions: Callable[[str], Session] | None = None

    def names(self) -> list[str]:
        return sorted([*self.calls, *self.subscriptions])


class Connection:
    """One client: a reader (this task), a writer task, and a task for each request."""

    def __init__(
        self,
        reader: asyncio.StreamReader,
        writer: asyncio.StreamWriter,
        peer: Peer,
        methods: Methods,
        counters: Counters,
    ) -> None:
        self._reader = reader
        self._writer = writer
        self._peer = peer
        self._methods = methods
        self._counters = counters
        self._outgoing: deque[tuple[dict[str, Any], Feed | None]] = deque()
        self._wake = asyncio.Event()
        self._ending = False
        self._tasks: dict[int, asyncio.Task[None]] = {}
        self._feeds: dict[int, Feed] = {}
        self._room = asyncio.Event()
        self._room.set()
        self._sender: asyncio.Task[None] | None = None
        self._confirming: asyncio.Task[None] | None = None
        self._done = asyncio.Event()

    async def run(self) -> None:
        self._sender = asyncio.create_task(self._send(), name="api writer")
        try:
            await self._receive()
        except OSError:
            pass
        finally:
            await self._finish()

    async def end(self, reason: ApiError) -> None:
        """Send the last frame, and return when the connection is closed."""
        self._last(None, reason)
        await self._done.wait()

    def look_again(self) -> None:
        if self._peer.user:
            try:
                self._methods.guard(Call(LOGIN, {}, self._peer))
            except ApiError as error:
                self._last(None, error)

    def end_session(self, serial: str) -> None:
        if self._peer.session == serial:
            self._last(None, ApiError(errors.PERMISSION_DENIED, "this session was logged out"))

    def put(self, frame: dict[str, Any], feed: Feed | None = None) -> None:
        if not self._ending:
            self._outgoing.append((frame, feed))
            self._wake.set()

    def drop_slow(self, request: int, queued: int) -> None:
        self._counters.slow_clients += 1
        _log.warning("dropped a slow client: pid %d left %d events unread", self._peer.pid, queued)
        self._outgoing.clear()
        self._last(request, ApiError(errors.SLOW_CLIENT, f"{queued} events were left unread; the subscription is over"))

    def _last(self, request: int | None, reason: ApiError) -> None:
        """Queue the last frame. The connection closes after that frame, or is cut after `SLOW_GRACE_S`."""
        if self._ending:
            return
        self.put({"id": request, "error": reason.to_json()})
        self._ending = True
        self._room.set()
        for feed in self._feeds.values():
            feed._close()
        asyncio.get_running_loop().call_later(SLOW_GRACE_S, self._cut)

    def _cut(self) -> None:
        if not self._done.is_set():
            self._writer.transport.abort()

    async def _receive(self) -> None:
        decoder = wire.Decoder(wire.MAX_REQUEST_BYTES)
        while data := await self._reader.read(_CHUNK):
            try:
                for frame in decoder.feed(data):
                    await self._room.wait()
                    self._request(frame)
            except wire.WireError as error:
                self._counters.wire_errors += 1
                self._last(None, ApiError(errors.BAD_REQUEST, str(error)))
                if self._sender is not None:
                    await self._sender
                return
            if self._ending:
                return

    def _request(self, frame: dict[str, Any]) -> None:
        identity, method, params = frame.get("id"), frame.get("method"), frame.get("params", {})
        problem = ""
        if not isinstance(identity, int) or isinstance(identity, bool):
            problem, identity = "a request needs an integer id", None
        elif identity in self._tasks:
            problem = f"the id {identity} belongs to a request that is not answered yet"
        elif not isinstance(method, str):
            problem = "a request needs a method"
        elif not isinstance(params, dict):
            problem = "params is not an object"
        elif (where := not_text(params)) is not None:
            problem = f"parameter {where}: expected text that XML can hold, got control characters or broken UTF-8"
        if problem or identity is None or not isinstance(method, str) or not isinstance(params, dict):
            self._counters.errors += 1
            # With the id of another request, this error would be taken for that request's answer.
            known = identity if identity is not None and identity not in self._tasks else None
            self.put({"id": known, "error": ApiError(errors.BAD_REQUEST, problem).to_json()})
            return
        self._counters.requests += 1
        if method == "cancel":
            self._cancel(identity, params)
            return
        call = Call(method, params, self._peer)
        task = asyncio.create_task(self._serve(identity, call), name=f"api {method}")
        self._tasks[identity] = task
        if len(self._tasks) >= MAX_PENDING:
            self._room.clear()

    def _cancel(self, identity: int, params: dict[str, Any]) -> None:
        """Cancel a request or subscription of this client: `{"method": "cancel", "params": {"id": 7}}`."""
        target = params.get("id")
        task = self._tasks.get(target) if isinstance(target, int) else None
        if task is not None:
            task.cancel()
        self.put({"id": identity, "result": task is not None})

    async def _serve(self, identity: int, call: Call) -> None:
        frame: dict[str, Any]
        try:
            frame = {"id": identity, "result": await self._handle(identity, call)}
        except ApiError as error:
            self._counters.errors += 1
            frame = {"id": identity, "error": error.to_json()}
        except asyncio.CancelledError:
            frame = {"id": identity, "error": ApiError(errors.CANCELLED, f"{call.method} was cancelled").to_json()}
        except Exception:
            self._counters.errors += 1
            _log.exception("the handler of %s failed", call.method)
            text = f"{call.method} failed inside the daemon; its log has the details"
            frame = {"id": identity, "error": ApiError(errors.INTERNAL, text).to_json()}
        finally:
            self._tasks.pop(identity, None)
            feed = self._feeds.pop(identity, None)
            if feed is not None:
                feed._close()
            self._room.set()
        self.put(frame)

    async def _log_in(self, call: Call) -> dict[str, Any]:
        """Set the user of this connection, once. Only root, the daemon's own user and the gateway may do this."""
        call.only("user", "certificate", "session")
        if call.peer.user or call.peer.uid not in (0, os.geteuid(), self._methods.gateway_uid):
            raise ApiError(errors.PERMISSION_DENIED, "only the cluster's gateway may speak for another user")
        session, certificate = "", ""
        if (text := call.text("session")) is not None and self._methods.sessions is not None:
            found = self._methods.sessions(text)
            user, session, certificate = found.user, found.serial, found.certificate
            if found.confirm is not None:
                await found.confirm()
                self._confirming = self._confirming or asyncio.create_task(self._keep_confirming(found.confirm))
        else:
            user, certificate = call.need_text("user"), call.need_text("certificate")
        if not user:
            raise ApiError(errors.BAD_REQUEST, "login: parameter user: expected a name")
        peer = await look_up_users(identified, replace(call.peer, user=user, certificate=certificate, session=session))
        self._methods.guard(replace(call, peer=peer))
        self._peer = peer
        return {}

    async def _keep_confirming(self, confirm: Callable[[], Awaitable[None]]) -> None:
        try:
            while True:
                await asyncio.sleep(CONFIRM_S)
                await confirm()
        except ApiError as error:
            self._last(None, error)

    async def _handle(self, identity: int, call: Call) -> Any:
        if call.method == LOGIN:
            return await self._log_in(call)
        own = not call.peer.user and call.peer.uid in (0, os.geteuid())
        gateway = not call.peer.user and call.peer.uid == self._methods.gateway_uid
        if call.method in FOR_GATEWAY and not own and not gateway:
            raise ApiError(errors.PERMISSION_DENIED, f"only the cluster's gateway may call {call.method}")
        if call.method not in FOR_GATEWAY and gateway and not own:
            raise ApiError(errors.PERMISSION_DENIED, "the gateway may do nothing in its own name")
        call = await with_named_user(call)
        handler = self._methods.calls.get(call.method)
        if handler is not None or call.method in self._methods.subscriptions:
            self._methods.guard(call)
        if handler is not None:
            return await handler(call)
        subscription = self._methods.subscriptions.get(call.method)
        if subscription is None:
            known = ", ".join(self._methods.names())
            raise ApiError(errors.UNKNOWN_METHOD, f"there is no method {call.method!r}; known are {known}")
        if len(self._feeds) >= MAX_SUBSCRIPTIONS:
            raise ApiError(errors.BAD_REQUEST, f"a client may have {MAX_SUBSCRIPTIONS} subscriptions at once")
        feed = Feed(self, identity)
        self._feeds[identity] = feed
        return await subscription(call, feed)

    async def _send(self) -> None:
        try:
            while True:
                while self._outgoing:
                    frame, feed = self._outgoing.popleft()
                    for piece in await _encode(frame):
                        self._writer.write(piece)
                        await self._writer.drain()
                    if feed is not None:
                        feed._sent()
                if self._ending:
                    break
                self._wake.clear()
                await self._wake.wait()
        except OSError:
            pass
        # This wakes the reader, which ends the connection.
        self._writer.close()

    async def _finish(self) -> None:
        for feed in self._feeds.values():
            feed._close()
        tasks = [*self._tasks.values(), *filter(None, [self._confirming])]
        if self._sender is not None:
            if self._ending and not self._sender.done():
                with contextlib.suppress(OSError):
                    await self._sender
            tasks.append(self._sender)
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        self._writer.close()
        with contextlib.suppress(OSError):
            await self._writer.wait_closed()
        self._done.set()


async def _encode(frame: dict[str, Any]) -> list[bytes]:
    """Return a frame in pieces. The event loop runs between the pieces of a large one."""
    pieces: list[bytes] = []
    try:
        for piece in wire.encode_in_pieces(frame):
            if pieces:
                await asyncio.sleep(0)
            pieces.append(piece)
        return [wire.head(pieces) + pieces[0], *pieces[1:]]
    except (TypeError, ValueError) as error:
        _log.error("an answer is not JSON: %s", error)
        fault = ApiError(errors.INTERNAL, "the answer could not be written as JSON; the daemon's log has the details")
        return [wire.encode({"id": frame.get("id"), "error": fault.to_json()})]
