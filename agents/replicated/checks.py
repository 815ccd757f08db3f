"""Answers the HTTP checks of load balancers, on the paths that Patroni's manual describes.

The keeper hands over a snapshot after each round, and threads answer from it. An old snapshot counts as a dead server.
"""

from __future__ import annotations

import json
import re
import socket
import socketserver
import threading
import time
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler
from typing import Any, Final, NamedTuple
from urllib.parse import parse_qs, urlsplit

CLIENT_S: Final = 2.0
"""Time for a client's request."""
MAX_CLIENTS: Final = 32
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


class Checks(socketserver.ThreadingTCPServer):
    """Listens until the process ends. Raises OSError if it cannot."""

    allow_reuse_address = daemon_threads = True
    request_queue_size = MAX_CLIENTS

    def __init__(self, host: str, port: int, valid_s: float) -> None:
        self.address_family = socket.AF_INET6 if ":" in host else socket.AF_INET
        self._valid_s = valid_s
        self._shown = Snapshot(), 0.0
        super().__init__((host, port), _Handler)
        threading.Thread(target=self.serve_forever, args=(None,), daemon=True).start()

    def show(self, seen: Snapshot) -> None:
        self._shown = seen, time.monotonic() + self._valid_s

    @property
    def seen(self) -> Snapshot:
        seen, until_s = self._shown
        return seen if time.monotonic() < until_s else Snapshot()

    def verify_request(self, request: Any, client_address: Any) -> bool:
        return threading.active_count() <= MAX_CLIENTS

    def handle_error(self, request: Any, client_address: Any) -> None:
        """Ignore a client that has hung up, as HAProxy does after the status line."""


class _Handler(BaseHTTPRequestHandler):
    timeout = CLIENT_S
    server: Checks

    def do_GET(self) -> None:
        seen = self.server.seen
        role = "primary" if seen.primary else "replica" if seen.replica else "none"
        body = json.dumps({"role": role, "timeline": seen.timeline, "lag_bytes": seen.lag_bytes}).encode()
        self.send_response_only(answer(self.path, seen))
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(0 if self.command == "OPTIONS" else len(body)))
        self.end_headers()
        if self.command == "GET":
            self.wfile.write(body)

    do_HEAD = do_OPTIONS = do_GET

    def log_message(self, format: str, *args: Any) -> None:
        """Keep checks out of the log."""
