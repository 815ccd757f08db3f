"""Connects a member and a remote machine of which one has a version before 0.2: one gRPC stream in each direction, with
mutual TLS.

Theory of operation. The objects are the same as in `channel`, and so are the limits. Only `channel` uses this
module. The server listens on a socket of this process, and `channel` passes the connections of its port on to it.
"""

import asyncio
import json
import secrets
from collections.abc import Awaitable, Callable
from typing import Any, Final

import grpc
import grpc.aio

from crm.config.certificates import Credentials, Identity, Role, identity, server_name
from crm.core.remote_link.frames import Frame, NotServing
from crm.core.remote_link.limits import HANDSHAKE_S, MAX_CONNECTIONS, MAX_OBJECT_BYTES, MAX_STREAMS

SERVICE: Final = "vigil.Remote"
METHOD: Final = "Attach"
MAX_UNSENT: Final = 10_000
"""Objects that may wait for a slow peer before the stream ends."""

Serve = Callable[["Stream", Identity], Awaitable[None]]
_SIZES: Final = (
    ("grpc.max_receive_message_length", MAX_OBJECT_BYTES),
    ("grpc.max_send_message_length", MAX_OBJECT_BYTES),
)


class Stream:
    """One end of a connection. `send` never waits; `receive` returns None when the stream has ended."""

    def __init__(self, read: Callable[[], Awaitable[Any]], write: Callable[[bytes], Awaitable[Any]]) -> None:
        self._read = read
        self._write = write
        self._unsent: asyncio.Queue[bytes | None] = asyncio.Queue()
        self._over = False
        self._sender = asyncio.create_task(self._send())
        self._reading: asyncio.Future[Any] | None = None
        """The next object. It outlives a caller that stops waiting, because a cancelled `read` would end the stream."""
        self._closing: Callable[[], Awaitable[None]] | None = None
        self.arrivals = 0
        """Number of objects that have arrived."""
        self.problem = ""
        """Reason why the stream ended, if known."""

    @property
    def open(self) -> bool:
        return not self._over

    def send(self, frame: Frame) -> None:
        if self._over:
            return
        if self._unsent.qsize() >= MAX_UNSENT:
            self._end("it does not take what it is sent")
            return
        self._unsent.put_nowait(json.dumps(frame, separators=(",", ":"), ensure_ascii=False).encode())

    async def receive(self) -> Frame | None:
        """Return the next object. Anything but a JSON object ends the stream."""
        if self._over:
            return None
        reading = self._reading = self._reading or asyncio.ensure_future(self._read())
        await asyncio.wait((reading,))
        self._reading = None
        try:
            data = reading.result()
        except grpc.aio.AioRpcError as error:
            self._end(error.details() or str(error.code()))
            return None
        except (grpc.aio.UsageError, asyncio.InvalidStateError, grpc.aio.InternalError) as error:
            self._end(str(error))
            return None
        if data is grpc.aio.EOF:
            self._end("the other end has closed it")
            return None
        self.arrivals += 1
        try:
            frame = json.loads(data)
        except ValueError, RecursionError:
            frame = None
        if not isinstance(frame, dict):
            self._end("what came is no JSON object")
            return None
        return frame

    async def close(self) -> None:
        """Close the stream after everything that was sent before."""
        self._unsent.put_nowait(None)
        await asyncio.wait((self._sender,), timeout=1)
        self._end("")
        self._sender.cancel()
        if self._reading is not None:
            self._reading.cancel()
        if self._closing is not None:
            await self._closing()

    def _end(self, problem: str) -> None:
        if not self._over:
            self._over, self.problem = True, problem

    async def _send(self) -> None:
        while (data := await self._unsent.get()) is not None:
            try:
                await self._write(data)
            except grpc.aio.AioRpcError, grpc.aio.UsageError, asyncio.InvalidStateError, grpc.aio.InternalError:
                self._end("the connection is broken")
                return


async def connect(address: str, port: int, name: str, own: Credentials) -> Stream:
    """Connect to the remote machine `name`. Raise NotServing if another program answers."""
    credentials = grpc.ssl_channel_credentials(own.trusted, own.key, own.certificate)
    host = f"[{address}]" if ":" in address else address
    options = [
        *_SIZES,
        ("grpc.ssl_target_name_override", server_name(Role.REMOTE, name)),
        ("grpc.enable_http_proxy", 0),
        # Use a new connection each time, since a broken one must not affect the next.
        ("grpc.use_local_subchannel_pool", 1),
        ("grpc.initial_reconnect_backoff_ms", 200),
        ("grpc.max_reconnect_backoff_ms", 1000),
    ]
    channel = grpc.aio.secure_channel(f"{host}:{port}", credentials, options)
    try:
        async with asyncio.timeout(HANDSHAKE_S):
            proved = await _is_ready(channel)
    except TimeoutError:
        proved = False
    except BaseException:
        await channel.close()
        raise
    if not proved:
        await channel.close()
        raise NotServing(f"who answers on {address} port {port} is not {name} of this cluster")
    call = channel.stream_stream(f"/{SERVICE}/{METHOD}")()
    stream = Stream(call.read, call.write)

    async def close() -> None:
        call.cancel()
        await channel.close()

    stream._closing = close
    return stream


async def _is_ready(channel: grpc.aio.Channel) -> bool:
    """Return whether a channel is ready, and False as soon as one attempt has failed. gRPC itself would continue to
    try.
    """
    state = channel.get_state(try_to_connect=True)
    while state is not grpc.ChannelConnectivity.READY:
        if state is grpc.ChannelConnectivity.TRANSIENT_FAILURE:
            return False
        await channel.wait_for_state_change(state)
        state = channel.get_state(try_to_connect=True)
    return True


class Listener:
    """The gRPC server of a remote machine. `path` is its socket in the kernel's abstract namespace, without a file.

    `serve` gets a stream, which closes when `serve` returns.
    """

    def __init__(self, own: Credentials, serve: Serve) -> None:
        options = (
            *_SIZES,
            ("grpc.so_reuseport", 0),
            ("grpc.server_handshake_timeout_ms", round(HANDSHAKE_S * 1000)),
            ("grpc.max_allowed_incoming_connections", MAX_CONNECTIONS),
        )
        self.path = ""
        self._serve = serve
        methods = {METHOD: grpc.stream_stream_rpc_method_handler(self._attach)}
        handler = grpc.method_handlers_generic_handler(SERVICE, methods)
        self._server = grpc.aio.server(handlers=(handler,), options=options, maximum_concurrent_rpcs=MAX_STREAMS)
        self._credentials = grpc.ssl_server_credentials([(own.key, own.certificate)], own.trusted, True)

    async def start(self) -> None:
        """Listen on the socket. Raise OSError if that is impossible."""
        name = f"vigil-remote-{secrets.token_hex(16)}"
        try:
            self._server.add_secure_port(f"unix-abstract:{name}", self._credentials)
        except RuntimeError as error:
            raise OSError(f"gRPC cannot listen: {error}") from None
        await self._server.start()
        self.path = f"\0{name}"

    async def stop(self) -> None:
        await self._server.stop(1)

    async def _attach(self, _: Any, context: Any) -> None:
        names = context.auth_context().get("x509_subject_alternative_name", ())
        who = identity(name.decode("ascii", "replace") for name in names)
        if who is None or who.role is not Role.MEMBER:
            await context.abort(grpc.StatusCode.PERMISSION_DENIED, "only members of the cluster may connect")
            return
        stream = Stream(context.read, context.write)
        try:
            await self._serve(stream, who)
        except asyncio.CancelledError:
            # gRPC cancels this when the member has left or the server stops, and would log the exception as an error
            pass
        finally:
            await stream.close()
