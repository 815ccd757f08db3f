"""Asks BIRD or FRR about its sessions and routes, through `birdc` or `vtysh`. The questions change nothing.

`tests/integration/recipes/test_routed_addresses.py` asks the real daemons.
"""

import ipaddress
import json
import re
from collections.abc import Sequence
from pathlib import Path
from typing import Any, Final, Protocol

from agents.common.formats.routing_attributes import UP, Address, Neighbour
from agents.common.process import programs

ANSWER_S: Final = 3
SOCKET: Final = "bird.ctl"
"""The socket of Vigil's own BIRD. It is named from its folder, because the path of a socket has only 107 bytes."""
UNKNOWN_ROUTER: Final = "the routing daemon has no such neighbour"
_SILENT: Final = "the router does not answer"


class NoAnswer(Exception):
    """The routing daemon does not run, or it hangs."""


class Speaker(Protocol):
    """A routing daemon. Each method raises NoAnswer."""

    def session(self, protocol: str, neighbour: Neighbour) -> str:
        """Return `UP`, or the reason why there is no session."""

    def has_bfd(self, neighbour: Neighbour) -> bool: ...

    def exports(self, protocol: str, neighbour: Neighbour, address: Address) -> bool:
        """Return whether the daemon announces the address to this router."""


def speaker(daemon: str, own_folder: Path) -> Speaker:
    return Frr() if daemon == "frr" else Bird(own_folder if daemon == "own" else None)


def _run(words: Sequence[str], folder: Path | None = None) -> str:
    return programs.try_output(words, limit_s=ANSWER_S, cwd=folder)


def _is_router(text: str, nic: str, neighbour: Neighbour) -> bool:
    """Return whether a daemon's peer is this router. OSPFv3 knows only link-local addresses."""
    return text == str(neighbour.router) or (
        neighbour.router.version == 6 and not neighbour.gateway and text.startswith("fe80:") and nic == neighbour.nic
    )


def _adjacency(states: Sequence[str], on_link: Sequence[str]) -> str:
    """Judge OSPF's states of a router, given those of all neighbours on its link.

    A router that is neither designated nor backup stays in 2-Way, and learns the routes from those that are.
    """
    if "Full" in states or ("2-Way" in states and "Full" in on_link):
        return UP
    return f"OSPF is in the state {states[0]}" if states else _SILENT


class Bird:
    """BIRD with its socket in `folder`. None: the machine's own."""

    def __init__(self, folder: Path | None) -> None:
        self._folder = folder

    def ask(self, command: str) -> str:
        said = _run(("birdc", *(("-s", SOCKET) if self._folder else ()), command), self._folder)
        if not said.startswith("BIRD"):
            raise NoAnswer("BIRD does not answer")
        return said

    def session(self, protocol: str, neighbour: Neighbour) -> str:
        if protocol == "ospf":
            rows = self._ospf(neighbour)
            states = [state for _, state, peer in rows if _is_router(peer, neighbour.nic, neighbour)]
            return _adjacency(states, [state for _, state, _ in rows])
        if not (block := self._bgp(neighbour)):
            return UNKNOWN_ROUTER
        if re.search(r"BGP state: +Established", block):
            return UP
        error = re.search(r"Last error: +(.+)", block)
        return error[1].strip() if error else _SILENT

    def has_bfd(self, neighbour: Neighbour) -> bool:
        rows = re.findall(r"^(\S+)\s+(\S+)\s+Up\s", self.ask("show bfd sessions"), re.MULTILINE)
        return any(_is_router(peer, nic, neighbour) for peer, nic in rows)

    def exports(self, protocol: str, neighbour: Neighbour, address: Address) -> bool:
        names = self._bgp(neighbour).split()[:1] if protocol == "bgp" else [row[0] for row in self._ospf(neighbour)]
        route = ipaddress.ip_network(address)
        return any(f"\n{route} " in self.ask(f"show route {route} export {name}") for name in set(names))

    def _bgp(self, neighbour: Neighbour) -> str:
        blocks = re.split(r"\n(?=\S)", self.ask("show protocols all"))
        wanted = re.compile(rf"Neighbor address: +{re.escape(str(neighbour.router))}[%\s]")
        return next(filter(wanted.search, blocks), "")

    def _ospf(self, neighbour: Neighbour) -> list[tuple[str, str, str]]:
        """Return the protocol's name, the state and the address of each neighbour on the router's link."""
        return [
            (name, row[2].partition("/")[0], row[-1])
            for name in re.findall(r"^(\S+) +OSPF ", self.ask("show protocols"), re.MULTILINE)
            for row in map(str.split, self.ask(f"show ospf neighbors {name}").splitlines())
            if len(row) >= 6 and row[-2] == neighbour.nic and (":" in row[-1]) == (neighbour.router.version == 6)
        ]


class Frr:
    def _ask(self, command: str) -> Any:
        try:
            return json.loads(_run(("vtysh", "-c", f"show {command} json")))
        except ValueError:
            raise NoAnswer("FRR does not answer") from None

    def session(self, protocol: str, neighbour: Neighbour) -> str:
        router = str(neighbour.router)
        if protocol == "bgp":
            peer = self._ask(f"bgp neighbors {router}").get(router)
            if peer is None:
                return UNKNOWN_ROUTER
            return UP if peer.get("bgpState") == "Established" else str(peer.get("lastResetDueTo", _SILENT))
        if neighbour.router.version == 6:
            peers = self._ask("ipv6 ospf6 neighbor").get("neighbors", ())
            states = [each.get("state", "") for each in peers if each.get("interfaceName") == neighbour.nic]
            return _adjacency(states, states)
        # FRR 8 has renamed "address" and "state".
        found = {
            each.get("ifaceAddress", each.get("address")): each.get("nbrState", each.get("state", "")).partition("/")[0]
            for some in self._ask("ip ospf neighbor").get("neighbors", {}).values()
            for each in some
            if each.get("ifaceName", "").partition(":")[0] == neighbour.nic
        }
        return _adjacency([found[router]] if router in found else [], list(found.values()))

    def has_bfd(self, neighbour: Neighbour) -> bool:
        try:
            peers = [each for each in self._ask("bfd peers") if each.get("status") == "up"]
        except NoAnswer:  # bfdd is a daemon of its own.
            return False
        return any(_is_router(each.get("peer", ""), each.get("interface", ""), neighbour) for each in peers)

    def exports(self, protocol: str, neighbour: Neighbour, address: Address) -> bool:
        route = str(ipaddress.ip_network(address))
        if protocol == "bgp":
            sent = self._ask(f"bgp ipv{address.version} unicast neighbors {neighbour.router} advertised-routes")
            return route in sent.get("advertisedRoutes", ())
        if address.version == 6:
            return f'"{route}"' in json.dumps(self._ask("ipv6 ospf6 redistribute"))
        return f'"{address}"' in json.dumps(self._ask("ip ospf database external self-originate"))
