"""The settings of the sessions with routers, and the node attributes in which the agents report. It has no I/O."""

import ipaddress
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Final

Address = ipaddress.IPv4Address | ipaddress.IPv6Address

ANNOUNCING: Final = "vigil-announce"
"""The interface whose addresses the routing daemon announces."""
CHOICES: Final = {"protocol": ("bgp", "ospf"), "daemon": ("own", "bird", "frr"), "bfd": ("false", "true")}
MAX_AS: Final = 2**32 - 2
MAX_HELLO_S: Final = 60
MAX_PASSWORD: Final = {"bgp": 80, "ospf": 16}
"""Lengths of the keys of TCP MD5 on Linux, and of OSPF's keyed MD5 (RFC 2328, D.3)."""
DEFAULT_HELLO_S: Final = {"bgp": 3, "ospf": 10}

CONNECTED: Final = "routing-ipv{}"
"""Node attribute for rules: 1 while the node has a session for this IP version."""
SESSIONS: Final = "routing-sessions"
"""Node attribute with the text of `report`."""
ROUTE: Final = "route-{}"
"""Node attribute of each address resource: `ANNOUNCED`, `UNCONFIRMED`, `FILTERED`, or why it is not announced."""
RANK: Final = "routing-rank-{}"
"""Private node attribute for each address: the rank of its latest holder (`agents.network.routing.route_preference`).
"""
MAX_RANK: Final = 1000
ANNOUNCED: Final = "announced"
UNCONFIRMED: Final = "announced, but not forwarded by "
FILTERED: Final = "its route is not used by "
"""All routers forward other pings, but none for the address."""
RECOVERING: Final = "its check has failed recently, and must stay good for a while"
NO_SESSION: Final = "no router has a session"
NOT_EXPORTED: Final = f"the routing daemon does not announce the addresses of {ANNOUNCING}"
UP: Final = "up"
UP_WITHOUT_BFD: Final = "up, but BFD is down"


@dataclass(frozen=True, slots=True)
class Peering:
    """How the nodes talk to the routers. `router_as` 0: any other AS than `local_as`."""

    routers: tuple[Address, ...]
    protocol: str
    daemon: str
    local_as: int
    router_as: int
    area: str
    hello_s: int
    point_to_point: bool
    bfd: bool
    password: str

    @classmethod
    def read(cls, given: Mapping[str, str]) -> Peering:
        """Return the settings in the parameters of `ocf:vigil:Routing`. Raise ValueError."""
        protocol, daemon, bfd = (_choice(given, name, CHOICES[name]) for name in ("protocol", "daemon", "bfd"))
        words = given.get("routers", "").replace(",", " ").split() or [""]
        routers = tuple(dict.fromkeys(address("routers", word) for word in words))
        if (protocol, daemon) == ("bgp", "own") and not given.get("local_as"):
            raise ValueError("local_as is missing; BGP needs the nodes' AS number, such as 65001")
        password, longest = given.get("password", ""), MAX_PASSWORD[protocol]
        if not re.fullmatch(r"[ !#-\[\]-~]*", password) or len(password) > longest:
            raise ValueError(f'password is invalid; expected at most {longest} ASCII characters, without " and \\')
        return cls(
            routers=routers,
            protocol=protocol,
            daemon=daemon,
            local_as=_number(given, "local_as", MAX_AS),
            router_as=_number(given, "router_as", MAX_AS),
            area=_area(given.get("area") or "0"),
            hello_s=_number(given, "hello", MAX_HELLO_S) or DEFAULT_HELLO_S[protocol],
            point_to_point=_choice(given, "point_to_point", CHOICES["bfd"]) == "true",
            bfd=bfd == "true",
            password=password,
        )


@dataclass(frozen=True, slots=True)
class Neighbour:
    """A router, with the interface and the address from which this node reaches it.

    `gateway`: the first hop to a router that is in none of the node's networks.
    """

    router: Address
    nic: str
    own: Address
    gateway: Address | None = None


def address(name: str, text: str) -> Address:
    """Return the address in a parameter. Raise ValueError if routers cannot forward to it."""
    try:
        found = ipaddress.ip_address(text)
    except ValueError:
        raise ValueError(f"{name} has {text!r}; expected an address such as 192.0.2.1 or 2001:db8::1") from None
    if found.is_loopback or found.is_multicast or found.is_unspecified or found.is_link_local or "%" in text:
        raise ValueError(f"{name} has {text!r}; expected a unicast address that is neither loopback nor link-local")
    return found


def report(states: Iterable[tuple[Address, str]]) -> str:
    """Return the state of the session with each router as one text."""
    return "; ".join(f"{router} {state.replace(';', ',')}" for router, state in states) or "none"


def reported(text: str) -> dict[str, str]:
    """Return the state of the session with each router in a text of `report`."""
    return {router: state for router, _, state in (each.partition(" ") for each in text.split("; ")) if state}


def is_up(state: str) -> bool:
    return state in (UP, UP_WITHOUT_BFD)


def _choice(given: Mapping[str, str], name: str, choices: tuple[str, ...]) -> str:
    if (text := given.get(name) or choices[0]) not in choices:
        raise ValueError(f"{name} is {text!r}; expected {' or '.join(choices)}")
    return text


def _number(given: Mapping[str, str], name: str, most: int) -> int:
    text = given.get(name, "")
    if text and not (re.fullmatch(r"[0-9]{1,10}", text) and 0 < int(text) <= most):
        raise ValueError(f"{name} is {text!r}; expected a number from 1 to {most}")
    return int(text or 0)


def _area(text: str) -> str:
    try:
        return str(ipaddress.IPv4Address(int(text) if text.isdecimal() else text))
    except ValueError:
        raise ValueError(f"area is {text!r}; expected an OSPF area such as 0 or 0.0.0.1") from None
