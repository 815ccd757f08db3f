"""Sends messaging two facts about resources, which decide whether one half of the cluster may fence the other.

The first fact is the addresses of the resources. Clients reach the cluster through the network of these addresses, and
a node that has lost this network must not fence the others (`messaging.quorum.network_state`).

The second fact is a number for what this node runs. It is sent if the tie-breaker prefers the side that runs more
(`prefer = "resources"`). The number is the sum of the priorities of the active resources, as `priority-fencing-delay`
counts them: a resource's own `priority`, or else the one that it inherits.
Messaging gets the number whenever it changes.
"""

import logging
from collections.abc import Iterable

from lxml import etree

from crm.cib import xml
from crm.cib.settings import Reader
from messaging.client import MessagingClient, QueryFailed
from messaging.types import ConfirmedOff

_log = logging.getLogger("vigil")


def weight(document: etree._Element, active: Iterable[str]) -> int:
    """Return the sum of the priorities of these resources. Instances (`web:0`) count like their resource."""
    resources = xml.section(document, "resources")
    names = [each.partition(":")[0] for each in active]
    if resources is None or not names:
        return 0
    by_id = {primitive.get("id", ""): primitive for primitive in resources.iter("primitive")}
    reader = Reader.agreed(document)
    return sum(max(0, reader.meta(by_id[name], "priority").number) for name in names if name in by_id)


async def tell_off(client: MessagingClient | None, confirmation: ConfirmedOff) -> None:
    """Tell messaging that a node is off. If that fails, this node goes on needing its tie-breaker."""
    if client is None:
        return
    try:
        await client.query("node.off", **confirmation.parameters())
    except (QueryFailed, OSError, TimeoutError) as error:
        _log.warning("messaging does not take that a node is off: %s", error)


class TiebreakFacts:
    """Sends to messaging what it needs to know about resources: the priority of those on this node, and all their
    addresses.
    """

    def __init__(self) -> None:
        self._told: tuple[MessagingClient, int] | None = None
        self._served: tuple[MessagingClient, tuple[str, ...]] | None = None

    async def serve(self, client: MessagingClient | None, now: tuple[str, ...]) -> None:
        """Send the addresses of the resources (`now`) to messaging."""
        if client is None or not client.looks or self._served == (client, now):
            return
        self._served = (client, now)
        try:
            await client.query("addresses.set", addresses=list(now))
        except (QueryFailed, OSError, TimeoutError) as error:
            self._served = None
            _log.warning("messaging does not take the addresses of the resources: %s", error)

    async def tell(self, client: MessagingClient | None, now: int) -> None:
        if client is None or not client.weighs or self._told == (client, now):
            return
        self._told = (client, now)
        try:
            await client.query("weight.set", weight=now)
        except (QueryFailed, OSError, TimeoutError) as error:
            self._told = None
            _log.warning("messaging does not take what this node runs: %s", error)
