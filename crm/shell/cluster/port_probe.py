"""Tries whether packets reach a port of another machine, on which nothing has to listen yet.

Theory of operation. A kernel answers for a port without a listener: TCP with a reset, and UDP with "port unreachable".
So these answers prove that the way is free. A firewall is silent, or sends ICMP. `connect` gives the same error for a
reset and for nftables' `reject`, and the same for firewalld's refusal and for a machine that is off. The socket's error
queue tells them apart (ip(7), IP_RECVERR). `tests/integration/test_closed_ports.py` asks the kernel.
"""

from __future__ import annotations

import socket
from contextlib import suppress
from enum import Enum, auto
from typing import Final

TCP_S: Final = 3.5
"""Enough for three attempts of TCP, and for the end of an ARP request."""
UDP_S: Final = 1.1
"""A kernel may send only one ICMP error a second (icmp(7), icmp_ratelimit)."""
UDP_ATTEMPTS: Final = 2
_RECEIVE_ERRORS: Final = {socket.AF_INET: (socket.IPPROTO_IP, 11), socket.AF_INET6: (socket.IPPROTO_IPV6, 25)}
_NO_LISTENER: Final = frozenset(((2, 3, 3), (3, 1, 4)))
"""Origin (2: ICMP, 3: ICMPv6), type and code of "port unreachable"."""
_PROHIBITED: Final = frozenset(((2, 3, 9), (2, 3, 10), (2, 3, 13), (3, 1, 1), (3, 1, 5), (3, 1, 6)))


class Answer(Enum):
    LISTENS = auto()
    FREE = auto()
    """The packet has arrived, and nothing listens."""
    REJECTED = auto()
    SILENT = auto()
    ABSENT = auto()
    """The machine is off, or has no address or route."""


def knock(kind: socket.SocketKind, own: str, host: str, port: int) -> Answer:
    """Try a port by TCP or UDP, from the address `own` if this machine has it."""
    try:
        family, _, _, _, target = socket.getaddrinfo(host, port, type=kind)[0]
        probe = socket.socket(family, kind)
    except (OSError, UnicodeError):
        return Answer.ABSENT
    with probe:
        with suppress(OSError):
            probe.setsockopt(*_RECEIVE_ERRORS[family], 1)
            probe.bind((own, 0))
        probe.settimeout(TCP_S if kind == socket.SOCK_STREAM else UDP_S)
        try:
            probe.connect(target)
            return Answer.LISTENS if kind == socket.SOCK_STREAM else _send(probe)
        except TimeoutError:
            return Answer.SILENT
        except OSError as error:
            icmp = _icmp(probe)
            if isinstance(error, PermissionError) or icmp in _PROHIBITED:
                return Answer.REJECTED
            if isinstance(error, ConnectionRefusedError):
                return Answer.REJECTED if kind == socket.SOCK_STREAM and icmp in _NO_LISTENER else Answer.FREE
            return Answer.ABSENT


def _send(probe: socket.socket) -> Answer:
    for _ in range(UDP_ATTEMPTS):
        with suppress(TimeoutError):
            probe.send(b"")
            probe.recv(1)
            return Answer.LISTENS
    return Answer.SILENT


def _icmp(probe: socket.socket) -> tuple[int, ...]:
    """Return the origin, type and code in the queued `sock_extended_err`; nothing if there is none."""
    probe.setblocking(False)
    try:
        return next((tuple(data[4:7]) for _, _, data in probe.recvmsg(1, 256, socket.MSG_ERRQUEUE)[1]), ())
    except OSError:
        return ()
