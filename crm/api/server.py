"""The asyncio server of the local API. It accepts clients and has the table of methods.

Theory of operation. The kernel reports the user and groups of each client (SO_PEERCRED, SO_PEERGROUPS). A client is
accepted if it runs as an allowed user or belongs to the allowed group; others get one error, and their connection is
closed. `guard` then sees every request first, and decides what the user may do. The network's gateway has an account
without rights of its own. It first names the user of a connection (`login`), and all later requests are that user's.

`crm.api.connection` serves each accepted client, and `crm.api.calls` has the types that handlers get.
"""

import asyncio
import contextlib
import logging
import os
import socket
from collections.abc import Callable
from pathlib import Path
from typing import Any, Final

from agents.common.ipc import errors, wire
from agents.common.ipc.errors import ApiError
from crm.api.calls import (
    CONSOLE_CHALLENGE,
    CONSOLE_CLOSE,
    CONSOLE_OPEN,
    CONSOLE_START,
    FOR_GATEWAY,
    GATEWAY_START,
    LOGIN,
    Call,
    Peer,
    Session,
    not_text,
)
from crm.api.connection import (
    MAX_PENDING,
    MAX_QUEUED_EVENTS,
    MAX_SUBSCRIPTIONS,
    SLOW_GRACE_S,
    Connection,
    Counters,
    Feed,
    Guard,
    Handler,
    Methods,
    SubscriptionHandler,
)
from crm.api.name_services import look_up_users
from crm.api.peer_credentials import group_name, identified, peer_of, with_named_user

__all__ = (
    "ApiServer",
    "Call",
    "Counters",
    "Feed",
    "Guard",
    "Handler",
    "Hub",
    "Peer",
    "Session",
    "SubscriptionHandler",
    "CONSOLE_CHALLENGE",
    "CONSOLE_CLOSE",
    "CONSOLE_OPEN",
    "CONSOLE_START",
    "FOR_GATEWAY",
    "GATEWAY_START",
    "LOGIN",
    "MAX_CLIENTS",
    "MAX_PENDING",
    "MAX_QUEUED_EVENTS",
    "MAX_SUBSCRIPTIONS",
    "SLOW_GRACE_S",
)

MAX_CLIENTS: Final = 256
_BACKLOG = 64

_log = logging.getLogger("vigil.api")


class Hub:
    """Sends events to all subscribers. `hub.serve` is a subscription handler."""

    def __init__(self) -> None:
        self._feeds: set[Feed] = set()

    @property
    def subscribers(self) -> int:
        return len(self._feeds)

    def publish(self, event: Any) -> None:
        for feed in tuple(self._feeds):
            if not feed.push(event):
                self._feeds.discard(feed)

    async def serve(self, call: Call, feed: Feed) -> None:
        self._feeds.add(feed)
        try:
            await feed.closed()
        finally:
            self._feeds.discard(feed)


class ApiServer:
    """A server on a Unix socket.

    It accepts root, the daemon's own user, the users in `allowed_uids`, and members of the group `allowed_gid`.

        server = ApiServer(RUN_DIR / "crm.sock")
        server.method("cib.query", handler)           # async def handler(call: Call) -> JSON value
        server.subscription("events", hub.serve)      # async def handler(call: Call, feed: Feed)
        await server.start()
    """

    def __init__(
        self,
        path: str | Path,
        *,
        allowed_uids: frozenset[int] = frozenset(),
        allowed_gid: int | None = None,
        gateway_uid: int | None = None,
    ) -> None:
        self.path = Path(path)
        self.allowed_uids = allowed_uids | {0, os.geteuid()} | (set() if gateway_uid is None else {gateway_uid})
        self.allowed_gid = allowed_gid
        self.counters = Counters()
        self._methods = Methods(gateway_uid=gateway_uid)
        self._connections: set[Connection] = set()
        self._server: asyncio.Server | None = None

    def guard(self, guard: Guard) -> None:
        """Set the function that sees each request first, for all present and future methods."""
        self._methods.guard = guard

    @property
    def sessions(self) -> Callable[[str], Session] | None:
        """Function that checks a session of the web console and returns its user, or raises ApiError.

        None if this daemon has no sessions.
        """
        return self._methods.sessions

    @sessions.setter
    def sessions(self, check: Callable[[str], Session]) -> None:
        self._methods.sessions = check

    def end_session(self, serial: str) -> None:
        """End the connections of a session that was logged out."""
        for connection in tuple(self._connections):
            connection.end_session(serial)

    def look_again(self) -> None:
        """End the connections of gateway users that the guard no longer accepts."""
        for connection in tuple(self._connections):
            connection.look_again()

    def method(self, name: str, handler: Handler) -> None:
        """Register a method. Its handler runs in a task, which is cancelled when the client disconnects."""
        self._add(name)
        self._methods.calls[name] = handler

    async def answer(self, call: Call) -> Any:
        """Answer a request that did not come through the socket. Raise ApiError if it is refused."""
        handler = self._methods.calls.get(call.method)
        if handler is None:
            raise ApiError(errors.UNKNOWN_METHOD, f"there is no method {call.method!r}")
        where = not_text(dict(call.params))
        if where is not None:
            text = f"parameter {where}: expected text that XML can hold, got control characters or broken UTF-8"
            raise ApiError(errors.BAD_REQUEST, text)
        call = await with_named_user(call)
        self._methods.guard(call)
        return await handler(call)

    def subscription(self, name: str, handler: SubscriptionHandler) -> None:
        """Register a subscription. It ends when the handler returns or raises, or when the client disconnects."""
        self._add(name)
        self._methods.subscriptions[name] = handler

    def _add(self, name: str) -> None:
        if name in self._methods.names() or name in ("cancel", LOGIN):
            raise ValueError(f"the method {name} is registered already")

    async def start(self) -> None:
        """Create the socket and accept clients.

        The mode of the socket is 0600, or 0666 when other users are allowed, since the server checks their credentials.
        """
        with contextlib.suppress(FileNotFoundError):
            self.path.unlink()
        listener = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK | socket.SOCK_CLOEXEC)
        try:
            listener.bind(str(self.path))
            others = self.allowed_gid is not None or self.allowed_uids - {0, os.geteuid()}
            self.path.chmod(0o666 if others else 0o600)
            self._server = await asyncio.start_unix_server(self._accepted, sock=listener, backlog=_BACKLOG)
        except BaseException:
            listener.close()
            raise

    async def close(self) -> None:
        """Stop accepting clients, send `shutting-down` to all of them, and cancel their requests."""
        if self._server is not None:
            self._server.close()
        goodbye = ApiError(errors.SHUTTING_DOWN, "the daemon is shutting down")
        await asyncio.gather(*(connection.end(goodbye) for connection in tuple(self._connections)))
        if self._server is not None:
            await self._server.wait_closed()
            self._server = None
        with contextlib.suppress(FileNotFoundError):
            self.path.unlink()

    async def _accepted(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        peer = peer_of(writer)
        if peer.uid != 0:  # root must be able to repair a cluster whose user database does not answer
            peer = await look_up_users(identified, peer)
        refusal: ApiError | None = None
        if peer.uid not in self.allowed_uids and self.allowed_gid not in (peer.gid, *peer.groups):
            gid = self.allowed_gid
            group = "" if gid is None else f"; members of group {await look_up_users(group_name, gid)} may"
            refusal = ApiError(errors.PERMISSION_DENIED, f"user {peer.uid} may not talk to this daemon{group}")
        elif len(self._connections) >= MAX_CLIENTS:
            refusal = ApiError(errors.UNAVAILABLE, f"more than {MAX_CLIENTS} clients are connected")
        if refusal is not None:
            self.counters.refused += 1
            _log.warning("refused a client: pid %d: %s", peer.pid, refusal.message)
            with contextlib.suppress(OSError):
                writer.write(wire.encode({"id": None, "error": refusal.to_json()}))
                await writer.drain()
            writer.close()
            return
        connection = Connection(reader, writer, peer, self._methods, self.counters)
        self._connections.add(connection)
        self.counters.accepted += 1
        self.counters.clients = len(self._connections)
        try:
            await connection.run()
        finally:
            self._connections.discard(connection)
            self.counters.clients = len(self._connections)
