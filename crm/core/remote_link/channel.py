"""Connects a member and a remote machine: JSON objects over TCP, with mutual TLS.

Theory of operation. The remote machine listens, and members connect. Certificates of the cluster
(`crm.config.certificates`) prove both ends: the member checks that it reached the remote machine with the expected
name, and the machine checks that its client is a member. JSON objects then travel complete and in order, in the frames
of the local API (`agents.common.ipc.wire`). A `Stream` is either end.

Both ends first send `GREETING` in clear text. They close a connection that begins with anything else.

Limits apply to everything that a client can make a remote machine keep: connections, streams, the time for a handshake,
the size of an object, and unsent objects.
"""

import asyncio
import contextlib
import functools
import logging
import os
import socket
import ssl
from collections import deque
from collections.abc import Awaitable, Callable
from typing import Final

from agents.common.ipc import wire
from agents.common.linux.syscalls import memory_file
from crm.config.certificates import Credentials, Identity, Role, identity
from crm.core.remote_link import addresses
from crm.core.remote_link.addresses import Place
from crm.core.remote_link.frames import PING_S, Frame, NotServing, TooLarge, Unreachable
from crm.core.remote_link.limits import HANDSHAKE_S, MAX_CONNECTIONS, MAX_OBJECT_BYTES, MAX_STREAMS

PORT: Final = 3121
"""Pacemaker's port for remote nodes."""
MAX_PORT: Final = 65_535
GREETING: Final = b"VIGIL-REMOTE 1\n"
"""First bytes of both ends."""
WELCOME: Final = "welcome"
"""First object of the machine. It shows that the machine accepts the member's certificate."""
MAX_UNREAD: Final = 1000
"""Maximum number of unread objects. With more of them, the peer has to wait."""
MAX_UNSENT: Final = 4
"""Objects of the largest size that may wait for a slow peer before the stream ends.

Several tools may ask for a CIB at once.
"""
CLOSING_S: Final = 1.0
"""Time limit for a closing stream to send the rest."""

Serve = Callable[["Stream", Identity], Awaitable[None]]

_log = logging.getLogger("vigil.remote")


class Stream(asyncio.Protocol):
    """One end of a connection. `send` never waits; `receive` returns None when the stream has ended."""

    def __init__(self) -> None:
        self._transport: asyncio.Transport | None = None
        self._decoder = wire.Decoder(MAX_OBJECT_BYTES)
        self._unread: deque[Frame] = deque()
        self._reader: asyncio.Future[None] | None = None
        self._closed = asyncio.Event()
        self._over = False
        self.arrivals = 0
        """Number of times that data has arrived, also parts of an object."""
        self._partial_since_s: float | None = None
        """Since when an object has been arriving, or when this end last gave a sign of life meanwhile."""
        self.problem = ""
        """Reason why the stream ended, if known."""

    @property
    def open(self) -> bool:
        return not self._over

    def send(self, frame: Frame) -> None:
        """Send an object. Raise TooLarge if the other end would not accept it."""
        if self._over or self._transport is None:
            return
        if self._transport.get_write_buffer_size() > MAX_UNSENT * MAX_OBJECT_BYTES:
            self._abort("it does not take what it is sent")
            return
        data = wire.encode(frame)
        if len(data) > MAX_OBJECT_BYTES:
            raise TooLarge(f"{len(data)} bytes are more than a remote node and a member exchange ({MAX_OBJECT_BYTES})")
        self._transport.write(data)

    async def receive(self) -> Frame | None:
        """Return the next object. Anything but a JSON object ends the stream."""
        while not self._unread:
            if self._over:
                return None
            self._reader = asyncio.get_running_loop().create_future()
            await self._reader
        frame = self._unread.popleft()
        if len(self._unread) == MAX_UNREAD // 2 and self._transport is not None:
            self._transport.resume_reading()
        return frame

    async def close(self) -> None:
        """Close the stream after everything that was sent before.

        If the other end is silent or has made an error, close it at once. The recovery of a lost machine waits for
        this.
        """
        if self._transport is None:
            return
        if not self._over and not self.problem:
            self._end("")
            if not self._transport.is_closing():  # After a second call, asyncio forgets the TLS connection.
                self._transport.close()
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(CLOSING_S):
                    await self._closed.wait()
        self._end("")
        self._transport.abort()

    # --- called by asyncio --------------------------------------------------------------------------------------------

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self._transport = transport

    def data_received(self, data: bytes) -> None:
        self.arrivals += 1
        try:
            self._unread += self._decoder.feed(data)
        except wire.WireError as error:
            self._abort(f"what came is no object: {error}")
            return
        self._reassure()
        if len(self._unread) > MAX_UNREAD and self._transport is not None:
            self._transport.pause_reading()
        self._wake()

    def _reassure(self) -> None:
        """Send a heartbeat now and then while a large object arrives.

        The other end's pings wait behind that object, so this end would seem to be silent.
        """
        now_s = asyncio.get_running_loop().time()
        if not self._decoder.pending:
            self._partial_since_s = None
        elif self._partial_since_s is None:
            self._partial_since_s = now_s
        elif now_s - self._partial_since_s >= PING_S:
            self._partial_since_s = now_s
            self.send({"do": "pong"})

    def connection_lost(self, exc: Exception | None) -> None:
        self._closed.set()
        self._end(str(exc) if exc is not None else "the other end has closed it")

    # ------------------------------------------------------------------------------------------------------------------

    def _end(self, problem: str) -> None:
        if not self._over:
            self._over, self.problem = True, problem
        self._wake()

    def _abort(self, problem: str) -> None:
        """End the stream without regard to what waits in it."""
        self._unread.clear()
        self._end(problem)
        if self._transport is not None:
            self._transport.abort()

    def _wake(self) -> None:
        if self._reader is not None and not self._reader.done():
            self._reader.set_result(None)


class _Greeter(asyncio.Protocol):
    """Reads the first bytes of the other end. `heard` gets them: all of `GREETING`, or the first ones that differ."""

    def __init__(self) -> None:
        self.heard: asyncio.Future[bytes] = asyncio.get_running_loop().create_future()
        self._first = b""

    def data_received(self, data: bytes) -> None:
        self._first += data
        if not self.heard.done() and (len(self._first) >= len(GREETING) or not GREETING.startswith(self._first)):
            self.heard.set_result(self._first)

    def connection_lost(self, exc: Exception | None) -> None:
        if not self.heard.done():
            self.heard.set_result(b"")


async def connect(address: str, port: int, name: str, own: Credentials, limit_s: float) -> Stream:
    """Connect to the remote machine `name`. Raise Unreachable if no address answers within `limit_s`."""
    until_s = asyncio.get_running_loop().time() + limit_s
    where = f"{address} port {port}"
    if not 0 < port <= MAX_PORT:
        raise Unreachable(f"{where} is no place to connect to: expected a port from 1 to {MAX_PORT}")
    try:
        async with asyncio.timeout_at(until_s):
            places = await addresses.places(address, port)
    except TimeoutError:
        raise Unreachable(f"{where} cannot be reached: the name service does not answer") from None
    except OSError as error:
        raise Unreachable(f"{where} cannot be reached: {error.strerror or error}") from None
    except ValueError as error:  # the name is invalid
        raise Unreachable(f"{where} is no place to connect to: {error}") from None
    return await addresses.first(functools.partial(_reach, place, where, name, own, until_s) for place in places)


async def _reach(place: Place, where: str, name: str, own: Credentials, until_s: float) -> Stream:
    """Connect to the remote machine `name` at one of its addresses."""
    transport, greeter = await _open(place, where, until_s)
    try:
        async with asyncio.timeout(HANDSHAKE_S):
            transport.write(GREETING)
            if await greeter.heard != GREETING:
                raise ConnectionResetError
            return await _join(transport, name, _context(own, ssl.PROTOCOL_TLS_CLIENT))
    except TimeoutError:
        transport.abort()
        raise NotServing(f"vigil-remote on {where} does not answer") from None
    except OSError:
        transport.abort()
        raise NotServing(f"who answers on {where} is not {name} of this cluster") from None
    except BaseException:
        transport.abort()
        raise


async def _join(transport: asyncio.Transport, name: str, context: ssl.SSLContext) -> Stream:
    """Return the stream to the remote machine `name`. Raise OSError if it is another one, or refuses this member."""
    stream = Stream()
    secure = await asyncio.get_running_loop().start_tls(transport, stream, context, server_hostname="")
    if secure is None:
        raise ConnectionResetError
    stream.connection_made(secure)
    first = await stream.receive() if _peer(secure) == Identity(name, Role.REMOTE) else None
    if first is None or first.get("do") != WELCOME:
        secure.abort()
        raise PermissionError
    return stream


async def _open(place: Place, where: str, until_s: float) -> tuple[asyncio.Transport, _Greeter]:
    """Open a connection to an address.

    Raise Unreachable if the machine does not answer, and NotServing if only its vigil-remote is not running.
    """
    loop = asyncio.get_running_loop()
    with contextlib.ExitStack() as after_error:
        try:
            opened = after_error.enter_context(socket.socket(place.family, socket.SOCK_STREAM))
            opened.setblocking(False)
            async with asyncio.timeout_at(until_s):
                await loop.sock_connect(opened, place.place)
                connection = await loop.create_connection(_Greeter, sock=opened)
        except TimeoutError:
            raise Unreachable(f"{where} does not answer") from None
        except ConnectionRefusedError:
            raise NotServing(f"vigil-remote does not run on {where}") from None
        except OSError as error:
            raise Unreachable(f"{where} cannot be reached: {error.strerror or error}") from None
        after_error.pop_all()
    return connection


class Listener:
    """The port on which a remote machine waits for members.

    `serve` gets a stream, which closes when `serve` returns.
    """

    def __init__(self, own: Credentials, serve: Serve) -> None:
        self._own = own
        self._serve = serve
        self._context = _context(own, ssl.PROTOCOL_TLS_SERVER)
        self._server: asyncio.Server | None = None
        self._connections: set[asyncio.Task[None]] = set()
        self._streams = 0

    async def start(self, address: str, port: int) -> int:
        """Listen on a port and return it; 0 chooses a free one. Raise OSError if it cannot be used."""
        try:
            bound = _bound(address, port)
        except (OSError, OverflowError) as error:
            reason = getattr(error, "strerror", None) or error
            raise OSError(f"cannot listen on {address} port {port}: {reason}") from None
        self._server = await asyncio.get_running_loop().create_server(lambda: _Visitor(self._admit), sock=bound)
        return int(bound.getsockname()[1])

    async def stop(self) -> None:
        if self._server is not None:
            self._server.close()
        for task in self._connections:
            task.cancel()
        await asyncio.gather(*self._connections, return_exceptions=True)

    def _admit(self, transport: asyncio.Transport, greeter: _Greeter) -> None:
        if len(self._connections) >= MAX_CONNECTIONS:
            transport.abort()
            return
        task = asyncio.create_task(self._attend(transport, greeter))
        self._connections.add(task)
        task.add_done_callback(self._connections.discard)

    async def _attend(self, transport: asyncio.Transport, greeter: _Greeter) -> None:
        """Handle one connection, from beginning to end."""
        try:
            async with asyncio.timeout(HANDSHAKE_S):
                member = await self._secured(transport) if await greeter.heard == GREETING else None
        except (TimeoutError, OSError) as error:
            _log.debug("a connection has ended before it was one of a member: %r", error)
        else:
            if member is not None:
                await self._attach(*member)
        finally:
            transport.abort()

    async def _secured(self, transport: asyncio.Transport) -> tuple[Stream, Identity] | None:
        """Return the stream and the identity of a client, or None if it is no member."""
        stream = Stream()
        transport.write(GREETING)
        secure = await asyncio.get_running_loop().start_tls(transport, stream, self._context, server_side=True)
        if secure is None:
            return None
        stream.connection_made(secure)
        who = _peer(secure)
        return (stream, who) if who is not None and who.role is Role.MEMBER else None

    async def _attach(self, stream: Stream, who: Identity) -> None:
        if self._streams >= MAX_STREAMS:
            return
        self._streams += 1
        try:
            stream.send({"do": WELCOME})
            await self._serve(stream, who)
        except Exception:  # One connection must not end the process that runs the resources.
            _log.exception("internal error in the connection of %s", who.name)
        finally:
            self._streams -= 1
            await stream.close()


class _Visitor(_Greeter):
    """Reads the first bytes of a client. It reads no more until somebody else takes the connection over."""

    def __init__(self, admit: Callable[[asyncio.Transport, _Greeter], None]) -> None:
        super().__init__()
        self._admit = admit
        self._transport: asyncio.Transport | None = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self._transport = transport
        self._admit(transport, self)

    def data_received(self, data: bytes) -> None:
        super().data_received(data)
        if self.heard.done() and self._transport is not None:
            self._transport.pause_reading()


def _bound(address: str, port: int) -> socket.socket:
    """Return a listening socket. The address `::` means all addresses, also those of IPv4."""
    if address == "::":
        with contextlib.suppress(OSError):
            if socket.has_dualstack_ipv6():
                return socket.create_server((address, port), family=socket.AF_INET6, dualstack_ipv6=True)
        address = "0.0.0.0"
    family, _, _, _, found = socket.getaddrinfo(address, port, type=socket.SOCK_STREAM)[0]
    return socket.create_server(found, family=family)  # A link-local address is valid only with its interface.


@functools.lru_cache(maxsize=2)
def _context(own: Credentials, purpose: int) -> ssl.SSLContext:
    """Return the TLS settings of one end. Both ends must have a certificate of the cluster.

    They are kept, because a member may connect to hundreds of machines with the same certificate.
    """
    context = ssl.SSLContext(purpose)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.check_hostname = False  # `_peer` reads the name. It may be longer than the ssl module allows.
    context.verify_mode = ssl.CERT_REQUIRED
    context.load_verify_locations(cadata=own.trusted.decode("ascii"))
    descriptor = memory_file("certificate")  # The ssl module reads keys only from files.
    try:
        os.write(descriptor, own.key + own.certificate)
        context.load_cert_chain(f"/proc/self/fd/{descriptor}")
    finally:
        os.close(descriptor)
    return context


def _peer(transport: asyncio.BaseTransport) -> Identity | None:
    """Return the identity in the verified certificate of the other end."""
    certificate = transport.get_extra_info("ssl_object").getpeercert() or {}
    return identity(value for kind, value in certificate.get("subjectAltName", ()) if kind == "DNS")
