"""Forms for the cluster and its nodes: properties, defaults, node attributes and fencing levels."""

from typing import Final

from lxml import etree

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.admin.editing import elements
from crm.admin.editing.configuration import Configuration
from crm.admin.editing.grammar.ids import Ids
from crm.admin.editing.grammar.options import DEFAULTS
from crm.cib import nvpairs, xml
from crm.cib.connections import remote_nodes
from crm.cib.options import CLUSTER_PROPERTIES, OPERATION_META, RESOURCE_META
from crm.cib.ownership import OF_THE_DAEMONS
from crm.cib.values import COUNT
from crm.console.forms import pairs
from crm.console.forms.model import Changes, Control, Field, Form, Row, Section, Source, below, element_of, several
from crm.console.forms.pairs import META, PARAMETERS, PROPERTIES, UTILIZATION, Values
from crm.forecast.review.values import value_of

MAX_LEVEL: Final = 9
_OF_OPERATIONS: Final = Values("op", nvpairs.META)


def node_names(cib: etree._Element) -> list[str]:
    """Return the members, the remote nodes and the guests."""
    return sorted({*(each.get("uname", "") for each in cib.iterfind("configuration/nodes/node")), *remote_nodes(cib)})


def fence_devices(cib: etree._Element) -> list[etree._Element]:
    """Return the fence devices, including the stopped ones."""
    return [each for each in cib.iter("primitive") if value_of(cib, each, "class") == "stonith"]


def properties(source: Source) -> Form:
    """Return the form for the properties of the cluster."""
    table = {name: each for name, each in CLUSTER_PROPERTIES.items() if name not in OF_THE_DAEMONS}
    fields = PROPERTIES.fields(xml.ensure_section(source.cib, "crm_config"), pairs.of_options(table))
    common = ("fencing-enabled", "fencing-action", "fencing-watchdog-timeout", "no-quorum-policy", "move-lifetime")
    sections = (
        pairs.section("Fencing", [each for each in fields if "fenc" in each.label], common),
        pairs.section("Quorum, placement and limits", [each for each in fields if "fenc" not in each.label], common),
    )

    def write(configuration: Configuration, changes: Changes) -> None:
        PROPERTIES.write(xml.ensure_section(configuration.root, "crm_config"), changes)

    return Form("Change the cluster's properties", "An empty field has its default.", sections, write)


def defaults(source: Source) -> Form:
    """Return the form for the defaults of all resources and operations."""
    of_resources = META.fields(xml.ensure_section(source.cib, "rsc_defaults"), pairs.of_options(RESOURCE_META))
    table = {name: OPERATION_META[name] for name in ("timeout", "on-fail", "record-pending")}
    of_operations = _OF_OPERATIONS.fields(xml.ensure_section(source.cib, "op_defaults"), pairs.of_options(table))
    sections = (
        pairs.section("Resources", of_resources, ("resource-stickiness", "migration-threshold", "failure-timeout")),
        pairs.section("Operations", of_operations),
    )

    def write(configuration: Configuration, changes: Changes) -> None:
        for name, values in (("rsc_defaults", META), ("op_defaults", _OF_OPERATIONS)):
            if below(values.prefix, changes):
                owner, (tag, identity) = xml.ensure_section(configuration.root, name), DEFAULTS[name]
                if not owner.xpath("*[not(rule or @id-ref)]"):
                    etree.SubElement(owner, tag, id=nvpairs.free_id(configuration.root, identity))
                values.write(owner, changes)

    return Form("Change the defaults", "They apply wherever a resource has no value of its own.", sections, write)


def node(source: Source) -> Form:
    """Return the form for the permanent attributes and the capacity of a node."""
    found = _node(source.cib, source.subject)
    attributes: tuple[Field | Row, ...] = (*PARAMETERS.fields(found), PARAMETERS.another("New attribute"))
    capacity: tuple[Field | Row, ...] = (*UTILIZATION.fields(found), UTILIZATION.another("New capacity", COUNT))
    sections = (
        Section("Attributes", attributes, help="Constraints can choose nodes by them, for example by `site`."),
        Section("Capacity", capacity, help="Such as `memory`. It counts if the property `placement-strategy` is set."),
    )

    def write(configuration: Configuration, changes: Changes) -> None:
        for values in (PARAMETERS, UTILIZATION) if changes else ():
            values.write(_node(configuration.root, source.subject), changes)

    return Form(f"Change the node {source.subject}", "Empty a field to remove its value.", sections, write)


def _node(cib: etree._Element, name: str) -> etree._Element:
    """Return the entry of a node. A remote node gets one with its first attribute."""
    nodes = xml.ensure_section(cib, "nodes")
    if name in remote_nodes(cib) and all(each.get("uname") != name for each in nodes):
        etree.SubElement(nodes, "node", id=name, uname=name, type="remote")
    return element_of(cib, name, "node")


def level_targets(cib: etree._Element) -> dict[str, list[etree._Element]]:
    """Return the fencing levels by their targets: each node, and the patterns and attributes that are in use."""
    found: dict[str, list[etree._Element]] = {name: [] for name in node_names(cib)}
    for level in cib.iter("fencing-level"):
        pattern, attribute = level.get("target-pattern"), level.get("target-attribute")
        many = f"pattern:{pattern}" if pattern else f"attr:{attribute}={level.get('target-value')}"
        found.setdefault(level.get("target") or many, []).append(level)
    return found


def levels(source: Source) -> Form:
    """Return the form for the fencing levels of one target."""
    known = level_targets(source.cib).get(source.subject)
    if known is None:
        raise ApiError(errors.NOT_FOUND, f"there is no node {source.subject}")
    keys = ("target", "target-pattern", "target-attribute", "target-value")
    target = {key: known[0].get(key, "") for key in keys if known[0].get(key)} if known else {"target": source.subject}
    given = {each.get("index", ""): each.get("devices", "").replace(",", " ").split() for each in known}
    devices = [each.get("id", "") for each in fence_devices(source.cib)]
    fields = [
        several(f"level.{index}", f"Level {index}", given.get(str(index), []), devices, Control.SEQUENCE)
        for index in range(1, MAX_LEVEL + 1)
    ]

    def write(configuration: Configuration, changes: Changes) -> None:
        root = configuration.root
        present = {each.get("index"): each for each in level_targets(root)[source.subject]}
        for index, value in below("level", changes).items():
            topology = xml.ensure_section(root, "fencing-topology")
            if index not in present:
                present[index] = etree.SubElement(topology, "fencing-level", target, index=index)
                Ids({each.get("id", "") for each in root.iter("*")}).complete(topology, None)
            present[index].set("devices", ",".join(value.split()))
            if not value:
                elements.remove(present[index])

    text = (
        "The cluster tries one level after the other. A level succeeds if all its devices do, "
        "such as the outlets of both power supplies. Without levels, one device of the node is enough."
    )
    section = pairs.section("", fields, ("Level 1", "Level 2"))
    return Form(f"Change the fencing levels of {source.subject}", text, (section,), write)
