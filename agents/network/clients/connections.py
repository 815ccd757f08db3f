"""Reads the TCP connections of other machines to one address of this machine.

Theory of operation. The kernel lists its sockets, and filters them by the address itself (sock_diag(7)). The socket of
a container is in another namespace. Only the tracking of connections shows that one, and knows less about it.

The kernel's tables have no limit, so a daemon calls `read` in a thread.
"""

import socket
import struct
from collections.abc import Iterator
from contextlib import suppress
from ipaddress import IPv6Address, ip_address
from itertools import chain, islice
from pathlib import Path
from typing import Final, NamedTuple

from agents.common.net import garp
from agents.network import flows, netlink

MAX_CONNECTIONS: Final = 2000
"""So many connections of an address are read."""
QUIET_MS: Final = 200
"""A new connection that pauses for so long has no request."""
NEW_SEGMENTS: Final = 20
"""A connection is new until it has received more segments with data. A log-in and a transaction need about ten."""
UNANSWERED_MS: Final = 30_000
"""Data that have had no answer for so long are taken to need none."""

_NETLINK_SOCK_DIAG, _BY_FAMILY, _REQUEST_DUMP = 4, 20, 0x301
_FILTER, _BY_SOURCE, _INFO = 1, 7, 2
_ESTABLISHED, _SYN_RECEIVED, _FIN_WAIT, _CLOSE_WAIT, _LAST_ACK = 1, 3, 4, 8, 9
_STATES: Final = sum(1 << each for each in (_ESTABLISHED, _SYN_RECEIVED, _FIN_WAIT, _CLOSE_WAIT, _LAST_ACK))
_SOCKET: Final = struct.Struct("=BB2x2s2s16x16s16xII8x")
"""Of `inet_diag_msg`: family, state, both ports, the client's address, and both queues."""
_TIMES: Final = struct.Struct("=44xI4xI96xI")
"""Of `tcp_info`: the milliseconds since data were sent and received, and the segments with data that were received."""
_COUNTERS: Final = {"Tcp:": "PassiveOpens", "Ip:": "ForwDatagrams"}


class Connection(NamedTuple):
    port: int
    client: str
    client_port: int


class Open(NamedTuple):
    connection: Connection
    has_request: bool
    """A stop would now fail a request, as far as the kernel can tell."""


def read(address: str) -> list[Open]:
    """Return the connections to an address. What the kernel cannot list is left out."""
    found: list[Open] = []
    with suppress(OSError):
        others = (each for each in chain(_sockets(address), _forwarded(address)) if each.connection.client != address)
        found.extend(islice(others, MAX_CONNECTIONS))
    return found


def count_news() -> tuple[str, ...]:
    """Return counters of which one changes with each new connection. They cost much less than `read`."""
    lines = [each.split() for each in Path("/proc/net/snmp").read_text(encoding="ascii").splitlines()]
    pairs = zip(lines[::2], lines[1::2], strict=True)
    found = [values[names.index(_COUNTERS[names[0]])] for names, values in pairs if names[0] in _COUNTERS]
    with suppress(FileNotFoundError):  # The kernel has no IPv6.
        six = Path("/proc/net/snmp6").read_text(encoding="ascii")
        found += six.partition("Ip6OutForwDatagrams")[2].split(maxsplit=1)[:1]
    return tuple(found)


def _sockets(address: str) -> Iterator[Open]:
    own = ip_address(address)
    family = socket.AF_INET if own.version == 4 else socket.AF_INET6
    condition = struct.pack("=BBxxi", family, own.max_prefixlen, -1) + own.packed
    # A socket passes if the filter jumps to its very end, and fails if it jumps beyond.
    program = struct.pack("=BBH", _BY_SOURCE, len(condition) + 4, len(condition) + 8) + condition
    for asked in {family, socket.AF_INET6}:  # A socket of IPv6 also takes clients of IPv4.
        body = struct.pack("=BBBxI48x", asked, socket.IPPROTO_TCP, 1 << (_INFO - 1), _STATES)
        body += netlink.attribute(_FILTER, program)
        request = struct.pack("=IHHII", 16 + len(body), _BY_FAMILY, _REQUEST_DUMP, 1, 0) + body
        yield from map(_parse_socket, garp.netlink_list(request, _BY_FAMILY, _NETLINK_SOCK_DIAG))


def _parse_socket(message: bytes) -> Open:
    family, state, port, client_port, packed, unread, unsent = _SOCKET.unpack_from(message)
    client = (
        ip_address(packed[:4]) if family == socket.AF_INET else IPv6Address(packed).ipv4_mapped or ip_address(packed)
    )
    connection = Connection(int.from_bytes(port), str(client), int.from_bytes(client_port))
    info = netlink.attributes(message[_SOCKET.size :]).get(_INFO, b"")
    if state == _SYN_RECEIVED or len(info) < _TIMES.size:
        return Open(connection, has_request=True)
    sent_ms, received_ms, segments = _TIMES.unpack_from(info)
    is_unanswered = received_ms < sent_ms or bool(unread or unsent)
    is_starting = segments <= NEW_SEGMENTS and min(sent_ms, received_ms) < QUIET_MS
    return Open(connection, is_starting or (is_unanswered and min(sent_ms, received_ms) < UNANSWERED_MS))


def _forwarded(address: str) -> Iterator[Open]:
    for each in flows.translated(address):
        yield Open(Connection(each.port, *each.client), each.is_active)
