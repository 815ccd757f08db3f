"""Read, set and delete parameters, meta-attributes and utilization of one resource.

Theory of operation. An existing value is changed in place. A new one goes into the resource's first set without a rule.
If there is none, it is created with the ids that Pacemaker's commands would give. Meta-attributes of a cloned resource
are set on the clone, unless `exactly`. If a name is set several times, the caller must say which value is meant.

Agents read and set their own utilization in monitors, so this module does not load lxml.
"""

from __future__ import annotations

from collections import namedtuple

from crm.verbs.problems import SEVERAL, VerbError, no_resource
from crm.verbs.target import query
from crm.verbs.xmltext import counted, element, elements, id_part, quoted

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Final, NamedTuple

    from crm.verbs.target import Target

TAGS: Final = ("primitive", "group", "clone", "master", "bundle", "template")
CLONES: Final = ("clone", "master")
SETS: Final = {"param": "instance_attributes", "meta": "meta_attributes", "utilization": "utilization"}
"""Kinds of values, and the element that holds each."""
CLIENT: Final = "crm_resource"


class Owner:
    """Resource of the configuration: the tag and id of its element, and its clone, if any."""

    def __init__(self, tag: str, identity: str, clone: Owner | None = None) -> None:
        self.tag = tag
        self.id = identity
        self.clone = clone

    def path(self) -> str:
        return f"//resources//{self.tag}[@id={quoted(self.id)}]"


if TYPE_CHECKING:

    class Value(NamedTuple):
        owner: str
        id: str
        set_id: str
        name: str
        value: str
        instead_of: str
else:
    Value = namedtuple("Value", "owner id set_id name value instead_of")
    Value.__doc__ = (
        "A pair as it is now, or was: of which resource, its id, the set's id when it was made anew (else empty), "
        "name and value; "
        "`instead_of`: the cloned resource that was named, when its clone was changed."
    )


def any_of(identity: str) -> str:
    """Return the XPath of the resource with this id, of any kind."""
    kinds = " or ".join(f"self::{tag}" for tag in TAGS)
    return f"//resources//*[{kinds}][@id={quoted(identity)}]"


def base_name(identity: str) -> str:
    """Return the id without the number of an instance: `st` for `st:0`."""
    head, colon, tail = identity.rpartition(":")
    return head if colon and tail.isdigit() else identity


def find(target: Target, identity: str) -> Owner:
    """Return the resource with this id. `st:0` stands for the cloned resource. Raise VerbError if there is none."""
    for name in dict.fromkeys((identity, base_name(identity))):
        text = query(target, xpath=any_of(name))
        for tag in TAGS if text is not None else ():
            if any(found.get("id") == name for found in elements(text, tag)):
                around = query(target, xpath=f"//resources//*[self::clone or self::master][{tag}[@id={quoted(name)}]]")
                clones = [Owner(kind, each.get("id", "")) for kind in CLONES for each in elements(around, kind)]
                return Owner(tag, name, clones[0] if clones else None)
    there = query(target, scope="resources")
    raise no_resource(identity, sorted({each.get("id", "") for tag in TAGS for each in elements(there, tag)}))


def get(
    target: Target, resource: str, name: str, kind: str = "param", *, set_id: str = "", pair_id: str = ""
) -> str | None:
    """Return the value in the resource's own sets, or None. `resources.effective` includes inherited values."""
    found = _pairs(target, find(target, resource), kind, name, set_id, pair_id)
    return found[0].get("value") if found else None


def every(target: Target, resource: str, kind: str = "param") -> list[tuple[str, str]]:
    """Return the values of a resource as (name, value). For meta-attributes, those of its clone come first."""
    own = find(target, resource)
    owners = (own.clone, own) if own.clone is not None and kind == "meta" else (own,)
    texts = [query(target, xpath=f"{owner.path()}/{SETS[kind]}/nvpair") for owner in owners]
    return [(pair.get("name", ""), pair.get("value", "")) for text in texts for pair in elements(text, "nvpair")]


def put(
    target: Target,
    resource: str,
    name: str,
    value: str,
    kind: str = "param",
    *,
    set_id: str = "",
    pair_id: str = "",
    exactly: bool = False,
    everywhere: bool = False,
) -> Value:
    """Set a value, and return what was set. `exactly`: on this resource, not on its clone.

    If the name is set more than once, rules may decide between the values. `everywhere` changes all of them. Otherwise
    raise VerbError (several).
    """
    owner, instead_of = _meant(find(target, resource), kind, exactly)
    found = _pairs(target, owner, kind, name, set_id, pair_id)
    if len(found) > 1 and not everywhere:
        ids = ", ".join(pair.get("id", "") for pair in found)
        text = f"{name} of {owner.id} is set {len(found)} times ({ids}): choose one by its id or its set's"
        raise VerbError(SEVERAL, text, subject="attribute")
    for pair in found:
        text = element("nvpair", {"id": pair.get("id", ""), "value": counted(value)})
        target.call("cib.apply", operation="modify", xml=text, scope="resources", client=CLIENT)
    if found:
        return Value(owner.id, found[0].get("id", ""), "", name, value, instead_of)
    return _create(target, owner, Value(owner.id, pair_id, set_id, name, value, instead_of), SETS[kind])


def _create(target: Target, owner: Owner, wanted: Value, tag: str) -> Value:
    own = elements(query(target, xpath=f"{owner.path()}/{tag}[not(rule) and not(@id-ref)]"), tag)
    set_id = wanted.set_id or (own[0].get("id", "") if own else f"{owner.id}-{tag}")
    identity = wanted.id or f"{set_id}-{id_part(wanted.name)}"
    pair = element("nvpair", {"id": identity, "name": wanted.name, "value": counted(wanted.value)})
    if any(known.get("id") == set_id for known in own):
        where = f"{owner.path()}/{tag}[@id={quoted(set_id)}]"
        target.call("cib.apply", operation="create", xml=pair, xpath=where, client=CLIENT)
    else:
        text = element(tag, {"id": set_id}, pair)
        target.call("cib.apply", operation="create", xml=text, xpath=owner.path(), client=CLIENT)
    return wanted._replace(id=identity, set_id=set_id)


def delete(
    target: Target,
    resource: str,
    name: str,
    kind: str = "param",
    *,
    set_id: str = "",
    pair_id: str = "",
    exactly: bool = False,
) -> list[Value]:
    """Delete a value of a resource, and return the deleted values. Missing ones are no error.

    For a cloned resource, delete its own value. If it has none, delete the value of its clone.
    """
    own = find(target, resource)
    owner, instead_of = own, ""
    found = _pairs(target, own, kind, name, set_id, pair_id)
    if not found:
        owner, instead_of = _meant(own, kind, exactly)
        found = _pairs(target, owner, kind, name, set_id, pair_id) if instead_of else []
    gone = []
    for pair in found:
        path = f"{owner.path()}/{SETS[kind]}/nvpair[@id={quoted(pair.get('id', ''))}]"
        target.call("cib.apply", operation="delete", xpath=path, client=CLIENT)
        gone.append(Value(owner.id, pair.get("id", ""), "", name, pair.get("value", ""), instead_of))
    return gone


def _meant(owner: Owner, kind: str, exactly: bool) -> tuple[Owner, str]:
    if exactly or owner.clone is None or kind != "meta":
        return owner, ""
    return owner.clone, owner.id


def _pairs(
    target: Target, owner: Owner, kind: str, name: str, set_id: str = "", pair_id: str = ""
) -> list[dict[str, str]]:
    condition = f"[@id={quoted(set_id)}]" if set_id else ""
    path = f"{owner.path()}/{SETS[kind]}{condition}/nvpair[@name={quoted(name)}]"
    return [pair for pair in elements(query(target, xpath=path), "nvpair") if pair_id in ("", pair.get("id"))]


# --- attributes of the element itself --------------------------------------------------------------------------------


def get_property(target: Target, resource: str, name: str) -> str | None:
    """Return an attribute of the element itself (`class`, `type`, `description`...), or None."""
    owner = find(target, resource)
    found = elements(query(target, xpath=owner.path()), owner.tag)
    return next((each.get(name) for each in found if each.get("id") == owner.id), None)


def put_property(target: Target, resource: str, name: str, value: str) -> None:
    """Set an attribute of the element itself. Raise VerbError for the id, because other objects refer to it."""
    owner = _renamable(target, resource, name)
    text = element(owner.tag, {"id": owner.id, name: counted(value)})
    target.call("cib.apply", operation="modify", xml=text, scope="resources", client=CLIENT)


def delete_property(target: Target, resource: str, name: str) -> None:
    owner = _renamable(target, resource, name)
    from crm.cib import xml  # Commands in monitors do not need this slow import.

    whole = xml.parse_fragment(query(target, xpath=owner.path()) or "", comments=True)
    if name in whole.attrib:
        del whole.attrib[name]
        text = xml.to_text(whole)
        target.call("cib.apply", operation="replace", xml=text, xpath=owner.path(), client=CLIENT)


def _renamable(target: Target, resource: str, name: str) -> Owner:
    if name == "id":
        text = "the id of a resource cannot be changed by this command; see: crm configure rename"
        raise VerbError("bad-request", text)
    return find(target, resource)
