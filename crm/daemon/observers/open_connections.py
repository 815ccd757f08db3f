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
from crm.policy.served_addresses import ServedAddress
lazy from agents.network.clients import connections, tickle

PAUSES_MS: Final = (0, 600, 1400, 3000)
"""The time before each round of tickles. A client answers one in 500 ms, and a provider's route may come late."""
REST: Final = 100
"""A node rests for so many times as long as a reading took. So a busy address costs a hundredth of a core at most."""
PEER_LIMIT_S: Final = 5.0
_METHOD: Final = "connections"


class OpenConnections:
    """`on_result` is a listener of the executor. `on_taken` gets an address of which another node has told."""

    def __init__(
        self, node: Node, addresses_of: Callable[[str], Sequence[ServedAddress]], on_taken: Callable[[str], None]
    ) -> None:
        self.known: dict[str, frozenset[connections.Connection]] = {}
        self._node = node
        self._addresses_of = addresses_of
        self._on_taken = on_taken
        self._tasks = Tasks(node.broken)
        self._watched: dict[str, asyncio.Task[None]] = {}
        node.peers.handler(_METHOD, self._on_list)

    def on_result(self, operation: Operation, result: OperationResult) -> None:
        name = operation.resource.partition(":")[0]
        if operation.action == "stop" and name in self._watched:
            self._watched.pop(name).cancel()
        elif result.ok and operation.action in ("start", "monitor") and name not in self._watched:
            for each in self._addresses_of(name):
                if each.resource == name:
                    if operation.action == "start" and self.known.get(each.ip):
                        self._tasks.start(self._reset(each.ip, self.known[each.ip]))
                    self._watched[name] = self._tasks.start(self._watch(each))

    async def close(self) -> None:
        await self._tasks.cancel()

    async def _reset(self, ip: str, lost: frozenset[connections.Connection]) -> None:
        for pause_ms in PAUSES_MS:
            await asyncio.sleep(pause_ms / 1000)
            with suppress(OSError):  # The address has gone again, or is only the provider's.
                await in_loose_thread(partial(tickle.send, ip, lost))

    async def _watch(self, served: ServedAddress) -> None:
        ip = served.ip
        news: object = None
        told: object = None
        while any(each.ip == ip for each in self._addresses_of(served.resource)):
            rest_ms = 0
            with suppress(OSError):
                if news != (counted := connections.count_news()):
                    news = counted
                    self.known[ip], rest_ms = await in_loose_thread(partial(_read, ip))
            view = self._node.controller.view
            if view is not None and told != (latest := (view.view_id, self.known.get(ip, frozenset()))):
                told = latest
                others = view.group - {self._node.settings.node_id}
                await self._node.peers.ask_all(others, _METHOD, {"ip": ip, "open": [*latest[1]]}, PEER_LIMIT_S)
            if rest_ms > clock.PULSE_MS:
                await asyncio.sleep((rest_ms - clock.PULSE_MS) / 1000)
            await clock.until_tick()
        del self._watched[served.resource]
        self.known.pop(ip, None)

    async def _on_list(self, params: dict[str, Any]) -> None:
        try:
            ip = str(ip_address(params["ip"]))
            found = frozenset(_parse(*each) for each in params["open"][: connections.MAX_CONNECTIONS])
        except KeyError, TypeError, ValueError:
            raise ApiError(errors.BAD_REQUEST, "expected an address and its connections") from None
        if ip in self._node.cib.inventory.addresses:
            self.known[ip] = found
            self._on_taken(ip)


def _read(ip: str) -> tuple[frozenset[connections.Connection], int]:
    """Return the connections of an address, and the milliseconds of rest that their reading has earned."""
    began_s = time.thread_time()
    found = frozenset(each.connection for each in connections.read(ip))
    return found, int((time.thread_time() - began_s) * 1000 * REST)


def _parse(port: int, client: str, client_port: int) -> connections.Connection:
    return connections.Connection(port & 0xFFFF, str(ip_address(client)), client_port & 0xFFFF)
