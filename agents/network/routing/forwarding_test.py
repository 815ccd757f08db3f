"""Tries whether a router forwards packets to an address that this node announces.

Theory of operation. Neither BGP nor OSPF tells that a router has filtered a route. So the node sends a ping for the
address to the router's hardware address. A router with the route sends it back here, or to another node that serves the
address, and that one answers. The kernel would deliver such a ping locally, so it goes through a packet socket.
With a multihop session it goes to the first hop, through which the clients' packets have to come as well.
"""

import ctypes
import os
import socket
import struct
from typing import Final

from agents.common.formats.routing_attributes import Address, Neighbour
from agents.network.routing import interfaces

HOPS: Final = 4
"""Enough to reach another rack. A router without the route does not send the ping far along its default route."""
WAIT_S: Final = 1.0
_ETHER_TYPE: Final = {4: 0x0800, 6: 0x86DD}
_TOKEN_AT: Final = {4: 28, 6: 48}
_SO_ATTACH_FILTER: Final = 26


def forwards(neighbour: Neighbour, address: Address) -> bool:
    """Return whether one ping, or its answer, came back."""
    token, kind = os.urandom(4), _ETHER_TYPE[address.version]
    try:
        known = interfaces.ip("neighbour", "show", "to", neighbour.gateway or neighbour.router)
        hardware = next((each["lladdr"] for each in known if "lladdr" in each and each["dev"] == neighbour.nic), "")
        if not hardware:
            _resolve(neighbour.router)
        # A tunnel has no hardware addresses, and ignores this one.
        target = (neighbour.nic, kind, 0, 0, bytes.fromhex(hardware.replace(":", "")) or bytes(6))
        with socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(kind)) as link:
            _receive_only(link, _TOKEN_AT[address.version], token)
            link.settimeout(WAIT_S)
            link.sendto(ping(neighbour.own, address, token), target)
            while not link.recv(128).startswith(token, _TOKEN_AT[address.version]):
                pass  # This packet came before the filter.
    except OSError, ValueError:
        return False
    return True


def ping(source: Address, target: Address, token: bytes) -> bytes:
    """Return an IP packet with an echo request (RFC 792, RFC 4443)."""
    ends, body = source.packed + target.packed, bytes(4) + token
    if target.version == 6:
        length = 4 + len(body)
        summed = _checksum(ends + struct.pack("!II", length, socket.IPPROTO_ICMPV6) + b"\x80\0" + body)
        return struct.pack("!IHBB", 6 << 28, length, socket.IPPROTO_ICMPV6, HOPS) + ends + b"\x80\0" + summed + body
    header = struct.pack("!BBHIBB", 0x45, 0, 24 + len(body), 0, HOPS, socket.IPPROTO_ICMP)
    return header + _checksum(header + ends) + ends + b"\x08\0" + _checksum(b"\x08\0" + body) + body


def _checksum(data: bytes) -> bytes:
    return (-int.from_bytes(data) % 0xFFFF).to_bytes(2)


def _resolve(router: Address) -> None:
    """Make the kernel ask for the router's hardware address, with a datagram to the discard port."""
    with socket.socket(socket.AF_INET if router.version == 4 else socket.AF_INET6, socket.SOCK_DGRAM) as own:
        own.sendto(b"", (str(router), 9))


def _receive_only(link: socket.socket, offset: int, token: bytes) -> None:
    """Let the kernel drop the packets without the token, which are all the clients' (socket(7), classic BPF)."""
    load, jump_if_equal, accept_bytes = 0x20, 0x15, 0x06
    steps = (
        (load, 0, 0, offset),
        (jump_if_equal, 0, 1, int.from_bytes(token)),
        (accept_bytes, 0, 0, 128),
        (accept_bytes, 0, 0, 0),
    )
    program = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
    link.setsockopt(socket.SOL_SOCKET, _SO_ATTACH_FILTER, struct.pack("HP", len(steps), ctypes.addressof(program)))
