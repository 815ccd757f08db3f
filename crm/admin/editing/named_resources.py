"""Finds the parameters, meta-attributes and rules that name a resource, for rename, delete and verify.

Theory of operation. `agents.common.known_agents` says which values name resources, and which node attributes have a
resource's id in their names. A value counts wherever its primitive gets it from: a template, a parent, a shared set, or
a set with a rule that does not hold now. `crm.admin.editing.references` does the same job for constraints.
"""

import re
from collections.abc import Iterator
from typing import Final, NamedTuple

from lxml import etree

from agents.common import known_agents
from crm.admin.editing.grammar.resources import RESOURCE_TAGS
from crm.cib import claims, xml
from crm.cib.nvpairs import META, PARAMETERS
from crm.cib.nvsets import named_pairs
from crm.cib.report import ReportItem, Severity
from crm.cib.settings import Reader
lazy from crm.policy.constraints.location import matches
lazy from crm.policy.replicas import drbd_bans

_ID: Final = re.compile(r"(?<![^\s,])[^\s,:]+")
"""The beginning of a word, up to a colon."""
_NO_NAMES: Final = ("#default", "lrm://")


class _Value(NamedTuple):
    """`pair` holds the text. It may be outside the primitive."""

    primitive: etree._Element
    reference: known_agents.Reference
    pair: etree._Element


def _resources(root: etree._Element, *tags: str) -> Iterator[etree._Element]:
    return (each for section in root.iterfind("configuration/resources") for each in section.iter(*tags))


def _values(root: etree._Element) -> Iterator[_Value]:
    settings = Reader(root)
    for primitive in _resources(root, "primitive", "template"):
        for tag, wanted in (
            (META, known_agents.META_REFERENCES),
            (PARAMETERS, claims.row_of(settings, primitive).references),
        ):
            for reference in wanted:
                pairs = _pairs(settings, primitive, tag, reference.name)
                yield from (_Value(primitive, reference, each) for each in pairs)


def _pairs(settings: Reader, primitive: etree._Element, tag: str, wanted: str) -> Iterator[etree._Element]:
    for each in settings.inherited(primitive, tag):
        for name, value, pair in named_pairs(each.element, settings.resolve):
            if name == wanted and value not in _NO_NAMES:
                shared = settings.resolve("nvpair", pair.get("id-ref", "")) if pair.get("id-ref") else None
                yield pair if shared is None else shared


def follow(root: etree._Element, old: str, new: str) -> None:
    """Let the values that name the resource `old` name `new`."""
    for each in list(_values(root)):
        each.pair.set("value", _ID.sub(lambda word: new if word[0] == old else word[0], each.pair.get("value", "")))


def follow_in_rules(root: etree._Element, renamed: etree._Element, old: str) -> None:
    """Let rules read the attributes that the agent of a renamed resource sets from now on."""
    names = _attributes(root, renamed, old)
    for element in root.iter("expression", "rule"):
        for key in ("attribute", "score-attribute"):
            if new := names.get(element.get(key, "")):
                element.set(key, new)


def follow_in_drbd_bans(root: etree._Element, old: str, new: str) -> None:
    """Let DRBD's handler find its ban of a renamed clone. It looks for ids that end with that of the clone."""
    bans = (each for each in drbd_bans.constraints_in(root) if each.get("rsc") == new)
    for element in (each for ban in bans if not drbd_bans.is_doubt(ban.get("id", "")) for each in ban.iter("*")):
        if (identity := element.get("id", "")).endswith(f"-{old}"):
            element.set("id", identity.removesuffix(old) + new)


def _attributes(root: etree._Element, renamed: etree._Element, old: str) -> dict[str, str]:
    """Return the new names of a renamed resource's node attributes, by their old ones."""
    if renamed.tag != "primitive":
        return {}
    settings = Reader(root)
    promotable = any(map(settings.is_promotable, renamed.iterancestors()))
    patterns = (*claims.row_of(settings, renamed).attributes, *(known_agents.OF_PROMOTABLE if promotable else ()))
    return {each.format(old): each.format(renamed.get("id")) for each in patterns}


def left_behind(root: etree._Element, renamed: etree._Element, old: str) -> Iterator[str]:
    """Yield what may still mean a renamed resource by its old id. Only a person can tell."""
    if renamed.tag not in RESOURCE_TAGS:
        return
    settings, new = Reader(root), renamed.get("id", "")
    if renamed.tag == "primitive" and claims.row_of(settings, renamed) is known_agents.FOLDERS:
        yield (
            f"the nodes keep their notes and the bin of this mirror under the name {old}. Its service may stay down "
            "until you name the node with the current files:  crm protect SERVICE --source NODE"
        )
    for primitive in root.iterfind("configuration/resources//primitive"):
        if primitive is not renamed and claims.row_of(settings, primitive) is known_agents.UNKNOWN:
            names = (name for name, value in settings.parameters(primitive).items() if old in _ID.findall(value))
            yield from (f"the parameter {name} of {primitive.get('id')} still has {old}" for name in names)
    for location in root.iterfind("configuration/constraints/rsc_location"):
        pattern = location.get("rsc-pattern")
        if pattern and renamed.xpath("parent::resources") and matches(pattern, old) and not matches(pattern, new):
            yield f"the pattern of location {location.get('id')} matches {old}, but not {new}"
        if location.get("node") == old and claims.uses(settings, renamed, known_agents.REMOTE):
            yield f"location {location.get('id')} still has the node {old}"
    attributes = _attributes(root, renamed, old)
    for node in root.iterfind("configuration/nodes/node"):
        for name in sorted(attributes.keys() & settings.all_own(node, PARAMETERS).keys()):
            yield f"node {node.get('uname')} still has the attribute {name}, but {new} uses {attributes[name]}"


def dangling(root: etree._Element) -> Iterator[ReportItem]:
    """Yield a warning for each value that names no resource, or one of the wrong kind."""
    tags = {each.get("id"): str(each.tag) for each in _resources(root, *RESOURCE_TAGS)}
    implicit = tuple(f"{name}-" for name, tag in tags.items() if tag == "bundle")
    for primitive, reference, pair in _values(root):
        for name in _ID.findall(pair.get("value", "")) if primitive.tag == "primitive" else ():
            tag = tags.get(name)
            if tag == "primitive" or (tag and reference.any_kind) or name.startswith(implicit):
                continue
            wrong = f"is a {tag} and no primitive" if tag else "is no resource"
            message = (
                f"{reference.name} names {name}, which {wrong}, so {reference.loss}; "
                f"correct it:  crm configure edit {primitive.get('id')}"
            )
            yield ReportItem(Severity.WARNING, "names-no-resource", xml.describe(primitive), message, reference.name)
