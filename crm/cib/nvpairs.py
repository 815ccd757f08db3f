"""Sets and removes named values in the tree of a CIB: meta-attributes and parameters.

Theory of operation. A value is in an `nvpair`, in a set below its owner. To set a value, every pair with this name is
changed in place. Unless one of them holds at all times, a pair is added to the first set without a rule, or to a new
set. So ids stay the same, and new ones have names that users of the shell know: `web-meta_attributes-target-role`.
"""

import re
from collections.abc import Collection, Iterable
from typing import Final

from lxml import etree

from crm.cib import windows, xml

META: Final = "meta_attributes"
PARAMETERS: Final = "instance_attributes"
OPTIONS: Final = "cluster_property_set"
FIRST_OPTIONS: Final = "cib-bootstrap-options"
"""The set of cluster options that takes precedence over all others."""
_INVALID: Final = re.compile(r"[^\w.-]")


def free_id(document: etree._Element, wanted: str) -> str:
    """Return `wanted`, or the first of `wanted-1`, `wanted-2`... that no element of the document has."""
    taken = {element.get("id") for element in document.iter("*")}
    candidate, number = wanted, 0
    while candidate in taken:
        number += 1
        candidate = f"{wanted}-{number}"
    return candidate


def pairs(owner: etree._Element, set_tag: str, name: str) -> list[etree._Element]:
    """Return the owner's pairs with this name. `set_tag`: META or PARAMETERS."""
    return [pair for pair in owner.iterfind(f"{set_tag}/nvpair") if pair.get("name") == name]


def put(
    document: etree._Element,
    owner: etree._Element,
    set_tag: str,
    name: str,
    value: str,
    kept: Collection[etree._Element] = (),
) -> None:
    """Set a value of an element of the document. `kept`: pairs that stay as they are."""
    if set_tag == META and name == windows.SWITCHES[META]:
        windows.close_window(owner)
    known = [pair for pair in pairs(owner, set_tag, name) if pair not in kept]
    for pair in known:
        pair.set("value", value)
    if not any(map(is_plain, known)):
        holder = plain_set(document, owner, set_tag)
        etree.SubElement(holder, "nvpair", id=pair_id(document, holder, name), name=name, value=value)


def is_plain(pair: etree._Element) -> bool:
    """Return whether a pair is in a set without a rule."""
    return pair.find("../rule") is None


def plain_set(document: etree._Element, owner: etree._Element, set_tag: str) -> etree._Element:
    """Return the owner's first set without a rule. Add one if there is none."""
    plain = (each for each in owner.iterchildren(set_tag) if each.find("rule") is None and each.get("id-ref") is None)
    holder = next(plain, None)
    if holder is None:
        wanted = {"crm_config": FIRST_OPTIONS, "node": f"nodes-{owner.get('id')}"}.get(str(owner.tag))
        holder = etree.Element(set_tag, id=free_id(document, wanted or f"{owner.get('id')}-{set_tag}"))
        owner.insert(xml.place_for(set_tag, [str(child.tag) for child in owner]), holder)
    return holder


def pair_id(document: etree._Element, holder: etree._Element, name: str) -> str:
    """Return an id for a new pair in a set."""
    return free_id(document, f"{holder.get('id')}-{_INVALID.sub('.', name)}")


def take(found: Iterable[etree._Element]) -> None:
    """Remove pairs. Remove their sets, too, if they are empty and nothing refers to them."""
    for pair in found:
        holder = pair.getparent()
        if holder is None:
            continue
        holder.remove(pair)
        owner, root = holder.getparent(), holder.getroottree()
        empty = holder.find("nvpair") is None if windows.is_window(holder) else len(holder) == 0
        if empty and owner is not None and not root.xpath("//*[@id-ref=$id]", id=holder.get("id", "")):
            owner.remove(holder)
