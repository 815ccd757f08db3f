"""Update constraints when the resources that they refer to change.

A resource in a group or clone is placed and ordered together with the whole group or clone. So its constraints move to
the group or clone. When that is deleted, its first member gets them. So no constraint refers to a missing resource, and
none gets lost while its resource exists.
"""

import re
from collections.abc import Collection
from typing import Final

from lxml import etree

from crm.admin.editing import elements
from crm.admin.editing.grammar.constraints import CONSTRAINT_TAGS
from crm.cib import xml
from crm.policy.reasons.facts import BAN, PREFER

REFERENCES: Final = ("rsc", "with-rsc", "first", "then")
_ANY_RESOURCE: Final = "//*[@id='"
"""Beginning of the XPath for the shortcuts `meta:`, `params:` and `utilization:` of roles."""
_PAIRS: Final = {
    "rsc_order": (("first", "then"), ("first-action", "then-action"), "action"),
    "rsc_colocation": (("with-rsc", "rsc"), ("with-rsc-role", "rsc-role"), "role"),
}
"""Attributes that replace a resource set when it has only two resources.

In a colocation, the second resource depends on the first.
"""


def _constraints(root: etree._Element) -> list[etree._Element]:
    return list(xml.elements(xml.section(root, "constraints"), *CONSTRAINT_TAGS))


def follow(root: etree._Element, old: str, new: str, leave: Collection[str] = (), *, sets: bool = False) -> list[str]:
    """Let constraints refer to `new` instead of `old`. Return the names of the changed constraints.

    A constraint that would refer to `new` twice is removed. `leave`: ids of constraints that stay as they are. `sets`:
    also change resource sets.
    """
    changed: list[str] = []
    for constraint in _constraints(root):
        found = [key for key in REFERENCES if constraint.get(key) == old]
        if constraint.get("id") in leave:
            continue
        if sets and _follow_in_sets(constraint, old, new):
            changed.append(elements.name(constraint))
        if not found:
            continue
        if any(constraint.get(key) == new for key in REFERENCES):
            elements.remove(constraint)
        for key in found:
            constraint.set(key, new)
        changed.append(elements.name(constraint))
    return changed


def _follow_in_sets(constraint: etree._Element, old: str, new: str) -> bool:
    """Replace a resource in the sets of a constraint.

    Return whether it was there. A constraint has each resource only once.
    """
    references = [each for each in constraint.iter("resource_ref") if each.get("id") == old]
    if not references:
        return False
    if any(each.get("id") == new for each in constraint.iter("resource_ref")):
        elements.drop_from_sets(constraint, old)
        if constraint.getparent() is not None:
            as_pair(constraint)
    else:
        references[0].set("id", new)
    return True


def follow_in_moves(root: etree._Element, old: str, new: str) -> None:
    """Give the moves and bans of a renamed resource its new id. `crm resource clear` finds them by their ids."""
    named = re.compile(rf"^({BAN}|{PREFER}(?:rule-|expr-|lifetime-end-)?){re.escape(old)}")
    for constraint in _constraints(root):
        identity = constraint.get("id", "")
        if constraint.get("rsc") == new and (identity == f"{PREFER}{old}" or identity.startswith(f"{BAN}{old}-on-")):
            for each in constraint.iter("*"):
                if each.get("id"):
                    each.set("id", named.sub(lambda found: found[1] + new, each.get("id", "")))


def follow_in_permissions(root: etree._Element, old: str, new: str) -> None:
    """Let the permissions of roles refer to `new` instead of `old`."""
    by_id = re.compile(rf"""(@(?:id|{"|".join(REFERENCES)})\s*=\s*['"](?:{PREFER})?){re.escape(old)}(?=['"])""")
    for permission in root.iter("acl_permission"):
        if permission.get("reference") == old:
            permission.set("reference", new)
        if path := permission.get("xpath"):
            permission.set("xpath", by_id.sub(lambda found: found[1] + new, path))


def drop(root: etree._Element, identity: str) -> list[etree._Element]:
    """Remove an object from all constraints and tags. Return the constraints and tags that were removed with it."""
    gone: list[etree._Element] = []
    for constraint in _constraints(root):
        if any(constraint.get(key) == identity for key in REFERENCES):
            elements.remove(constraint)
        elif elements.drop_from_sets(constraint, identity) and constraint.getparent() is not None:
            as_pair(constraint)
        if constraint.getparent() is None:
            gone.append(constraint)
    for tag in list(xml.elements(xml.section(root, "tags"), "tag")):
        for reference in [child for child in tag.iterchildren("obj_ref") if child.get("id") == identity]:
            tag.remove(reference)
            if not len(tag):
                elements.remove(tag)
                gone.append(tag)
    return gone


def resolve(root: etree._Element, changed: etree._Element) -> None:
    """Correct references such as `$id-ref=web`, which name an object instead of its set, operations or rule.

    Afterwards they contain the id of that part.
    """
    for element in changed.iter("*"):
        reference = element.get("id-ref")
        if reference is None:
            continue
        target = next((each for each in root.iterfind("configuration//*") if each.get("id") == reference), None)
        if target is None or target.tag == element.tag:
            continue
        inner = next((each for each in target.iterchildren(str(element.tag)) if each is not element), None)
        if inner is not None:
            if inner.get("id") is None:
                inner.set("id", f"{reference}-{element.tag}")
            element.set("id-ref", inner.get("id", ""))


def name_kind(root: etree._Element, role: etree._Element) -> None:
    """Replace `*` in the XPaths of a role's permissions with the kind of the resource, if the resource exists."""
    for permission in role.iterchildren("acl_permission"):
        path = permission.get("xpath", "")
        identity = path.removeprefix(_ANY_RESOURCE).partition("'")[0]
        if path.startswith(_ANY_RESOURCE):
            found = next(
                (each for each in root.iterfind("configuration/resources//*") if each.get("id") == identity), None
            )
            if found is not None:
                permission.set("xpath", f"//{found.tag}{path.removeprefix('//*')}")


def as_pair(constraint: etree._Element) -> None:
    """Convert sets with only two resources in sequence to a pair, which is easier to read."""
    sets = constraint.findall("resource_set")
    references = [(each, of) for of in sets for each in of.iterchildren("resource_ref")]
    if constraint.tag not in _PAIRS or len(references) != 2:
        return
    names, suffixes, suffix = _PAIRS[str(constraint.tag)]
    if len(sets) == 1 and any(sets[0].get(key) not in (None, "true") for key in ("sequential", "require-all")):
        return
    if any(each.get("score") for each in sets):
        return
    if len(sets) == 2 and constraint.tag == "rsc_colocation":
        # Members of one set depend on each other in their order. Of two sets, the first depends on the second.
        references.reverse()
    for name, suffix_name, (reference, of) in zip(names, suffixes, references, strict=True):
        constraint.set(name, reference.get("id", ""))
        if of.get(suffix):
            constraint.set(suffix_name, of.get(suffix, ""))
    for each in sets:
        constraint.remove(each)
