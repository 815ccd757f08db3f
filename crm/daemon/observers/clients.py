"""Connects the care for a service's clients with the node: `client_holds` and `open_connections`."""

from collections.abc import Sequence
from functools import partial

from crm.cib.settings import Reader
from crm.daemon.node.assembly import Node
from crm.daemon.observers import client_holds, served_addresses
from crm.daemon.observers.open_connections import OpenConnections
from crm.daemon.observers.served_addresses import ServedAddress


class Clients:
    """`holds` is a guard for the executor."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._served: dict[str, list[ServedAddress]] | None = None
        executing = node.executing
        host = client_holds.HoldHost(
            addresses_of=self._addresses_of,
            active=executing.core.active_resources,
            promoted=executing.core.promoted_resources,
            has_quorum=lambda: node.controller.view is not None and node.controller.view.quorate,
            load=partial(client_holds.load_rules, executing.runner.environment),
            has_requests=client_holds.has_requests,
            broken=node.broken,
        )
        self.holds = client_holds.ClientHolds(host)
        self._open = OpenConnections(node, self._addresses_of, self.holds.on_taken)
        executing.listeners += [self.holds.on_result, self._open.on_result]
        executing.reconfigured.append(self._forget)

    def count_connections(self) -> dict[str, int]:
        return {ip: len(found) for ip, found in self._open.known.items()}

    async def close(self) -> None:
        await self._open.close()
        await self.holds.close()

    def _forget(self) -> None:
        self._served = None

    def _addresses_of(self, primitive: str) -> Sequence[ServedAddress]:
        if self._served is None:
            self._served = {}
            cib = self._node.cib
            for each in served_addresses.read(Reader.agreed(cib.document)) if cib.inventory.addresses else ():
                for name in (each.resource, *each.servers):
                    self._served.setdefault(name, []).append(each)
        return self._served.get(primitive, ())
