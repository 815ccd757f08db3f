"""Asks the name services of the machine (nsswitch.conf(5)) beside the event loop.

Users, groups and host names may come from LDAP or DNS. A look-up then takes a minute if their server does not answer,
and that server may be a service of this cluster. So look-ups have their own threads: those that hang must neither stop
the event loop nor occupy the threads that write to the disk.
"""

import asyncio
import socket
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Final

AT_ONCE: Final = 8
"""Number of look-ups of one kind that run at the same time. Further ones wait."""
PATIENCE_S: Final = 0.5
"""Time for which the name server may answer if the addresses of a host are known already."""

Addresses = Sequence[tuple[Any, ...]]
_known: Final[dict[tuple[str, int], Addresses]] = {}
_USERS: Final = ThreadPoolExecutor(AT_ONCE, "users")
_HOSTS: Final = ThreadPoolExecutor(AT_ONCE, "hosts")


async def look_up_users[T](work: Callable[..., T], *arguments: object) -> T:
    """Call a function that reads users or groups, and return its result."""
    return await asyncio.get_running_loop().run_in_executor(_USERS, work, *arguments)


async def look_up_host(host: str, port: int) -> Addresses:
    """Return the TCP addresses of a host, as `socket.getaddrinfo` does. Raise OSError if there are none.

    A numeric address never waits. If the name server fails or is slow, the last known addresses are used: the remote
    node is still there, and would be fenced. Its certificate shows whether the right machine answers.
    """
    if numeric := _numeric(host, port):
        return numeric
    known = _known.get((host, port))
    try:
        async with asyncio.timeout(PATIENCE_S if known else None):
            return await asyncio.get_running_loop().run_in_executor(_HOSTS, _ask, host, port)
    except OSError:  # includes TimeoutError
        if not known:
            raise
        return known


def remember_host(host: str, port: int) -> None:
    """Look a host up in the background, so that its addresses are known if the name server fails later."""
    if (host, port) not in _known and not _numeric(host, port):
        _HOSTS.submit(_ask, host, port)


def _numeric(host: str, port: int) -> Addresses:
    try:
        return socket.getaddrinfo(host, port, type=socket.SOCK_STREAM, flags=socket.AI_NUMERICHOST)
    except OSError, ValueError, OverflowError:  # the real look-up reports what is wrong
        return ()


def _ask(host: str, port: int) -> Addresses:
    found = _known[host, port] = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)
    return found
