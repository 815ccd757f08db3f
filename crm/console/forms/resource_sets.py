"""Fields for the resource sets of a constraint.

The key of a set's fields is its id. Free sets have numbers, which no id can be.
"""

from collections.abc import Iterator, Sequence
from typing import Final

from lxml import etree

from crm.console.forms.model import Changes, Control, Field, FieldError, Section, choice, rows, set_attributes, several
from crm.policy.values import truthy

ROLES: Final = {"": "in any role", "Promoted": "as primary", "Unpromoted": "as standby"}
_ROLE: Final = ("role", "Role", "", ROLES)
_OPTIONS: Final = {
    "rsc_order": (
        ("action", "They", "start", {"": "start", "promote": "are promoted", "demote": "are demoted", "stop": "stop"}),
        ("sequential", "Within the set", "true", {"": "one after the other", "false": "in any order"}),
        ("require-all", "The next set waits for", "true", {"": "all of them", "false": "one of them"}),
    ),
    "rsc_colocation": (
        (
            "sequential",
            "Within the set",
            "true",
            {"": "each depends on those before it", "false": "they are independent"},
        ),
        _ROLE,
    ),
}
"""Attribute, label, default and choices, for the constraints that relate resources to each other."""
FREE_SETS: Final = 3


def sections(constraint: etree._Element, resources: Sequence[str]) -> Iterator[Section]:
    """Yield a section for each set, and for free ones. An existing constraint has one free set."""
    known = constraint.findall("resource_set")
    free = [etree.Element("resource_set", id=str(number + 1)) for number in range(1 if known else FREE_SETS)]
    for place, each in enumerate((*known, *free), 1):
        title = f"Set {place}"
        fields = tuple(_fields(str(constraint.tag), each, title, resources))
        if shared := each.get("id-ref"):
            yield Section(title, (), help=f"This is the set {shared} of another constraint. Change it there.")
        elif place <= max(len(known), 1):
            yield Section(title, fields)
        else:
            yield Section(title, (), fields, fold="Add this set")


def _fields(tag: str, found: etree._Element, title: str, resources: Sequence[str]) -> Iterator[Field]:
    row, members = f"set.{found.get('id')}", [each.get("id", "") for each in found.iter("resource_ref")]
    yield several(f"{row}.members", f"Resources of {title.lower()}", members, resources, Control.SEQUENCE)
    for name, label, default, choices in _OPTIONS.get(tag, (_ROLE,)):
        value = found.get(name, "")
        yield choice(f"{row}.{name}", label, "" if value == default else value, choices)


def write(constraint: etree._Element, changes: Changes) -> None:
    """Add, change and remove sets. New ones have no ids yet. Raise FieldError."""
    known = {each.get("id"): each for each in constraint.findall("resource_set")}
    changed = rows("set", changes)
    for key, given in changed.items():
        found = known[key] if key in known else _add(constraint)
        if (members := given.pop("members", None)) is not None:
            etree.strip_elements(found, "resource_ref")
            found.extend(etree.Element("resource_ref", id=name) for name in members.split())
        set_attributes(found, given)
        if found.find("resource_ref") is None:
            constraint.remove(found)
    if (changed or not known) and (problem := _problem(constraint)):
        raise FieldError({f"set.{next(iter(changed), '1')}.members": problem})


def _add(constraint: etree._Element) -> etree._Element:
    found, known = etree.Element("resource_set"), constraint.findall("resource_set")
    constraint.insert(constraint.index(known[-1]) + 1 if known else 0, found)
    return found


def _problem(constraint: etree._Element) -> str:
    """Return why the sets would have no effect; "" if they have one."""
    found = constraint.findall("resource_set")
    if not found:
        return "expected a resource"
    if len(found) > 1 or constraint.tag not in _OPTIONS or found[0].get("id-ref"):
        return ""
    if not truthy(found[0].get("sequential", "true")) and constraint.get("kind") != "Serialize":
        return "expected a second set, because the resources of this one do not depend on each other"
    tags = {each.get("id") for each in constraint.getroottree().iter("tag", "template")}
    members = [each.get("id") for each in found[0].iter("resource_ref")]
    return "expected at least two resources" if len(members) < 2 and tags.isdisjoint(members) else ""
