"""Finds nodes, attributes and histories in the status section. Nothing here changes the document."""

from collections.abc import Iterator
from typing import Final

from lxml import etree

from crm.cib import xml
from crm.cib.history import is_pending
from crm.cib.nvpairs import PARAMETERS
from crm.cib.settings import Reader
from crm.core.controller import properties

_BY_ID: Final = etree.XPath("*[@id=$identity][1]")


def node_states(document: etree._Element) -> Iterator[etree._Element]:
    return xml.elements(xml.section(document, xml.STATUS), "node_state")


def node_state(document: etree._Element, node_id: str) -> etree._Element | None:
    for element in node_states(document):
        if element.get("id") == node_id:
            return element
    return None


def node_name(document: etree._Element, node_id: str) -> str:
    """Return a node's name as the status section or the configuration has it; the id itself for an unknown node."""
    known = node_state(document, node_id)
    if known is None:
        configured = xml.elements(xml.section(document, "nodes"), "node")
        known = next((node for node in configured if node.get("id") == node_id), None)
    return node_id if known is None else known.get("uname", node_id)


def node_state_by_name(document: etree._Element, uname: str) -> etree._Element | None:
    for element in node_states(document):
        if element.get("uname") == uname:
            return element
    return None


def nvpairs(state: etree._Element) -> Iterator[etree._Element]:
    for transient in state.iterchildren("transient_attributes"):
        yield from transient.iter("nvpair")


def transient_attributes(document: etree._Element, node_id: str) -> dict[str, str]:
    state = node_state(document, node_id)
    if state is None:
        return {}
    return {nvpair.get("name", ""): nvpair.get("value", "") for nvpair in nvpairs(state)}


def permanent_attributes(document: etree._Element, node_id: str, now: int) -> dict[str, str]:
    """Return the permanent attributes of a node by name. `now`: the time at which rules must hold."""
    for node in xml.elements(xml.section(document, "nodes"), "node"):
        if node.get("id") == node_id:
            return Reader(document, now).all_own(node, PARAMETERS)
    return {}


def history_of(document: etree._Element, node_id: str) -> etree._Element | None:
    """Return the node's `<lrm>` element."""
    state = node_state(document, node_id)
    return None if state is None else state.find("lrm")


def lrm_resource(document: etree._Element, node_id: str, resource_id: str) -> etree._Element | None:
    lrm = history_of(document, node_id)
    resources = None if lrm is None else lrm.find("lrm_resources")
    return child_with_id(resources, resource_id)


def histories_by_id(document: etree._Element, node_id: str) -> dict[str, etree._Element]:
    """Return the histories of all resources on a node. Use this in loops: `lrm_resource` reads them all each time."""
    lrm = history_of(document, node_id)
    return {} if lrm is None else {each.get("id", ""): each for each in lrm.iterfind("lrm_resources/lrm_resource")}


def child_with_id(parent: etree._Element | None, identity: str) -> etree._Element | None:
    """Return the child with this id.

    libxml2 searches for it, because there may be thousands of children and every result needs one.
    """
    found = [] if parent is None else _BY_ID(parent, identity=identity)
    return found[0] if isinstance(found, list) and found and isinstance(found[0], etree._Element) else None


def entry_of(resource: etree._Element | None, identity: str) -> etree._Element | None:
    """Return the entry with an id in the history of a resource, which has only a few.

    A loop is faster than XPath for these.
    """
    return None if resource is None else next((each for each in resource if each.get("id") == identity), None)


def is_under_way(document: etree._Element, node_id: str, resource_id: str) -> bool:
    """Return whether an operation on the resource was ordered on this node and has not ended."""
    known = lrm_resource(document, node_id, resource_id)
    return known is not None and any(map(is_pending, known))


def configured_nodes(document: etree._Element) -> frozenset[str]:
    """Return the names of the cluster nodes in the configuration, without remote nodes."""
    return frozenset(
        node.get("uname", "")
        for node in xml.elements(xml.section(document, "nodes"), "node")
        if node.get("type", "member") in ("member", "normal")
    )


def lost_members(document: etree._Element) -> frozenset[str]:
    """Return the absent nodes that may run unknown resources. Some of them may be off. Without fencing, return none.

    A node that has left cleanly starts nothing, even if it has left resources running in maintenance.
    """
    if not properties.fencing_enabled(document):
        return frozenset()
    members = configured_nodes(document)
    seen: dict[str, bool] = {}
    for state in node_states(document):
        name = state.get("uname", "")
        if name in members and (present := state.get("in_ccm")) is not None:
            seen[name] = present in ("false", "0") and state.get("expected") != "down"
    startup = properties.fences_unseen(document)
    return frozenset(node for node in members if seen.get(node, startup))
