"""Looks for other machines that have an address of this one, and for a keepalived that has returned.

Theory of operation. The holder asks its link for its own addresses, so each answer comes from another machine. That
finds a VRRP router whatever it advertises, and an address that was added by hand. Anybody on the link can answer, so
the result is only a finding, and moves nothing.

An address with a virtual hardware address is asked on the parent. The macvlan interface does not hear that, and
another master answers it with the same hardware address.
"""

import random
import socket
import struct
from collections.abc import Collection, Iterator
from ipaddress import ip_address
from typing import Final, NamedTuple

from agents.checks.problem import HostProblem, Unmet
from agents.common.linux import presence
from agents.common.net import garp, local_addresses
from agents.common.net.local_addresses import DROP_IN

PATIENCE_MS: Final = 500
MAX_ASKED: Final = 16
"""Addresses of a list that are drawn for one periodic check. Each question is a broadcast."""
_GET_LINKS, _NEW_LINK, _REQUEST_DUMP = 18, 16, 0x301
_ADDRESS, _PARENT, _INFO, _OTHER_NAMESPACE = 1, 5, 18, 37
_ETHERNET, _NO_ARP, _LOWER_UP = 1, 0x80, 0x10000


class _Link(NamedTuple):
    """`parent`: the index of the interface below a macvlan one; else 0."""

    mac: str
    parent: int
    has_neighbours: bool


def sample(addresses: Collection[str], before: Collection[HostProblem]) -> set[str]:
    """Return the addresses for a periodic check. Those in the obstacles of the last one are asked again."""
    named = {word for each in before for word in each.cause.split()}
    return {*random.sample(list(addresses), min(MAX_ASKED, len(addresses))), *named.intersection(addresses)}


def others(addresses: Collection[str]) -> list[HostProblem]:
    """Return an obstacle for each machine that answers for an address which this one has, too. Raise OSError."""
    wanted = {ip_address(each): each for each in sorted(addresses)}
    if not (held := local_addresses.held(wanted, local_addresses.addresses())):
        return []
    links, groups = dict(_links()), dict[tuple[int, int], dict[str, str]]()
    for address, index in held.items():
        if (link := links.get(index)) and link.has_neighbours:
            text = wanted[address]
            groups.setdefault((link.parent or index, address.version), {})[text.partition("%")[0]] = text
    # Linux also answers on its second interface in the same network.
    own, found = {each.mac for each in links.values() if not each.parent}, dict[str, list[str]]()
    for (index, _), asked in groups.items():
        for ip, mac in garp.owners(socket.if_indextoname(index), list(asked), PATIENCE_MS):
            found.setdefault(mac, []).append(asked[ip])
    # The answers may come from the next node.
    if found and local_addresses.held(wanted, local_addresses.addresses()) != held:
        return []
    return [
        HostProblem(
            Unmet.ADDRESS_TAKEN,
            f"another machine ({mac}) also has the address {min(ips)}{' and more' * (len(set(ips)) > 1)}",
            "keep the address. Remove it from the other machine, or stop keepalived there",
            item=mac,
        )
        for mac, ips in sorted(found.items())
        if mac not in own
    ]


def returned_keepalived() -> list[HostProblem]:
    """Return an obstacle if keepalived runs on a machine that has changed over from it."""
    if not presence.exists(DROP_IN) or not (processes := local_addresses.keepalived()):
        return []
    cause = f"keepalived runs again (process {min(processes)}), and can add or remove the cluster's addresses"
    return [HostProblem(Unmet.ADDRESS_TAKEN, cause, "keep it from starting, and repeat `crm takeover keepalived`")]


def _links() -> Iterator[tuple[int, _Link]]:
    """Yield the interfaces by their index (rtnetlink(7)). /sys may show those of another namespace."""
    request = struct.pack("=IHHII16x", 32, _GET_LINKS, _REQUEST_DUMP, 1, 0)
    for entry in garp.netlink_list(request, _NEW_LINK):
        kind, index, flags = struct.unpack_from("=2xHiI", entry)
        values = garp.netlink_attributes(entry[16:])
        is_virtual = b"macvlan\0" in values.get(_INFO, b"") and _OTHER_NAMESPACE not in values
        parent = struct.unpack("=i", values[_PARENT])[0] if is_virtual else 0
        has_neighbours = kind == _ETHERNET and flags & (_NO_ARP | _LOWER_UP) == _LOWER_UP
        yield index, _Link(values.get(_ADDRESS, b"").hex(":"), parent, has_neighbours)
