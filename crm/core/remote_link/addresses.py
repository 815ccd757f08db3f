"""Finds the address of a name at which the right machine answers.

Theory of operation. Some addresses of a name may lead nowhere, such as an IPv6 address without a route, or belong to
another machine by now. They must not use up the time for the others. So the next attempt begins `STAGGER_S` after the
last one, or as soon as one fails, and the first success ends all others (as in RFC 8305).
"""

import asyncio
import socket
from collections import deque
from collections.abc import Callable, Coroutine, Iterable
from dataclasses import dataclass
from typing import Any, Final, Protocol

from crm.api.name_services import look_up_host
from crm.core.remote_link.frames import NotServing

STAGGER_S: Final = 0.25
"""Time between the starts of two attempts (RFC 8305, 5)."""


class Closable(Protocol):
    async def close(self) -> None: ...


@dataclass(frozen=True, slots=True)
class Place:
    """One address of a name. `place` has the form that sockets of this `family` use."""

    family: int
    place: Any

    @property
    def host(self) -> str:
        """The address as text, with the interface of a link-local one."""
        return socket.getnameinfo(self.place, socket.NI_NUMERICHOST | socket.NI_NUMERICSERV)[0]


async def places(address: str, port: int) -> list[Place]:
    """Return all addresses of a name, the best first. Raise OSError if there is none."""
    found = await look_up_host(address, port)
    return list(dict.fromkeys(Place(family, place) for family, _, _, _, place in found))


async def first[Found: Closable](attempts: Iterable[Callable[[], Coroutine[Any, Any, Found]]]) -> Found:
    """Return the result of the first successful attempt, and close those of others.

    If all fail, raise the error that says most about the machine: NotServing, or else the first one.
    """
    waiting = deque(attempts)
    running: set[asyncio.Task[Found]] = set()
    errors: list[BaseException] = []
    winner: Found | None = None
    try:
        while winner is None and (waiting or running):
            if waiting:
                running.add(asyncio.create_task(waiting.popleft()()))
            done, _ = await asyncio.wait(
                running, timeout=STAGGER_S if waiting else None, return_when=asyncio.FIRST_COMPLETED
            )
            for task in done:
                if (error := task.exception()) is not None:
                    running.discard(task)
                    errors.append(error)
                elif winner is None:
                    running.discard(task)
                    winner = task.result()
    finally:
        for task in running:
            task.cancel()
        for late in await asyncio.gather(*running, return_exceptions=True):
            if not isinstance(late, BaseException):
                await late.close()
    if winner is None:
        raise next((error for error in errors if isinstance(error, NotServing)), errors[0])
    return winner
