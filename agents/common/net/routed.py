"""Finds this machine's way to an address that need not be in one of its networks, as on a server with a /32."""

import json
from ipaddress import ip_address, ip_network
from typing import Any, NamedTuple

from agents.common.process import programs


class Way(NamedTuple):
    """`nic`: "" if no route leads there. `network`: that of the route; "" for a default route.

    `own`: the machine's first other address on the interface. `prefix`: 0 unless the machine has the address.
    """

    nic: str = ""
    network: str = ""
    own: str = ""
    prefix: int = 0


def find_way(ip: str) -> Way:
    """Return the way by the main table. `ip route get` would answer "local" on the machine that has the address."""
    wanted = ip_address(ip)
    family, everything = ("-4", "0.0.0.0/0") if wanted.version == 4 else ("-6", "::/0")
    routes = [
        (ip_network(everything if each["dst"] == "default" else each["dst"]), -each.get("metric", 0), each["dev"])
        for each in _ask(family, "route", "show", "match", ip)
        if each.get("dev", "lo") != "lo" and each["dst"] != str(wanted)  # An IPv6 address brings a route of its own.
    ]
    network, _, nic = max(routes, key=lambda each: (each[0].prefixlen, each[1]), default=(None, 0, ""))
    present = [
        (link["ifname"], each)
        for link in _ask(family, "address")
        for each in link["addr_info"]
        if each.get("scope") == "global" and link["ifname"] != "lo"
    ]
    nic, prefix = next(((name, each["prefixlen"]) for name, each in present if each["local"] == str(wanted)), (nic, 0))
    own = next((each["local"] for name, each in present if name == nic and each["local"] != str(wanted)), "")
    return Way(nic, str(network) if network is not None and network.prefixlen else "", own, prefix)


def _ask(*words: str) -> list[dict[str, Any]]:
    return list(json.loads(programs.try_output(("ip", "-json", *words)) or "[]"))
