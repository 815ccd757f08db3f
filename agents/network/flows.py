"""Reads and deletes the connections that the kernel sends on to a container or to another server.

The kernel remembers the server of each connection (conntrack). Without `forget`, a client would continue to send to
a dead server: over TCP until its own timeout, and over UDP forever, because each packet renews the entry. After the
entry is deleted, the next packet goes to another server. That server refuses the unknown TCP connection, and the client
connects again.

This module uses netlink directly (linux/netfilter/nfnetlink_conntrack.h), because few machines have the program
`conntrack`.
"""

import socket
import struct
from collections.abc import Collection, Iterator
from pathlib import Path
from typing import Final, NamedTuple

from agents.network import netlink

_GET: Final = 1 << 8 | 1
_DELETE: Final = 1 << 8 | 2
_TUPLE_ORIGINAL, _TUPLE_REPLY = 1, 2
_IP, _PROTOCOL = 1, 2
_SOURCE, _DESTINATION = {4: 1, 6: 3}, {4: 2, 6: 4}
_SOURCE_PORT, _DESTINATION_PORT = 2, 3
_NESTED: Final = 0x8000
_STATUS, _PROTOCOL_INFO, _TIMEOUT, _STATUS_MASK = 3, 4, 7, 26
_NEW_DESTINATION: Final = struct.pack("!I", 1 << 5)
_TCP, _TCP_STATE, _ESTABLISHED = 1, 1, b"\3"
_LIFETIME: Final = Path("/proc/sys/net/netfilter/nf_conntrack_tcp_timeout_established")
_UNACKNOWLEDGED_S: Final = 300
"""The lifetime of a connection while data are on their way."""
ACTIVE_S: Final = 3
"""A connection that has carried a packet within this time counts as active."""

Endpoint = tuple[str, int]


class Translated(NamedTuple):
    """An established TCP connection. `to` is what the client has asked for."""

    to: Endpoint
    client: Endpoint
    is_active: bool


def translated(version: int) -> Iterator[Translated]:
    """Yield the connections of IPv4 or IPv6 that get another destination. Raise OSError if the kernel tracks none."""
    # Without the module, this file is missing. A question by netlink would load the module.
    lifetimes_s = int(_LIFETIME.read_text(encoding="ascii")), _UNACKNOWLEDGED_S
    family = socket.AF_INET6 if version == 6 else socket.AF_INET
    # Older kernels ignore this filter.
    wanted = netlink.attribute(_STATUS, _NEW_DESTINATION) + netlink.attribute(_STATUS_MASK, _NEW_DESTINATION)
    with netlink.connect() as kernel:
        for found in netlink.dump(kernel, _GET, family, wanted):
            tcp = netlink.attributes(found.get(_PROTOCOL_INFO, b"")).get(_TCP, b"")
            is_translated = int.from_bytes(found.get(_STATUS, b"")) & int.from_bytes(_NEW_DESTINATION)
            if not is_translated or netlink.attributes(tcp).get(_TCP_STATE) != _ESTABLISHED:
                continue
            to = _endpoint(found[_TUPLE_ORIGINAL], _DESTINATION[version], _DESTINATION_PORT, family)
            client = _endpoint(found[_TUPLE_ORIGINAL], _SOURCE[version], _SOURCE_PORT, family)
            left_s = int.from_bytes(found.get(_TIMEOUT, b""))
            if to and client:
                yield Translated(to, client, any(0 <= each - left_s <= ACTIVE_S for each in lifetimes_s))


def forget(virtual: Endpoint, servers: Collection[Endpoint]) -> int:
    """Delete the connections to `virtual` that go to one of these servers.

    Return their number. Raise OSError if the kernel refuses.
    """
    version = 6 if ":" in virtual[0] else 4
    family = socket.AF_INET6 if version == 6 else socket.AF_INET
    with netlink.connect() as kernel:
        gone = [
            original for original, to, by in _connections(kernel, version, family) if to == virtual and by in servers
        ]
        for original in gone:
            netlink.send(kernel, _DELETE, family, netlink.attribute(_TUPLE_ORIGINAL | _NESTED, original))
    return len(gone)


def _connections(kernel: socket.socket, version: int, family: int) -> Iterator[tuple[bytes, Endpoint, Endpoint]]:
    """Yield three values for each connection of the kernel.

    They are its original tuple, the destination of the client's packets, and the server that answers.
    """
    for found in netlink.dump(kernel, _GET, family):
        original, reply = found.get(_TUPLE_ORIGINAL, b""), found.get(_TUPLE_REPLY, b"")
        to = _endpoint(original, _DESTINATION[version], _DESTINATION_PORT, family)
        by = _endpoint(reply, _SOURCE[version], _SOURCE_PORT, family)
        if to and by:
            yield original, to, by


def _endpoint(data: bytes, address: int, port: int, family: int) -> Endpoint | None:
    both = netlink.attributes(data)
    ip, protocol = netlink.attributes(both.get(_IP, b"")), netlink.attributes(both.get(_PROTOCOL, b""))
    if address not in ip or port not in protocol:
        return None  # The connection has another IP version, or no ports.
    return socket.inet_ntop(family, ip[address]), int.from_bytes(protocol[port])
