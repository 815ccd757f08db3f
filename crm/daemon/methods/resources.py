"""API methods that clear the history of resources, and that declare resources failed."""

from collections.abc import Mapping
from typing import Any

from lxml import etree

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.api.node_names import spelled
from crm.api.server import Call
from crm.cib import xml
from crm.cib.history import NOT_RUNNING, is_pending, rc_of, result_attributes
from crm.core.controller import failures, status
from crm.core.controller.cleanup import clear, primitives_of
from crm.core.controller.messages import Changes
from crm.core.controller.status import Attributes, Operation, Update
from crm.core.controller.transitions.graph import ResourceDefinition
from crm.daemon.auth.access import name_of
from crm.daemon.base.clock import epoch_s
from crm.daemon.methods.base import NodeMethods


class ResourceMethods(NodeMethods):
    async def cleanup(self, call: Call) -> dict[str, Any]:
        """Clear the history where there are failures (of this operation and interval, if given).

        `check`: only raise the errors.
        """
        call.only("resource", "node", "operation", "interval_ms", "alone", "check")
        return await self._clear(call, only_failed=True)

    async def refresh(self, call: Call) -> dict[str, Any]:
        call.only("resource", "node", "alone")
        return await self._clear(call, only_failed=False)

    async def _clear(self, call: Call, *, only_failed: bool) -> dict[str, Any]:
        """Clear the history of resources. For a member of a group or clone, clear that of the whole group or clone,
        unless `alone` is set.
        """
        resource, node_name = call.text("resource"), call.text("node")
        task, interval_ms = call.text("operation"), call.integer("interval_ms")
        await self.synchronised()
        wanted = (
            None if resource is None else primitives_of(self.node.cib.document, resource, alone=call.boolean("alone"))
        )
        document, visitor = self.node.cib.document, self.visitor(call)
        node_name = _spelled(document, node_name)
        if node_name is not None and not _is_node(document, node_name):
            raise ApiError(errors.NOT_FOUND, f"Node '{node_name}' not found")
        updates: list[Update] = []
        cleared: list[list[str]] = []
        for each in clear(document, wanted, node_name, task, interval_ms, only_failed=only_failed):
            visitor.need_write(each.history, *_pairs(each.state, each.counts))
            cleared.append([each.history.get("id", ""), each.state.get("uname", "")])
            updates += each.updates
        if updates and not call.boolean("check"):
            what = resource or "all resources"
            verb = "cleaned up" if only_failed else "refreshed"
            self.node.journal.record("requested", {"by": name_of(call.peer), "text": f"{verb} {what}"})
            await self.publish(Changes(tuple(updates), (), f"{what} {verb}"))
        return {"cleared": len(cleared), "histories": cleared}

    async def fail(self, call: Call) -> dict[str, Any]:
        """Declare a resource failed, as if a monitor had just found this. The cluster recovers it as configured.

        On a node where the resource has stopped, the failure is only counted. An entry in the history would make it
        active there, and the cluster would restart it everywhere or even fence that node.
        """
        call.only("resource", "node")
        resource, node_name = call.need_text("resource"), call.text("node")
        await self.synchronised()
        document = self.node.cib.document
        node_name = _spelled(document, node_name)
        found = [
            (state, history)
            for state in xml.elements(xml.section(document, xml.STATUS), "node_state")
            if node_name is None or node_name in (state.get("uname"), state.get("id"))
            for history in state.iterfind("lrm/lrm_resources/lrm_resource")
            if history.get("id") == resource and _ran(history)
        ]
        found = [each for each in found if not status.found_inactive(each[1])] or found
        where = f" on {node_name}" if node_name else ""
        if not found:
            raise ApiError(errors.NOT_FOUND, f"nothing is known of a primitive {resource} having run{where}")
        if len(found) > 1:
            names = ", ".join(state.get("uname", "") for state, _ in found)
            raise ApiError(errors.BAD_REQUEST, f"{resource} has run on {names}: name the node")
        state, history = found[0]
        self.visitor(call).need_write(history)
        identity, name = state.get("id", ""), state.get("uname", "")
        now = epoch_s()
        entry = _failure(history, name, now, self.node.crm_id)
        definition = ResourceDefinition(
            resource, None, history.get("class", ""), history.get("provider"), history.get("type", "")
        )
        counts = failures.failure_attributes(
            status.transient_attributes(document, identity),
            resource,
            status.DECLARED,
            0,
            start_is_fatal=False,
            epoch_s=now,
        )
        recorded = () if status.found_inactive(history) else (Operation(identity, name, definition, entry),)
        updates = (*recorded, Attributes(identity, name, counts))
        await self.publish(Changes(updates, (), f"{resource} on {name} was declared failed"))
        return {"resource": resource, "node": name}


def _nodes(document: etree._Element) -> list[etree._Element]:
    return [*document.iterfind("configuration/nodes/node"), *document.iterfind("status/node_state")]


def _spelled(document: etree._Element, name: str | None) -> str | None:
    return name and spelled(name, (each.get("uname", "") for each in _nodes(document)))


def _is_node(document: etree._Element, name: str) -> bool:
    """Return whether the configuration or the status section has a node with this name or id."""
    return any(name in (each.get("uname"), each.get("id")) for each in _nodes(document))


def _pairs(state: etree._Element, names: Mapping[str, str | None]) -> list[etree._Element]:
    return [pair for pair in state.iterfind("transient_attributes//nvpair") if pair.get("name") in names]


def _ran(history: etree._Element) -> bool:
    """Return whether the resource has ever run there. A probe that found nothing does not count."""
    return any(
        (entry.get("operation"), rc_of(entry)) != ("monitor", NOT_RUNNING) and not is_pending(entry)
        for entry in history.iterchildren("lrm_rsc_op")
    )


def _failure(history: etree._Element, node: str, now: int, crm_id: str) -> dict[str, str]:
    """Return the history entry of a declared failure.

    It is newer than all other entries, and older than the node's next operation.
    """
    resource = history.get("id", "")
    entries = list(history.iterchildren("lrm_rsc_op"))
    call_id = max((int(entry.get("call-id") or 0) for entry in entries), default=0)
    changed = max((int(entry.get("last-rc-change") or 0) for entry in entries), default=0)
    key = f"0:0:0:{crm_id}"
    return {
        "id": f"{resource}_last_failure_0",
        "operation_key": f"{resource}_{status.DECLARED}_0",
        "operation": status.DECLARED,
        "crm-debug-origin": xml.ORIGIN,
        "crm_feature_set": xml.FEATURE_SET,
        "transition-key": key,
        "transition-magic": f"0:1;{key}",
        "exit-reason": "declared failed",
        "on_node": node,
        "call-id": str(call_id),
        **result_attributes(1),
        "interval": "0",
        "last-rc-change": str(max(now, changed + 1)),
    }
