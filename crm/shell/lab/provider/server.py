"""Serves a dialect of the mock provider by HTTP, in threads of the caller's process.

The sender's address tells which node a request comes from. On loopback, where all have the same address, a URL that
begins with /from/NODE does.
"""

import contextlib
import re
import socket
import struct
import threading
from collections.abc import Callable, Mapping
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Final

from crm.shell.lab.provider.aws import Aws
from crm.shell.lab.provider.dialect import Answer, Dialect, NoAnswer, Request
from crm.shell.lab.provider.hetzner import Hetzner

DIALECTS: Final[Mapping[str, type[Hetzner] | type[Aws]]] = {"hetzner": Hetzner, "aws": Aws}
MAX_BODY: Final = 1 << 20
IDLE_LIMIT_S: Final = 120.0
_PREFIX: Final = re.compile(r"/from/([a-z0-9-]+)")


class MockServer(ThreadingHTTPServer):
    """Hold `lock` to read or change the project. `before` and `after` see each request, in its own thread."""

    request_queue_size = 128

    def __init__(self, dialect: Dialect, address: str, port: int = 0) -> None:
        super().__init__((address, port), _Handler)
        self.dialect = dialect
        self.lock = threading.RLock()
        self.before: Callable[[Request], object] = lambda _: None
        self.after: Callable[[Request, Answer | NoAnswer], object] = lambda *_: None
        self.closing = threading.Event()
        self._thread = threading.Thread(target=self._accept, name="mock provider", daemon=True)

    def server_bind(self) -> None:
        """Bind without the base class's question to DNS for the host's name."""
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        self.socket.bind(self.server_address)
        self.server_address = self.socket.getsockname()

    def url(self, node: str = "") -> str:
        address, port = self.socket.getsockname()
        return f"http://{address}:{port}{f'/from/{node}' if node else ''}{self.dialect.path}"

    def start(self) -> None:
        self._thread.start()

    def stop(self) -> None:
        self.closing.set()
        self.socket.shutdown(socket.SHUT_RDWR)  # This wakes the thread at once; `shutdown` would wait for its poll.
        self._thread.join()
        self.server_close()

    def _accept(self) -> None:
        while not self.closing.is_set():
            self.handle_request()


class _Handler(BaseHTTPRequestHandler):
    server: MockServer
    timeout = IDLE_LIMIT_S
    disable_nagle_algorithm = True

    def handle(self) -> None:
        with contextlib.suppress(OSError):  # The client has gone, as after a power-off.
            super().handle()

    def log_message(self, format: str, *args: object) -> None:
        """Log nothing."""

    def do_GET(self) -> None:
        server, length = self.server, self.headers.get("Content-Length", "0")
        if not re.fullmatch("[0-9]{1,9}", length) or int(length) > MAX_BODY:
            self.send_error(413, f"expected a Content-Length of at most {MAX_BODY}")
            return
        request = self._read(int(length))
        server.before(request)
        way_s = server.dialect.project.times.answer_s / 2
        server.closing.wait(way_s)
        with server.lock:
            answer = server.dialect.answer(request)
        server.after(request, answer)
        server.closing.wait(way_s)
        self._send(answer)

    do_POST = do_PUT = do_DELETE = do_GET

    def _read(self, length: int) -> Request:
        path, _, query = self.path.partition("?")
        sender, machines = self.client_address[0], self.server.dialect.project.machines
        caller, prefix = next((each.node for each in machines if sender in (each.public_ip, each.private_ip)), ""), ""
        if named := _PREFIX.match(path):
            prefix, caller = named[0], named[1]
        headers = {name.lower(): value for name, value in self.headers.items()}
        return Request(self.command, path.removeprefix(prefix), query, headers, self.rfile.read(length), caller, prefix)

    def _send(self, answer: Answer | NoAnswer) -> None:
        if answer is NoAnswer.SILENCE:
            self.connection.recv(1)  # This returns when the client gives up.
        if isinstance(answer, NoAnswer):
            self.connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("2i", 1, 0))
            return
        self.send_response(answer.status)
        described = {"Content-Type": answer.content_type, "Content-Length": str(len(answer.body))}
        for name, value in {**described, **answer.headers}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(answer.body)
