"""Reads, adds and removes maintenance windows: maintenance that ends by itself (`crm maintenance on --for 2h`).

Theory of operation. A window is a set of name-value pairs with a rule: `maintenance` is true until the rule's date. The
policy engine evaluates the rule, so the maintenance also ends if another node has become the DC. Alerts, and the check
before the end of a window, use this module, too.

A set is a window if its id begins with `maintenance-window`. The DC removes a window that has expired. A value for
maintenance that is written in another way ends the window (`crm.cib.settling`).
"""

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime
from enum import StrEnum
from typing import Final

from lxml import etree
lazy from lxml.etree import _Element

from crm.cib import xml
from crm.cib.values import FALSE

ID: Final = "maintenance-window"
SWITCHES: Final = {
    "cluster_property_set": "maintenance-mode",
    "instance_attributes": "maintenance",
    "meta_attributes": "maintenance",
}
"""The name that switches maintenance on, by the kind of set."""
_RESOURCES: Final = frozenset(("primitive", "group", "clone", "master", "bundle"))


class Scope(StrEnum):
    """The part of the cluster that is in maintenance."""

    CLUSTER = "cluster"
    NODE = "node"
    RESOURCE = "resource"


_TAGS: Final = {
    "cluster_property_set": Scope.CLUSTER,
    "instance_attributes": Scope.NODE,
    "meta_attributes": Scope.RESOURCE,
}


@dataclass(frozen=True, slots=True)
class Window:
    """A maintenance window. `name` is that of the node or resource, empty for the cluster.

    `resources`: the ids of the resource and its members.
    """

    scope: Scope
    name: str
    end_s: int
    resources: frozenset[str] = frozenset()

    def covers(self, node: str, resource: str = "") -> bool:
        """Return whether this window applies to a node, or to a resource on this node."""
        if self.scope is Scope.CLUSTER:
            return True
        return node == self.name if self.scope is Scope.NODE else resource.partition(":")[0] in self.resources


def windows(document: _Element) -> tuple[Window, ...]:
    """Return the maintenance windows of a CIB, including expired ones, but not those that were switched off."""
    found = (each for each in holders(document) if any(map(is_switch, each)) and not _is_off(each.getparent(), each))
    return tuple(window for holder in found if (window := _read(holder)) is not None)


def endings(document: _Element) -> dict[str, int]:
    """Return the end of each window in seconds since 1970, by an XPath that no longer fits once it is extended.

    A window that a person has put other values into is left out.
    """
    return {
        f"{xml.path_of(holder)}[rule/date_expression/@end='{date.get('end')}']": window.end_s
        for holder in holders(document)
        if (window := _read(holder)) is not None and all(map(is_switch, holder.iterchildren("nvpair")))
        for date in holder.findall("rule/date_expression")[:1]
    }


def open_window(owner: _Element, scope: Scope, end: str) -> None:
    """Add a maintenance window to the cluster options, a node or a resource. `end`: a date in the format of the CIB."""
    tag = next(tag for tag, each in _TAGS.items() if each is scope)
    identity = ID if scope is Scope.CLUSTER else f"{ID}-{owner.get('id')}"
    holder = etree.Element(tag, id=identity)
    owner.insert(xml.place_for(tag, [str(child.tag) for child in owner]), holder)
    rule = etree.SubElement(holder, "rule", {"id": f"{identity}-rule", "boolean-op": "and", "score": "INFINITY"})
    etree.SubElement(rule, "date_expression", id=f"{identity}-end", operation="lt", end=end)
    name = SWITCHES[tag]
    etree.SubElement(holder, "nvpair", id=f"{identity}-{name}", name=name, value="true")


def close_window(owner: _Element) -> Window | None:
    """Remove the maintenance window of a section, node or resource. Return it, or None if there was none."""
    found = None
    for holder in [child for child in owner if is_window(child)]:
        found = _read(holder)
        owner.remove(holder)
    return found


def is_window(holder: _Element) -> bool:
    """Return whether an element is the set of a maintenance window."""
    return holder.tag in _TAGS and str(holder.get("id", "")).startswith(ID)


def is_switch(pair: _Element) -> bool:
    """Return whether an element of a window is the pair that `open_window` has written."""
    return pair.get("name") in SWITCHES.values() and pair.get("value") == "true"


def _is_off(owner: _Element | None, window: _Element) -> bool:
    """Return whether an object has a value of its own that contradicts a window."""
    pairs = () if owner is None else owner.iterfind(f"{window.tag}/nvpair[@name='{SWITCHES[str(window.tag)]}']")
    return any(pair.get("value", "").lower() in FALSE for pair in pairs)


def holders(document: _Element) -> Iterator[_Element]:
    """Yield the sets of all maintenance windows."""
    for name in ("crm_config", "nodes", "resources"):
        section = xml.section(document, name)
        if section is not None:
            yield from (holder for holder in section.iter(*_TAGS) if is_window(holder))


def _read(holder: _Element) -> Window | None:
    date = holder.find("rule/date_expression")
    try:
        end = datetime.fromisoformat(str(date.get("end")) if date is not None else "")
    except ValueError:  # Edited by hand. The rule still applies, but the end is unknown.
        return None
    end_s = int((end if end.tzinfo else end.replace(tzinfo=UTC)).timestamp())
    scope, owner = _TAGS[str(holder.tag)], holder.getparent()
    if scope is Scope.CLUSTER or owner is None:
        return Window(Scope.CLUSTER, "", end_s)
    if scope is Scope.NODE:
        return Window(scope, str(owner.get("uname")), end_s)
    excepted = {part for each in owner.iter(*_RESOURCES) if _is_off(each, holder) for part in each.iter(*_RESOURCES)}
    members = frozenset(str(each.get("id")) for each in owner.iter(*_RESOURCES) if each not in excepted)
    return Window(scope, str(owner.get("id")), end_s, members)
