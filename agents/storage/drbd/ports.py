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


def is_taken(port: int) -> bool:
    try:
        _server("0.0.0.0", port).close()
    except OSError:
        return True
    return False


def listen(addresses: Sequence[str], port: int) -> None:
    """Greet each caller in the background, until `hang_up` or the end of `LISTEN_S`."""
    hang_up(addresses, port)
    servers = [_server(each, port) for each in addresses]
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
                caller, (address, *_) = ready[0].accept()
                if address in addresses:
                    for each in servers:
                        each.close()
                    break
                with caller:
                    caller.sendall(_GREETING)
    finally:
        os._exit(0)


def hang_up(addresses: Sequence[str], port: int) -> None:
    """End this node's listener. A call from the node itself does that."""
    for each in addresses:
        with suppress(OSError), socket.create_connection((each, port), CONNECT_S, (each, 0)) as link:
            link.recv(1)


def reached(addresses: Sequence[str], port: int) -> list[str]:
    """Return the addresses at which the listener of the other node answers."""
    found = []
    for each in addresses:
        with suppress(OSError), socket.create_connection((each, port), CONNECT_S) as link:
            found += [each] if link.recv(len(_GREETING)) == _GREETING else []
    return found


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


def _server(address: str, port: int) -> socket.socket:
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    return socket.create_server((address, port), family=family, reuse_port=True)
