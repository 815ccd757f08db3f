"""Asks the machines on a network segment for the owner of an address: by ARP for IPv4, by Neighbour Discovery for IPv6
(RFC 4861).

Every machine answers this question, even behind a firewall, because it could not receive any packets otherwise. An
`Asker` is a socket on one interface. `ask` sends the question, and `answers` yields the addresses that have answered.
"""

import contextlib
import fcntl
import os
import socket
import struct
from collections.abc import Iterator
from ipaddress import IPv6Address
from typing import Protocol

ARP = 0x0806
_PACKET = struct.Struct(">HHBBH6s4s6s4s")
_ETHERNET, _IPV4, _REQUEST, _REPLY = 1, 0x0800, 1, 2
_SIOCGIFADDR, _SIOCGARP = 0x8915, 0x8954
_ENTRY = struct.Struct("@H2x4s8x2x6s8xi16x16s")
"""`struct arpreq` of arp(7): family and address, hardware address, flags and interface."""
_COMPLETE = 0x2
_EVERYBODY = b"\xff" * 6

SOLICITATION, ADVERTISEMENT = 135, 136
_NEIGHBOUR = struct.Struct(">BBHI16s")
_SOURCE_ADDRESS = struct.Struct(">BB6s")
_ICMPV6_FILTER = 1
_HOPS = 255
"""Hop limit of a packet that no router has passed on."""
_HOPS_BYTES = struct.calcsize("@i")


class Asker(Protocol):
    def fileno(self) -> int: ...

    def ask(self, address: str) -> None:
        """Send the question. If the interface is down, nothing is sent, and there will be no answer."""

    def answers(self) -> Iterator[str]:
        """Yield the addresses that have answered since the last call."""

    def close(self) -> None: ...


def opened(interface: str, version: int, *, unicast_first: bool = False) -> Asker:
    """Return an asker for addresses of this IP version.

    `unicast_first`: the first ARP request goes to the hardware address that the kernel knows, if there is one. Further
    requests are broadcasts, because the owner may have changed.

    Raise OSError if the interface is gone, and PermissionError without the right to ask.
    """
    return ArpAsker(interface, unicast_first=unicast_first) if version == 4 else NeighbourAsker(interface)


# --- IPv4


def request(own_hardware: bytes, own: str, wanted: str) -> bytes:
    """Return an ARP request for an address. `own` may be 0.0.0.0 (RFC 5227)."""
    return _PACKET.pack(
        *(_ETHERNET, _IPV4, 6, 4, _REQUEST),
        *(own_hardware, socket.inet_aton(own), bytes(6), socket.inet_aton(wanted)),
    )


def answered(packet: bytes, own_hardware: bytes) -> str:
    """Return the address that answers this node with this packet. Empty if the packet is no answer."""
    if len(packet) < _PACKET.size:
        return ""
    hardware, protocol, _, _, operation, _, sender, target, _ = _PACKET.unpack_from(packet)
    if (hardware, protocol, operation, target) != (_ETHERNET, _IPV4, _REPLY, own_hardware):
        return ""
    return socket.inet_ntoa(sender)


class ArpAsker:
    def __init__(self, interface: str, *, unicast_first: bool = False) -> None:
        self._interface = interface
        self._is_unicast_next = unicast_first
        self._socket = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(ARP))
        self._socket.setblocking(False)
        try:
            self._socket.bind((interface, ARP))
        except OSError:
            self._socket.close()
            raise

    def fileno(self) -> int:
        return self._socket.fileno()

    def close(self) -> None:
        self._socket.close()

    def ask(self, address: str) -> None:
        packet = request(self._hardware(), _address_towards(address, self._interface), address)
        known = _known_hardware(address, self._interface) if self._is_unicast_next else None
        self._is_unicast_next = False
        with contextlib.suppress(OSError):
            self._socket.sendto(packet, (self._interface, ARP, 0, 0, known or _EVERYBODY))

    def answers(self) -> Iterator[str]:
        hardware = self._hardware()
        with contextlib.suppress(OSError):
            while True:
                if who := answered(self._socket.recv(128), hardware):
                    yield who

    def _hardware(self) -> bytes:
        return bytes(self._socket.getsockname()[4])


def _known_hardware(address: str, interface: str) -> bytes | None:
    """Return the hardware address that the kernel's table of neighbours has for an address."""
    question = _ENTRY.pack(socket.AF_INET, socket.inet_aton(address), b"", 0, os.fsencode(interface))
    with contextlib.suppress(OSError), socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
        _, _, hardware, flags, _ = _ENTRY.unpack(fcntl.ioctl(probe, _SIOCGARP, question))
        return bytes(hardware) if flags & _COMPLETE else None
    return None


def _address_towards(address: str, interface: str) -> str:
    """Return the interface's own address for packets to that address, or 0.0.0.0. Sends nothing.

    All neighbours learn the sender of a request. With the address of another interface, they would send its traffic to
    this one, and lose the node when this one goes down.
    """
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
        try:
            # This fails for an interface without an address, for which the kernel would borrow one.
            fcntl.ioctl(probe, _SIOCGIFADDR, struct.pack("40s", interface.encode()))
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, interface.encode())
            probe.connect((address, 9))
        except OSError:
            return "0.0.0.0"
        return str(probe.getsockname()[0])


# --- IPv6


def solicitation(own_hardware: bytes, wanted: str) -> bytes:
    """Return a neighbour solicitation for an address. The kernel fills in the checksum."""
    return _NEIGHBOUR.pack(SOLICITATION, 0, 0, 0, IPv6Address(wanted).packed) + _SOURCE_ADDRESS.pack(1, 1, own_hardware)


def advertised(message: bytes, hops: int) -> str:
    """Return the address for which this message answers. Empty if it is no answer from this segment."""
    if len(message) < _NEIGHBOUR.size or hops != _HOPS:
        return ""
    kind, code, _, _, target = _NEIGHBOUR.unpack_from(message)
    return str(IPv6Address(target)) if (kind, code) == (ADVERTISEMENT, 0) else ""


def group_of(address: str) -> str:
    """Return the multicast group in which the owner of this address listens."""
    return str(IPv6Address(int(IPv6Address("ff02::1:ff00:0")) | int(IPv6Address(address)) & 0xFFFFFF))


class NeighbourAsker:
    def __init__(self, interface: str) -> None:
        self._index = socket.if_nametoindex(interface)
        with socket.socket(
            socket.AF_PACKET, socket.SOCK_DGRAM, 0
        ) as link:  # hears nothing: only to know the hardware's address
            link.bind((interface, 0))
            self._hardware = bytes(link.getsockname()[4])
        self._socket = socket.socket(socket.AF_INET6, socket.SOCK_RAW, socket.IPPROTO_ICMPV6)
        self._socket.setblocking(False)
        only = bytearray(b"\xff" * 32)  # a bit for each type that is not wanted, in words as this machine has them
        word = struct.unpack_from("@I", only, ADVERTISEMENT // 32 * 4)[0] & ~(1 << ADVERTISEMENT % 32)
        struct.pack_into("@I", only, ADVERTISEMENT // 32 * 4, word)
        try:
            self._socket.setsockopt(socket.IPPROTO_ICMPV6, _ICMPV6_FILTER, bytes(only))
            self._socket.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_HOPS, _HOPS)
            self._socket.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_IF, self._index)
            self._socket.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_RECVHOPLIMIT, 1)
            self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, interface.encode())
        except OSError:
            self._socket.close()
            raise

    def fileno(self) -> int:
        return self._socket.fileno()

    def close(self) -> None:
        self._socket.close()

    def ask(self, address: str) -> None:
        with contextlib.suppress(OSError):
            self._socket.sendto(solicitation(self._hardware, address), (group_of(address), 0, 0, self._index))

    def answers(self) -> Iterator[str]:
        with contextlib.suppress(OSError):
            while True:
                message, ancillary, _, _ = self._socket.recvmsg(128, socket.CMSG_SPACE(_HOPS_BYTES))
                hops = [
                    struct.unpack_from("@i", data)[0]
                    for level, kind, data in ancillary
                    if (level, kind) == (socket.IPPROTO_IPV6, socket.IPV6_HOPLIMIT) and len(data) >= _HOPS_BYTES
                ]
                if who := advertised(message, hops[0] if hops else 0):
                    yield who
