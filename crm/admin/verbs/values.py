"""Read, set and delete parameters, meta-attributes and utilization of one resource.

Theory of operation. An existing value is changed in place. A new one goes into the resource's first set without a rule.
If there is none, it is created with the ids that Pacemaker's commands would give. If a name is set several times, the
caller must say which value is meant.

A clone and its resource share their meta-attributes: a value changes wherever one of them has it, and a new one goes to
the clone. The `SWITCHES` also change in the members of a group that have their own. With `in_members`, all
meta-attributes do, as with Pacemaker's `crm_resource`. `exactly` turns all this off.

Agents read and set their own utilization in monitors, so this module does not load lxml.
"""

from collections import namedtuple
lazy from typing import Final, NamedTuple

from crm.admin.verbs.pairs import Pairs, plain_set
from crm.admin.verbs.problems import VerbError, no_resource
from crm.admin.verbs.target import Target, query
from crm.admin.verbs.xmltext import counted, element, elements, id_part, quoted
lazy from crm.cib import xml  # Commands in monitors do not need this slow import.
lazy from crm.cib.options import CLONE_META, known

TYPE_CHECKING = False

TAGS: Final = ("primitive", "group", "clone", "master", "bundle", "template")
CLONES: Final = ("clone", "master")
SETS: Final = {"param": "instance_attributes", "meta": "meta_attributes", "utilization": "utilization"}
"""Kinds of values, and the element that holds each."""
SWITCHES: Final = ("target-role", "is-managed", "maintenance")
"""Meta-attributes that are an order for a whole service. Of all others, a member may keep a value of its own."""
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
        "`instead_of`: the resource that was named, when its clone or a member was changed."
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
    found = Pairs(find(target, resource).path(), SETS[kind], name, set_id, pair_id).current(target)
    return found[0].get("value") if found else None


def every(target: Target, resource: str, kind: str = "param") -> list[tuple[str, str]]:
    """Return the values of a resource as (name, value). For meta-attributes, those of its clone come first."""
    own = find(target, resource)
    owners = (own.clone, own) if own.clone is not None and kind == "meta" else (own,)
    return [pair for owner in owners for pair in Pairs(owner.path(), SETS[kind]).values(target)]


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
    """Set a value as `put_all` does, and return what was set on the outermost resource."""
    wanted = Value(resource, pair_id, set_id, name, value, "")
    return put_all(target, wanted, kind, exactly=exactly, everywhere=everywhere)[-1]


def put_all(
    target: Target,
    wanted: Value,
    kind: str,
    *,
    exactly: bool = False,
    everywhere: bool = False,
    in_members: bool = False,
) -> list[Value]:
    """Set a value, and return what was set, members first. `exactly`: on this resource alone.

    If the name is set more than once, rules may decide between the values. `everywhere` changes all of them. Otherwise
    raise VerbError (several).
    """
    own, name = find(target, wanted.owner), wanted.name
    sharing, members = _concerned(target, own, name, in_members) if kind == "meta" and not exactly else ([own], [])
    chosen = {owner: Pairs(owner.path(), SETS[kind], name, wanted.set_id, wanted.id) for owner in (*members, *sharing)}
    found = {
        owner: pairs.to_change(target, f"{name} of {owner.id}", everywhere=everywhere)
        for owner, pairs in chosen.items()
    }
    lasting = {owner: chosen[owner].lasting(target, pairs) for owner, pairs in found.items()}
    texts = [
        element("nvpair", {"id": pair.get("id", ""), "value": counted(wanted.value)})
        for pairs in found.values()
        for pair in pairs
    ]
    steps = [{"operation": "modify", "xml": text, "scope": "resources"} for text in texts]
    if steps:
        target.call(
            "cib.apply",
            client=CLIENT,
            **(steps[0] if len(steps) == 1 else {"operation": "transaction", "steps": steps}),
        )
    done = []
    for owner, pairs in lasting.items():
        made = wanted._replace(owner=owner.id, instead_of="" if owner.id == own.id else own.id)
        if pairs:
            done.append(made._replace(id=pairs[0].get("id", ""), set_id=""))
        elif owner is sharing[-1] and (not any(lasting[each] for each in sharing) or _is_for_clones(name)):
            done.append(_create(target, owner, made, SETS[kind]))
    return done


def _is_for_clones(name: str) -> bool:
    """Return whether the cluster reads a meta-attribute from the clone, and not from the resource in it."""
    return known(CLONE_META, name) is not None


def _create(target: Target, owner: Owner, wanted: Value, tag: str) -> Value:
    own = elements(query(target, xpath=f"{owner.path()}/{tag}"), tag)
    set_id = wanted.set_id or plain_set(target, owner.path(), tag, f"{owner.id}-{tag}")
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
    in_members: bool = False,
) -> list[Value]:
    """Delete a value of a resource, and return the deleted values. Missing ones are no error."""
    own = find(target, resource)
    sharing, members = _concerned(target, own, name, in_members) if kind == "meta" and not exactly else ([own], [])
    gone = []
    for owner in (*members, *sharing):
        instead_of = "" if owner.id == own.id else own.id
        for pair in Pairs(owner.path(), SETS[kind], name, set_id, pair_id).stored(target):
            path = f"{owner.path()}/{SETS[kind]}/nvpair[@id={quoted(pair.get('id', ''))}]"
            target.call("cib.apply", operation="delete", xpath=path, client=CLIENT)
            gone.append(Value(owner.id, pair.get("id", ""), "", name, pair.get("value", ""), instead_of))
        if gone and gone[-1].owner == own.id:
            break  # As in Pacemaker, the value of its clone counts again.
    return gone


def _concerned(target: Target, own: Owner, name: str, in_members: bool) -> tuple[list[Owner], list[Owner]]:
    """Return the resources that share a meta-attribute, the outermost last, and the members that must follow them."""
    top = own.clone or own
    text = query(target, xpath=top.path())
    inside = [Owner(tag, each.get("id", "")) for tag in ("group", "primitive") for each in elements(text, tag)]
    inside = [each for each in inside if each.id != top.id]
    cloned = inside[:1] if top.tag in CLONES else []
    return [*cloned, top], inside[len(cloned) :][::-1] if in_members or name in SWITCHES else []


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
