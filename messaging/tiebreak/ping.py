"""The ping tie-breaker: a half of the cluster may win if it reaches at least one target, or one group of targets.

This tie-breaker alone cannot exclude two winners. If only the connection between the halves is cut, both reach the
target. Fencing then decides which half survives. So do not use this tie-breaker without fencing.

A target is a host (ICMP echo) or `host:port` (TCP connect; a refusal is an answer too). Choose a machine that is up
whenever the cluster is, and that a half without network cannot reach. Usually this is the router towards the clients.

A group of targets counts as one target. It answers if one of them does, or (`need = "all"`) if all do in one round.

A round sends one request to every target. It ends when the answers are enough, or after `timeout_ms`. An urgent round
repeats the requests within its time, so that a single lost packet does not change the result. While the targets
answer, the rounds begin at ticks (`agents.common.ticks`). They run on plain timers, which cost less than a task.
"""

import asyncio
import contextlib
import socket
from collections.abc import Callable
from typing import Any, NamedTuple

from agents.common.net.echo import Echo
from agents.common.process.clock import now_ms, shared_ticks
from messaging.config import Endpoint, MessagingConfig, TieBreakerConfig
from messaging.errors import SetupError
from messaging.links.udp import make_room_for_absent_hosts, resolve
from messaging.tiebreak import Evidence, Tell

URGENT_REPEATS = 3


def split_target(target: str) -> tuple[str, int | None]:
    """Return host and port of a target. The port is None for ICMP.

    `[v6]:port` and IPv6 addresses without brackets are valid.
    """
    if target.startswith("["):
        host, _, rest = target[1:].partition("]")
        return host, int(rest[1:]) if rest.startswith(":") else None
    if target.count(":") == 1:
        host, _, port = target.partition(":")
        return host, int(port)
    return target, None


class _Icmp:
    """One socket for all ICMP targets of an address family."""

    def __init__(self, family: socket.AddressFamily, on_reply: Callable[[int, str], None]) -> None:
        self._echo = Echo(family)
        make_room_for_absent_hosts(self._echo.socket)
        self._on_reply = on_reply
        self._loop = asyncio.get_running_loop()
        self._loop.add_reader(self._echo.socket.fileno(), self._readable)

    def request(self, address: str, sequence: int) -> None:
        with contextlib.suppress(OSError):  # a missing route counts as no answer
            self._echo.request(address, sequence)

    def _readable(self) -> None:
        for sequence, source in self._echo.replies():
            self._on_reply(sequence, source)

    def close(self) -> None:
        self._loop.remove_reader(self._echo.socket.fileno())
        self._echo.socket.close()


class _Round(NamedTuple):
    is_urgent: bool
    connects: list[asyncio.Task[None]]


class PingTieBreaker:
    """The ping tie-breaker. A half of the cluster has evidence while at least one target, or one group of targets,
    answers.
    """

    def __init__(self, config: TieBreakerConfig) -> None:
        self._config = config
        self._evidence = Evidence(config.tko)
        self._on_change: Tell | None = None
        self._icmp: dict[socket.AddressFamily, _Icmp] = {}
        self._icmp_targets: list[tuple[socket.AddressFamily, str, str]] = []
        self._tcp_targets: list[tuple[socket.AddressFamily, tuple[str, int], str]] = []
        self._answered: dict[str, bool] = {}
        self._shown: dict[str, bool] | None = None
        """The answers of the last round, while the next one is under way."""
        self._sequence = 0
        self._first_of_round = 0
        self._is_asked = False
        """The next round is urgent, and begins as soon as the present one has ended."""
        self._round: _Round | None = None
        self._timer: asyncio.Handle | None = None

    def start(self, on_change: Tell) -> None:
        """Begin to check the targets. Raise SetupError if ICMP is not permitted here or a target does not resolve."""
        self._on_change = on_change
        for target in self._all_targets():
            host, port = split_target(target)
            family, address = resolve(Endpoint(host, port or 0))
            self._answered[target] = False
            if port is not None:
                self._tcp_targets.append((family, address, target))
                continue
            if family not in self._icmp:
                try:
                    self._icmp[family] = _Icmp(family, self._on_reply)
                except PermissionError:
                    raise SetupError(
                        f"tie-breaker target {target}: ICMP is not permitted here (neither a raw socket nor "
                        "net.ipv4.ping_group_range); run as root or give host:port"
                    ) from None
            self._icmp_targets.append((family, address[0], target))
        self._timer = asyncio.get_running_loop().call_soon(self._begin_round)

    async def settle(self, on_change: Tell) -> None:
        """Do nothing: each node pings by itself."""

    async def hand_over(self) -> None:
        """Do nothing, since a ping target grants nothing that could be handed over."""

    def relist(self, config: MessagingConfig) -> None:
        """Use other times from now on. This tie-breaker uses neither nodes nor votes."""
        self._config = config.quorum.tie_breaker

    def ask(self) -> None:
        """Check now. Only results from now on count."""
        self._is_asked = True
        if self._round is None and self._timer is not None:
            self._timer.cancel()
            self._timer = asyncio.get_running_loop().call_soon(self._begin_round)

    def status(self) -> dict[str, Any]:
        return {"targets": dict(self._shown or self._answered), "holds": self._evidence.holds}

    def trouble(self) -> str:
        """Return which targets do not answer; empty while one does, and before the first round has ended."""
        if self._evidence.holds or not self._evidence.judged:
            return ""
        return f"no answer from {', '.join(self._answered)}"

    def close(self) -> None:
        self._stop()
        for icmp in self._icmp.values():
            icmp.close()

    def _stop(self) -> None:
        """Cancel the timer, and give up the present round."""
        if self._timer is not None:
            self._timer.cancel()
        for connect in self._round.connects if self._round else ():
            connect.cancel()
        self._round = self._timer = self._shown = None

    def _begin_round(self) -> None:
        connects = [asyncio.create_task(self._connect(*target)) for target in self._tcp_targets]
        self._round, self._is_asked = _Round(self._is_asked, connects), False
        self._first_of_round = self._sequence + 1
        self._shown, self._answered = self._answered, dict.fromkeys(self._answered, False)
        repeats = URGENT_REPEATS if self._round.is_urgent else 1
        self._request(self._round, repeats, self._config.timeout_ms / 1000 / repeats)

    def _request(self, present: _Round, repeats: int, part_s: float) -> None:
        if not repeats:
            self._end_round(present, answered=False)
            return
        for family, address, _ in self._icmp_targets:
            self._sequence = self._sequence % 0xFFFF + 1
            self._icmp[family].request(address, self._sequence)
        self._timer = asyncio.get_running_loop().call_later(part_s, self._request, present, repeats - 1, part_s)

    def _end_round(self, ended: _Round, *, answered: bool) -> None:
        self._stop()
        now, interval_ms = now_ms(), self._config.interval_ms
        # Rounds without an answer keep their full distance, because `tko` of them end the evidence.
        pause_ms = shared_ticks().after(now, interval_ms) - now if answered else interval_ms
        self._timer = asyncio.get_running_loop().call_later(0 if self._is_asked else pause_ms / 1000, self._begin_round)
        if (self._evidence.round(answered, ended.is_urgent) or ended.is_urgent) and self._on_change is not None:
            self._on_change(self._evidence.holds)

    def _on_reply(self, sequence: int, source: str) -> None:
        if sequence < self._first_of_round and self._first_of_round - sequence < 0x8000:
            return  # an answer to an earlier round says nothing about now
        for _, address, target in self._icmp_targets:
            if address == source:
                self._note(target)

    def _note(self, target: str) -> None:
        """Note that a target has answered in this round."""
        self._answered[target] = True
        if self._round is not None and self._is_evidence():
            self._end_round(self._round, answered=True)

    def _is_evidence(self) -> bool:
        if any(self._answered[target] for target in self._config.targets):
            return True
        return any(
            (all if group.every else any)(self._answered[target] for target in group.targets)
            for group in self._config.groups
        )

    def _all_targets(self) -> list[str]:
        """Return each target once, even if several groups name it."""
        grouped = (target for group in self._config.groups for target in group.targets)
        return list(dict.fromkeys((*self._config.targets, *grouped)))

    async def _connect(self, family: socket.AddressFamily, address: tuple[str, int], target: str) -> None:
        made = socket.socket(family, socket.SOCK_STREAM)
        made.setblocking(False)
        try:
            await asyncio.get_running_loop().sock_connect(made, address)
        except ConnectionRefusedError:
            pass  # a refusal shows that the host is reachable
        except OSError:
            return
        finally:
            made.close()
        self._note(target)
