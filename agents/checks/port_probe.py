"""Tries whether packets reach a port of another machine, on which nothing has to listen yet.

Theory of operation. A kernel answers for a port without a listener: TCP with a reset, and UDP with "port unreachable".
So these answers prove that the way is free. A firewall is silent, or sends ICMP. `connect` gives the same error for a
reset and for nftables' `reject`, and the same for firewalld's refusal and for a machine that is off. The socket's error
queue tells them apart (ip(7), IP_RECVERR). `tests/integration/packages/test_closed_ports.py` asks the kernel.
"""

import socket
import struct
from collections.abc import Iterable
from contextlib import suppress
from enum import Enum, auto
from typing import Final

TCP_S: Final = 3.5
"""Enough for three attempts of TCP, and for the end of an ARP request."""
UDP_S: Final = 1.1
"""A kernel may send only one ICMP error a second (icmp(7), icmp_ratelimit)."""
UDP_ATTEMPTS: Final = 2
MAX_TRIED: Final = 8
"""So many ports of one service are tried. A mail server has about as many."""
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

    @property
    def has_arrived(self) -> bool:
        return self in (Answer.LISTENS, Answer.FREE)


CLOSED: Final = {Answer.REJECTED: "rejects", Answer.SILENT: "drops"}
"""The answers of a firewall, with the verb for each."""


def leave_half_open(connection: socket.socket) -> None:
    """Let a TCP connection be reset before the last packet of its handshake. The application never sees it.

    A connection without a login does harm. MariaDB blocks the node after `max_connect_errors` of them, fail2ban bans
    it, and systemd starts the service of a socket.
    """
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_QUICKACK, 0)
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))


def opening_commands(ports: Iterable[str]) -> dict[str, str]:
    """Return the line that opens ports such as 80/tcp or 5470-5479/tcp, for each firewall."""
    wanted = list(ports)
    rules = (
        f"nft insert rule inet filter input {each.split('/')[1]} dport {each.split('/')[0]} accept" for each in wanted
    )
    added = " ".join(f"--add-port={each}" for each in wanted)
    return {
        "firewalld": f"firewall-cmd {added} && firewall-cmd --permanent {added}",
        "ufw": " && ".join(f"ufw allow {each}" for each in wanted).replace("-", ":"),
        "nftables": " && ".join(rules),
    }


def how_to_open(ports: Iterable[int]) -> str:
    lines = opening_commands(f"{each}/tcp" for each in ports)
    return f"open it, with firewalld by `{lines['firewalld']}`, or with ufw by `{lines['ufw']}`"


def knock(kind: socket.SocketKind, own: str, host: str, port: int) -> Answer:
    """Try a port by TCP or UDP, from the address `own` if this machine has it."""
    try:
        family, _, _, _, target = socket.getaddrinfo(host, port, type=kind)[0]
        probe = socket.socket(family, kind)
    except OSError, UnicodeError:
        return Answer.ABSENT
    with probe:
        with suppress(OSError):
            probe.setsockopt(*_RECEIVE_ERRORS[family], 1)
            probe.bind((own, 0))
        if kind == socket.SOCK_STREAM:
            leave_half_open(probe)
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
