"""Writes the holds of a node as one table for `nft -f -`, which applies all of it or nothing. The function is pure.

Each address is in its set only for a lease, which the daemon renews. So the kernel ends a hold if the daemon dies.

A packet that one table drops is gone, whatever other tables accept. The table thus works beside any firewall.

- A closed address drops a SYN before the tracking of connections sees it. An entry that is made while Docker has no
  rule for the port would keep the repeated SYN from the container.
- A patient address drops the refusal at the very end. The tracking has deleted its entry by then, and the refusal of a
  container has the address as its source. Only the answer to a SYN has RST, ACK and the sequence number 0.

Connections over loopback are not held. Their source is the address itself, so they could not follow it to another node.
"""

from collections.abc import Mapping
from ipaddress import ip_address
from typing import Final

from agents.network.clients.holds import Stage

TABLE: Final = "inet vigil_hold"
LEASE_MS: Final = 3000
RENEWAL_MS: Final = 1000
_FAMILIES: Final = {4: ("ip", "ipv4_addr"), 6: ("ip6", "ipv6_addr")}


def format_rules(stages: Mapping[str, Stage]) -> str:
    """Return the commands after which just these addresses are held. Raise ValueError if one is no address."""
    lines = [f"add table {TABLE}"]
    if not stages:
        return "\n".join((*lines, f"delete table {TABLE}\n"))
    for chain, hook in (("arriving", "prerouting priority -350"), ("leaving", "postrouting priority 350")):
        lines += [f"add chain {TABLE} {chain} {{ type filter hook {hook} ; }}", f"flush chain {TABLE} {chain}"]
    addresses = {ip_address(ip_address(each).packed): stage for each, stage in stages.items()}
    for version, (family, kind) in _FAMILIES.items():
        patient = [each for each in addresses if each.version == version]
        closed = [each for each in patient if addresses[each] is Stage.CLOSED]
        for name, members in ((f"closed{version}", closed), (f"patient{version}", patient)):
            lines += [f"add set {TABLE} {name} {{ type {kind} ; flags timeout ; }}", f"flush set {TABLE} {name}"]
            lines += [f"add element {TABLE} {name} {{ {each} timeout {LEASE_MS}ms }}" for each in members]
        lines += [
            f"add rule {TABLE} arriving {family} daddr @closed{version} iif != lo tcp flags & (syn | ack) == syn drop",
            f"add rule {TABLE} leaving {family} saddr @patient{version} oif != lo "
            "tcp flags & (rst | ack) == rst | ack tcp sequence 0 drop",
        ]
    return "\n".join(lines) + "\n"
