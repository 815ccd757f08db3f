"""Finds MTU black holes: paths that lose large packets without an error, while heartbeats arrive.

Theory of operation. A round sends two pings to a peer: one as large as the kernel believes the path to be, and a small
one. Only "the small one came back, and the large one did not" is evidence, and only several times in a row. So a peer
that is off, or that answers no pings, causes no finding. If a router reports a smaller MTU, the kernel learns it, and
the next round is smaller: such a path works. The peer's kernel answers, so its load and its version do not matter.

`Verdict` has no I/O. `MtuProbe` does it, and never waits: it reads the replies of a round at a later call.
"""

import ipaddress
import socket
from collections.abc import Mapping
from dataclasses import dataclass

from agents.common.net.echo import Echo
from messaging.links.udp import IP_MTU_DISCOVER, IPV6_MTU

REST_US = 30_000_000
ANSWER_US = 2_000_000
ROUNDS = 5
"""So many rounds in a row have to agree. They follow each other without a rest."""
LARGEST_BYTES = 9216
"""The largest jumbo frames of common switches."""
_IP_MTU, _IPV6_MTU_DISCOVER, _PMTUDISC_DO = 14, 23, 2
_LARGE, _SMALL = 1, 2

Path = tuple[int, int]
"""The number of a link, and the id of a peer."""


@dataclass(slots=True)
class Verdict:
    """What the rounds have shown about one path."""

    _size: int = 0
    _losses: int = 0

    def on_round(self, size: int, *, large: bool, small: bool) -> None:
        """Note which pings have come back. A round without any answer ends a doubt, and leaves a finding as it is."""
        if large or (not small and self._losses < ROUNDS):
            self._losses = 0
        elif small:
            self._size, self._losses = size, self._losses + 1 if size == self._size else 1

    @property
    def lost_bytes(self) -> int | None:
        """The size of the packets that are lost; None if none are known to be."""
        return self._size if self._losses >= ROUNDS else None

    @property
    def is_in_doubt(self) -> bool:
        return 0 < self._losses < ROUNDS


@dataclass(slots=True)
class _Round:
    echo: Echo
    size: int
    end_us: int


class MtuProbe:
    """Probes the paths of one node."""

    def __init__(self) -> None:
        self._verdicts: dict[Path, Verdict] = {}
        self._due_us: dict[Path, int] = {}
        self._rounds: dict[Path, _Round] = {}
        self._count = 0

    def lost_bytes(self, path: Path) -> int | None:
        return self._verdicts[path].lost_bytes if path in self._verdicts else None

    @property
    def has_findings(self) -> bool:
        return any(each.lost_bytes for each in self._verdicts.values())

    @property
    def due_us(self) -> int:
        """The time at which the next round ends or begins."""
        return min((*self._due_us.values(), *(each.end_us for each in self._rounds.values())), default=0)

    def step(self, ends: Mapping[Path, tuple[str, str]], now_us: int) -> None:
        """End the rounds that are over, and begin those that are due. `ends`: both addresses of each working path."""
        for path in [path for path, each in self._rounds.items() if each.end_us <= now_us]:
            ended, verdict = self._rounds.pop(path), self._verdicts.setdefault(path, Verdict())
            with ended.echo.socket:
                answered = {sequence for sequence, _ in ended.echo.replies()}
            verdict.on_round(ended.size, large=_LARGE in answered, small=_SMALL in answered)
            if verdict.is_in_doubt:
                self._due_us[path] = now_us
        for path, (own, peer) in ends.items():
            if now_us >= self._due_us.get(path, 0):
                self._due_us[path] = now_us + REST_US
                self._begin(path, own, peer, now_us)

    def _begin(self, path: Path, own: str, peer: str, now_us: int) -> None:
        address = ipaddress.ip_address(peer)
        if address.is_loopback:
            return
        v6, self._count = address.version == 6, self._count % 0xFFFF + 1
        level = socket.IPPROTO_IPV6 if v6 else socket.IPPROTO_IP
        try:
            echo = Echo(socket.AF_INET6 if v6 else socket.AF_INET, self._count)
        except OSError:  # Without the right to ping, nothing is known.
            return
        try:
            echo.socket.setsockopt(level, _IPV6_MTU_DISCOVER if v6 else IP_MTU_DISCOVER, _PMTUDISC_DO)
            echo.socket.bind((own, 0))
            echo.socket.connect((peer, 0))
            size = min(echo.socket.getsockopt(level, IPV6_MTU if v6 else _IP_MTU), LARGEST_BYTES)
            # The large one goes first, so that a limit on the rate of pings drops the small one.
            echo.request(peer, _LARGE, size)
            echo.request(peer, _SMALL)
        except OSError:  # The heartbeats show a link that is down.
            echo.socket.close()
        else:
            self._rounds[path] = _Round(echo, size, now_us + ANSWER_US)

    def close(self) -> None:
        """End all rounds, and forget their results."""
        for each in self._rounds.values():
            each.echo.socket.close()
        self._rounds, self._verdicts, self._due_us = {}, {}, {}
