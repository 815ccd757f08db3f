"""Finds out whether this machine can hold a service's address, and who has it now."""

import ipaddress
import json
import re
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from functools import cache
from pathlib import Path
from typing import Any, Final

from agents.checks.problem import HostProblem, Unmet
from agents.common.net import echo, garp, routed
from agents.network.cloud import inspection as cloud
from agents.runner.host import own_addresses, run
from agents.services.units.facts import Address

PATIENCE_MS: Final = 500
"""Time for the owner of an address to answer."""
TUNNEL_PATIENCE_MS: Final = 1500
_SETTERS: Final = (
    *("network/interfaces", "network/interfaces.d/*", "systemd/network/*.network", "netplan/*.yaml"),
    *(
        "NetworkManager/system-connections/*",
        "sysconfig/network-scripts/ifcfg-*",
        "keepalived/keepalived.conf",
        "rc.local",
    ),
)
"""Files below /etc from which other programs set addresses."""


def inspect_any(ip: str) -> Address:
    """Inspect an address of the provider, or else one of this machine's networks."""
    if (offer := cloud.inspect(ip)) is None:
        found = inspect(ip)
        is_outside = any(each.code is Unmet.NO_NETWORK for each in found.obstacles)
        return Address(obstacles=[replace(found.obstacles[0], remedy=cloud.advise())]) if is_outside else found
    way, named = routed.find_way(ip), tuple(named_in(Path("/etc"), ip))
    here = bool(way.prefix) or cloud.is_translated_here(ip)
    local = Address(way.nic, way.prefix, here, offer.stranger, named, offer.obstacles, way.own)
    return replace(
        local, provider=offer.provider, public=offer.public, translated=offer.translated, assigned_to=offer.holder
    )


def inspect(ip: str, *, ask_network: bool = True) -> Address:
    """`ask_network`: also look for another machine with the address. That takes `PATIENCE_MS`."""
    wanted, own = ipaddress.ip_address(ip), own_addresses()
    held = next((each for each in own if each.ip == wanted), None)
    others = [each for each in own if wanted in each.network and each.ip != wanted]
    # The kernel lists the first IPv4 address of a network before those that were added to it.
    first = wanted.version == 4 and held == next((each for each in own if wanted in each.network), None)
    if held and (first or not others):
        return _refused(
            Unmet.ADDRESS_TAKEN, f"{ip} is its own address", "expected an unused one, which can move between the nodes"
        )
    if not others:
        networks = ", ".join(dict.fromkeys(str(each.network) for each in own))
        return _refused(Unmet.NO_NETWORK, f"{ip} is in none of its networks ({networks})")
    beside = max(others, key=lambda each: each.network.prefixlen)
    if wanted in (beside.network.network_address, beside.network.broadcast_address):
        return _refused(
            Unmet.BAD_SETTING, f"{ip} is reserved in the network {beside.network}", "expected the address of a host"
        )
    found = held or beside
    owner = _owner(own[found], str(wanted), is_here=bool(held)) if ask_network else ""
    setters = tuple(named_in(Path("/etc"), ip))
    return Address(own[found], found.network.prefixlen, bool(held), owner, setters, own=own_beside(ip))


def _owner(nic: str, ip: str, *, is_here: bool) -> str:
    """Return words for another machine that has an address. A tunnel has no ARP, so a ping has to find it there."""
    if not any(each["ifname"] == nic and "NOARP" in each["flags"] for each in _links()):
        return garp.owner_of(nic, ip, PATIENCE_MS) or ""
    return f"behind {nic}" if not is_here and echo.is_answered(ip, TUNNEL_PATIENCE_MS) else ""


def own_beside(ip: str) -> str:
    """Return this machine's first address in the network of another one; "" if it has none."""
    wanted = ipaddress.ip_address(ip)
    return next((str(each.ip) for each in _own() if wanted in each.network and each.ip != wanted), "")


def of_interface(nic: str) -> list[HostProblem]:
    """Return what keeps an interface from carrying an address."""
    link = next((each for each in _links() if nic in (each["ifname"], *each.get("altnames", ()))), None)
    if link is None or "UP" not in link["flags"] or "NO-CARRIER" in link["flags"]:
        cause = f"the network interface {nic} is {'down' if link else 'missing'}"
        return [HostProblem(Unmet.NO_NETWORK, cause, "see", "ip link")]
    return []


_own: Final = cache(own_addresses)


@cache
def _links() -> list[dict[str, Any]]:
    return list(json.loads(run("ip", "-json", "link")))


def _refused(code: Unmet, cause: str, remedy: str = "") -> Address:
    return Address(obstacles=[HostProblem(code, cause, remedy)])


def named_in(etc: Path, ip: str) -> Iterator[str]:
    """Yield the files that seem to set an address."""
    line = re.compile(
        rf"^(?!.*(dns|gateway|via ))[^#!\n]*(?<![\w.:]){re.escape(ip)}(?![\w.:])", re.MULTILINE | re.IGNORECASE
    )
    for path in (path for pattern in _SETTERS for path in sorted(etc.glob(pattern))):
        with suppress(OSError):
            if line.search(path.read_text(encoding="utf-8", errors="replace")):
                yield str(path)
