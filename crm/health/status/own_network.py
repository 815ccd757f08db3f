"""Find problems of this machine's own network. Without network, a node sees all other nodes as lost.

Theory of operation. The addresses of the links must be on interfaces that are up and have a carrier. `look` runs
`ip -json address show`. `trouble` finds the problem in its output.
"""

import json
from collections.abc import Collection, Mapping, Sequence
from typing import Any, Final

from agents.common.foreign_text import command_line
from agents.common.process import programs
from crm.api.status_answer import NetworkTrouble

LOOK_S: Final = 2.0


def look(links: Sequence[Mapping[str, Any]]) -> NetworkTrouble | None:
    """Return the problem of this node's interfaces. None if a link works, or if this is unknown.

    `links`: from `messaging.query`. On a remote node, they are those of a member, so their addresses are not on this
    machine.
    """
    failing = all(each.get("last_error") for each in links)
    addresses = {str(each["address"]) for each in links if each.get("address")}
    try:
        interfaces = json.loads(programs.try_output(["ip", "-json", "address", "show"], limit_s=LOOK_S))
    except ValueError:
        return None
    return trouble(interfaces, addresses, failing=failing)


def trouble(
    interfaces: Sequence[Mapping[str, Any]], addresses: Collection[str], *, failing: bool
) -> NetworkTrouble | None:
    """Return the problem if none of the addresses can be used. One working address is enough.

    `failing`: sending fails on every link. Without that, a missing address only shows that another machine has it.
    """
    found = [_of_address(interfaces, address, failing=failing) for address in sorted(addresses)]
    return next(iter(found), None) if all(found) else None


def _of_address(interfaces: Sequence[Mapping[str, Any]], address: str, *, failing: bool) -> NetworkTrouble | None:
    owner = next((each for each in interfaces if address in _addresses(each)), None)
    if owner is None and not failing:
        return None
    if owner is None:
        return NetworkTrouble(text=f"no network interface has the address {address}", command="ip address")
    name, flags = str(owner.get("ifname")), owner.get("flags") or ()
    if "UP" not in flags:
        text = f"the network interface {name}, which has the address {address}, is switched off"
        return NetworkTrouble(text=text, command=command_line(("ip", "link", "set", name, "up")))
    if "LOWER_UP" not in flags:
        text = f"the network interface {name} has no connection: check its cable and the switch"
        return NetworkTrouble(text=text, command=command_line(("ip", "link", "show", name)))
    return None


def _addresses(interface: Mapping[str, Any]) -> set[str]:
    return {str(each.get("local")) for each in interface.get("addr_info") or ()}
