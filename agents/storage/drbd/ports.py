"""Tries the replication port before anything changes. A refused connection alone does not show a firewall."""

import os
import re
import select
import socket
import time
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from agents.common.process.waiting import poll
from agents.runner.host import StepError, run

LISTEN_S: Final = 120
CONNECT_S: Final = 5
PING_S: Final = 15
"""An idle DRBD sends a ping every 10 s (drbd.conf(5), ping-int)."""
_LOOK_AGAIN_S: Final = 0.5
_GREETING: Final = b"vigil-volume\n"
_QUESTION: Final = b"vigil-volume?"
"""It is as long as the answer, so the listener amplifies nothing."""


def is_taken(port: int) -> bool:
    try:
        for is_udp in (False, True):
            _server("0.0.0.0", port, is_udp=is_udp).close()
    except OSError:
        return True
    return False


def listen(addresses: Sequence[str], port: int, *, is_udp: bool = False) -> None:
    """Greet each caller in the background, until `hang_up` or the end of `LISTEN_S`."""
    hang_up(addresses, port, is_udp=is_udp)
    servers = [_server(each, port, is_udp=is_udp) for each in addresses]
    if os.fork():
        for each in servers:
            each.close()
        return
    try:
        os.setsid()
        for stream in range(3):
            os.dup2(os.open(os.devnull, os.O_RDWR), stream)
        deadline = time.monotonic() + LISTEN_S
        while ready := select.select(servers, [], [], max(deadline - time.monotonic(), 0))[0]:
            with suppress(OSError):
                if not _greet(ready[0], servers, addresses):
                    break
    finally:
        os._exit(0)


def _greet(server: socket.socket, servers: Sequence[socket.socket], own: Sequence[str]) -> bool:
    """Answer one caller. Return False if it is this node, whose call ends when the port is free."""
    if server.type == socket.SOCK_DGRAM:
        asked, caller = server.recvfrom(len(_GREETING))
        if caller[0] not in own and asked == _QUESTION:
            server.sendto(_GREETING, caller)
        return caller[0] not in own
    connection, (address, *_) = server.accept()
    with connection:
        if address in own:
            for each in servers:
                each.close()
            return False
        connection.sendall(_GREETING)
    return True


def hang_up(addresses: Sequence[str], port: int, *, is_udp: bool = False) -> None:
    """End this node's listener. A call from the node itself does that."""
    for each in addresses:
        with suppress(OSError):
            _call(each, port, each, is_udp=is_udp)


def reached(addresses: Sequence[str], port: int, *, is_udp: bool = False) -> list[str]:
    """Return the addresses at which the listener of the other node answers."""
    found = []
    for each in addresses:
        with suppress(OSError):
            found += [each] if _call(each, port, "", is_udp=is_udp) == _GREETING else []
    return found


def _call(address: str, port: int, own: str, *, is_udp: bool) -> bytes:
    """Return the answer of a listener. Raise OSError."""
    with _socket(address, is_udp=is_udp) as link:
        link.settimeout(1 if is_udp else CONNECT_S)
        link.bind((own, 0))
        link.connect((address, port))
        for _ in range(CONNECT_S if is_udp else 0):
            with suppress(TimeoutError):
                link.send(_QUESTION)
                return link.recv(len(_GREETING))
        return link.recv(len(_GREETING))


def is_filtered(address: str, port: int) -> bool:
    """Return whether a firewall lets only the present connection of DRBD pass. A connected DRBD does not listen."""
    with suppress(OSError, StepError):
        if _received(address, port):
            try:
                socket.create_connection((address, port), CONNECT_S).close()
            except OSError as error:
                return not isinstance(error, ConnectionRefusedError) and _still_sends(address, port)
    return False


def _still_sends(address: str, port: int) -> bool:
    """Return whether more data arrive. The connection to a node without power stays established for a while."""
    before = _received(address, port)
    for _ in poll(PING_S, _LOOK_AGAIN_S):
        if (now := _received(address, port)) != before or not now:
            break
    return sum(now) > sum(before)


def _received(address: str, port: int) -> list[int]:
    """Return the bytes that each of DRBD's connections has got from its peer."""
    peer = f"[{address}]" if ":" in address else address
    shown = run("ss", "-Htni", "state", "established", f"dst {peer} and ( sport = :{port} or dport = :{port} )")
    return list(map(int, re.findall(r"\bbytes_received:(\d+)", shown)))


def _server(address: str, port: int, *, is_udp: bool) -> socket.socket:
    if not is_udp:
        return socket.create_server((address, port), family=_family(address), reuse_port=True)
    server = _socket(address, is_udp=True)
    try:
        server.bind((address, port))
    except OSError:
        server.close()
        raise
    return server


def _socket(address: str, *, is_udp: bool) -> socket.socket:
    return socket.socket(_family(address), socket.SOCK_DGRAM if is_udp else socket.SOCK_STREAM)


def _family(address: str) -> socket.AddressFamily:
    return socket.AF_INET6 if ":" in address else socket.AF_INET
