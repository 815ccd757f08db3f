"""Chooses the cluster's link over which a node is reached (sans-I/O).

Replication uses the first link. While the heartbeats show that this one is cut, it uses another one. Otherwise a
pulled cable would leave the standby behind, and the service could not leave the node without a cable.
"""

from collections.abc import Mapping
from contextlib import suppress
from ipaddress import ip_address
from typing import Any, Final

RETURN_S: Final = 60.0
"""A link is used again when it has worked for so long. So one that flaps causes no series of new connections."""

Hosts = dict[str, dict[int, str]]
"""The address of each node on each link, by the link's number. The preferred link comes first."""


def hosts_in(resolved: Any) -> Hosts:
    """Return the addresses in the resolved vigil.toml. The link with the most nodes comes first."""
    links: dict[int, dict[str, str]] = {}
    for node in resolved["nodes"]:
        for number, endpoint in enumerate(node["endpoints"]):
            host = resolved.get("hosts", {}).get(endpoint["host"], endpoint["host"])
            with suppress(ValueError):  # a serial line, or a node that is not on this link
                links.setdefault(number, {})[node["name"]] = str(ip_address(host))
    found: Hosts = {}
    for number in sorted(links, key=lambda number: (-len(links[number]), number)):
        for name, address in links[number].items():
            found.setdefault(name, {})[number] = address
    return found


class Links:
    """Remembers which links to which nodes are cut."""

    def __init__(self) -> None:
        self._cut: set[tuple[str, int]] = set()
        self._cut_s: dict[tuple[str, int], float] = {}

    def see(self, answer: Mapping[str, Any], now_s: float) -> None:
        """Take messaging's answer about its links. A node that is silent on all of them has no cut link."""
        states = {(peer["name"], link["number"]): peer["state"] for link in answer["links"] for peer in link["peers"]}
        heard = {name for (name, _), state in states.items() if state == "up"}
        self._cut = {way for way, state in states.items() if state in ("down", "never heard") and way[0] in heard}
        self._cut_s |= dict.fromkeys(self._cut, now_s)

    def usable(self, node: str, own: Mapping[int, str], now_s: float) -> list[str]:
        """Return a node's addresses, the best first. Those on cut links are left out, unless no other one is left."""
        working = [number for number in own if (node, number) not in self._cut] or list(own)
        working.sort(key=lambda number: now_s < self._cut_s.get((node, number), -RETURN_S) + RETURN_S)
        return [own[number] for number in working]

    def cut(self, hosts: Hosts) -> list[str]:
        """Return the addresses of other nodes that are on cut links."""
        return sorted(hosts[node][number] for node, number in self._cut if number in hosts.get(node, ()))
