"""Answers the question with which the keeper of a database or of folders begins each round."""

from __future__ import annotations

from typing import Any

from crm.api.server import Call
from crm.core.controller import status
from crm.daemon.methods.base import NodeMethods
from crm.daemon.methods.cib import answer_to
from crm.daemon.node.overview import group_membership


class KeeperMethods(NodeMethods):
    async def view(self, call: Call) -> dict[str, Any]:
        """Return what `membership`, `attribute.query` and `cib.query` say about a resource, all at the same moment.

        Each request costs more than its answer, and each keeper asks twice a second.
        """
        call.only("resource")
        resource, node, document = call.need_text("resource"), self.node, self.node.cib.document
        membership, values = group_membership(node), {}
        for each in membership["nodes"]:
            own = {
                **status.transient_attributes(document, each["id"]),
                **node.controller.attributes.unwritten(each["id"]),
            }
            values[each["name"]] = {
                name: value for name, value in own.items() if resource in name and value is not None
            }
        return {"membership": membership, "values": values, **answer_to(document, "crm_config", "")}
