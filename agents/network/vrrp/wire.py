"""The raw socket of one virtual router (raw(7), ip(7), ipv6(7))."""

import socket
import struct
import sys
from ipaddress import ip_address
from typing import Final

from agents.common.net.local_addresses import Address
from agents.network.vrrp import packet
from agents.network.vrrp.settings import Instance

_IP_PKTINFO: Final = 8
_NETWORK_CONTROL: Final = 0xC0
_READ_BYTES: Final = 8192


class Wire:
    """Sends from `source` on the interface with this index; 0 means any. All methods may raise OSError."""

    def __init__(self, instance: Instance, index: int, source: Address) -> None:
        self.instance, self.index, self.source = instance, index, source
        family = socket.AF_INET if source.version == 4 else socket.AF_INET6
        self._socket = socket.socket(family, socket.SOCK_RAW | socket.SOCK_NONBLOCK, packet.PROTOCOL)
        try:
            self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, instance.nic.encode())
            self._origin = self._prepare_ipv4() if source.version == 4 else self._prepare_ipv6()
        except OSError:
            self.close()
            raise

    def _prepare_ipv4(self) -> tuple[int, int, bytes]:
        level, index, group = socket.IPPROTO_IP, struct.pack("=i", self.index), self.instance.to[0]
        for option, value in (
            (socket.IP_TTL, packet.HOPS),
            (socket.IP_MULTICAST_TTL, packet.HOPS),
            (socket.IP_MULTICAST_LOOP, 0),
            (socket.IP_TOS, _NETWORK_CONTROL),
            (socket.IP_TRANSPARENT, 1),  # `mcast_src_ip` need not be an address of this machine.
        ):
            self._socket.setsockopt(level, option, value)
        if group.is_multicast:
            self._socket.setsockopt(level, socket.IP_ADD_MEMBERSHIP, group.packed + bytes(4) + index)
        return level, _IP_PKTINFO, index + self.source.packed + bytes(4)

    def _prepare_ipv6(self) -> tuple[int, int, bytes]:
        level, index, group = socket.IPPROTO_IPV6, struct.pack("=i", self.index), self.instance.to[0]
        for option, value in (
            (socket.IPV6_UNICAST_HOPS, packet.HOPS),
            (socket.IPV6_MULTICAST_HOPS, packet.HOPS),
            (socket.IPV6_MULTICAST_LOOP, 0),
            (socket.IPV6_TCLASS, _NETWORK_CONTROL),
            (socket.IPV6_RECVPKTINFO, 1),
            (socket.IPV6_RECVHOPLIMIT, 1),
        ):
            self._socket.setsockopt(level, option, value)
        if group.is_multicast:
            self._socket.setsockopt(level, socket.IPV6_JOIN_GROUP, group.packed + index)
        return level, socket.IPV6_PKTINFO, self.source.packed + index

    def fileno(self) -> int:
        return self._socket.fileno()

    def close(self) -> None:
        self._socket.close()

    def send(self, priority: int, target: Address) -> None:
        data = packet.encode(self.instance, priority, self.source, target)
        self._socket.sendmsg([data], [self._origin], 0, (str(target), 0))

    def receive(self) -> packet.Advert | None:
        """Read one packet. Return None if it is for another virtual router, or our own. Raise packet.Rejected."""
        data, extras, _, sender = self._socket.recvmsg(_READ_BYTES, _READ_BYTES)
        source = ip_address(sender[0].partition("%")[0])
        if source.version == 4:  # Only IPv4 delivers its header.
            hops, target, data = data[8], data[16:20], data[(data[0] & 15) * 4 :]
        else:
            told = {kind: value for _, kind, value in extras}
            hops = int.from_bytes(told.get(socket.IPV6_HOPLIMIT, b""), sys.byteorder)
            target = told.get(socket.IPV6_PKTINFO, bytes(16))[:16]
        return None if source == self.source else packet.decode(self.instance, data, source, ip_address(target), hops)
