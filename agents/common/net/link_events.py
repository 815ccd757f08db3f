"""Tells at once that an interface has lost its link, or that an address has come or gone (rtnetlink(7)).

As in `agents.runner.exit_watch`, the news is only a reason to run a monitor. The return of a link is left to the
monitor's interval, so that a link which flaps cannot hurry through the `rise` of its check.
"""

import asyncio
import socket
import struct
from collections.abc import Callable, Iterator
from ipaddress import IPv4Interface, IPv6Interface, ip_interface
from typing import Final

from agents.common.net.garp import netlink_attributes

_LINKS: Final = 0x1
_ADDRESSES: Final = 0x10 | 0x100
_NEW_ADDRESS, _DELETED_ADDRESS = 20, 21
_IFA_ADDRESS, _IFA_LOCAL = 1, 2
_ADDRESS_HEAD_BYTES: Final = 24
_PREFIX_AT: Final = 17
_NEW_LINK, _DELETED_LINK = 16, 17
_IFLA_IFNAME: Final = 3
_LOWER_UP: Final = 0x10000
_HEAD: Final = struct.Struct("=IH18xI4x")
"""Length and type of `struct nlmsghdr`, and the flags of `struct ifinfomsg`."""
_READ_BYTES: Final = 65536
_MAX_EVENTS: Final = 256
"""Events that are read before the daemon's loop gets its turn."""

Interface = IPv4Interface | IPv6Interface
Heard = Callable[[Interface, bool], None]
"""Gets each address that comes (True) or goes."""


class LinkEvents:
    """Calls `lost` with the id of each resource whose interface has lost its link, or whose address has changed."""

    def __init__(self, lost: Callable[[str], None], *, addresses: bool = False, heard: Heard | None = None) -> None:
        self._heard = heard
        self._groups = _LINKS | (_ADDRESSES if addresses else 0)
        self._lost = lost
        self._interfaces: dict[str, set[str | bytes]] = {}
        self._kernel: socket.socket | None = None

    def watch(self, resource: str, interface: str, *addresses: bytes) -> None:
        """Watch interfaces, with blanks between them, and packed addresses. Raise OSError if the kernel refuses."""
        self._interfaces[resource] = {*interface.split(), *filter(None, addresses)}
        if self._kernel is None:
            kernel = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_NONBLOCK, socket.NETLINK_ROUTE)
            self._kernel = kernel
            kernel.bind((0, self._groups))
            asyncio.get_running_loop().add_reader(kernel, self._on_events, kernel)

    def forget(self, resource: str) -> None:
        self._interfaces.pop(resource, None)

    def close(self) -> None:
        if self._kernel is not None:
            asyncio.get_running_loop().remove_reader(self._kernel)
            self._kernel.close()
            self._kernel = None

    def _on_events(self, kernel: socket.socket) -> None:
        down: set[str | bytes] = set()
        try:
            for _ in range(_MAX_EVENTS):
                down.update(_changed(kernel.recv(_READ_BYTES), self._heard))
        except BlockingIOError:
            pass
        except OSError:  # The kernel has dropped events.
            down.update(*self._interfaces.values())
        for resource in [name for name, watched in self._interfaces.items() if watched & down]:
            self._lost(resource)


def _changed(events: bytes, heard: Heard | None) -> Iterator[str | bytes]:
    while len(events) >= _HEAD.size:
        length, kind, flags = _HEAD.unpack_from(events)
        if kind == _DELETED_LINK or (kind == _NEW_LINK and not flags & _LOWER_UP):
            name = netlink_attributes(events[_HEAD.size : length]).get(_IFLA_IFNAME, b"")
            yield name.rstrip(b"\0").decode(errors="replace")
        elif kind in (_NEW_ADDRESS, _DELETED_ADDRESS):
            values = netlink_attributes(events[_ADDRESS_HEAD_BYTES:length])
            yield (packed := values.get(_IFA_LOCAL, values.get(_IFA_ADDRESS, b"")))
            if heard and packed:
                heard(ip_interface((packed, events[_PREFIX_AT])), kind == _NEW_ADDRESS)
        events = events[max(_HEAD.size, (length + 3) & ~3) :]
