"""Remembers the routes through gateways on the services' interfaces, and tells which of them are lost.

Theory of operation. A route is *lost* if nothing leads to its network any more. It is also lost if it has vanished
together with its interface's link or address, because the kernel does not restore it, and a default route on another
interface rarely reaches the same clients. Any other change is a person's choice, and the route is forgotten.

A lost route is only a suspicion. It is a fault while another member has that route (`tracker`). Otherwise it is
forgotten after a while.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from ipaddress import IPv4Network, IPv6Network, collapse_addresses
from typing import Any, Final, NamedTuple

from crm.health.node_health.tracker import Outcome, Result

Network = IPv4Network | IPv6Network

MAX_WATCHED: Final = 16
"""An interface with more routes than this gets them from a routing daemon. Only its default routes are watched."""
MAX_NAMED: Final = 3
TOGETHER_MS: Final = 10_000
"""A route that vanishes within this time after a reset of its interface has vanished with it."""
FORGET_MS: Final = 600_000


class Routing(NamedTuple):
    """The kernel's routes, as one interface sees them.

    `own`: the networks behind its gateways. `elsewhere`: the networks of all other interfaces. `resets`: a number that
    changes when its link goes down or up. `is_up`: it has a carrier and an address.
    """

    own: frozenset[Network]
    elsewhere: frozenset[Network] = frozenset()
    resets: int = 0
    is_up: bool = True


@dataclass(frozen=True, slots=True)
class _Loss:
    suspected_ms: int
    """The time of the loss, or the last time at which another member had the route."""
    with_interface: bool
    at_ms: int


class _Interface:
    def __init__(self, routing: Routing) -> None:
        self.routing = routing
        self.present: frozenset[Network] = frozenset()
        self.lost: dict[Network, _Loss] = {}
        self._reset_until_ms = 0

    def update(self, routing: Routing, proven: Collection[str], now_ms: int) -> None:
        if routing.resets != self.routing.resets or not routing.is_up:
            self._reset_until_ms = now_ms + TOGETHER_MS
        new = _Loss(now_ms, now_ms < self._reset_until_ms, now_ms)
        losses = self.lost | dict.fromkeys(self.present - routing.own, new)
        self.routing, self.present, self.lost = routing, _watched(routing.own), {}
        for network, loss in losses.items():
            since_ms = now_ms if str(network) in proven else loss.suspected_ms
            others = routing.elsewhere & {network} if loss.with_interface else routing.elsewhere
            if now_ms < since_ms + FORGET_MS and not _is_covered(network, (*routing.own, *others)):
                self.lost[network] = replace(loss, suspected_ms=since_ms)

    def lost_with(self, network: Network) -> list[Network]:
        """Return the routes that have vanished together with one, the widest first.

        Nobody knows which of them the clients use, and the probe of any may be the first to move a service.
        """
        together = (each for each, loss in self.lost.items() if loss.at_ms == self.lost[network].at_ms)
        return sorted(
            (each for each in together if each.version == network.version), key=lambda n: (n.prefixlen, str(n))
        )


class RouteMemory:
    def __init__(self) -> None:
        self._interfaces: dict[str, _Interface] = {}

    def update(self, found: Mapping[str, Routing], proven: Collection[str], now_ms: int) -> None:
        """Take the present routes of the services' interfaces. `proven`: the lost networks that another member has."""
        self._interfaces = {name: self._interfaces.get(name) or _Interface(each) for name, each in found.items()}
        for name, interface in self._interfaces.items():
            interface.update(found[name], proven, now_ms)

    def list_networks(self, interface: str) -> list[Network]:
        """Return the networks whose routes an interface has, or has lost."""
        known = self._interfaces.get(interface)
        return sorted({*known.present, *known.lost}, key=str) if known else []

    def judge(self, network: str) -> Outcome:
        """Return the outcome of the probe of one route. An interface that is down has a fault of its own."""
        for name, interface in self._interfaces.items():
            if lost := next((each for each in interface.lost if str(each) == network), None):
                cause = f"{name} has lost {_in_words(interface.lost_with(lost))}"
                return Outcome(Result.UNSURE, cause) if interface.routing.is_up else Outcome(Result.UNKNOWN)
        present = (str(each) for interface in self._interfaces.values() for each in interface.present)
        return Outcome(Result.PASSED if network in present else Result.UNKNOWN)


def _in_words(networks: Sequence[Network]) -> str:
    found = [f"its default route of IPv{each.version}" for each in networks if not each.prefixlen]
    if others := [str(each) for each in networks if each.prefixlen]:
        more = f" and {len(others) - MAX_NAMED} more" if len(others) > MAX_NAMED else ""
        found.append(f"its route{'s' * (len(others) > 1)} to {', '.join(others[:MAX_NAMED])}{more}")
    return " and ".join(found)


def _watched(networks: frozenset[Network]) -> frozenset[Network]:
    return networks if len(networks) <= MAX_WATCHED else frozenset(each for each in networks if not each.prefixlen)


def _is_covered(network: Network, routes: Iterable[Network]) -> bool:
    """Return whether the routes lead to all of a network. Several smaller ones may do so together."""
    alike: list[Any] = [each for each in routes if each.version == network.version and each.overlaps(network)]
    return any(each.prefixlen <= network.prefixlen for each in collapse_addresses(alike))
