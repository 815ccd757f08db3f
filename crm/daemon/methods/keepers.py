"""Answers the keepers of databases and folders: with their view of the cluster, and when that view is outdated."""

import asyncio
import zlib
from contextlib import suppress
from typing import Any, Final

from agents.common.formats import replication_lag
from crm.api.server import Call
from crm.cib.maintenance import is_left_alone
from crm.cib.settings import Reader
from crm.core.controller import status
from crm.daemon.base import clock
from crm.daemon.methods.base import NodeMethods
from crm.daemon.methods.cib import answer_to
from crm.daemon.node.overview import group_membership

COMPARE_S: Final = 0.05
"""The least time between two comparisons for a resting keeper. A busy cluster has many events that are not for it."""
RULES_S: Final = 5.0
"""Time between two comparisons if a rule about the time could begin or end a maintenance."""


class KeeperMethods(NodeMethods):
    async def view(self, call: Call) -> dict[str, Any]:
        """Return what `membership`, `attribute.query` and `cib.query` say about a resource, all at the same moment.

        Each request costs more than its answer, and a keeper that has work asks twice a second.
        """
        call.only("resource")
        return self._view(call.need_text("resource")) | answer_to(self.node.cib.document, "crm_config", "")

    async def await_change(self, call: Call) -> dict[str, Any]:
        """Return when the view no longer has this stamp, or when a maintenance has begun or ended."""
        call.only("resource", "stamp", "maintenance")
        resource, stamp, node = call.need_text("resource"), call.need_text("stamp"), self.node
        maintenance = call.boolean("maintenance")
        # Any other change of the maintenance is one of the configuration, and so changes the stamp.
        has_dates = node.cib.document.find("configuration//date_expression") is not None
        while True:
            with suppress(TimeoutError):
                async with asyncio.timeout(RULES_S if has_dates else None), node.changed:
                    if self._view(resource)["stamp"] != stamp or (has_dates and self._holds(resource) != maintenance):
                        return {}
                    await node.changed.wait()
            await asyncio.sleep(COMPARE_S)

    def _holds(self, resource: str) -> bool:
        return is_left_alone(Reader(self.node.cib.document, int(clock.wall())), resource, self.node.settings.node_name)

    def _view(self, resource: str) -> dict[str, Any]:
        node, document = self.node, self.node.cib.document
        membership, values = group_membership(node), {}
        for each in membership["nodes"]:
            own = {
                **status.transient_attributes(document, each["id"]),
                **node.controller.attributes.unwritten(each["id"]),
            }
            values[each["name"]] = {
                name: value for name, value in own.items() if resource in name and value is not None
            }
        # A measurement is only for people, and has the time in it.
        decisive = [
            (node_name, name, value)
            for node_name, own in values.items()
            for name, value in own.items()
            if not name.startswith(replication_lag.PREFIX)
        ]
        stamp = zlib.crc32(repr((membership, decisive, document.get("admin_epoch"), document.get("epoch"))).encode())
        # `mixed`: a keeper of 0.6.0 reads it, and never rests without it.
        return {"membership": membership, "values": values, "stamp": f"{stamp:08x}", "mixed": False}
