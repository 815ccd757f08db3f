"""Answers the HTTP checks of load balancers, on the paths that Patroni's manual describes.

The keeper hands over a snapshot after each round, and one thread answers from it. An old snapshot counts as a dead
server. That thread waits for no client. If too many are connected, the oldest of the busiest address has to go. So slow
clients cannot keep a load balancer from its answer.
"""

from __future__ import annotations

import json
import re
import selectors
import socket
import threading
import time
from collections import Counter
from contextlib import suppress
from dataclasses import dataclass
from http import HTTPStatus
from typing import Final, NamedTuple
from urllib.parse import parse_qs, urlsplit

CLIENT_S: Final = 2.0
"""Time for a client's whole request."""
MAX_CLIENTS: Final = 256
"""Number of unfinished requests. The keeper's own select() needs descriptors below 1024."""
MAX_REQUEST_BYTES: Final = 16 << 10
_BACKLOG: Final = 4096
_UNITS: Final = {"": 1, "b": 1, "kb": 1 << 10, "mb": 1 << 20, "gb": 1 << 30, "tb": 1 << 40}


class Snapshot(NamedTuple):
    """`replica`: a standby of the database that answers. `lag_bytes`: what it has yet to replay; None if unknown.

    `synchronous`: each commit waits for it. `quorum`: commits wait for any N standbys, and it is one of them.
    """

    primary: bool = False
    replica: bool = False
    synchronous: bool = False
    lag_bytes: int | None = None
    timeline: int = 0
    quorum: bool = False


def answer(target: str, seen: Snapshot) -> HTTPStatus:
    """Return the status for the path and query of a request."""
    try:
        url = urlsplit(target)
    except ValueError:
        return HTTPStatus.BAD_REQUEST
    near = True
    if limits := parse_qs(url.query).get("lag"):
        if not (found := re.fullmatch(r"([0-9]{1,18}) ?([kmgt]?b|)", limits[-1].lower())):
            return HTTPStatus.BAD_REQUEST
        near = seen.lag_bytes is not None and seen.lag_bytes <= int(found[1]) * _UNITS[found[2]]
    replica = seen.replica and near
    match url.path.rstrip("/"):
        case "" | "/primary" | "/master" | "/leader" | "/read-write":
            good = seen.primary
        case "/replica":
            good = replica
        case "/read-only":
            good = seen.primary or replica
        case "/synchronous" | "/sync":
            good = replica and seen.synchronous
        case "/read-only-sync":
            good = seen.primary or (replica and seen.synchronous)
        case "/quorum":
            good = replica and seen.quorum
        case "/read-only-quorum":
            good = seen.primary or (replica and seen.quorum)
        case "/asynchronous" | "/async":
            good = replica and not (seen.synchronous or seen.quorum)
        case "/health" | "/readiness":
            good = seen.primary or seen.replica
        case "/liveness":
            good = True
        case _:
            return HTTPStatus.NOT_FOUND
    return HTTPStatus.OK if good else HTTPStatus.SERVICE_UNAVAILABLE


def response(received: bytes, seen: Snapshot) -> bytes | None:
    """Return the response to the beginning of a request; None while its head is incomplete."""
    complete = re.search(rb"\n\r?\n", received)
    if not complete and len(received) < MAX_REQUEST_BYTES:
        return None
    line = re.match(r"\s*([A-Z]+) +(\S+)(?: +HTTP/1\.\d)? *\r?\n", received.decode("latin-1"))
    method, body = line[1] if line else "", b""
    if not complete:
        status = HTTPStatus.REQUEST_HEADER_FIELDS_TOO_LARGE if line else HTTPStatus.REQUEST_URI_TOO_LONG
    elif not line:
        status = HTTPStatus.BAD_REQUEST
    elif method not in ("GET", "HEAD", "OPTIONS"):
        status = HTTPStatus.NOT_IMPLEMENTED
    else:
        status, role = answer(line[2], seen), "primary" if seen.primary else "replica" if seen.replica else "none"
        if method != "OPTIONS":
            body = json.dumps({"role": role, "timeline": seen.timeline, "lag_bytes": seen.lag_bytes}).encode()
    head = f"HTTP/1.0 {status:d} {status.phrase}\r\nContent-Type: application/json\r\nContent-Length: {len(body)}"
    return f"{head}\r\n\r\n".encode() + (body if method == "GET" else b"")


@dataclass
class _Client:
    address: str
    until_s: float
    received: bytes = b""


class Checks:
    """Listens until the process ends. Raises OSError if it cannot."""

    def __init__(self, host: str, port: int, valid_s: float) -> None:
        self._valid_s = valid_s
        self._shown = Snapshot(), 0.0
        self._clients: dict[socket.socket, _Client] = {}
        family = socket.AF_INET6 if ":" in host else socket.AF_INET
        both = family == socket.AF_INET6 and socket.has_dualstack_ipv6()
        self._listener = socket.create_server((host, port), family=family, backlog=_BACKLOG, dualstack_ipv6=both)
        self._listener.setblocking(False)
        self._selector = selectors.DefaultSelector()
        self._selector.register(self._listener, selectors.EVENT_READ, self._listener)
        threading.Thread(target=self._serve, daemon=True).start()

    def show(self, seen: Snapshot) -> None:
        self._shown = seen, time.monotonic() + self._valid_s

    @property
    def seen(self) -> Snapshot:
        seen, until_s = self._shown
        return seen if time.monotonic() < until_s else Snapshot()

    def _serve(self) -> None:
        while True:
            for key, _ in self._selector.select(CLIENT_S / 4 if self._clients else None):
                if key.data is self._listener:
                    self._accept()
                elif key.data in self._clients:
                    self._read(key.data)
            now_s = time.monotonic()
            for connection in [each for each, client in self._clients.items() if client.until_s < now_s]:
                self._close(connection)

    def _accept(self) -> None:
        try:
            connection, (address, *_) = self._listener.accept()
        except OSError:
            return
        if len(self._clients) >= MAX_CLIENTS:
            [(busiest, _)] = Counter(each.address for each in self._clients.values()).most_common(1)
            self._close(next(each for each, client in self._clients.items() if client.address == busiest))
        connection.setblocking(False)
        self._clients[connection] = _Client(address, time.monotonic() + CLIENT_S)
        self._selector.register(connection, selectors.EVENT_READ, connection)

    def _read(self, connection: socket.socket) -> None:
        client = self._clients[connection]
        with suppress(OSError):  # The client has hung up.
            more = connection.recv(MAX_REQUEST_BYTES)
            client.received += more or b"\n\n"  # A client may end its side in the place of the empty line.
            if (found := response(client.received, self.seen)) is None:
                return
            connection.send(found)  # It is smaller than any buffer.
        self._close(connection)

    def _close(self, connection: socket.socket) -> None:
        del self._clients[connection]
        self._selector.unregister(connection)
        connection.close()
