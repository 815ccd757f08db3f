"""Chooses the *witnesses*: machines outside the cluster that show whether this node still has its network.

The module finds them in the text of the kernel's tables. It has no I/O.

Only networks that lead to the clients count: those of the resources' addresses. If no resource has an address, the
networks of the cluster's links and the default routes count instead. The gateways on these networks are witnesses, for
IPv4 and for IPv6. On a network without a gateway, the neighbours that the kernel has talked to over IPv4 are witnesses,
although they may have been switched off since. Members of the cluster and addresses that the cluster moves are never
witnesses.

A cluster with links on the loopback interface (a trial on one machine) has no witnesses, because no cable can be cut
there.
"""

import heapq
import sys
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address
from itertools import cycle, islice

MAX_WITNESSES = 4
LEAST_QUESTIONS = 4
"""Only so many questions without an answer are a silence, because a packet may be lost."""
_ROUTE_UP, _ROUTE_GATEWAY, _ROUTE_REJECT = 0x1, 0x2, 0x200
_ARP_COMPLETE = 0x2


@dataclass(frozen=True, slots=True, order=True)
class Witness:
    """The address of a witness, and this node's interface on the same network segment."""

    address: str
    interface: str

    @property
    def version(self) -> int:
        """The version of IP, 4 or 6. It decides how to ask the witness."""
        return 6 if ":" in self.address else 4


@dataclass(frozen=True, slots=True)
class Route:
    """A route of the kernel. `gateway` is None for a network that is reached directly."""

    interface: str
    network: IPv4Network | IPv6Network
    gateway: IPv4Address | IPv6Address | None


def read_routes(text: str, *, every: bool = False) -> list[Route]:
    """Return the routes from the text of `/proc/net/route`. Of those through one gateway, the first or `every` one.

    The kernel lists the default route first. Its hexadecimal addresses have this machine's byte order.
    """
    routes: dict[tuple[str, ...], Route] = {}
    for line in text.splitlines()[1:]:
        fields = line.split(None, 8)
        if len(fields) < 8 or not (flags := int(fields[3], 16)) & _ROUTE_UP:
            continue
        way = (fields[0], fields[2]) if flags & _ROUTE_GATEWAY and not every else (*fields[:3], fields[7])
        if way not in routes:
            network = IPv4Network((int(_address(fields[1])), int(fields[7], 16).bit_count()), strict=False)
            routes[way] = Route(fields[0], network, _address(fields[2]) if flags & _ROUTE_GATEWAY else None)
    return list(routes.values())


def _address(text: str) -> IPv4Address:
    return IPv4Address(int(text, 16).to_bytes(4, sys.byteorder))


def read_routes_v6(text: str, *, every: bool = False) -> list[Route]:
    """Return the routes from the text of `/proc/net/ipv6_route`. It has hexadecimal addresses in the usual byte order.

    The routes to this machine itself, which are on `lo`, are left out. Of those through one gateway, only the first
    and the default route are returned, unless `every` one is wanted.
    """
    routes: dict[tuple[object, ...], Route] = {}
    for line in text.splitlines():
        fields = line.split()
        if len(fields) < 10 or fields[9] == "lo":
            continue
        flags = int(fields[8], 16)
        if not flags & _ROUTE_UP or flags & _ROUTE_REJECT:
            continue
        is_alike = flags & _ROUTE_GATEWAY and not every
        way = (fields[9], fields[4], fields[1] == "00") if is_alike else (fields[9], fields[4], *fields[:2])
        if way not in routes:
            network = IPv6Network((int(fields[0], 16), int(fields[1], 16)), strict=False)
            routes[way] = Route(fields[9], network, IPv6Address(int(fields[4], 16)) if flags & _ROUTE_GATEWAY else None)
    return list(routes.values())


def read_neighbours(text: str) -> list[Witness]:
    """Return the neighbours from the text of `/proc/net/arp` whose hardware address the kernel knows."""
    found = []
    for line in text.splitlines()[1:]:
        fields = line.split()
        if len(fields) >= 6 and int(fields[2], 16) & _ARP_COMPLETE:
            found.append(Witness(fields[0], fields[5]))
    return found


def read_addresses(text: str) -> dict[str, str]:
    """Return the interface of each IPv6 address of this machine, from the text of `/proc/net/if_inet6`."""
    lines = [line.split() for line in text.splitlines()]
    return {str(IPv6Address(int(fields[0], 16))): fields[5] for fields in lines if len(fields) >= 6}


@dataclass(frozen=True, slots=True)
class Outlook:
    """The witnesses to ask, and the interfaces that lead to the clients.

    `certain`: one of the witnesses is a gateway, so it answers whenever the network works.
    """

    witnesses: tuple[Witness, ...] = ()
    certain: bool = False
    interfaces: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Tables:
    """The kernel's tables of routes, neighbours and addresses."""

    routes: Collection[Route]
    neighbours: Collection[Witness]
    addresses: Mapping[str, str]


def choose(tables: Tables, *, own: Collection[str], members: Collection[str], resources: Collection[str]) -> Outlook:
    """Choose the hosts that show whether this node has its network.

    `own`: this node's addresses on the links. `members`: the addresses of all members. `resources`: addresses that the
    cluster moves.
    """
    links = _numbers(own)
    if any(address.is_loopback for address in links):
        return Outlook()
    interfaces = _interfaces(tables, _numbers(resources))
    if not interfaces and links:
        ways_out = [route for route in tables.routes if route.gateway is not None and not route.network.prefixlen]
        interfaces = _interfaces(tables, links) | {route.interface for route in ways_out}
    strangers = {*members, *resources}
    found: list[Witness] = []
    certain = False
    for interface in sorted(interfaces):
        gateways = gateways_on(tables, interface, strangers)
        certain = certain or bool(gateways)
        found += gateways or neighbours_on(tables, interface, strangers)
    return Outlook(tuple(found), certain, tuple(sorted(interfaces)))


def gateways_on(tables: Tables, interface: str, excluded: Collection[str]) -> list[Witness]:
    """Return the first gateways on one interface. `excluded`: the cluster's own addresses."""
    near = {str(route.gateway) for route in tables.routes if route.interface == interface and route.gateway is not None}
    return heapq.nsmallest(MAX_WITNESSES, (Witness(each, interface) for each in near if each not in excluded))


def neighbours_on(tables: Tables, interface: str, excluded: Collection[str]) -> list[Witness]:
    """Return the first neighbours on one interface. `excluded`: the cluster's own addresses."""
    near = {each for each in tables.neighbours if each.interface == interface and each.address not in excluded}
    return heapq.nsmallest(MAX_WITNESSES, near)


def members_near(tables: Tables, addresses: Collection[str], interface: str) -> list[Witness]:
    """Return the members that ARP can reach: those on an interface, or if there are none, those on the others."""
    found = [Witness(each, near) for each in sorted(addresses) if (near := interface_of(tables, each))]
    return [each for each in found if each.interface == interface] or found


def take_turns(asked: Sequence[Witness], first: str) -> list[Witness]:
    """Return whom the questions of one check go to: each witness in turn, beginning with the address `first`."""
    ordered = sorted(asked, key=lambda each: each.address != first)
    return list(islice(cycle(ordered), max(LEAST_QUESTIONS, len(ordered))))


def interface_of(tables: Tables, address: str) -> str:
    """Return the interface that reaches an address directly; "" if there is none.

    The interface that has the address does not count. It may be a virtual one that only the holder has.
    """
    return min(_interfaces(Tables(tables.routes, (), {}), _numbers([address])), default="")


def _numbers(addresses: Collection[str]) -> list[IPv4Address | IPv6Address]:
    """Return the addresses that are IP addresses. Names are left out."""
    found = []
    for each in addresses:
        try:
            found.append(ip_address(each))
        except ValueError:
            continue
    return found


def _interfaces(tables: Tables, addresses: Collection[IPv4Address | IPv6Address]) -> set[str]:
    """Return the interfaces that reach these addresses directly, or that have them."""
    found = {tables.addresses[str(address)] for address in addresses if str(address) in tables.addresses}
    direct: dict[tuple[int, int], dict[int, str]] = {}  # by version of IP and number of host bits, then by network
    for route in tables.routes:
        if route.gateway is None:
            network = route.network
            networks = direct.setdefault((network.version, network.max_prefixlen - network.prefixlen), {})
            networks.setdefault(int(network.network_address), route.interface)
    smallest_first = sorted(direct.items())
    for address in addresses:
        for (version, bits), networks in smallest_first:
            if version == address.version and (interface := networks.get(int(address) >> bits << bits)):
                found.add(interface)
                break
    return found
