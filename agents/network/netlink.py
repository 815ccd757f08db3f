"""Exchanges messages with netfilter in the kernel (netlink(7), linux/netfilter/nfnetlink.h)."""

import errno
import os
import socket
import struct
from collections.abc import Iterator
from typing import Final

_NETLINK_NETFILTER: Final = 12
_REQUEST: Final = 0x001
_DUMP: Final = 0x300
_INTERRUPTED: Final = 0x010
_ERROR, _DONE = 2, 3
_BUFFER: Final = 1 << 16


def connect() -> socket.socket:
    return socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _NETLINK_NETFILTER)


def send(kernel: socket.socket, kind: int, family: int, body: bytes, flags: int = 0) -> None:
    kernel.send(struct.pack("=IHHIIBBH", 20 + len(body), kind, _REQUEST | flags, 1, 0, family, 0, 0) + body)


def dump(kernel: socket.socket, kind: int, family: int, body: bytes = b"") -> Iterator[dict[int, bytes]]:
    """Yield the attributes of each object of a kind.

    Raise OSError if the kernel refuses, and InterruptedError if a change may have made the list incomplete.
    """
    send(kernel, kind, family, body, _DUMP)
    while True:
        data = kernel.recv(_BUFFER)
        while data:
            length, answer, flags = struct.unpack_from("=IHH", data)
            if flags & _INTERRUPTED:
                raise InterruptedError(errno.EINTR, "they change too often")
            if answer == _DONE:
                return
            if answer == _ERROR:
                code = -struct.unpack_from("=i", data, 16)[0]
                raise OSError(code, os.strerror(code))
            yield attributes(data[20:length])
            data = data[(length + 3) & ~3 :]


def attributes(data: bytes) -> dict[int, bytes]:
    found = {}
    while len(data) >= 4:
        length, kind = struct.unpack_from("=HH", data)
        found[kind & 0x3FFF] = data[4:length]
        data = data[max(4, (length + 3) & ~3) :]
    return found


def attribute(kind: int, value: bytes) -> bytes:
    return struct.pack("=HH", len(value) + 4, kind) + value + bytes(-len(value) % 4)
