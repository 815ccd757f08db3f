"""Asks the name services of the machine (nsswitch.conf(5)) beside the event loop.

Users, groups and host names may come from LDAP or DNS. A look-up then takes a minute if their server does not answer,
and that server may be a service of this cluster. So look-ups have their own threads: those that hang must neither stop
the event loop nor occupy the threads that write to the disk.
"""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any, Final, TypeVar

AT_ONCE: Final = 8
"""Number of look-ups of one kind that run at the same time. Further ones wait."""

_Result = TypeVar("_Result")
_USERS: Final = ThreadPoolExecutor(AT_ONCE, "users")
_HOSTS: Final = ThreadPoolExecutor(AT_ONCE, "hosts")


async def look_up_users(work: Callable[..., _Result], *arguments: object) -> _Result:
    """Call a function that reads users or groups, and return its result."""
    return await asyncio.get_running_loop().run_in_executor(_USERS, work, *arguments)


async def look_up_host(host: str, port: int) -> Sequence[tuple[Any, ...]]:
    """Return the TCP addresses of a host, as `socket.getaddrinfo` does. A numeric address never waits."""
    ask = partial(socket.getaddrinfo, host, port, type=socket.SOCK_STREAM)
    try:
        return ask(flags=socket.AI_NUMERICHOST)
    except socket.gaierror:
        return await asyncio.get_running_loop().run_in_executor(_HOSTS, ask)
