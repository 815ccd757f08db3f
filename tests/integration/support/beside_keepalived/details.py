"""Reads what a system does unasked: flags, names, routes and rules, and how soon addresses and scripts follow."""

import re
from collections.abc import Collection, Iterator
from datetime import datetime

from beside_keepalived.room import Room

UNCOMPARED = ("secondary", "broadcast")
"""The kernel derives the first from the order. It knows a network's broadcast address without the second."""
_ADDED = re.compile(r"\[(\S+)\] \d+: \S+ +inet6? ([^/ ]+)")


def of_addresses(room: Room, node: str, addresses: Collection[str]) -> Iterator[str]:
    for link in room.ask(node, "address"):
        for each in link["addr_info"]:
            if each["local"] in addresses:
                flags = {name: value for name, value in each.items() if name not in UNCOMPARED}
                yield f"{link['ifname']} {link['address']} {flags}"


def of_machine(room: Room, node: str) -> Iterator[str]:
    """Yield the virtual interfaces, the rules, and the routes that the kernel has not made itself."""
    yield from (
        f"{each['ifname']}@{each['link']} {each['address']}" for each in room.ask(node, "link show type macvlan")
    )
    for question in ("route show table all", "-4 -details rule", "-6 -details rule"):
        yield from (f"{question}: {each}" for each in room.ask(node, question) if each.get("protocol") != "kernel")


def delays(room: Room, node: str, router: str, addresses: Collection[str]) -> Iterator[float]:
    """Yield for each time that the node became master the seconds from its first address to the first script."""
    added: dict[str, list[float]] = {}
    for found in filter(None, map(_ADDED.match, room.lines(node, "events"))):
        if found[2] in addresses:
            added.setdefault(found[2], []).append(datetime.fromisoformat(f"{found[1]}Z").timestamp())
    calls = (line.split() for line in room.lines(node, "times"))
    told = [float(at) for at, name, *words in calls if name == router and {"master", "MASTER"}.intersection(words)]
    for first in min(added.values(), default=[]) if told else ():
        yield min(abs(each - first) for each in told)
