"""Tells the changes of records from those of the configuration.

A record is state (`crm.cib.ownership`). It lives in the configuration only because that is durable on all members.
"""

import hashlib
from dataclasses import replace

from lxml import etree

from crm.cib import ownership, xml
from crm.cib.operation_types import Kind, Operation


def content_digest(document: bytes) -> str:
    """Return two digests of a stored configuration: without its records, and with them. "" if it cannot be read."""
    try:
        root = xml.parse(document)
    except xml.CibSyntaxError:
        return ""
    whole = _digest(root)
    ownership.take_records(root)
    return f"{_digest(root)} {whole}"


def only_records(before: str, after: str, *, adjacent: bool) -> bool:
    """Compare two results of `content_digest`. Between versions that are not adjacent, a record may have returned."""
    return bool(after) and before.split()[:1] == after.split()[:1] and (before != after or not adjacent)


def differ_only_in_records(one: bytes, other: bytes) -> bool:
    """Compare two stored configurations."""
    return only_records(content_digest(one), content_digest(other), adjacent=False)


def as_state(operation: Operation) -> Operation:
    """Return the operation in a form that keeps time and author of the last change, if it only stores a record.

    The stamp moves to a step. There it names the author for the events, but no member writes it into the document.
    """
    is_agent = dict(operation.stamp).get("update-client", "").startswith("ocf:")
    if not is_agent or (operation.kind, operation.scope, operation.xpath) != (Kind.MODIFY, "crm_config", ""):
        return operation
    try:
        given = xml.parse_fragment(operation.xml)
    except xml.CibSyntaxError:
        return operation
    if not ownership.is_set_of_records(given):
        return operation
    step = replace(operation, if_version=None, if_configuration="")
    return replace(operation, kind=Kind.TRANSACTION, xml="", scope="", stamp=(), steps=(step,))


def _digest(root: etree._Element) -> str:
    content = etree.tostring(xml.ensure_section(root, xml.CONFIGURATION), with_tail=False)
    return hashlib.sha256(root.get("validate-with", "").encode() + content).hexdigest()[:24]
