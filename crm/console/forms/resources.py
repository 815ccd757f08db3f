"""Forms for primitives, fence devices, groups and clones."""

import re
from collections.abc import Iterable
from copy import deepcopy
from dataclasses import replace
from typing import Final

from lxml import etree

from agents.common.ipc.errors import ApiError
from agents.runner.metadata import AgentMetadata
from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.resources import RESOURCE_TAGS
from crm.admin.editing.grammar.statements import Parsed
from crm.admin.verbs import agents
from crm.cib import nvpairs, xml
from crm.cib.options import CLONE_META, FENCING, GROUP_META, RESOURCE_META
from crm.cib.values import COUNT
from crm.console.forms import operations, pairs
from crm.console.forms.cluster import node_names
from crm.console.forms.model import (
    Changes,
    Control,
    Field,
    FieldError,
    Form,
    Section,
    Source,
    below,
    choice,
    element_of,
    new_name,
    set_attributes,
    several,
)
from crm.console.forms.pairs import META, PARAMETERS, UTILIZATION
from crm.forecast.review.values import value_of

TAGS: Final = (*RESOURCE_TAGS, "template")
_COMMON_PARAMETERS: Final = (
    "ip",
    "ipport",
    "cidr_netmask",
    "nic",
    "username",
    "password",
    "lanplus",
    "configfile",
    "config",
)
_COMMON_META: Final = ("clone-max", "promoted-max", "interleave")


def agent_name(cib: etree._Element, resource: etree._Element) -> str:
    """Return the agent of a primitive, or of its template; "" for other resources."""
    return ":".join(filter(None, (value_of(cib, resource, key) for key in ("class", "provider", "type"))))


def described(resource: etree._Element) -> AgentMetadata | None:
    """Return the agent's description of itself; None if this node does not have the agent."""
    try:
        return agents.describe(agents.parse(agent_name(resource.getroottree().getroot(), resource)))
    except ApiError:
        return None


def new_primitive(source: Source) -> Form:
    """Return the form for a new resource or fence device. The subject is its agent."""
    about = agents.describe(agents.parse(source.subject))
    agent, blank = about.agent, etree.Element("primitive")
    set_attributes(blank, {"class": agent.standard, "provider": agent.provider, "type": agent.type})
    places = {"": "on one node", "clone": "on every node (clone)"}
    if about.promotable:
        places["promotable"] = "on every node, with one primary (promotable clone)"
    places |= {f"group {each}": f"at the end of the group {each}" for each in _ids(source.cib.iter("group"))}
    fence = agent.standard == "stonith"
    head = (new_name(source.cib), _description(blank), *(() if fence else (choice("runs", "It runs", "", places),)))

    def write(configuration: Configuration, changes: Changes) -> None:
        name = changes["id"]
        _write(_create(configuration, blank, name), about, changes)
        place, _, group = changes.get("runs", "").partition(" ")
        if group:
            _set_members(configuration, group, [*_members(element_of(configuration.root, group, "group")), name])
        elif place:
            _clone(configuration, {"resource": name}, promotable=place == "promotable")

    sections = (Section("", head), *_of_primitive(source.cib, blank, about, new=True))
    return Form(f"New {'fence device' if fence else 'resource'}", f"`{agent}` {about.shortdesc}", sections, write, True)


def new_group(source: Source) -> Form:
    """Return the form for a new group."""
    blank = etree.Element("group")

    def write(configuration: Configuration, changes: Changes) -> None:
        _write(_create(configuration, blank, changes["id"], changes["resource"].split()), None, changes)

    head = Section("", (new_name(source.cib), _description(blank), _members_field(source.cib, blank)))
    text = "The members of a group run on the same node, and move together."
    return Form("New group", text, (head, _meta(source.cib, blank)), write, True)


def new_clone(source: Source, *, promotable: bool = False) -> Form:
    """Return the form for a new clone."""
    blank = etree.Element("clone")
    inside = choice("resource", "Resource or group", "", _free(source.cib, "primitive", "group"))
    head = Section("", (inside, new_name(source.cib, "default: RESOURCE-clone"), _description(blank)))
    unused = ("promotable",) if promotable else ("promotable", "promoted-max", "promoted-node-max")
    text = "A clone runs a resource on several nodes at the same time."
    return Form(
        "New promotable clone" if promotable else "New clone",
        f"{text} The cluster promotes one instance to be the primary." if promotable else text,
        (head, _meta(source.cib, blank, unused)),
        lambda configuration, changes: _clone(configuration, changes, promotable=promotable),
        True,
    )


def edit(source: Source) -> Form:
    """Return the form for an existing resource of any kind."""
    cib, name = source.cib, source.subject
    resource = element_of(cib, name, *TAGS)
    agent = agent_name(cib, resource)
    about = described(resource) if agent else None
    head = (_description(resource), *((_members_field(cib, resource),) if resource.tag == "group" else ()))
    if agent:
        text = f"`{agent}` {about.shortdesc if about else 'is not installed on this node, so there is no help.'}"
        sections = _of_primitive(cib, resource, about, new=False)
    else:
        text, sections = f"A {resource.tag} of {', '.join(_members(resource)) or 'containers'}.", [_meta(cib, resource)]

    def write(configuration: Configuration, changes: Changes) -> None:
        if "resource" in changes:
            _set_members(configuration, name, changes["resource"].split())
        _write(element_of(configuration.root, name, *TAGS), about, changes)

    return Form(f"Change {name}", text, (Section("", head), *sections), write, deletes=name)


# --- fields


def _of_primitive(
    cib: etree._Element, resource: etree._Element, about: AgentMetadata | None, *, new: bool
) -> list[Section]:
    fence = value_of(cib, resource, "class") == "stonith"
    known = [*(pairs.of_agent(about, new=new) if about else ()), *(pairs.of_options(FENCING) if fence else ())]
    fields = PARAMETERS.fields(resource, known)
    parameters = pairs.section(
        "Parameters", [x for x in fields if not (fence and x.label in FENCING)], _COMMON_PARAMETERS
    )
    if about is None:
        parameters = replace(parameters, more=(*parameters.more, PARAMETERS.another("Another parameter")))
    found = [parameters, operations.section(resource, about, new=new), _meta(cib, resource)]
    if fence:
        return [_targets(cib, {each.label: each for each in fields if each.label in FENCING}), *found]
    text = "What it needs of a node's capacity, such as memory."
    more = (UTILIZATION.another("Another need", COUNT),)
    return [*found, Section("Utilization", tuple(UTILIZATION.fields(resource)), more, text)]


def _targets(cib: etree._Element, fields: dict[str, Field]) -> Section:
    hosts = fields.pop("pcmk_host_list")
    text = "`pcmk_host_list`. Choose none only if the device can list its nodes, or if you fill in `pcmk_host_map`."
    chosen = list(dict.fromkeys(re.findall(r"[^\s,;]+", hosts.value)))
    nodes = several(hosts.name, "Nodes that it can fence", chosen, node_names(cib), Control.SET, text)
    return pairs.section("Targets", [nodes, *fields.values()], (nodes.label, "pcmk_host_map", "pcmk_delay_max"))


def _meta(cib: etree._Element, resource: etree._Element, unused: tuple[str, ...] = ()) -> Section:
    own = {"group": GROUP_META, "clone": CLONE_META, "master": CLONE_META}.get(str(resource.tag), {})
    table = {name: each for name, each in (own | RESOURCE_META).items() if name not in (*unused, "description")}
    templates = (each for each in cib.iter("template") if each.get("id") == resource.get("template"))
    inherited: dict[str, str] = {}
    for above in (*templates, *resource.iterancestors(*RESOURCE_TAGS), xml.section(cib, "rsc_defaults")):
        inherited = META.of(above) | inherited
    text = "How the cluster treats it: for example, when it moves after failures."
    return pairs.section(
        "Meta-attributes", META.fields(resource, pairs.of_options(table, inherited)), _COMMON_META, text
    )


def _description(resource: etree._Element) -> Field:
    return Field("own.description", "Description", resource.get("description", ""))


def _members_field(cib: etree._Element, group: etree._Element) -> Field:
    text = "They start in this order, and stop in the opposite one. A resource that leaves the group stays configured."
    found = several("resource", "Members", _members(group), _free(cib, "primitive"), Control.SEQUENCE, text)
    return replace(found, required=True)


def _ids(found: Iterable[etree._Element]) -> list[str]:
    return [each.get("id", "") for each in found]


def _members(resource: etree._Element) -> list[str]:
    return _ids(resource.iterchildren(*RESOURCE_TAGS))


def _free(cib: etree._Element, *tags: str) -> list[str]:
    """Return the resources that are in no other one, without fence devices."""
    outer = xml.elements(xml.section(cib, "resources"), *tags)
    return sorted(_ids(each for each in outer if value_of(cib, each, "class") != "stonith"))


# --- changes


def _write(resource: etree._Element, about: AgentMetadata | None, changes: Changes) -> None:
    set_attributes(resource, below("own", changes))
    for values in (PARAMETERS, META, UTILIZATION):
        values.write(resource, changes)
    operations.write(resource, about, changes)


def _create(
    configuration: Configuration, blank: etree._Element, name: str, members: Iterable[str] = ()
) -> etree._Element:
    element = deepcopy(blank)
    element.set("id", name)
    configuration.apply([Parsed(str(blank.tag), element, tuple(members), "resources", 1)], Mode.CREATE)
    return element_of(configuration.root, name, *TAGS)


def _set_members(configuration: Configuration, name: str, members: Iterable[str]) -> None:
    group = deepcopy(element_of(configuration.root, name, "group"))
    group[:] = [each for each in group if each.tag not in RESOURCE_TAGS]
    configuration.apply([Parsed("group", group, tuple(members), "resources", 1)], Mode.UPDATE)


def _clone(configuration: Configuration, changes: Changes, *, promotable: bool) -> None:
    inside = changes["resource"]
    name = changes.get("id") or nvpairs.free_id(configuration.root, f"{inside}-clone")
    clone = _create(configuration, etree.Element("clone"), name, [inside])
    _write(clone, None, {**_prepare_promotion(clone), **changes} if promotable else changes)


def _prepare_promotion(clone: etree._Element) -> dict[str, str]:
    """Add the operations that a promotable clone needs, and return its meta-attributes. Raise FieldError."""
    found = [(each, described(each)) for each in clone.iter("primitive")]
    if all(about is not None and not about.promotable for _, about in found):
        raise FieldError({"resource": "its agent cannot promote: expected one with the actions promote and demote"})
    meta = {"meta.promotable": "true"}
    for primitive, about in found:
        if about is not None and about.promotable:
            operations.add_for_promotion(primitive, about)
            if "notify" in about.action_names:  # The agents of databases and DRBD fail without notifications.
                meta["meta.notify"] = "true"
    return meta
