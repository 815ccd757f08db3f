"""Sends ICMP echo requests, and reads their replies. The kernel of the other machine answers, however busy it is."""

import contextlib
import os
import select
import socket
import struct
import time
from collections.abc import Iterator

_ECHO = struct.Struct(">BBHHH")
_SOL_RAW = 255
_ICMP_FILTER = 1
_REQUESTS = 3


def checksum(data: bytes) -> int:
    """Return the Internet checksum (RFC 1071)."""
    if len(data) % 2:
        data += b"\0"
    total: int = sum(struct.unpack(f">{len(data) // 2}H", data))
    while total >> 16:
        total = (total & 0xFFFF) + (total >> 16)
    return ~total & 0xFFFF


class Echo:
    """A socket that never blocks. Raise PermissionError if this process may send no ICMP.

    `number` tells apart the sockets of one process, because a raw socket gets the replies of all.
    """

    def __init__(self, family: socket.AddressFamily, number: int = 0) -> None:
        self._v6 = family == socket.AF_INET6
        protocol = socket.IPPROTO_ICMPV6 if self._v6 else socket.IPPROTO_ICMP
        self._raw = False
        try:
            self.socket = socket.socket(family, socket.SOCK_DGRAM, protocol)
        except PermissionError:
            self.socket = socket.socket(family, socket.SOCK_RAW, protocol)
            self._raw = True
            if not self._v6:  # only echo replies; the mask names what is *not* wanted
                self.socket.setsockopt(_SOL_RAW, _ICMP_FILTER, struct.pack("@I", ~1 & 0xFFFFFFFF))
        self.socket.setblocking(False)
        self._id = (os.getpid() + number) & 0xFFFF

    def request(self, address: str, sequence: int, size: int = 0) -> None:
        """Send a request in an IP packet of `size` bytes, or the smallest one. Raise OSError if it cannot leave."""
        kind, filling = 128 if self._v6 else 8, bytes(max(0, size - (40 if self._v6 else 20) - _ECHO.size))
        total = checksum(_ECHO.pack(kind, 0, 0, self._id, sequence))  # Zeros add nothing to it.
        self.socket.sendto(_ECHO.pack(kind, 0, total, self._id, sequence) + filling, (address, 0))

    def replies(self) -> Iterator[tuple[int, str]]:
        """Yield sequence number and sender of the replies that have arrived."""
        with contextlib.suppress(OSError):
            while True:
                data, source = self.socket.recvfrom(2048)
                if self._raw and not self._v6:
                    data = data[(data[0] & 0x0F) * 4 :]
                if len(data) < _ECHO.size:
                    continue
                kind, _, _, ident, sequence = _ECHO.unpack_from(data)
                if kind == (129 if self._v6 else 0) and (not self._raw or ident == self._id):
                    yield sequence, str(source[0])


def is_answered(address: str, patience_ms: int) -> bool:
    """Return whether a machine answers one of a few requests in time. Raise PermissionError."""
    echo = Echo(socket.AF_INET6 if ":" in address else socket.AF_INET)
    with echo.socket:
        for sequence in range(_REQUESTS):
            with contextlib.suppress(OSError):  # WireGuard refuses an address that no peer has.
                echo.request(address, sequence)
            until_s = time.monotonic() + patience_ms / 1000 / _REQUESTS
            while select.select([echo.socket], [], [], max(0.0, until_s - time.monotonic()))[0]:
                if any(sender == address for _, sender in echo.replies()):
                    return True
    return False
