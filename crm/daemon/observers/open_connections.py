"""Tells the other members the connections to this node's addresses, and resets those of an address that arrives here.

Theory of operation. A client that only waits learns nothing of its server's crash. So each node keeps the last list of
connections of each address, in memory. After it has started the address, it tickles them
(`agents.network.clients.tickle`).

A node looks at each tick while it has an address. It reads the kernel's tables only after a new connection, and sends
only a list that has changed. A new member gets all lists.
"""

import asyncio
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from ipaddress import ip_address
from typing import Any, Final

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.common.process.daemon_thread import in_loose_thread
from agents.types import Operation, OperationResult
from crm.daemon.base import clock
from crm.daemon.base.tasks import Tasks
from crm.daemon.node.assembly import Node
from crm.daemon.observers.served_addresses import ServedAddress
lazy from agents.network.clients import connections, tickle

PAUSES_MS: Final = (0, 600, 1400, 3000)
"""The time before each round of tickles. A client answers one in 500 ms, and a provider's route may come late."""
REST: Final = 100
"""A node rests for so many times as long as a reading took. So a busy address costs a hundredth of a core at most."""
PEER_LIMIT_S: Final = 5.0
_METHOD: Final = "connections"


type Lists = dict[str, frozenset[connections.Connection]]


class OpenConnections:
    """`on_result` is a listener of the executor. `on_taken` gets an address of which another node has told."""

    def __init__(
        self, node: Node, addresses_of: Callable[[str], Sequence[ServedAddress]], on_taken: Callable[[str], None]
    ) -> None:
        self.known: Lists = {}
        self._node = node
        self._addresses_of = addresses_of
        self._on_taken = on_taken
        self._tasks = Tasks(node.broken)
        self._own: set[str] = set()
        """The resources of the addresses that this node has."""
        self._watching: asyncio.Task[None] | None = None
        self._readings: list[tuple[object, Lists]] = [(None, {}), (None, {})]
        """The last reading of sockets and of containers, each after the news that it includes."""
        node.peers.handler(_METHOD, self._on_lists)

    def on_result(self, operation: Operation, result: OperationResult) -> None:
        name = operation.resource.partition(":")[0]
        if operation.action == "stop":
            self._own.discard(name)
        elif result.ok and operation.action in ("start", "monitor") and name not in self._own:
            for ip in self._set_by(name):
                if operation.action == "start" and self.known.get(ip):
                    self._tasks.start(self._reset(ip, self.known[ip]))
                self._own.add(name)
                if self._watching is None or self._watching.done():
                    self._watching = self._tasks.start(self._watch())

    async def close(self) -> None:
        await self._tasks.cancel()

    def _set_by(self, resource: str) -> list[str]:
        return [each.ip for each in self._addresses_of(resource) if each.resource == resource]

    async def _reset(self, ip: str, lost: frozenset[connections.Connection]) -> None:
        for pause_ms in PAUSES_MS:
            await asyncio.sleep(pause_ms / 1000)
            with suppress(OSError):  # The address has gone again, or is only the provider's.
                await in_loose_thread(partial(tickle.send, ip, lost))

    async def _watch(self) -> None:
        told: Lists = {}
        told_in: object = None
        while ips := frozenset(ip for name in self._own for ip in self._set_by(name)):
            rest_ms = await self._look(ips)
            if (view := self._node.controller.view) is not None:
                lists = {ip: self.known.get(ip, frozenset()) for ip in ips}
                news = {ip: [*each] for ip, each in lists.items() if told_in != view.view_id or told.get(ip) != each}
                told, told_in = lists, view.view_id
                others = view.group - {self._node.settings.node_id} if news else ()
                await self._node.peers.ask_all(others, _METHOD, news, PEER_LIMIT_S)
            if rest_ms > clock.PULSE_MS:
                await asyncio.sleep((rest_ms - clock.PULSE_MS) / 1000)
            await clock.until_tick()
        self._own.clear()

    async def _look(self, ips: frozenset[str]) -> int:
        """Bring the lists of this node's addresses up to date. Return the milliseconds of rest that this has earned."""
        try:
            counters = connections.count_news()
        except OSError:
            return 0
        rest_ms = 0
        for number, read in enumerate((connections.read_own, connections.read_forwarded)):
            if self._readings[number][0] != (news := (ips, counters[number])):
                lists, took_ms = await in_loose_thread(partial(_timed, read, ips))
                self._readings[number] = news, lists
                rest_ms += took_ms * REST
        self._keep({ip: frozenset().union(*(lists[ip] for _, lists in self._readings)) for ip in ips})
        return rest_ms

    def _keep(self, lists: Lists) -> None:
        configured = set(self._node.cib.inventory.addresses)
        self.known = {ip: each for ip, each in (self.known | lists).items() if ip in configured}

    async def _on_lists(self, params: dict[str, Any]) -> None:
        try:
            lists = {ip: frozenset(_parse(*each) for each in found) for ip, found in params.items()}
        except TypeError, ValueError:
            raise ApiError(errors.BAD_REQUEST, "expected addresses with their connections") from None
        self._keep(lists)
        for ip in lists:
            self._on_taken(ip)


def _timed(read: Callable[[frozenset[str]], connections.Listing], ips: frozenset[str]) -> tuple[Lists, int]:
    """Return a reading, and its processor time in milliseconds."""
    began_s = time.thread_time()
    lists = {ip: frozenset(each.connection for each in found) for ip, found in read(ips).items()}
    return lists, int((time.thread_time() - began_s) * 1000)


def _parse(port: int, client: str, client_port: int) -> connections.Connection:
    return connections.Connection(port & 0xFFFF, str(ip_address(client)), client_port & 0xFFFF)
