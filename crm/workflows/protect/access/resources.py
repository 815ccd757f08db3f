"""Finds and writes the probe port and the DNS name of a service.

In a group they are the last members, so they start after the checks, stop first, and restart nothing. Other resources,
such as a database's clone, get them through constraints. The name comes last and is not critical, so not even a lost
key can stop or move anything else.
"""

from collections.abc import Mapping
from typing import Final

from lxml.etree import _Element

from agents.common.known_agents import DNS_NAME, PROBE_PORT, Row
from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.statements import parse
from crm.admin.editing.grammar.words import quote
from crm.admin.verbs import generated_settings
from crm.admin.verbs.lifecycle import resource_in
from crm.cib import claims, nvpairs
from crm.cib.nvpairs import PARAMETERS, free_id
from crm.cib.settings import Reader
from crm.workflows.protect.service import Service, ids, services

_NEW: Final = {
    PROBE_PORT: ("probe", "op monitor interval=10s timeout=20s"),
    DNS_NAME: ("dns", "meta critical=false op start timeout=30s op monitor interval=20s timeout=20s"),
}
"""The end of each id, and of each statement. In a group they have this order."""


def of_service(cib: _Element, name: str) -> list[_Element]:
    """Return the ports and names that lead to a service."""
    ties = cib.iterfind("configuration/constraints/rsc_colocation")
    tied = {each.get("rsc") for each in ties if each.get("with-rsc") == name}
    own = (each for each in services(cib) if each.name == name or (each.name in tied and len(each.members) == 1))
    return [element for each in own for element in each.access]


def find(cib: _Element, name: str, row: Row) -> _Element | None:
    return next((each for each in of_service(cib, name) if claims.uses(Reader(cib), each, row)), None)


def write(configuration: Configuration, name: str, row: Row, parameters: Mapping[str, str] | None) -> str:
    """Create or update a primitive, and return its id. An empty value removes its parameter, and None all of it."""
    root = configuration.root
    element = find(root, name, row)
    if parameters is None:
        configuration.delete([] if element is None else ids([element]))
        return ""
    if element is None:
        element = _create(configuration, name, row, parameters)
    for parameter, value in parameters.items():
        if value:
            nvpairs.put(root, element, PARAMETERS, parameter, value)
        else:
            nvpairs.take(nvpairs.pairs(element, PARAMETERS, parameter))
    keep_last(root, resource_in(root, name))
    return element.get("id", "")


def keep_last(root: _Element, group: _Element) -> None:
    """Put a group's port and name behind its other members, and tell the port the group's units."""
    settings = Reader(root)
    service = Service.of(settings, group)
    own = [each for row in _NEW for each in service.access if claims.uses(settings, each, row)]
    if group.tag == "group" and own and service.members[-len(own) :] != ids(own):
        group.extend(own)
    for port in (each for each in own if service.units and claims.uses(settings, each, PROBE_PORT)):
        nvpairs.put(root, port, PARAMETERS, "units", " ".join(service.units))


def _create(configuration: Configuration, name: str, row: Row, parameters: Mapping[str, str]) -> _Element:
    root, (ending, rest) = configuration.root, _NEW[row]
    service, identity = resource_in(root, name), free_id(root, f"{name}-{ending}")
    given = " ".join(f"{parameter}={quote(value)}" for parameter, value in parameters.items() if value)
    configuration.apply(parse(f"primitive {identity} {row.name} params {given} {rest}"), Mode.CREATE)
    if service.tag == "group":
        resource_in(root, name).append(resource_in(root, identity))
    else:
        role, action = (":Promoted", ":promote") if Reader(root).is_promotable(service) else ("", ":start")
        with_it, after_it = (free_id(root, f"{identity}-{each}-{name}") for each in ("with", "after"))
        text = f"colocation {with_it} inf: {identity} {name}{role}\n"
        configuration.apply(parse(f"{text}order {after_it} Mandatory: {name}{action} {identity}:start"), Mode.CREATE)
        generated_settings.give(root, resource_in(root, identity), generated_settings.RETRY)
    return resource_in(root, identity)
