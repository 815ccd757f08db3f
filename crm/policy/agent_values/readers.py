"""Finds the resources whose place or parameters depend on a node attribute."""

from collections.abc import Collection, Iterator
from functools import cached_property
from typing import Final, cast

from lxml.etree import XPath, _Element

from crm.cib.rules import Context, passes
from crm.policy.agent_values import setters
from crm.policy.agent_values.setters import HEALTH
from crm.policy.model import ClusterState, Node, Primitive
from crm.policy.values import parse_integer, parse_score, truthy
lazy from crm.policy.constraints.read import Constraints

_NAMES: Final = XPath(".//expression/@attribute | descendant-or-self::rule/@score-attribute", smart_strings=False)
_PERMANENT: Final = XPath("configuration/nodes/node/instance_attributes//nvpair/@name", smart_strings=False)
_OF_THE_CLUSTER: Final = ("#", "fail-count-", "last-failure-", "master-")
"""Beginnings of attributes that the cluster sets itself, and of promotion scores."""


class Readers:
    """The attributes that rules, colocations and the health strategy of one cluster read."""

    def __init__(self, state: ClusterState, constraints: Constraints) -> None:
        self._state = state
        self._constraints = constraints

    def of(self, name: str) -> frozenset[str]:
        """Return the ids of the top-level resources that depend on an attribute."""
        return frozenset(self._by_name.get(name, ())) | (self._by_health if name.startswith(HEALTH) else frozenset())

    @property
    def names(self) -> Collection[str]:
        """The attributes that rules and colocations read."""
        return self._by_name.keys()

    @cached_property
    def unexplained(self) -> tuple[str, ...]:
        """The attributes that are read, and that neither the configuration nor a known agent sets."""
        names = {name for name in self._by_name if not name.startswith(_OF_THE_CLUSTER)}
        if self._by_health:
            names |= {name for node in self._state.nodes for name in node.attributes if name.startswith(HEALTH)}
        if names:
            names -= {setting.name for _, setting in setters.known(self._state)}
            names -= set(cast("list[str]", _PERMANENT(self._state.cib)))
        return tuple(sorted(names))

    def sources(self) -> Iterator[tuple[Primitive, str]]:
        """Yield each resource that sets an attribute that is read, or may do so, with the attribute."""
        state = self._state
        yield from ((rsc, setting.name) for rsc, setting in setters.known(state) if self.of(setting.name))
        for name in self.unexplained:
            primitives = (rsc for rsc in state.all_resources if isinstance(rsc, Primitive))
            yield from ((rsc, name) for rsc in primitives if setters.may_set(state, rsc, name))

    def best_value(self, name: str, node: Node) -> str:
        """Return the value of an attribute with which the location rules give a node the highest score."""
        rules = [rule for rule in dict.fromkeys(self._rules) if name in _names(rule)]
        asked = [
            each.get("value", "") for rule in rules for each in rule.iter("expression") if each.get("attribute") == name
        ]
        numbers = [number for each in asked if (number := parse_integer(each)) is not None]
        others = [other.attributes[name] for other in self._state.nodes if name in other.attributes]

        def score(value: str) -> int:
            context = Context(now=self._state.now, changes=[], resolve=self._state.config.resolve)
            context.attributes = {**node.attributes, name: value}
            return sum(parse_score(rule.get("score")) or 0 for rule in rules if passes(rule, context))

        near = (str(number + step) for number in numbers for step in (1, -1))
        return max((*others, "1", *filter(None, asked), *near), key=score)

    @cached_property
    def _rules(self) -> dict[_Element, set[str]]:
        """The rules of location constraints, each with the top-level resources that it applies to."""
        config = self._state.config
        section = config.section("constraints")
        by_constraint: dict[str, list[_Element]] = {}
        for location in () if section is None else section.iterchildren("rsc_location"):
            for rule in location.iter("rule"):
                meant = rule if (reference := rule.get("id-ref")) is None else config.resolve("rule", reference)
                if meant is not None and (reference is not None or rule.getparent() is location):
                    by_constraint.setdefault(location.get("id", ""), []).append(meant)
        found: dict[_Element, set[str]] = {}
        for record in self._constraints.locations.records if by_constraint else ():
            for rule in by_constraint.get(record.cause.id, ()):
                found.setdefault(rule, set()).add(record.resource.outermost.id)
        return found

    @cached_property
    def _by_name(self) -> dict[str, set[str]]:
        found: dict[str, set[str]] = {}
        for rule, tops in self._rules.items():
            for name in _names(rule):
                found.setdefault(name, set()).update(tops)
        for each in self._constraints.colocations:
            found.setdefault(each.attribute, set()).add(each.dependent.outermost.id)
        for top in self._state.resources:
            for name in _names(top.xml):
                found.setdefault(name, set()).add(top.id)
        return found

    @cached_property
    def _by_health(self) -> frozenset[str]:
        if self._state.options.health_strategy == "none":
            return frozenset()
        return frozenset(top.id for top in self._state.resources if not truthy(top.meta.get("allow-unhealthy-nodes")))


def _names(element: _Element) -> list[str]:
    return cast("list[str]", _NAMES(element))
