"""Answers the HTTP checks of load balancers, on the paths that Patroni's manual describes.

The keeper hands over a snapshot after each round, and one thread answers from it. An old snapshot counts as a dead
server.
"""

import re
import threading
from http import HTTPStatus
from typing import Final, NamedTuple
from urllib.parse import parse_qs, urlsplit

from agents.common.net.check_server import CheckServer, respond
from agents.keeper.clock import Clock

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
    role = "primary" if seen.primary else "replica" if seen.replica else "none"
    facts = {"role": role, "timeline": seen.timeline, "lag_bytes": seen.lag_bytes}
    return respond(received, lambda target: answer(target, seen), facts)


class HttpChecks:
    """Listens until the process ends. Raises OSError if it cannot."""

    def __init__(self, host: str, port: int, valid_s: float, clock: Clock) -> None:
        self._clock = clock
        self._valid_s = valid_s
        self._shown = Snapshot(), 0.0
        self._server = CheckServer(host, port, lambda received: response(received, self.seen))
        threading.Thread(target=self._serve, daemon=True).start()

    def show(self, seen: Snapshot) -> None:
        self._shown = seen, self._clock.steady_s() + self._valid_s

    @property
    def seen(self) -> Snapshot:
        seen, until_s = self._shown
        return seen if self._clock.steady_s() < until_s else Snapshot()

    def _serve(self) -> None:
        while True:
            self._server.serve()
