"""Holds routed addresses on two interfaces, and finds the routers in this node's networks.

Theory of operation. An address on `ANNOUNCING` is announced. One on `QUIET` is only served. So the kernel has the whole
state, and a routing daemon finds it again after its restart or reload. An announced address has a lifetime. If nobody
renews it, the kernel removes it, and the daemon withdraws the route.

The interfaces are the two ends of a veth pair, because not every kernel has dummy interfaces. They carry no packets.
"""

import fcntl
import ipaddress
import json
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, Final

from agents.common.formats.routing_attributes import ANNOUNCING, Address, Neighbour
from agents.common.process import programs
from agents.sdk import AgentFailure

QUIET: Final = "vigil-quiet"
OURS: Final = (ANNOUNCING, QUIET)
LEASE_S: Final = 20
Interface = ipaddress.IPv4Interface | ipaddress.IPv6Interface


def ip(*words: object) -> Any:
    """Run `ip`, and return its JSON. Raise AgentFailure."""
    command = ["ip", "-json", *map(str, words)]
    ended = programs.try_run(command)
    if ended.returncode != 0:
        raise AgentFailure(f"{' '.join(command)}: {ended.stderr.strip()}")
    return json.loads(ended.stdout or "[]")


def addresses() -> list[tuple[str, Interface]]:
    """Return the interfaces with each of their global addresses.

    A moving address must not become the source of a session, so those come last that were added to a network later.
    """
    found = []
    for link in ip("address", "show"):
        own = [each for each in link.get("addr_info", ()) if each.get("scope") == "global"]
        # The kernel lists the newest IPv6 address first.
        own = [each for each in own if "." in each["local"]] + [each for each in own[::-1] if ":" in each["local"]]
        for each in sorted(own, key=lambda each: bool(each.get("dynamic") and ":" in each["local"])):
            found.append((link["ifname"], ipaddress.ip_interface((each["local"], each["prefixlen"]))))
    return found


def neighbours(routers: Iterable[Address]) -> list[Neighbour]:
    """Return the routers that are in a network of this node."""
    present, found = addresses(), []
    for router in routers:
        found += [Neighbour(router, nic, own.ip) for nic, own in present if router in own.network][:1]
    return found


def reach(routers: Sequence[Address]) -> list[Neighbour]:
    """Return all these routers, also those in other networks. One without a route has no interface."""
    near = {each.router: each for each in neighbours(routers)}
    return [near.get(router) or _distant(router) for router in routers]


def _distant(router: Address) -> Neighbour:
    try:
        route = ip("route", "get", router)[0]
        gateway = route.get("gateway") or route.get("via", {}).get("host") or router
        return Neighbour(router, route["dev"], ipaddress.ip_address(route["prefsrc"]), ipaddress.ip_address(gateway))
    except AgentFailure, LookupError:
        return Neighbour(router, "", type(router)(0), router)


def keep_out_of_arp(nic: str) -> None:
    """Let ARP requests on an interface name the interface's own address as their sender (ip-sysctl, arp_announce).

    By default they name the source of the waiting packet. Other nodes with that address ignore such a request.
    """
    switch = Path("/proc/sys/net/ipv4/conf", nic, "arp_announce")
    with suppress(OSError):  # The interface has just gone, or this is a container.
        if switch.read_text(encoding="ascii").strip() == "0":
            switch.write_text("2\n", encoding="ascii")


def holders(address: Address) -> set[str]:
    """Return those of the two interfaces that have the address."""
    return {nic for nic, own in addresses() if own.ip == address and nic in OURS}


def hold(address: Address, lock: Path, *, announced: bool) -> None:
    """Put the address on one of the two interfaces, or renew it there. It is served at every moment."""
    wanted, other = OURS if announced else OURS[::-1]
    with _locked(lock):
        links = _links()
        if ANNOUNCING not in links:
            ip("link", "add", ANNOUNCING, "type", "veth", "peer", "name", QUIET)
        for nic in OURS:
            if "UP" not in links.get(nic, ()):
                ip("link", "set", nic, "arp", "off", "up")
        if other in holders(address):
            # FRR 8.4 keeps the old route of an IPv6 address that was on both interfaces. So the address leaves first,
            # and a local route accepts its packets meanwhile.
            ip("route", "replace", *_local_route(address))
            ip("address", "delete", _host(address), "dev", other)
        lease = LEASE_S if announced else "forever"
        lifetime = ("valid_lft", lease, "preferred_lft", lease)
        ip("address", "replace", _host(address), "dev", wanted, *lifetime, *(["nodad"] if address.version == 6 else []))


def release(address: Address, lock: Path) -> None:
    """Remove the address. The interfaces go with the last one."""
    with _locked(lock):
        with suppress(AgentFailure):  # An address that was never announced has none.
            ip("route", "delete", *_local_route(address))
        for nic in holders(address):
            ip("address", "delete", _host(address), "dev", nic)
        if ANNOUNCING in _links() and not any(nic in OURS for nic, _ in addresses()):
            ip("link", "delete", ANNOUNCING)


def _local_route(address: Address) -> tuple[str, ...]:
    return ("local", _host(address), "dev", "lo", "table", "local", "metric", "4096")


def _host(address: Address) -> str:
    return str(ipaddress.ip_network(address))


def _links() -> dict[str, list[str]]:
    return {each["ifname"]: each["flags"] for each in ip("link", "show")}


@contextmanager
def _locked(path: Path) -> Iterator[None]:
    with path.open("w") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield
