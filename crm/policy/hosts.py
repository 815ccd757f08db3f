"""Says which nodes may run a resource, by the location constraints as the engine reads them.

Theory of operation. `is_allowed` answers for this moment. `Hosts` answers which nodes are meant to run a resource, and
so need its software. It leaves out bans that end by themselves or soon: those of `crm resource ban`, of a node's
health, and of rules about the time or about attributes that agents set.
"""

import time
from collections.abc import Collection, Iterable
from copy import deepcopy
from typing import Final

from lxml import etree

from crm.cib import xml
from crm.cib.nvpairs import PARAMETERS
from crm.cib.settings import Reader
from crm.policy.constraints.model import Location
from crm.policy.constraints.read import read_constraints
from crm.policy.model import INFINITY, Discovery, Kind, Node, Resource, Role
from crm.policy.reasons.facts import PREFER
from crm.policy.state import unpack
from crm.policy.values import parse_score

Lowest = dict[tuple[Resource, Node], int]
_FIXED: Final = frozenset(("#uname", "#id", "#kind", "#cluster-name", "#site-name"))
"""The built-in node attributes that do not change."""


def lowest_scores(locations: Iterable[Location]) -> Lowest:
    """Return the lowest score that a location constraint gives to a resource on a node, for all roles."""
    lowest: Lowest = {}
    for location in locations:
        for node, score in location.scores.items() if location.role is not Role.PROMOTED else ():
            lowest[location.resource, node] = min(score, lowest.get((location.resource, node), score))
    return lowest


def is_allowed(rsc: Resource, node: Node, scores: Lowest, *, symmetric: bool) -> bool:
    """Return whether the constraints let a primitive run on a node."""
    given = [scores[each, node] for each in _around(rsc) if (each, node) in scores]
    return min(given) > -INFINITY if given else symmetric


def _around(rsc: Resource) -> list[Resource]:
    """Return the resources whose locations count for a primitive."""
    around = [rsc]
    while around[-1].parent is not None:
        around.append(around[-1].parent)
    return around + (list(rsc.parent.children) if rsc.parent is not None and rsc.parent.kind is Kind.GROUP else [])


class Hosts:
    """The nodes that are meant to run the resources of a configuration.

    `ignored`: the ids of further constraints that do not count. `planned`: the id of a resource that may not exist yet.
    A pattern can already ban it.
    """

    def __init__(self, cib: etree._Element, ignored: Collection[str] = (), planned: str = "") -> None:
        lasting = _lasting(cib, ignored)
        resources = xml.ensure_section(lasting, "resources")
        if planned and all(each.get("id") != planned for each in resources.iter("*")):
            etree.SubElement(resources, "primitive", {"id": planned, "class": "service", "type": planned})
        self._state = unpack(lasting, int(time.time()))
        records = [each for each in read_constraints(self._state).locations.records if each.cause.kind == "location"]
        self._scores = lowest_scores(records)
        self._exclusive = lowest_scores(each for each in records if each.discovery is Discovery.EXCLUSIVE)
        self._resources = {each.id.partition(":")[0]: each for each in reversed(self._state.all_resources)}

    def of(self, name: str, nodes: Iterable[str]) -> list[str]:
        """Return those of some nodes that are meant to run a resource."""
        rsc, known = self._resources.get(name), self._state.nodes_by_name
        leaf = None if rsc is None else next(iter(rsc.leaves()), None)
        barred = set() if leaf is None else self._barred(leaf)
        return [each for each in nodes if known.get(each.lower()) not in barred]

    def _barred(self, rsc: Resource) -> set[Node]:
        nodes = set(self._state.nodes)

        def allowed(scores: Lowest, *, symmetric: bool) -> set[Node]:
            return {node for node in nodes if is_allowed(rsc, node, scores, symmetric=symmetric)}

        # In an opt-in cluster, a resource that is allowed nowhere has yet to get its constraints.
        meant = allowed(self._scores, symmetric=self._state.options.symmetric) or allowed(self._scores, symmetric=True)
        return nodes - (meant & (allowed(self._exclusive, symmetric=False) or nodes))


def _lasting(cib: etree._Element, ignored: Collection[str]) -> etree._Element:
    """Return a copy of a CIB without its status, and without temporary bans."""
    copy = etree.Element("cib", {str(name): str(value) for name, value in cib.items()})
    copy.extend([*map(deepcopy, cib.iterchildren(xml.CONFIGURATION)), etree.Element(xml.STATUS)])
    settings = Reader(cib)
    fixed = _FIXED.union(*(settings.all_own(each, PARAMETERS) for each in cib.iterfind("configuration/nodes/node")))
    constraints = xml.ensure_section(copy, "constraints")
    for location in constraints.findall("rsc_location"):
        identity = location.get("id", "")
        if identity in ignored or (identity.startswith("cli-") and not identity.startswith(PREFER)):
            constraints.remove(location)
        for rule in location.findall("rule"):
            if _may_change(settings, rule, fixed):
                location.remove(rule)
                if (parse_score(rule.get("score")) or 0) >= 0:  # In an opt-in cluster, it may come to allow any node.
                    etree.SubElement(location, "rule", id=rule.get("id", identity), score="0")
    return copy


def _may_change(settings: Reader, rule: etree._Element, fixed: frozenset[str]) -> bool:
    """Return whether a rule reads the time, or an attribute that the configuration does not have."""
    read = {each.get("attribute") for each in rule.iter("expression")} | {rule.get("score-attribute")}
    return settings.is_timed(rule) or bool(read - fixed - {None})
