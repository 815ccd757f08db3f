"""Puts back the addresses and routes that a network manager has removed.

Theory of operation. The kernel tells each removal, which runs the monitor at once. The start of these agents only adds
what is missing, and announces it. So it is the repair.

A manager that sets an interface up anew also removes the node's own address for a moment. A repair waits for its
return. Without it, the agent would choose another interface or prefix, and the node would send from the service's
address.

A spare gets the same news when somebody adds the address there. It repairs nothing, and only has its check run at once.
"""

import asyncio
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from ipaddress import IPv4Address, IPv6Address, ip_address
from typing import Final

from agents.common.formats import address_list
from agents.common.net.link_events import Interface, LinkEvents
from agents.runner.repair.repair_context import RepairContext
from agents.types import AgentId, ExecStatus, OcfCode, Operation, OperationResult

_ABSENT: Final = (OcfCode.NOT_RUNNING,)
_CLOUD: Final = AgentId("ocf", "vigil", "CloudAddress")
GONE: Final[Mapping[AgentId, tuple[OcfCode, ...]]] = {
    AgentId("ocf", "vigil", "IPaddr"): _ABSENT,
    _CLOUD: _ABSENT,
    AgentId("ocf", "vigil", "Addresses"): (*_ABSENT, OcfCode.UNKNOWN_ERROR),  # It lacks some of its list.
    **{AgentId("ocf", "heartbeat", each): _ABSENT for each in ("IPaddr", "IPaddr2", "IPv6addr", "Route")},
}
"""The agents that can be repaired, with the results of a monitor after a removal."""
NETWORK_S: Final = 5
"""Time for the return of the node's own address."""
LOOK_S: Final = 0.02
ATTEMPTS: Final = 3
"""A manager may pass over an interface more than once."""

Address = IPv4Address | IPv6Address


class Addresses:
    """Calls `look` with the id of a watched resource whose monitor should run now.

    `appeared` gets a resource that is stopped here, when one of its addresses is added.
    """

    def __init__(self, look: Callable[[str], None], appeared: Callable[[str], None] = lambda resource: None) -> None:
        self._look, self._appeared = look, appeared
        self._stopped: dict[str, list[Address]] = {}
        self._kernel = LinkEvents(look, addresses=True, heard=self.on_address)
        self._own: dict[str, list[Address]] = {}
        self._with_routes: set[str] = set()
        self._missing: dict[Interface, float] = {}
        """The other addresses of this machine that were removed lately, with the time."""
        self._removals = 0

    def forget(self, resource: str) -> None:
        self._own.pop(resource, None)
        self._stopped.pop(resource, None)
        self._with_routes.discard(resource)
        self._kernel.forget(resource)

    def close(self) -> None:
        self._kernel.close()

    def watch_stopped(self, operation: Operation) -> None:
        """Watch the addresses of a resource that a stop or a probe has left stopped on this node."""
        self.forget(operation.resource)
        self._stopped[operation.resource] = _addresses_of(operation)
        with suppress(OSError):  # The round of checks remains.
            self._kernel.watch(operation.resource, "")

    async def monitor(self, duty: RepairContext, operation: Operation) -> OperationResult:
        own = self._watch(operation)
        result = await duty.run(operation)
        if result.status is not ExecStatus.DONE or result.rc not in GONE[operation.agent]:
            return result
        thing = "its route" if not own else "one of its addresses" if own[1:] else f"the address {own[0]}"
        inside = [] if operation.agent == _CLOUD else own  # A provider's address may be in none of the networks.
        for _ in range(ATTEMPTS):
            while self._lacks_network(inside) and duty.holds():  # noqa: ASYNC110 - time and orders end it, too
                await asyncio.sleep(LOOK_S)
            if not duty.may_put_back(thing):
                break
            removals = self._removals
            if (repaired := await duty.start_again(operation)).ok:
                duty.has_put_back(thing)
                return repaired
            if removals == self._removals:
                break
        return result

    def on_address(self, address: Interface, is_new: bool) -> None:
        now_s = time.monotonic()
        self._missing = {each: at for each, at in self._missing.items() if at > now_s - NETWORK_S}
        self._removals += not is_new
        for resource in [name for name, each in self._stopped.items() if is_new and address.ip in each]:
            self._appeared(resource)
        if any(address.ip in each for each in (*self._own.values(), *self._stopped.values())):
            return
        if is_new:  # DHCP may bring another one.
            self._missing = {each: at for each, at in self._missing.items() if each.network != address.network}
            for resource in sorted(self._with_routes):  # The routes have gone with the address.
                self._look(resource)
        else:
            self._missing[address] = now_s

    def _lacks_network(self, own: list[Address]) -> bool:
        recent = [each.network for each, at in self._missing.items() if at > time.monotonic() - NETWORK_S]
        return any(not own or any(ip in network for ip in own) for network in recent)

    def _watch(self, operation: Operation) -> list[Address]:
        resource, given = operation.resource, operation.parameters
        if resource not in self._own:
            own = self._own[resource] = _addresses_of(operation)
            if not own or given.get("routes"):
                self._with_routes.add(resource)
            with suppress(OSError):  # The monitor's interval remains.
                self._kernel.watch(resource, "", *(each.packed for each in own))
        return self._own[resource]


def _addresses_of(operation: Operation) -> list[Address]:
    found, given = list[Address](), operation.parameters
    for text in (given.get("ipv6addr", ""), *(each.ip for each in address_list.read(given))):
        with suppress(ValueError):
            found.append(ip_address(text))
    return found
