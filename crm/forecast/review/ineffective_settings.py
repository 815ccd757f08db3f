"""Find valid settings that have no effect. The cluster would ignore them silently.

- a location constraint, or a rule about `#uname`, for a node that does not exist
- a constraint on a group inside a clone, or on a resource inside a unique clone
- a meta-attribute or a cluster option with underscores (`target_role`, `maintenance_mode`)
- a time with a fraction (`0.5s`): only the digits before the point count
- more instances of a clone than the cluster runs
"""

import difflib
import re
from collections.abc import Iterator
from typing import Final

from lxml import etree

from crm.cib import xml
from crm.cib.clones import is_unique
from crm.cib.connections import containers
from crm.cib.options import CLONE_META, CLUSTER_PROPERTIES, OPERATION_META, RESOURCE_META, known
from crm.cib.report import ReportItem, Severity
from crm.forecast.review.values import values
lazy from crm.policy.values import parse_count

_OPTIONS: Final = {
    "crm_config/cluster_property_set": (CLUSTER_PROPERTIES,),
    "resources//meta_attributes": (RESOURCE_META, CLONE_META),
    "rsc_defaults/meta_attributes": (RESOURCE_META, CLONE_META),
    "op_defaults/meta_attributes": (OPERATION_META,),
}
"""Options by the place where they are set. All of their names have dashes."""
_FRACTION: Final = re.compile(r"\s*(\d*)\.\d+\s*[a-zA-Z]*\s*\Z")
_REPLICA: Final = re.compile(r"(.+)-\d+\Z")


def overlooked(root: etree._Element) -> list[ReportItem]:
    checks = (_nodes, _inside_clones, _inside_bundles, _underscores, _fractions, _too_many_instances)
    return [item for check in checks for item in check(root)]


def _nodes(root: etree._Element) -> Iterator[ReportItem]:
    names = {node.get("uname", "") for node in xml.elements(xml.section(root, "nodes"), "node")} - {""}
    if not names:
        return  # The configuration may be for a cluster that does not exist yet.
    names |= {each.get("id", "") for each in root.iter("primitive") if each.get("type") == "remote"}
    names |= set(containers(root))
    small = {name.lower() for name in names}
    bundles = {each.get("id", "") for each in root.iter("bundle")}
    for location in xml.elements(xml.section(root, "constraints"), "rsc_location"):
        given = [location.get("node")]
        given += [term.get("value") for term in location.iter("expression") if _is_name(term)]
        for name in filter(None, given):
            replica = _REPLICA.match(name)
            if name.lower() in small or (replica is not None and replica[1] in bundles):
                continue
            close = difflib.get_close_matches(name, names, 1)
            hint = f"; did you mean {close[0]}?" if close else f"; there are {', '.join(sorted(names)[:8])}"
            yield _item(location, f"there is no node {name}{hint}", "node")


def _is_name(expression: etree._Element) -> bool:
    return expression.get("attribute") == "#uname" and expression.get("operation") == "eq"


def _inside_clones(root: etree._Element) -> Iterator[ReportItem]:
    hidden = {
        inner.get("id"): clone.get("id")
        for clone in root.iterfind("configuration/resources/clone")
        for inner in (clone.iter("group", "primitive") if is_unique(clone) else clone.iter("group"))
    }
    for constraint in xml.elements(xml.section(root, "constraints")) if hidden else ():
        references = [(key, constraint.get(key)) for key in ("rsc", "with-rsc", "first", "then")]
        references += [("id", each.get("id")) for each in constraint.iter("resource_ref")]
        for key, name in references:
            if name in hidden:
                clone = hidden[name]
                yield _item(constraint, f"it has no effect, because {name} is inside a clone; expected {clone}", key)


def _inside_bundles(root: etree._Element) -> Iterator[ReportItem]:
    """Report locations of the service in a bundle. It runs wherever the containers do; only its role has a choice."""
    bundles = root.iterfind("configuration/resources/bundle")
    hidden = {inner.get("id"): bundle.get("id") for bundle in bundles for inner in bundle.iter("primitive")}
    for location in xml.elements(xml.section(root, "constraints"), "rsc_location") if hidden else ():
        name = location.get("rsc")
        if name in hidden and not any(each.get("role") in ("Promoted", "Master") for each in location.iter("*")):
            yield _item(
                location, f"it has no effect, because {name} is inside a bundle; expected {hidden[name]}", "rsc"
            )


def _underscores(root: etree._Element) -> Iterator[ReportItem]:
    for path, tables in _OPTIONS.items():
        for pair in root.iterfind(f"configuration/{path}/nvpair"):
            name = pair.get("name", "")
            dashed = name.replace("_", "-")
            if dashed != name and any(known(table, dashed) for table in tables):
                yield _item(pair, f"{name} has no effect; expected {dashed}", "name")


def _fractions(root: etree._Element) -> Iterator[ReportItem]:
    for operation in root.iterfind("configuration/resources//op"):
        for name in ("interval", "timeout", "start-delay"):
            match = _FRACTION.match(operation.get(name, ""))
            if match is not None:
                text = (
                    f"{name}: {operation.get(name)} is read as {match[1] or 0}; expected a whole number, such as 500ms"
                )
                yield _item(operation, text, name)


def _too_many_instances(root: etree._Element) -> Iterator[ReportItem]:
    nodes = len(list(xml.elements(xml.section(root, "nodes"), "node")))
    for clone in root.iterfind("configuration/resources/clone"):
        meta = values(root, clone, "meta_attributes")
        if meta.get("clone-max", "").isdecimal() and len(meta["clone-max"]) > 2:
            # The limit never has less than three digits. So most configurations do not need the policy engine here.
            from crm.policy.resources.clone import most_instances

            wanted = parse_count(meta["clone-max"], 1)
            most = most_instances(nodes, parse_count(meta.get("clone-node-max"), 1), wanted)
            if wanted > most:
                yield _item(
                    clone, f"clone-max={meta['clone-max']} is too much; {most} instances run at most", "clone-max"
                )


def _item(element: etree._Element, message: str, attribute: str) -> ReportItem:
    return ReportItem(Severity.WARNING, "overlooked", xml.describe(element), message, attribute)
