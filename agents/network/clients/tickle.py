"""Makes the clients of a lost node notice that their connections are gone.

A reset counts only with the right sequence number, which died with that node. But a client answers a segment with wrong
numbers by one with the right numbers. The kernel of this node has no such connection, and answers that with a valid
reset. A connection that still exists is not harmed.
"""

import socket
import struct
from collections.abc import Iterable
from contextlib import suppress
from ipaddress import ip_address
from typing import Final

from agents.network.clients.connections import Connection

_ACK: Final = 0x10
_HEADER: Final = struct.Struct("!HHIIBBHHH")
_WINDOW: Final = 1024


def build_segment(address: str, connection: Connection) -> bytes:
    """Return an empty acknowledgement with the numbers 0."""

    def header(checksum: int) -> bytes:
        return _HEADER.pack(connection.port, connection.client_port, 0, 0, 5 << 4, _ACK, _WINDOW, checksum, 0)

    # The pseudo-headers of IPv4 and IPv6 differ only in the order of their words and in zeros.
    ends = ip_address(address).packed + ip_address(connection.client).packed
    summed = ends + struct.pack("!HH", socket.IPPROTO_TCP, _HEADER.size) + header(0)
    return header(-int.from_bytes(summed) % 0xFFFF)  # 2**16 is 1 in the arithmetic of the checksum.


def send(address: str, connections: Iterable[Connection]) -> None:
    """Send a segment for each connection. Raise OSError if this machine lacks the address, or the process the right."""
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    with socket.socket(family, socket.SOCK_RAW | socket.SOCK_NONBLOCK, socket.IPPROTO_TCP) as raw:
        raw.bind((address, 0))
        # Segments for a client that has gone wait for its hardware address, and must leave room for the others.
        raw.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 1 << 22)
        for each in connections:
            with suppress(OSError):  # No route leads to this client, or a firewall refuses.
                raw.sendto(build_segment(address, each), (each.client, 0))
