"""Reads the kernel's routes for `crm.health.node_health.routes`.

Theory of operation. The kernel announces each change of a link, an address or a route (rtnetlink(7)). A reading stays
valid until there is such news, and for `VALID_S` at most. The news wake nobody, so a router's changes cost nothing.
"""

import select
import socket
import struct
import time
from collections.abc import Callable, Collection
from contextlib import suppress
from functools import lru_cache
from typing import Final

from agents.common.net.garp import netlink_attributes
from crm.health.node_health.routes import Routing
from messaging.links import witnesses
from messaging.links.interface_probe import is_running
from messaging.links.witness_probe import MAX_TABLE_BYTES, kernel_text
from messaging.links.witnesses import Route

_LINK: Final = struct.Struct("=IHHII4xi8x")
"""`struct nlmsghdr`, and `struct ifinfomsg` with its index (rtnetlink(7))."""
_NEW_LINK, _GET_LINK, _REQUEST = 16, 18, 1
_CARRIER_CHANGES: Final = 35
_READ_BYTES: Final = 65536
_NEWS: Final = 0x1 | 0x10 | 0x40 | 0x100 | 0x400 | 0x80000000
"""The groups for links, for the addresses and routes of both versions, and for next hops."""
VALID_S: Final = 60

Question = tuple[frozenset[str], frozenset[str]]
"""The arguments of `read`."""


class RouteReader:
    """Keeps the last reading. `recall` never waits, and must not be called while a thread is in `read`."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._news: socket.socket | None = None
        self._last: tuple[Question, float, dict[str, Routing]] | None = None

    def recall(self, question: Question) -> dict[str, Routing] | None:
        """Return the last answer; None if it may be outdated."""
        if self._last is None or self._news is None or _has_news(self._news):
            return None
        asked, until_s, answer = self._last
        return answer if asked == question and self._clock() < until_s else None

    def read(self, question: Question) -> dict[str, Routing]:
        self.close()
        with suppress(OSError):  # Then the tables are read each time.
            news = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_NONBLOCK, socket.NETLINK_ROUTE)
            news.bind((0, _NEWS))
            self._news = news
        answer = read(*question)
        self._last = question, self._clock() + VALID_S, answer
        return answer

    def close(self) -> None:
        if self._news is not None:
            self._news.close()
        self._news = self._last = None


def _has_news(kernel: socket.socket) -> bool:
    """Return whether a socket has a message or has lost one. It is left unread, so the answer stays the same."""
    waiting = select.poll()
    waiting.register(kernel, select.POLLIN)
    return bool(waiting.poll(0))


def read(interfaces: Collection[str], own_addresses: Collection[str]) -> dict[str, Routing]:
    """Return the routing of each interface. Raise ValueError if a table has an unknown form.

    A route through one of the cluster's `own_addresses` leads to no clients, and may come and go with a service.
    """
    routes = _parse(kernel_text("/proc/net/route"), kernel_text("/proc/net/ipv6_route"))
    if routes is None:
        return {}
    found = {}
    for name in interfaces:
        own = [each for each in routes if each.interface == name]
        local = (each.network for each in own if each.gateway is None)
        has_address = any(not (each.is_link_local or each.is_multicast) for each in local)
        found[name] = Routing(
            frozenset(each.network for each in own if each.gateway and str(each.gateway) not in own_addresses),
            frozenset(each.network for each in routes if each.interface != name),
            _count_carrier_changes(name),
            has_address and is_running(name),
        )
    return found


@lru_cache(maxsize=1)
def _parse(four: str, six: str) -> tuple[Route, ...] | None:
    """Return None if only a part of a table was read, because a route beyond it would look lost."""
    if max(len(four), len(six)) >= MAX_TABLE_BYTES:
        return None
    return (*witnesses.read_routes(four, every=True), *witnesses.read_routes_v6(six, every=True))


def _count_carrier_changes(interface: str) -> int:
    """Return 0 if that is not known. /sys has the number too, but may show another network namespace."""
    with suppress(OSError, KeyError, struct.error), socket.socket(socket.AF_NETLINK, socket.SOCK_RAW) as kernel:
        kernel.send(_LINK.pack(_LINK.size, _GET_LINK, _REQUEST, 0, 0, socket.if_nametoindex(interface)))
        answer = kernel.recv(_READ_BYTES, socket.MSG_DONTWAIT)
        if _LINK.unpack_from(answer)[1] == _NEW_LINK:
            return int(struct.unpack("=I", netlink_attributes(answer[_LINK.size :])[_CARRIER_CHANGES])[0])
    return 0
