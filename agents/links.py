"""Tells at once that an interface has lost its link, from the kernel's events (rtnetlink(7)).

As in `agents.exits`, the news is only a reason to run a monitor. The return of a link is left to the monitor's
interval, so that a link which flaps cannot hurry through the `rise` of its check.
"""

from __future__ import annotations

import asyncio
import socket
import struct
from collections.abc import Callable, Iterator
from typing import Final

from agents.garp import netlink_attributes

_RTMGRP_LINK: Final = 1
_NEW_LINK, _DELETED_LINK = 16, 17
_IFLA_IFNAME: Final = 3
_LOWER_UP: Final = 0x10000
_HEAD: Final = struct.Struct("=IH18xI4x")
"""Length and type of `struct nlmsghdr`, and the flags of `struct ifinfomsg`."""
_READ_BYTES: Final = 65536


class Links:
    """Calls `lost` with the id of each resource whose interface has lost its link, or was removed."""

    def __init__(self, lost: Callable[[str], None]) -> None:
        self._lost = lost
        self._interfaces: dict[str, str] = {}
        self._kernel: socket.socket | None = None

    def watch(self, resource: str, interface: str) -> None:
        """Watch an interface. Raise OSError if the kernel refuses."""
        self._interfaces[resource] = interface
        if self._kernel is None:
            kernel = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_NONBLOCK, socket.NETLINK_ROUTE)
            self._kernel = kernel
            kernel.bind((0, _RTMGRP_LINK))
            asyncio.get_running_loop().add_reader(kernel, self._on_events, kernel)

    def forget(self, resource: str) -> None:
        self._interfaces.pop(resource, None)

    def close(self) -> None:
        if self._kernel is not None:
            asyncio.get_running_loop().remove_reader(self._kernel)
            self._kernel.close()
            self._kernel = None

    def _on_events(self, kernel: socket.socket) -> None:
        try:
            down = set(_without_link(kernel.recv(_READ_BYTES)))
        except OSError:  # The kernel has dropped events.
            down = set(self._interfaces.values())
        for resource in [name for name, interface in self._interfaces.items() if interface in down]:
            self._lost(resource)


def _without_link(events: bytes) -> Iterator[str]:
    while len(events) >= _HEAD.size:
        length, kind, flags = _HEAD.unpack_from(events)
        if kind == _DELETED_LINK or (kind == _NEW_LINK and not flags & _LOWER_UP):
            name = netlink_attributes(events[_HEAD.size : length]).get(_IFLA_IFNAME, b"")
            yield name.rstrip(b"\0").decode(errors="replace")
        events = events[max(_HEAD.size, (length + 3) & ~3) :]
