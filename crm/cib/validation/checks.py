"""Checks of the configuration beyond its grammar, with one function for each kind of element.

Each function gets an element, and the findings to which it adds problems. It looks only at this element and its
content, except for names that must be unique.
"""

import re
from collections.abc import Callable
from typing import Final, Protocol
lazy import difflib

from lxml import etree

from agents.checks.problem import Unmet, names_in
from crm.cib import options, xml
from crm.cib.connections import is_remote
from crm.cib.editor import IdIndex
from crm.cib.options import Option, known
from crm.cib.values import COUNT, INTEGER, SCORE

_CLONE_LIKE: Final = options.RESOURCE_META | options.CLONE_META
_GROUP_LIKE: Final = options.RESOURCE_META | options.GROUP_META
_DEFAULTS: Final = options.RESOURCE_META | options.CLONE_META | options.GROUP_META
_META_OF: Final[dict[str, dict[str, Option]]] = {
    "primitive": options.RESOURCE_META,
    "template": options.RESOURCE_META,
    "group": _GROUP_LIKE,
    "clone": _CLONE_LIKE,
    "master": _CLONE_LIKE,
    "bundle": _CLONE_LIKE,
    "rsc_defaults": _DEFAULTS,
    "op_defaults": options.OPERATION_META,
    "op": options.OPERATION_META,
    "alert": options.ALERT_META,
    "recipient": options.ALERT_META,
}


class Findings(Protocol):
    """The interface to which the checks report problems. `crm.cib.validation.verify.Findings` implements it."""

    @property
    def ids(self) -> IdIndex: ...

    def error(self, code: str, element: etree._Element, message: str, attribute: str = "") -> None: ...

    def warning(self, code: str, element: etree._Element, message: str, attribute: str = "") -> None: ...

    def notice(self, code: str, element: etree._Element, message: str, attribute: str = "") -> None: ...


MAX_PORT: Final = 65_535

_LEADING_NUMBER = re.compile(r"\s*[+-]?[0-9]+")

Check = Callable[[etree._Element, Findings], None]


def _agent(element: etree._Element, findings: Findings) -> None:
    """Check class, provider and type of a primitive or template."""
    standard, provider, kind = element.get("class"), element.get("provider"), element.get("type")
    if element.get("template") is not None:
        given = [name for name in ("class", "provider") if element.get(name) is not None]
        if given:
            text = f"with template, {' and '.join(given)} come from there and cannot be given"
            findings.error("conflicting-attributes", element, text, given[0])
        return
    if kind is not None and standard is None:
        text = "the attribute class is missing; expected ocf, lsb, systemd, service or stonith"
        findings.error("missing-attribute", element, text, "class")
    if standard == "ocf" and provider is None:
        findings.error("missing-attribute", element, "an ocf agent needs a provider, such as heartbeat", "provider")
    if standard not in (None, "ocf") and provider is not None:
        findings.error("conflicting-attributes", element, f"agents of class {standard} have no provider", "provider")
    if is_remote(element) and _is_member(element, element.get("id", "")):
        text = (
            f"{element.get('id')} is a member of the cluster; expected the name of the remote node, "
            f"which is another machine"
        )
        findings.error("wrong-value", element, text, "id")
    if standard in ("nagios", "upstart"):
        findings.warning(
            "unsupported-class", element, f"agents of class {standard} are not supported any more", "class"
        )


def _nvset(element: etree._Element, findings: Findings) -> None:
    """Check names and values of a set.

    Each name may appear once (the first one counts), and the values of known options must have the right type.
    """
    seen: set[str] = set()
    parent = element.getparent()
    table = None
    if element.tag == "cluster_property_set":
        table = options.CLUSTER_PROPERTIES
    elif element.tag == "meta_attributes" and parent is not None:
        table = _META_OF.get(str(parent.tag))
    for nvpair in element.iterchildren("nvpair"):
        name = nvpair.get("name")
        if name is None:
            if nvpair.get("id-ref") is None:
                findings.error("missing-attribute", nvpair, "the attribute name is missing", "name")
            continue
        if name in seen:
            findings.warning(
                "repeated-name", nvpair, f"{name} is set earlier in the same set; only the first counts", "name"
            )
        seen.add(name)
        if table is not None:
            _option(nvpair, name, table, findings)
        if parent is not None and parent.tag in ("primitive", "template"):
            _of_remote_node(nvpair, name, parent, findings)


def _of_remote_node(nvpair: etree._Element, name: str, resource: etree._Element, findings: Findings) -> None:
    """Check the name of a guest, and the port of a guest or of a remote node."""
    value = nvpair.get("value", "")
    if name == "remote-node":
        if _is_member(nvpair, value):
            text = f"remote-node: {value} is a member of the cluster; expected a name of the guest's own"
            findings.error("wrong-value", nvpair, text, "value")
        elif findings.ids.get(value) is not None:
            text = f"remote-node: {value} is the id of something else already; the guest is ignored"
            findings.warning("ignored", nvpair, text, "value")
    if name == "remote-port" or (name == "port" and is_remote(resource)):
        number = value.strip()
        if number.isdecimal() and not 1 <= int(number) <= MAX_PORT:
            findings.error("wrong-value", nvpair, f"{name}: expected a port from 1 to {MAX_PORT}, got {value}", "value")


def _is_member(element: etree._Element, name: str) -> bool:
    nodes = xml.section(element.getroottree().getroot(), "nodes")
    return any(
        node.get("uname", "").lower() == name.lower() and node.get("type", "member") in ("member", "normal")
        for node in xml.elements(nodes, "node")
    )


FORMER: Final = {
    "default-action-timeout": "timeout in op_defaults",
    "default-resource-stickiness": "resource-stickiness in rsc_defaults",
    "default-migration-threshold": "migration-threshold in rsc_defaults",
    "default-resource-failure-stickiness": "migration-threshold in rsc_defaults",
    "is-managed-default": "is-managed in rsc_defaults",
    "expected-quorum-votes": "crm cluster expected-votes",
    "notification-agent": "an alert",
    "notification-recipient": "an alert",
}
"""Options of Pacemaker before version 2, and their replacements."""


def _unknown_condition(word: str) -> str:
    close = difflib.get_close_matches(word, list(map(str, Unmet)), 1)
    advice = f"did you mean {close[0]}?" if close else "expected the name in the parentheses of a finding."
    return f"accepted-conditions: {word} is no condition, and has no effect; {advice} See also: crm cluster accept"


def _option(nvpair: etree._Element, name: str, table: dict[str, Option], findings: Findings) -> None:
    option = known(table, name)
    if option is None and name in FORMER:
        text = f"{name} has no effect any more, and newer schemas forbid it; use {FORMER[name]}"
        findings.warning("unknown-option", nvpair, text, "name")
        return
    if option is None:
        names = [each for known_name, option in table.items() for each in (known_name, *option.aliases)]
        close = difflib.get_close_matches(name, names, 1)
        if close:
            findings.warning("unknown-option", nvpair, f"{name} is not known; did you mean {close[0]}?", "name")
        return
    value = nvpair.get("value")
    if value is None or value.lower() in ("#default", "default"):
        return
    for word in names_in(value) if name == "accepted-conditions" else ():
        if word not in list(Unmet):
            findings.warning("unknown-option", nvpair, _unknown_condition(word), "value")
    if option.type.accepts(value):
        return
    number = _LEADING_NUMBER.match(value)
    if number is not None and option.type in (SCORE, INTEGER, COUNT):
        text = f"{name}: expected {option.type.expected}, got {value!r}; it is read as {number[0].strip()}"
        findings.warning("wrong-value", nvpair, text, "value")
    else:
        findings.error("wrong-value", nvpair, f"{name}: expected {option.type.expected}, got {value!r}", "value")


def _utilization(element: etree._Element, findings: Findings) -> None:
    _nvset(element, findings)
    for nvpair in element.iterchildren("nvpair"):
        value = nvpair.get("value")
        if value is not None and not value.lstrip("+-").isdigit():
            text = f"{nvpair.get('name')}: expected an integer, got {value!r}"
            findings.error("wrong-value", nvpair, text, "value")


def _operations(element: etree._Element, findings: Findings) -> None:
    """Report operations with the same name and the same interval."""
    seen: dict[tuple[str, str], etree._Element] = {}
    for op in element.iterchildren("op"):
        key = (op.get("name", ""), _plain_interval(op.get("interval", "0")))
        first = seen.setdefault(key, op)
        if first is not op:
            text = (
                f"{key[0]} with interval {op.get('interval')} exists already ({first.get('id')}); "
                f"expected another interval"
            )
            findings.warning("repeated-operation", op, text, "interval")


def _plain_interval(text: str) -> str:
    """Return an interval without its unit of seconds, so that 10 and 10s are the same."""
    stripped = text.strip().lower()
    for unit in ("seconds", "second", "sec", "s"):
        if stripped.endswith(unit) and stripped[: -len(unit)].strip().isdigit():
            return stripped[: -len(unit)].strip()
    return stripped


def _location(element: etree._Element, findings: Findings) -> None:
    if element.get("node") is not None and element.get("score") is None:
        findings.error("missing-attribute", element, "a node needs a score; expected an integer or INFINITY", "score")
    if element.get("role") is not None and element.find("resource_set") is not None:
        findings.error("conflicting-attributes", element, "role belongs in the resource_set", "role")


def _location_rule(element: etree._Element, findings: Findings) -> None:
    _rule(element, findings)
    if element.get("score") is not None and element.get("score-attribute") is not None:
        findings.error("conflicting-attributes", element, "expected score or score-attribute, both are given", "score")
    parent = element.getparent()
    if (
        parent is not None
        and parent.tag == "rsc_location"
        and not {"score", "score-attribute", "id-ref"} & set(element.attrib)
    ):
        text = "a rule of a location constraint needs a score; expected an integer or INFINITY"
        findings.error("missing-attribute", element, text, "score")


def _rule(element: etree._Element, findings: Findings) -> None:
    if element.get("id-ref") is None and next(element.iterchildren("*"), None) is None:
        findings.error("missing-element", element, "expected at least one condition, such as <expression>")


def _expression(element: etree._Element, findings: Findings) -> None:
    operation = element.get("operation", "").lower()
    unary = operation in ("defined", "not_defined")
    if unary and element.get("value") is not None:
        findings.error("conflicting-attributes", element, f"{operation} takes no value", "value")
    if not unary and operation and element.get("value") is None:
        text = f"{operation} needs a value to compare with; without it the condition is never true"
        findings.warning("missing-attribute", element, text, "value")


def _date_expression(element: etree._Element, findings: Findings) -> None:
    operation = element.get("operation", "in_range").lower()
    start, end = element.get("start"), element.get("end")
    needs = {"gt": start, "lt": end}
    if operation in needs and needs[operation] is None:
        name = "start" if operation == "gt" else "end"
        findings.error("missing-attribute", element, f"{operation} needs {name}", name)
    if operation == "in_range" and start is None and end is None:
        findings.error("missing-attribute", element, "in_range needs start or end", "start")
    if operation == "date_spec" and element.find("date_spec") is None:
        findings.error("missing-element", element, "expected a <date_spec>")


def _order(element: etree._Element, findings: Findings) -> None:
    if element.get("kind") is not None and element.get("score") is not None:
        findings.error("conflicting-attributes", element, "expected kind or score, both are given", "kind")


def _fencing_level(element: etree._Element, findings: Findings) -> None:
    if (element.get("target-attribute") is None) != (element.get("target-value") is None):
        text = "target-attribute and target-value belong together"
        findings.error("missing-attribute", element, text, "target-value")
    devices = [name.strip() for name in element.get("devices", "").split(",") if name.strip()]
    for name in devices:
        holder = findings.ids.get(name)
        if holder is None:
            findings.warning("missing-reference", element, f"devices: there is no resource {name!r}", "devices")
        elif holder.get("class") not in ("stonith", None):
            findings.warning("not-a-device", element, f"devices: {name} is not a fencing device", "devices")


def _bundle(element: etree._Element, findings: Findings) -> None:
    network = element.find("network")
    reached = network is not None and (network.get("ip-range-start") or network.get("control-port"))
    if element.find("primitive") is not None and not reached:
        text = "a bundle with a resource inside needs ip-range-start or control-port in its network; it is ignored"
        findings.warning("ignored", element, text)


def _nodes(element: etree._Element, findings: Findings) -> None:
    """Report nodes that share an id or a name.

    A remote node has the name of its connection resource.
    """
    for key in ("id", "uname"):
        seen: set[str] = set()
        for node in element.iterchildren("node"):
            value = node.get(key, "").lower()
            if value in seen:
                findings.error("duplicate-node", node, f"another node has the same {key}, {node.get(key)}", key)
            seen.add(value)


def _node(element: etree._Element, findings: Findings) -> None:
    if element.get("type") == "normal":
        findings.notice("old-syntax", element, "the type normal is called member now", "type")


_UNQUOTED = re.compile(r"@[\w.-]+\s*!?=\s*([A-Za-z_][\w.-]*)(?![\w.(:/@-])")


def _permission(element: etree._Element, findings: Findings) -> None:
    """Refuse a permission with an invalid XPath.

    Such a permission selects nothing, so it would not deny what it should deny.
    """
    expression = element.get("xpath")
    if expression is None:
        return
    try:
        etree.XPath(expression)
    except etree.XPathError as error:
        findings.error("wrong-value", element, f"xpath: expected an XPath, got {expression!r}: {error}", "xpath")
        return
    bare = _UNQUOTED.search(expression)
    if bare is not None:
        text = (
            f"xpath: expected a text in quotes, '{bare[1]}', in {expression}: "
            f"without them it is the name of an element, and nothing is selected"
        )
        findings.error("wrong-value", element, text, "xpath")


CHECKS: Final[dict[str, Check]] = {
    "primitive": _agent,
    "template": _agent,
    "cluster_property_set": _nvset,
    "instance_attributes": _nvset,
    "meta_attributes": _nvset,
    "default_attributes": _nvset,
    "utilization": _utilization,
    "operations": _operations,
    "rsc_location": _location,
    "location_rule": _location_rule,
    "rule": _rule,
    "expression": _expression,
    "date_expression": _date_expression,
    "rsc_order": _order,
    "fencing-level": _fencing_level,
    "bundle": _bundle,
    "acl_permission": _permission,
    "acl_old": _permission,
    "nodes": _nodes,
    "node": _node,
}
"""The check for each kind of element in `crm.cib.model`."""
