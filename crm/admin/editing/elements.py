"""Merge, nest, replace and remove elements when the objects of a configuration change.

These are plain functions on one tree. `crm.admin.editing.configuration` decides which of them to call.
"""

from copy import deepcopy
from itertools import count
from typing import Final

from lxml import etree

from crm.admin.editing.grammar.resources import RESOURCE_TAGS
from crm.cib import xml
from crm.cib.ownership import OF_THE_DAEMONS

COLLECTIVES: Final = ("group", "clone", "master", "bundle")
_TARGETS: Final = frozenset({"target", "target-pattern", "target-attribute"})
WRITTEN_BY_CLUSTER: Final = OF_THE_DAEMONS | {"cluster-name"}
"""Options that the cluster sets itself. They stay when a configuration without them replaces the current one."""


def nest_members(collective: etree._Element, wanted: list[tuple[str, etree._Element | None]]) -> list[str]:
    """Make these resources the members of a group, clone or bundle, in this order. Return the problems.

    If there are problems, nothing has changed. If there were no members before, the new ones are inserted after the
    attribute sets, as the schema requires.
    """
    problems: list[str] = []
    members: list[etree._Element] = []
    for identity, found in wanted:
        problem = unfit(collective, found, identity)
        if problem:
            problems.append(problem)
        elif found is not None:
            members.append(found)
    if problems:
        return problems
    place = next((i for i, child in enumerate(collective) if child.tag in RESOURCE_TAGS), len(collective))
    for member in members:
        remove(member)
    place = min(place, len(collective))
    for offset, member in enumerate(members):
        member.tail = None
        collective.insert(place + offset, member)
    return []


def unfit(collective: etree._Element, member: etree._Element | None, identity: str) -> str:
    head = f"{name(collective)}: "
    if member is None or member.tag not in RESOURCE_TAGS:
        return f"{head}there is no resource {identity!r}"
    if member is collective or collective in member.iter():
        return f"{head}it cannot contain {identity}"
    allowed = {"group": ("primitive",), "bundle": ("primitive",)}.get(str(collective.tag), ("primitive", "group"))
    if member.tag not in allowed:
        return f"{head}{name(member)} cannot be in a {collective.tag}; expected a {' or '.join(allowed)}"
    parent = member.getparent()
    if parent is not None and parent.tag in COLLECTIVES and parent is not collective:
        return f"{head}{identity} is in {name(parent)} already"
    return ""


def add_monitor(
    owner: etree._Element | None, operation: etree._Element, identity: str, taken: set[str] | None = None
) -> list[str]:
    """Add a monitor to a primitive. Return the problems.

    `taken`: the ids in use, if the monitor needs a new id.
    """
    if owner is None or owner.tag not in ("primitive", "template"):
        return [f"there is no primitive {identity!r} to monitor" if owner is None else f"{name(owner)} is no primitive"]
    holder = owner.find("operations")
    if holder is None:
        holder = etree.Element("operations")
        owner.insert(xml.place_for("operations", [str(child.tag) for child in owner]), holder)
    added = deepcopy(operation)
    for other in holder.iterfind("op"):
        if all(other.get(key) == added.get(key) for key in ("name", "interval")):
            return [f"{name(owner)} has a monitor every {added.get('interval')} already"]
    if taken is not None:
        wanted = f"{identity}-monitor-{added.get('interval')}"
        free = next(each for number in count() if (each := f"{wanted}-{number}" if number else wanted) not in taken)
        taken.add(free)
        added.set("id", free)
    holder.append(added)
    return []


def target_every_node(root: etree._Element, topology: etree._Element) -> None:
    """Apply the fencing levels without a target to each node that has no levels of its own."""
    general = [level for level in topology.iterchildren("fencing-level") if not _TARGETS & set(level.attrib)]
    if not general:
        return
    own = {level.get("target") for level in topology.iterchildren("fencing-level")}
    nodes = [node.get("uname", "") for node in xml.elements(xml.section(root, "nodes"), "node")]
    for level in general:
        topology.remove(level)
    for node in nodes:
        for level in general if node not in own else ():
            copy = deepcopy(level)
            copy.set("target", node)
            topology.append(copy)


def merge(existing: etree._Element, new: etree._Element) -> None:
    """Merge `new` into `existing`.

    Pairs with the same name get the new value, others are added. Sets with rules are identified only by their id.
    """
    for key, value in new.items():
        if key != "id" or existing.tag != "node":
            existing.set(key, value)
    for child in list(new):
        if child.tag == "nvpair":
            merge_pair(existing, child)
        elif child.tag == "rule":
            for other in existing.findall("rule"):
                existing.remove(other)
            existing.insert(0, child)
        elif isinstance(child.tag, str):
            merge_set(existing, new, child)


def merge_set(existing: etree._Element, new: etree._Element, child: etree._Element) -> None:
    """Merge a set of a node into the existing one.

    If there are several sets, or rules, the new ones replace the old ones.
    """
    counterparts = existing.findall(str(child.tag))
    given = new.findall(str(child.tag))
    if len(counterparts) == 1 and len(given) == 1 and child.find("rule") is None:
        merge(counterparts[0], child)
        return
    if given and given[0] is child:
        for counterpart in counterparts:
            existing.remove(counterpart)
    existing.append(child)


def merge_pair(existing: etree._Element, pair: etree._Element) -> None:
    for other in existing.iterchildren("nvpair"):
        if other.get("name") == pair.get("name"):
            other.set("value", pair.get("value", ""))
            return
    existing.append(pair)


def keep_kind(existing: etree._Element, element: etree._Element) -> None:
    if existing.tag == "clone":
        make_promotable(element)
    else:
        element.tag = "master"


def make_promotable(element: etree._Element) -> None:
    """Convert `ms` to the current form of Pacemaker: a clone with promotable=true."""
    element.tag = "clone"
    meta = element.find("meta_attributes")
    if meta is None:
        meta = etree.SubElement(element, "meta_attributes")
    renamed = {"master-max": "promoted-max", "master-node-max": "promoted-node-max"}
    for pair in meta.iterchildren("nvpair"):
        pair.set("name", renamed.get(pair.get("name", ""), pair.get("name", "")))
    if not any(pair.get("name") == "promotable" for pair in meta.iterchildren("nvpair")):
        meta.insert(0, etree.Element("nvpair", name="promotable", value="true"))


def promotable_known(root: etree._Element) -> bool:
    return root.get("validate-with", "pacemaker-4.0") not in ("pacemaker-1.0", "pacemaker-1.2", "pacemaker-2.0")


def replace_section(root: etree._Element, element: etree._Element) -> None:
    current = xml.ensure_section(root, str(element.tag))
    parent = current.getparent()
    if parent is None:
        raise AssertionError("a section has a parent")
    parent.replace(current, element)


def empty(element: etree._Element) -> None:
    """Remove all children except the options that the cluster writes itself."""
    for child in list(element):
        if (
            child.tag != "nvpair"
            or element.tag != "cluster_property_set"
            or child.get("name") not in WRITTEN_BY_CLUSTER
        ):
            element.remove(child)


def drop_from_sets(constraint: etree._Element, identity: str) -> bool:
    """Remove a resource from the sets of a constraint. Return whether it was there.

    Remove the constraint if fewer than two resources remain. A ticket or location constraint only needs one.
    """
    references = [item for item in constraint.iter("resource_ref") if item.get("id") == identity]
    for reference in references:
        parent = reference.getparent()
        if parent is not None:
            parent.remove(reference)
            if not len(parent):
                remove(parent)
    if references:
        least = 1 if constraint.tag in ("rsc_ticket", "rsc_location") else 2
        if len(list(constraint.iter("resource_ref"))) < least:
            remove(constraint)
    return bool(references)


def top(element: etree._Element) -> etree._Element:
    """Return the outermost resource that contains an element, or the element itself."""
    current = element
    while (parent := current.getparent()) is not None and parent.tag in RESOURCE_TAGS:
        current = parent
    return current


def move_after(element: etree._Element, other: etree._Element) -> None:
    remove(element)
    element.tail = None
    other.addnext(element)


def remove(element: etree._Element) -> None:
    parent = element.getparent()
    if parent is not None:
        parent.remove(element)


def name(element: etree._Element) -> str:
    words = {
        "rsc_location": "location", "rsc_colocation": "colocation", "rsc_order": "order", "master": "ms",
        "template": "rsc_template",
    }  # fmt: skip
    return f"{words.get(str(element.tag), element.tag)} {element.get('uname') or element.get('id')}"
