"""A small HTTP server for the checks of load balancers. A connection without a request is a TCP check.

It waits for no client. If too many are connected, the oldest of the busiest address has to go. So slow clients cannot
keep a load balancer from its answer.
"""

import json
import re
import selectors
import socket
import time
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from http import HTTPStatus
from typing import Final

CLIENT_S: Final = 2.0
"""Time for a client's whole request."""
MAX_CLIENTS: Final = 256
"""Number of unfinished requests. A keeper's own select() needs descriptors below 1024."""
MAX_REQUEST_BYTES: Final = 16 << 10
_BACKLOG: Final = 4096


def respond(received: bytes, answer: Callable[[str], HTTPStatus], facts: object) -> bytes | None:
    """Return the response to the beginning of a request; None while its head is incomplete.

    `answer` gets the path and query. `facts` are the body, as JSON.
    """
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
        status = answer(line[2])
        if method != "OPTIONS":
            body = json.dumps(facts).encode()
    head = f"HTTP/1.0 {status:d} {status.phrase}\r\nContent-Type: application/json\r\nContent-Length: {len(body)}"
    return f"{head}\r\n\r\n".encode() + (body if method == "GET" else b"")


@dataclass
class _Client:
    address: str
    until_s: float
    received: bytes = b""


class CheckServer:
    """Listens until it is closed. Raises OSError if it cannot. `response` is like `respond`."""

    def __init__(self, host: str, port: int, response: Callable[[bytes], bytes | None]) -> None:
        self._response = response
        self._clients: dict[socket.socket, _Client] = {}
        family = socket.AF_INET6 if ":" in host else socket.AF_INET
        both = family == socket.AF_INET6 and socket.has_dualstack_ipv6()
        self._listener = socket.create_server((host, port), family=family, backlog=_BACKLOG, dualstack_ipv6=both)
        self._listener.setblocking(False)
        self._selector = selectors.DefaultSelector()
        self._selector.register(self._listener, selectors.EVENT_READ, self._listener)

    def serve(self, within_s: float | None = None) -> None:
        """Wait for something to do, and do it."""
        for key, _ in self._selector.select(min(CLIENT_S / 4, within_s or CLIENT_S) if self._clients else within_s):
            if key.data is self._listener:
                self._accept()
            elif key.data in self._clients:
                self._read(key.data)
        now_s = time.monotonic()
        for connection in [each for each, client in self._clients.items() if client.until_s < now_s]:
            self._hang_up(connection)

    def close(self) -> None:
        for connection in list(self._clients):
            self._hang_up(connection)
        self._selector.close()
        self._listener.close()

    def _accept(self) -> None:
        try:
            connection, (address, *_) = self._listener.accept()
        except OSError:
            return
        if len(self._clients) >= MAX_CLIENTS:
            [(busiest, _)] = Counter(each.address for each in self._clients.values()).most_common(1)
            self._hang_up(next(each for each, client in self._clients.items() if client.address == busiest))
        connection.setblocking(False)
        self._clients[connection] = _Client(address, time.monotonic() + CLIENT_S)
        self._selector.register(connection, selectors.EVENT_READ, connection)

    def _read(self, connection: socket.socket) -> None:
        client = self._clients[connection]
        with suppress(OSError):  # The client has hung up.
            more = connection.recv(MAX_REQUEST_BYTES)
            client.received += more or b"\n\n"  # A client may end its side in the place of the empty line.
            if (found := self._response(client.received)) is None:
                return
            connection.send(found)  # It is smaller than any buffer.
        self._hang_up(connection)

    def _hang_up(self, connection: socket.socket) -> None:
        del self._clients[connection]
        self._selector.unregister(connection)
        connection.close()
