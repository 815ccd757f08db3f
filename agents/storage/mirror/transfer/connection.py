"""Connects two members with mutual TLS. A connection carries messages in JSON, and at times the stream of an rsync."""

import json
import math
import os
import select
import socket
import ssl
import struct
import threading
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import Any, Final

from agents.common.linux.syscalls import memory_file
from agents.keeper import membership
from agents.storage.mirror.transfer.link_port import LinkPort

type Port = LinkPort | socket.socket

VERSION: Final = 1
LEVEL: Final = 1
"""Both ends send it only because 0.6.0 reads it. Without it, that release uses an earlier protocol."""
GREETING_S: Final = 5.0
DEAD_S: Final = 20
"""A connection ends if the other kernel is silent for so long."""
SILENT_S: Final = 3600.0
"""Time for which the other process may work on its disk without a word."""
MAX_MESSAGE_BYTES: Final = 1 << 30
MAX_CONNECTIONS: Final = 64
RETRY_S: Final = 0.05
BROKEN: Final = (OSError, ValueError, KeyError, TypeError)
"""What a lost connection or a malformed message raises."""
_BLOCK: Final = 1 << 17
_LENGTH: Final = struct.Struct("!I")
_NOT_YET: Final = (ssl.SSLWantReadError, ssl.SSLWantWriteError, BlockingIOError)


class Certificates:
    """This member's certificate. It is renewed when the cluster's keys change."""

    def __init__(self, key_file: Path, node: str) -> None:
        self._key_file, self._node, self._keys = key_file, node, b""
        self._contexts: dict[bool, ssl.SSLContext] = {}
        self._lock = threading.Lock()

    def context(self, *, server: bool) -> ssl.SSLContext:
        with self._lock:
            if (keys := self._key_file.read_bytes()) != self._keys:
                made = membership.issue(self._key_file, "member", self._node)
                self._contexts = {each: _context(made.encode(), each) for each in (True, False)}
                self._keys = keys
            return self._contexts[server]


def _context(credentials: bytes, server: bool) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER if server else ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version, context.check_hostname = ssl.TLSVersion.TLSv1_3, False
    context.verify_mode = ssl.CERT_REQUIRED
    with os.fdopen(memory_file("certificate"), "wb", buffering=0) as file:
        file.write(credentials)
        context.load_cert_chain(f"/proc/self/fd/{file.fileno()}")
        context.load_verify_locations(f"/proc/self/fd/{file.fileno()}")
    return context


class Link:
    """One thread uses it. Others may only `cut` it."""

    def __init__(self, plain: socket.socket, context: ssl.SSLContext) -> None:
        plain.settimeout(GREETING_S)
        if plain.family != socket.AF_UNIX:  # The daemons watch a tunnel.
            plain.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
            for option in (socket.TCP_NODELAY, socket.TCP_KEEPIDLE, socket.TCP_KEEPINTVL):
                plain.setsockopt(socket.IPPROTO_TCP, option, 1)
            plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, DEAD_S * 1000)
        server = context.protocol == ssl.PROTOCOL_TLS_SERVER
        self._tls = context.wrap_socket(plain, server_side=server, do_handshake_on_connect=False)
        self._received = bytearray()
        self.received_bytes = 0

    def dial(self, address: Any) -> None:
        self._tls.connect(address)

    def identify(self, members: Iterable[str]) -> str:
        """Return the name of the other end. Raise OSError unless it is one of these (`crm.config.certificates`)."""
        self._tls.do_handshake()
        names = (self._tls.getpeercert() or {}).get("subjectAltName", ())
        for member in members:
            if ("DNS", f"{member.encode().hex()}.member.vigil") in list[Any](names):
                self._tls.settimeout(SILENT_S)
                return member
        raise PermissionError("the certificate is not that of the expected member")

    def cut(self) -> None:
        with suppress(OSError):
            socket.socket.shutdown(self._tls, socket.SHUT_RDWR)  # SSLSocket's own method would go on without TLS.

    def close(self) -> None:
        self._tls.close()

    def send(self, **message: Any) -> None:
        self.send_bytes(json.dumps(message).encode())

    def send_bytes(self, content: bytes) -> None:
        self._tls.sendall(_framed(content))

    def receive_bytes(self) -> bytes:
        while (frame := self._frame()) is None:
            self._read()
        return frame

    def receive(self) -> dict[str, Any]:
        message = dict(json.loads(self.receive_bytes()))
        if "refused" in message:
            raise ConnectionRefusedError(str(message["refused"]))
        return message

    def relay(self, output: int, intake: socket.socket, limit: float = math.inf) -> None:
        """Connect a process with that of the other end, until both have ended. An empty frame marks an end.

        Raise OSError if more than `limit` bytes arrive.
        """
        outgoing, incoming, sending, receiving = b"", b"", True, True
        self._tls.setblocking(False)
        intake.setblocking(False)
        while sending or receiving or outgoing or incoming:
            with suppress(*_NOT_YET):
                while receiving and not incoming:
                    if (frame := self._frame()) is None:
                        self._read()
                    elif not (incoming := frame):
                        receiving = False
                        with suppress(OSError):
                            intake.shutdown(socket.SHUT_WR)
                    elif (limit := limit - len(frame)) < 0:
                        raise OSError("a file has become much larger during its transfer")
            wanted = {
                self._tls.fileno(): select.POLLIN * (receiving and not incoming) | select.POLLOUT * bool(outgoing),
                output: select.POLLIN * (sending and not outgoing),
                intake.fileno(): select.POLLOUT * bool(incoming),
            }
            # A Unix socket hangs up as soon as its other end has closed, while the last frames are still unread.
            if output in self._wait(wanted, watches=not (receiving and self._tls.family == socket.AF_UNIX)):
                with suppress(BlockingIOError):
                    block = b""
                    with suppress(ConnectionError):
                        block = os.read(output, _BLOCK)
                    outgoing, sending = _framed(block), bool(block)
            with suppress(*_NOT_YET):
                outgoing = outgoing and outgoing[self._tls.send(outgoing) :]
            try:
                incoming = incoming and incoming[intake.send(incoming) :]
            except BlockingIOError:
                pass
            except ConnectionError:  # The exit code of the process says why.
                incoming = b""
        self._tls.settimeout(SILENT_S)

    def _wait(self, wanted: dict[int, int], *, watches: bool) -> dict[int, int]:
        """`watches`: raise OSError as soon as the connection hangs up."""
        if not any(wanted.values()):
            return {}
        poll = select.poll()
        for descriptor, events in wanted.items():
            if events or (watches and descriptor == self._tls.fileno()):
                poll.register(descriptor, events)
        ready = dict(poll.poll(SILENT_S * 1000))
        if not ready or (watches and ready.get(self._tls.fileno(), 0) & (select.POLLHUP | select.POLLERR)):
            raise ConnectionResetError("the connection has ended")
        return ready

    def _read(self) -> None:
        if not (block := self._tls.recv(_BLOCK)):
            raise ConnectionResetError("the connection has ended")
        self._received += block
        self.received_bytes += len(block)

    def _frame(self) -> bytes | None:
        if len(self._received) < _LENGTH.size:
            return None
        end = _LENGTH.size + _LENGTH.unpack_from(self._received)[0]
        if end > MAX_MESSAGE_BYTES:
            raise ValueError(f"a message has {end} bytes; expected at most {MAX_MESSAGE_BYTES}")
        if len(self._received) < end:
            return None
        frame = bytes(self._received[_LENGTH.size : end])
        del self._received[:end]
        return frame


class Server:
    """Calls `serve` for each connection, in a thread of its own."""

    def __init__(self, listener: Port, certificates: Certificates, serve: Callable[[Link], None]) -> None:
        self._listener, self._certificates, self._serve = listener, certificates, serve
        self._serving: dict[Link, threading.Thread] = {}
        self._closed = threading.Event()
        self._acceptor = threading.Thread(target=self._accept, daemon=True)
        self._acceptor.start()

    def close(self) -> None:
        self._closed.set()
        self._listener.shutdown(socket.SHUT_RDWR)
        self._acceptor.join()
        self._listener.close()
        for link, thread in self._serving.copy().items():
            link.cut()
            thread.join()

    def _accept(self) -> None:
        while not self._closed.is_set():
            try:
                with self._listener.accept()[0] as plain:
                    if len(self._serving) < MAX_CONNECTIONS:
                        link = Link(plain, self._certificates.context(server=True))
                        self._serving[link] = thread = threading.Thread(target=self._run, args=(link,), daemon=True)
                        thread.start()
            except OSError:
                self._closed.wait(RETRY_S)

    def _run(self, link: Link) -> None:
        with closing(link), suppress(*BROKEN):
            self._serve(link)
        del self._serving[link]


class Caller:
    """Makes the connections of one thread, so that another thread can end them."""

    def __init__(self, certificates: Certificates) -> None:
        self.ended = threading.Event()
        self._certificates = certificates
        self._link: Link | None = None

    @contextmanager
    def call(self, node: str, host: str, port: int) -> Iterator[Link]:
        context = self._certificates.context(server=False)
        family, _, _, _, address = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)[0]
        with closing(Link(socket.socket(family), context)) as link:
            self._link = link
            try:
                link.dial(address)
            except OSError as error:
                raise OSError(f"no connection to TCP port {port} of {node}: {error.strerror or error}") from None
            link.identify([node])
            yield link

    def end(self, thread: threading.Thread) -> None:
        """Return when the thread has ended. It has to watch `ended`."""
        self.ended.set()
        while thread.is_alive():
            self.cut()
            thread.join(RETRY_S)

    def cut(self) -> None:
        """End the present connection."""
        if self._link is not None:
            self._link.cut()


def _framed(content: bytes) -> bytes:
    return _LENGTH.pack(len(content)) + content
