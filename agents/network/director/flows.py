"""Deletes connections that the kernel still sends to a removed server (nftables with `nat`).

The kernel remembers the server of each connection (conntrack). Without this module, a client would continue to send to
a dead server: over TCP until its own timeout, and over UDP forever, because each packet renews the entry. After the
entry is deleted, the next packet goes to another server. That server refuses the unknown TCP connection, and the client
connects again.

This module uses netlink directly (linux/netfilter/nfnetlink_conntrack.h), because few machines have the program
`conntrack`.
"""

import socket
from collections.abc import Collection, Iterator
from typing import Final

from agents.network.director import netlink

_GET: Final = 1 << 8 | 1
_DELETE: Final = 1 << 8 | 2
_TUPLE_ORIGINAL, _TUPLE_REPLY = 1, 2
_IP, _PROTOCOL = 1, 2
_SOURCE, _DESTINATION = {4: 1, 6: 3}, {4: 2, 6: 4}
_SOURCE_PORT, _DESTINATION_PORT = 2, 3
_NESTED: Final = 0x8000

Endpoint = tuple[str, int]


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
