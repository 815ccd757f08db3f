"""Rewrite a configuration so that it fits Pacemaker's schema, which is stricter than Vigil's model.

Vigil takes `yes` for `true`, words in any case, and old syntax under a new schema. Pacemaker refuses the whole CIB for
one such value. Source: `crm_verify` 2.1.5 and 3.0.0, on generated configurations.
"""

from collections.abc import Iterator
from itertools import product
from typing import Final

from lxml import etree

from agents.common.durations import milliseconds
from crm.cib import upgrades, values, xml
from crm.cib.model import KINDS
from crm.cib.report import Severity
from crm.policy.values import parse_score

_UNKNOWN: Final = {
    "op": ("requires",),
    "rsc_colocation": ("rsc-instance", "with-rsc-instance"),
    "rsc_order": ("first-instance", "then-instance"),
    "duration": ("yeardays", "yearsdays", "monthdays", "weekdays", "weekyears", "moon"),
    "date_spec": ("yearsdays", "moon"),
    "op[@interval-origin]": ("start-delay",),
    "rsc_location[rule]": ("score",),
    "rsc_colocation[resource_set]": ("rsc-role", "with-rsc-role", "node-attribute"),
    "rsc_order[resource_set]": ("first-action", "then-action"),
    "rsc_colocation/resource_set": ("kind",),
    "op[@on-fail='demote'][@name!='monitor'][@name!='promote']": ("on-fail",),
    "rsc_ticket[resource_set]": ("rsc-role",),
    "date_expression[@operation='date_spec']": ("start", "end"),
    "date_expression[@operation='gt']": ("end",),
    "date_expression[@operation='lt']": ("start",),
}
"""Attributes that Pacemaker refuses or deprecates in these elements."""


def conform(configuration: etree._Element) -> Iterator[str]:
    """Change a configuration in place. Yield a line for each setting that is left out."""
    conversion = upgrades.Conversion(configuration)
    for convert in (upgrades.access_lists, upgrades.node_types, upgrades.colocations, upgrades.bundles, upgrades.roles):
        convert(conversion)
    yield from (f"{each.element}: {each.message}" for each in conversion.notes if each.severity is Severity.WARNING)
    etree.strip_tags(configuration, "attributes")
    _spell(configuration, "configuration")
    for expression in configuration.findall(".//date_expression"):
        _date(expression)
    for order in xml.xpath(configuration, "//rsc_order/descendant-or-self::*[@score]"):
        mandatory = parse_score(str(order.attrib.pop("score", "")))
        order.set("kind", order.get("kind") or ("Mandatory" if mandatory else "Optional"))
    for path, names in _UNKNOWN.items():
        for element, name in product(xml.xpath(configuration, f"//{path}"), names):
            if value := element.attrib.pop(name, ""):
                yield f"{xml.describe(element)}: {name}={value!s} is left out: Pacemaker refuses or deprecates it"


def spelling(kind: values.Type, text: str) -> str:
    """Return a value as Pacemaker's documentation spells it."""
    if kind is values.BOOLEAN and kind.accepts(text):
        return "true" if text.lower() in values.TRUE else "false"
    if kind in (values.INTERVAL, values.SIGNED_INTERVAL) and text.startswith("P") and kind.accepts(text):
        return f"{milliseconds(text)}ms"  # Pacemaker reads ISO 8601 in intervals, but not in timeouts.
    if kind is values.PERCENT:
        return f"{text.removesuffix('%')}%"
    return next((choice for choice in kind.choices if choice.lower() == text.lower()), text)


def _spell(element: etree._Element, kind: str) -> None:
    model = KINDS[kind]
    for name, attribute in model.attributes.items():
        if (text := element.get(name)) is not None:
            element.set(name, spelling(attribute.type, text))
    for child in element.iterchildren(*model.children) if model.children else ():
        _spell(child, model.children[str(child.tag)].kind)


def _date(expression: etree._Element) -> None:
    """Name the default operation, and remove a duration that does not count."""
    expression.set("operation", expression.get("operation", "in_range"))
    if expression.get("operation") != "in_range" or "end" in expression.attrib:
        etree.strip_elements(expression, "duration")
