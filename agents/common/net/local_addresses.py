"""Finds the addresses that this machine holds, and a keepalived that could change them."""

import fcntl
import os
import re
import socket
import struct
from collections.abc import Collection, Iterable
from contextlib import suppress
from ipaddress import IPv4Address, IPv6Address, ip_address
from pathlib import Path
from typing import Final, NamedTuple

from agents.common.linux import presence
from agents.common.net import garp

Address = IPv4Address | IPv6Address
DROP_IN: Final = Path("/etc/systemd/system/keepalived.service.d/replaced-by-vigil.conf")
"""It exists on a machine that has changed over from keepalived."""
_LOOPBACK: Final = 1
SIOCGIFFLAGS: Final = 0x8913
_IFF_UP: Final = 0x1
_REQUEST: Final = struct.Struct("16sH22x")


class Place(NamedTuple):
    """An address on an interface. `is_usable`: the interface is switched on, and the kernel has found no duplicate."""

    packed: bytes
    interface: str
    is_usable: bool


def plain(address: Address) -> Address:
    """Return an address without its interface."""
    return ip_address(address.packed)


def addresses() -> list[tuple[int, Address]]:
    """Return each address with the index of its interface. Those on lo belong to a real server, and are left out."""
    found = (each for family in (socket.AF_INET, socket.AF_INET6) for each in garp.ready_addresses(family))
    return [(index, ip_address(packed)) for index, packed in found if index != _LOOPBACK]


def find_places(wanted: Collection[Address]) -> frozenset[Place]:
    """Return all places of some addresses, also those on lo. Raise OSError if an interface goes meanwhile."""
    packed, found = {each.packed for each in wanted}, set()
    only = min(packed) if len(packed) == 1 else b""
    for family in {socket.AF_INET if each.version == 4 else socket.AF_INET6 for each in wanted}:
        for index, address, is_ready in garp.listed_addresses(family, only):
            if address in packed:
                name = socket.if_indextoname(index)
                found.add(Place(address, name, is_ready and bool(ask_interface(name, SIOCGIFFLAGS) & _IFF_UP)))
    return frozenset(found)


def ask_interface(interface: str, question: int) -> int:
    """Return the flags or the type of an interface; 0 if it is gone. /sys may show another network namespace."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as any_socket, suppress(OSError):
        return int(_REQUEST.unpack(fcntl.ioctl(any_socket, question, _REQUEST.pack(os.fsencode(interface), 0)))[1])
    return 0


def held(wanted: Iterable[Address], present: Iterable[tuple[int, Address]]) -> dict[Address, int]:
    """Return the index of the interface for each wanted address that is present. `fe80::1%eth0` counts only on eth0."""
    places: dict[Address, list[int]] = {}
    for index, address in present:
        places.setdefault(address, []).append(index)
    found = ((each, index) for each in wanted for index in places.get(plain(each), ()))
    return {each: index for each, index in found if _is_on(index, getattr(each, "scope_id", None))}


def _is_on(index: int, nic: str | None) -> bool:
    """Return whether an interface is `nic`, or that of a virtual hardware address on it. A VLAN is another link."""
    try:
        if nic is None or (name := socket.if_indextoname(index)) == nic:
            return True
        folder = Path("/sys/class/net", name)
        kinds = re.findall(r"DEVTYPE=(\w+)", (folder / "uevent").read_text(encoding="utf-8", errors="replace"))
        return presence.exists(folder / f"lower_{nic}") and kinds in ([], ["macvlan"])
    except OSError:  # The interface has gone.
        return False


def keepalived(among: Iterable[int] | None = None) -> list[int]:
    """Return the processes of keepalived in this network namespace, however they were started."""
    if among is None:
        among = (int(each.name) for each in Path("/proc").iterdir() if each.name.isdecimal())
    found, network = [], Path("/proc/self/ns/net").readlink()
    for pid in among:
        with suppress(OSError):  # It has ended, or is a thread of the kernel.
            program = Path(f"/proc/{pid}/exe").readlink().name.removesuffix(" (deleted)")
            if program == "keepalived" and Path(f"/proc/{pid}/ns/net").readlink() == network:
                found.append(pid)
    return found
