"""API methods for the CIB: queries, changes, and the earlier versions on this node's disk."""

import asyncio
from dataclasses import replace
from typing import Any, Final

from lxml import etree

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError, ErrorItem
from crm.api.server import Call
from crm.cib import operations, schema, xml
from crm.cib.acl import too_costly
from crm.cib.editor import IdIndex
from crm.cib.operation_types import MAX_STEPS
from crm.cib.operations import Kind, Operation, Refusal
from crm.cib.records import rules_in_effect
from crm.cib.replication import prepared
from crm.cib.replication.record_changes import as_state
from crm.cib.replication.replica import durable_bytes
from crm.cib.replication.saved_copy import with_present_certificates, without_status
from crm.cib.replication.store import StoreError
from crm.cib.report import ReportItem
from crm.cib.settling import Settled, settled
from crm.cib.upgrade_for_clients import resolved
from crm.cib.validation import member_names, unsupported, without_fencing
from crm.cib.validation.verify import check_changes
from crm.cib.xml import Version
from crm.daemon.auth.access import user_of
from crm.daemon.base.clock import epoch_s
from crm.daemon.base.own_thread import in_own_thread
from crm.daemon.base.settings import DaemonSettings
from crm.daemon.methods.base import NodeMethods
from crm.policy.replicas.lifetime import with_void_records
from crm.policy.settings import Settings

_KINDS: Final = tuple(str(kind) for kind in Kind)


class CibMethods(NodeMethods):
    async def query(self, call: Call) -> dict[str, Any]:
        call.only("xpath", "scope", "user")
        visitor, xpath = self.visitor(call), call.text("xpath", "") or ""
        if visitor.restricted and (reason := too_costly(xpath)):
            text = f"in an XPath of a user with access control lists: {reason}"
            raise ApiError(errors.PERMISSION_DENIED, text)
        scope = call.text("scope", "") or ""
        if xpath or visitor.restricted or scope not in ("", "cib", xml.STATUS):
            return answer_to(visitor.readable(), scope, xpath)
        return await self.node.cib.reader.read(lambda document: answer_to(document, scope, ""))

    async def apply(self, call: Call) -> dict[str, Any]:
        call.only(
            *("operation", "xml", "xpath", "scope", "allow_create", "all_matches", "steps", "client", "user"),
            *("if_version", "if_configuration"),
        )
        change, notes = await self._admitted(_operation(dict(call.params), self.stamp(call)))
        user, groups = user_of(call)
        if lost := self.node.controller.without_cib():
            text = (
                f"every copy of the configuration on {', '.join(lost)} is damaged, "
                f"and no member has one (crm status says what to do)"
            )
            raise ApiError(errors.UNAVAILABLE, text)
        done = await self.node.cib.request(replace(change.operation, user=user, groups=groups))
        notes += self._without_effect(change, call)
        return {
            "version": str(done.version),
            "items": [item._asdict() for item in (*map(_told, notes), *done.warnings)],
        }

    async def check(self, call: Call) -> dict[str, Any]:
        """Raise the error that a transaction with these steps would get from `apply`. Change nothing."""
        call.only("steps")
        change, _ = await self._admitted(_operation({**call.params, "operation": "transaction"}, ()))
        user, groups = user_of(call)
        wanted, text = replace(change.operation, user=user, groups=groups), durable_bytes(self.node.cib.document)
        result = await in_own_thread(lambda: operations.apply(xml.parse(text), wanted, check=check_changes))
        if isinstance(result, Refusal):
            raise ApiError(str(result.code), result.message, map(_told, result.items))
        return {}

    def _without_effect(self, change: Settled, call: Call) -> tuple[ReportItem, ...]:
        """Return warnings about the values of a change that are overridden. Their reasons may name hidden objects."""
        found = Settings(self.node.cib.document, epoch_s()).after_change(self.node.cib.replica.ids, change.written)
        if found and not self.visitor(call).reads_everything:
            found = [replace(each, message=f"{each.attribute} has no effect now") for each in found]
        return tuple(found)

    async def _admitted(self, operation: Operation) -> tuple[Settled, tuple[ReportItem, ...]]:
        """Check an operation before it is sent to the members. A large one is checked beside the event loop."""
        document, settings = self.node.cib.document, self.node.settings
        if _size(operation) < prepared.LARGE_BYTES:
            return _admit(document, operation, settings, self.node.cib.replica.ids)
        text = durable_bytes(document)
        return await in_own_thread(lambda: _admit(xml.parse(text), operation, settings))

    async def history(self, call: Call) -> dict[str, Any]:
        """Return the versions on this node's disk, newest first. Each node has its own numbers."""
        call.only()
        self.visitor(call).readable()
        found = await asyncio.to_thread(self.node.cib.store.history)
        return {
            "node": self.node.settings.node_name,
            "versions": [
                {
                    "serial": entry.serial,
                    "version": str(entry.version),
                    "written": int(entry.modified_s),
                    "sha256": entry.sha256,
                    "only_records": entry.only_records,
                }
                for entry in found
            ],
        }

    async def version(self, call: Call) -> dict[str, Any]:
        """Return one of the versions on this node's disk, by its serial number."""
        call.only("serial")
        serial = call.integer("serial")
        if serial is None:
            raise ApiError(errors.BAD_REQUEST, "serial: expected the number of a version, as cib.history has it")
        try:
            document = await asyncio.to_thread(self.node.cib.store.read, serial)
        except StoreError as error:
            raise ApiError(errors.NOT_FOUND, str(error)) from None
        readable = self.visitor(call).readable(document)
        return {"xml": xml.to_text(readable), "version": str(xml.version(document))}


def _told(item: ReportItem) -> ErrorItem:
    return ErrorItem(str(item.severity), item.code, item.element, item.message, item.attribute)


def answer_to(document: etree._Element, scope: str, xpath: str) -> dict[str, Any]:
    """Return the answer to a query. Raise ApiError if it selects nothing."""
    found = operations.query_text(document, scope, xpath)
    if isinstance(found, Refusal):
        code = errors.NOT_FOUND if found.code == operations.Code.NOT_FOUND else errors.BAD_REQUEST
        raise ApiError(code, found.message)
    return {"xml": found, "version": str(xml.version(document))}


def _size(operation: Operation) -> int:
    return len(operation.xml) + len(operation.xpath) + sum(map(_size, operation.steps))


def _admit(
    document: etree._Element, given: Operation, settings: DaemonSettings, ids: IdIndex | None = None
) -> tuple[Settled, tuple[ReportItem, ...]]:
    """Return the operation that the members apply, and remarks about it. Raise ApiError if this node refuses it."""
    operation, notes = resolved(document, with_present_certificates(document, without_status(given)))
    if settings.needs_fencing and without_fencing.would_be_disabled(document, operation):
        raise ApiError(errors.REFUSED, without_fencing.danger(settings.needs_fencing))
    members = {str(number): name for number, name in settings.nodes}
    if items := (
        schema.unknown_in(document, operation)
        or rules_in_effect.brought_by(document, operation)
        or unsupported.brought_by(document, operation)
        or member_names.brought_by(document, operation, members)
    ):
        raise ApiError(errors.INVALID, f"{items[0].element}: {items[0].message}", [_told(item) for item in items])
    change = settled(document, ids or IdIndex(document), with_void_records(document, operation, epoch_s()))
    return replace(change, operation=as_state(change.operation)), notes


def _operation(params: dict[str, Any], stamp: tuple[tuple[str, str], ...]) -> Operation:
    """Return the CIB operation that the parameters of a request describe. Raise ApiError for an invalid parameter."""
    kind = params.get("operation")
    if kind not in _KINDS:
        raise ApiError(errors.BAD_REQUEST, f"operation: expected one of {', '.join(_KINDS)}, got {kind!r}")
    for name in ("xml", "xpath", "scope", "if_configuration"):
        if not isinstance(params.get(name, ""), str | None):
            raise ApiError(errors.BAD_REQUEST, f"{name}: expected a string")
    version = params.get("if_version")
    try:
        if_version = None if version is None else Version.parse(str(version))
    except ValueError as error:
        raise ApiError(errors.BAD_REQUEST, f"if_version: {error}") from None
    steps = params.get("steps") or []
    if not isinstance(steps, list) or not all(isinstance(step, dict) for step in steps):
        raise ApiError(errors.BAD_REQUEST, "steps: expected a list of operations")
    if len(steps) > MAX_STEPS:
        raise ApiError(errors.BAD_REQUEST, f"a transaction may have {MAX_STEPS} operations, not {len(steps)}")
    return Operation(
        Kind(str(kind)),
        xml=str(params.get("xml") or ""),
        scope=str(params.get("scope") or ""),
        xpath=str(params.get("xpath") or ""),
        if_version=if_version,
        if_configuration=str(params.get("if_configuration") or ""),
        allow_create=bool(params.get("allow_create", False)),
        all_matches=bool(params.get("all_matches", False)),
        steps=tuple(_operation(step, ()) for step in steps),
        stamp=stamp,
    )
