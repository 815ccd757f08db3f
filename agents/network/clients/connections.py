"""Reads the TCP connections of other machines to some addresses of this machine.

Theory of operation. The kernel lists its sockets (sock_diag(7)). The socket of a container is in another namespace.
Only the tracking of connections shows that one, and knows less about it.

The kernel's tables have no limit, so a daemon reads them in a thread.
"""

import socket
import struct
from collections.abc import Collection, Iterable, Iterator
from contextlib import suppress
from ipaddress import ip_address
from itertools import batched, islice
from pathlib import Path
from typing import Final, NamedTuple

from agents.common.net import garp
from agents.network import flows, netlink

MAX_CONNECTIONS: Final = 2000
"""So many connections of an address are kept."""
MAX_READ: Final = 20_000
"""A reading ends after so many connections."""
QUIET_MS: Final = 200
"""A new connection that pauses for so long has no request."""
NEW_SEGMENTS: Final = 20
"""A connection is new until it has received more segments with data. A log-in and a transaction need about ten."""
UNANSWERED_MS: Final = 30_000
"""Data that have had no answer for so long are taken to need none."""

_NETLINK_SOCK_DIAG, _BY_FAMILY, _REQUEST_DUMP = 4, 20, 0x301
_INFO: Final = 2
_MAPPED: Final = bytes(10) + b"\xff\xff"
_ESTABLISHED, _SYN_RECEIVED, _FIN_WAIT, _CLOSE_WAIT, _LAST_ACK = 1, 3, 4, 8, 9
_STATES: Final = sum(1 << each for each in (_ESTABLISHED, _SYN_RECEIVED, _FIN_WAIT, _CLOSE_WAIT, _LAST_ACK))
_SOCKET: Final = struct.Struct("=xB2x2s2s16s16s16xII8x")
"""Of `inet_diag_msg`: the state, both ports, both addresses, and both queues."""
_TIMES: Final = struct.Struct("=44xI4xI96xI")
"""Of `tcp_info`: the milliseconds since data were sent and received, and the segments with data that were received."""


class Connection(NamedTuple):
    port: int
    client: str
    client_port: int


class Open(NamedTuple):
    connection: Connection
    has_request: bool
    """A stop would now fail a request, as far as the kernel can tell."""


type Listing = dict[str, list[Open]]


def read_own(addresses: Collection[str]) -> Listing:
    """Return the connections that this machine's sockets have at some addresses."""
    return _collect(addresses, _sockets(addresses))


def read_forwarded(addresses: Collection[str]) -> Listing:
    """Return the connections to some addresses that go on to a container. This costs ten times as much."""
    versions = {ip_address(each).version for each in addresses}
    found = (each for version in versions for each in flows.translated(version))
    return _collect(
        addresses, ((each.to[0], Open(Connection(each.to[1], *each.client), each.is_active)) for each in found)
    )


def count_news() -> tuple[str, str]:
    """Return a text for each of the two readings that changes with a new connection. It costs much less than they."""
    lines = [each.split() for each in Path("/proc/net/snmp").read_text(encoding="ascii").splitlines()]
    tables = {names[0]: dict(zip(names, values, strict=True)) for names, values in batched(lines, 2, strict=True)}
    forwarded = tables["Ip:"]["ForwDatagrams"]
    with suppress(FileNotFoundError):  # The kernel has no IPv6.
        six = Path("/proc/net/snmp6").read_text(encoding="ascii")
        forwarded += six.partition("Ip6OutForwDatagrams")[2].partition("\n")[0]
    return tables["Tcp:"]["PassiveOpens"], forwarded


def _collect(addresses: Collection[str], found: Iterable[tuple[str, Open]]) -> Listing:
    """Sort connections by their addresses. What the kernel cannot list is left out."""
    listing: Listing = {each: [] for each in addresses}
    with suppress(OSError):
        for address, each in islice(found, MAX_READ):
            is_wanted = address in listing and each.connection.client != address
            if is_wanted and len(listing[address]) < MAX_CONNECTIONS:
                listing[address].append(each)
    return listing


def _sockets(addresses: Collection[str]) -> Iterator[tuple[str, Open]]:
    wanted = {ip_address(each).packed: each for each in addresses}
    # A socket of IPv6 also takes clients of IPv4.
    for family in {socket.AF_INET6, *(socket.AF_INET for each in wanted if len(each) == 4)}:
        body = struct.pack("=BBBxI48x", family, socket.IPPROTO_TCP, 1 << (_INFO - 1), _STATES)
        request = struct.pack("=IHHII", 16 + len(body), _BY_FAMILY, _REQUEST_DUMP, 1, 0) + body
        for message in garp.netlink_list(request, _BY_FAMILY, _NETLINK_SOCK_DIAG):
            state, port, client_port, *ends, unread, unsent = _SOCKET.unpack_from(message)
            own, client = (each[:4] if family == socket.AF_INET else each.removeprefix(_MAPPED) for each in ends)
            if own in wanted:
                connection = Connection(int.from_bytes(port), str(ip_address(client)), int.from_bytes(client_port))
                info = netlink.attributes(message[_SOCKET.size :]).get(_INFO, b"")
                yield wanted[own], Open(connection, state == _SYN_RECEIVED or _has_request(info, unread + unsent))


def _has_request(info: bytes, queued: int) -> bool:
    if len(info) < _TIMES.size:
        return False
    sent_ms, received_ms, segments = _TIMES.unpack_from(info)
    idle_ms = min(sent_ms, received_ms)
    is_unanswered = received_ms < sent_ms or queued > 0
    return (segments <= NEW_SEGMENTS and idle_ms < QUIET_MS) or (is_unanswered and idle_ms < UNANSWERED_MS)
