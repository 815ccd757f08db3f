"""Reads the settings of a CIB: cluster options, settings of resources, and attributes of nodes.

Theory of operation. This is the only reader of name-value pairs. A `Reader` knows older names, scores, rules, `id-ref`,
templates, parents and defaults. It orders and applies sets with the same functions as the policy engine
(`crm.cib.nvsets`). Types and defaults come from the tables in `crm.cib.options`. An invalid value counts as the
default.

Rules need a time. A client passes its own. The members' clocks and time zones differ, but their controllers and
interlocks must agree with the DC's decision. So the DC records which rules hold at its time
(`crm.cib.records.rules_in_effect`), and the daemons read with `Reader.agreed`, which uses this record in place of a
clock.

A `Reader` remembers what it has looked up. Make a new one after a change of the document.
"""

import time
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Final

lazy from lxml.etree import _Element

from crm.cib import options, values, xml
from crm.cib.dates import parse_interval_ms
from crm.cib.integers import parse_integer
from crm.cib.lenient import parse_boolean, parse_count, parse_score, truthy, whole_number
from crm.cib.nvpairs import FIRST_OPTIONS, META, OPTIONS, PARAMETERS
from crm.cib.nvsets import NvSet, apply_sets, named_pairs, ordered_sets
from crm.cib.options import Option
from crm.cib.rules import Context, passes
from crm.cib.upgrades import dashed_option

UTILIZATION: Final = "utilization"
_PARENTS: Final = frozenset(("group", "clone", "master", "bundle"))
_UNDERSCORES: Final = ("pacemaker-0.", "pacemaker-1.", "pacemaker-2.", "pacemaker-next", "transitional-")
"""Schemas in which some options may have underscores in their names."""
_OF_CLONES: Final = options.RESOURCE_META | options.CLONE_META
_OF_GROUPS: Final = options.RESOURCE_META | options.CLONE_META | options.GROUP_META


@dataclass(frozen=True, slots=True)
class Setting:
    """The value of one setting.

    `given`: the text in the configuration, or None. `name`: the spelling under which it was found. `option`: its line
    in `crm.cib.options`, if it has one.
    """

    name: str
    given: str | None
    option: Option | None = None
    sets: tuple[NvSet, ...] = ()

    @property
    def pair(self) -> _Element | None:
        """The `nvpair` that the value comes from; None if the setting is not given."""
        found = (pair for each in self.sets for pair in named_pairs(each.element, each.resolve))
        return next((pair for name, value, pair in found if value == self.given and self._has(name)), None)

    def _has(self, name: str) -> bool:
        return self.name in (name, dashed_option(name))

    @property
    def is_valid(self) -> bool:
        """Whether a value is given, and can be read as one of its type."""
        if self.given is None or self.option is None:
            return self.given is not None
        kind = self.option.type
        if kind is values.BOOLEAN:
            return parse_boolean(self.given) is not None
        if kind is values.INTERVAL:
            return parse_interval_ms(self.given) is not None
        if kind is values.SIGNED_INTERVAL:
            return parse_interval_ms(self.given.removeprefix("-")) is not None
        if kind is values.SCORE:
            return parse_integer(self.given) is not None or kind.accepts(self.given)
        if kind in (values.INTEGER, values.COUNT):
            return (number := parse_integer(self.given)) is not None and (number >= 0 or kind is values.INTEGER)
        if kind in (values.NUMBER, values.PERCENT):
            return self._number(self.given) is not None
        return kind.accepts(self.given)

    @property
    def text(self) -> str:
        """The value if it is valid, or else the default. Empty without either."""
        if self.given is not None and self.is_valid:
            return self.given
        return "" if self.option is None else self.option.default

    @property
    def word(self) -> str:
        """The value of a choice, in lower case and under its present name."""
        word = self.text.lower()
        return word if self.option is None else options.FORMER_VALUES.get((self.option.name, word), word)

    @property
    def is_true(self) -> bool:
        return truthy(self.text)

    @property
    def number(self) -> int:
        """The value of a count, a score or a percentage. INFINITY is a million."""
        return self._number(self.text) or 0

    @property
    def ms(self) -> int:
        """The value of an interval in milliseconds."""
        return parse_interval_ms(self.text) or 0

    def _number(self, text: str) -> int | None:
        kind = None if self.option is None else self.option.type
        if kind is values.PERCENT:
            return whole_number(text.strip().removesuffix("%").partition(".")[0])
        return whole_number(text) if kind is values.NUMBER else parse_score(text)


class Reader:
    """The settings of a CIB at one time, in seconds since 1970. By default, that is now.

    `document`: the CIB, or any element in it.
    """

    def __init__(self, document: _Element, now: int | None = None) -> None:
        self.document = document if document.tag == "cib" else document.getroottree().getroot()
        self._now = now
        self._agreed = False
        self._referenced: dict[str, dict[str | None, _Element | None]] = {}
        self._options: tuple[tuple[NvSet, ...], dict[str, str]] | None = None
        self._defaults: dict[str, list[NvSet]] = {}

    @classmethod
    def agreed(cls, document: _Element, now: int | None = None) -> Reader:
        """Return a reader without a clock, which gives the same answers on every member.

        A rule about the time holds if the DC has recorded so. If there is no record, such a rule
        is evaluated at `now`, or does not hold without one.
        """
        reader = cls(document, now)
        reader._agreed = True
        return reader

    # --- the cluster --------------------------------------------------------------------------------------------------

    def option(self, name: str) -> Setting:
        """Return a cluster option, by any of its names."""
        if name == options.ENABLE_ACL:
            return self._enable_acl()
        sets, table = self._cluster()
        return option_in(table, name, sets)

    def options(self) -> Mapping[str, str]:
        """Return the given cluster options, under the names with which they are written."""
        return self._cluster()[1]

    def _cluster(self) -> tuple[tuple[NvSet, ...], dict[str, str]]:
        if self._options is None:
            sets = self._applying(self.option_sets())
            table = _table(sets)
            if self.document.get("validate-with", "").startswith(_UNDERSCORES):
                table = {dashed_option(name): value for name, value in reversed(table.items())}
            self._options = sets, table
        return self._options

    def option_sets(self) -> list[NvSet]:
        """Return the sets of cluster options, highest precedence first, whatever their rules."""
        holders = xml.elements(xml.section(self.document, "crm_config"), OPTIONS)
        return ordered_sets(holders, self.resolve, FIRST_OPTIONS)

    def _enable_acl(self) -> Setting:
        """Return `enable-acl`, which must not depend on a clock. A commit refuses a rule for it.

        In a stored configuration, a rule can only add protection: its `true` counts at all times, its `false` never.
        """
        name = options.ENABLE_ACL
        sets = tuple(
            each.without_rule()
            for each in self.option_sets()
            if each.rule is None or truthy(dict(each.pairs).get(name))
        )
        return _setting((name,), _table(sets), options.CLUSTER_PROPERTIES[name], sets)

    # --- resources ----------------------------------------------------------------------------------------------------

    def meta(self, resource: _Element, name: str) -> Setting:
        """Return a meta-attribute of a resource: its own or its template's, else a parent's, else `rsc_defaults`."""
        sets = self._meta_sets(resource)
        names = options.spellings(name, META)
        known = _OF_GROUPS if resource.tag == "group" else _OF_CLONES
        return _setting(names, _table(sets), known.get(names[0]), sets)

    def metas(self, resource: _Element) -> dict[str, str]:
        """Return all meta-attributes that are given for a resource, or that it inherits."""
        return _table(self._meta_sets(resource))

    def _meta_sets(self, resource: _Element) -> tuple[NvSet, ...]:
        return self._applying(self.inherited(resource, META), resource=resource)

    def parameter(self, resource: _Element, name: str, node: str = "") -> Setting:
        """Return a parameter of a resource: its own or its template's, else a parent's.

        `node`: the node whose attributes the rules compare.
        """
        sets = self._applying(self.inherited(resource, PARAMETERS), node=node)
        return _setting((name,), _table(sets), None, sets)

    def parameters(self, resource: _Element, node: str = "") -> dict[str, str]:
        """Return all parameters of a resource, as its agent gets them on a node."""
        return _table(self._applying(self.inherited(resource, PARAMETERS), node=node))

    def definition(self, resource: _Element) -> _Element:
        """Return the element that names a resource's agent: its template, or else the resource."""
        name = resource.get("template")
        template = None if name is None else self.resolve("template", name)
        return resource if template is None else template

    def is_promotable(self, resource: _Element) -> bool:
        """Return whether a resource is a promotable clone."""
        return resource.tag == "master" or (resource.tag == "clone" and self.meta(resource, "promotable").is_true)

    def is_unique(self, clone: _Element) -> bool:
        """Return whether each instance of a clone is a resource of its own, with a history named `ID:NUMBER`."""
        if not wants_unique(self.metas(clone)):
            return False
        standards = (self.definition(each).get("class", "ocf").lower() for each in clone.iter("primitive"))
        return all(standard in options.UNIQUE_STANDARDS for standard in standards)

    def defaults(self, section: str) -> dict[str, str]:
        """Return the values of `rsc_defaults` or `op_defaults` that apply to every agent and operation."""
        return _table(self._applying(self._default_sets(section)))

    def _default_sets(self, section: str) -> list[NvSet]:
        if section not in self._defaults:
            self._defaults[section] = ordered_sets(
                xml.elements(xml.section(self.document, section), META), self.resolve
            )
        return self._defaults[section]

    def inherited(self, resource: _Element, tag: str) -> list[NvSet]:
        """Return all sets of one kind that a resource has or inherits, highest precedence first."""
        sets = self.sets(resource, tag)
        parent = resource.getparent()
        while parent is not None and parent.tag in _PARENTS:
            sets += self.sets(parent, tag)
            parent = parent.getparent()
        return sets + self._default_sets("rsc_defaults") if tag == META else sets

    # --- nodes --------------------------------------------------------------------------------------------------------

    def attribute(self, node: str, name: str) -> Setting:
        """Return an attribute of the node with this name. A transient value replaces a permanent one."""
        sets = self._attribute_sets(node)
        return _setting((name,), _table(sets), None, sets)

    def attributes(self, node: str) -> dict[str, str]:
        """Return the permanent and transient attributes of the node with this name."""
        return _table(self._attribute_sets(node))

    def transient(self, state: _Element) -> dict[str, str]:
        """Return the transient attributes in a `node_state`."""
        owners = state.iterchildren("transient_attributes")
        return _table(self._applying([each for owner in owners for each in self.sets(owner, PARAMETERS)]))

    def _attribute_sets(self, node: str) -> tuple[NvSet, ...]:
        states = self._named(xml.STATUS, "node_state", node)
        transient = (each for state in states for each in state.iterchildren("transient_attributes"))
        owners = (*transient, *self._named("nodes", "node", node))
        return self._applying([each for owner in owners for each in self.sets(owner, PARAMETERS)])

    def _named(self, section: str, tag: str, node: str) -> list[_Element]:
        found = xml.elements(xml.section(self.document, section), tag)
        return [each for each in found if each.get("uname", "").lower() == node.lower()]

    # --- any object ---------------------------------------------------------------------------------------------------

    def own(self, owner: _Element, tag: str, name: str) -> Setting:
        """Return a value in the sets of one kind that an object or its template has. Nothing else is inherited."""
        sets = self._applying(self.sets(owner, tag), resource=owner if tag == META else None)
        return _setting(options.spellings(name, tag), _table(sets), None, sets)

    def all_own(self, owner: _Element, tag: str) -> dict[str, str]:
        """Return all values in the sets of one kind that an object or its template has."""
        return _table(self._applying(self.sets(owner, tag), resource=owner if tag == META else None))

    def possible(self, section: _Element | None, tag: str, *wanted: str) -> Iterator[str]:
        """Yield each value that a set in or below an element has for some settings, whatever rules and scores say."""
        names = {spelling for name in wanted for spelling in options.spellings(name, tag)}
        for holder in () if section is None else section.iter(tag):
            reference = holder.get("id-ref")
            target = holder if reference is None else self.resolve(tag, reference)
            if target is not None:
                yield from (value for found, value, _ in named_pairs(target, self.resolve) if found in names)

    def sets(self, owner: _Element, tag: str) -> list[NvSet]:
        """Return the sets of an object and of its template, highest precedence first, whatever their rules."""
        holders = list(owner.iterchildren(tag))
        if (template := self.definition(owner)) is not owner:
            holders[:0] = template.iterchildren(tag)
        return ordered_sets(holders, self.resolve, FIRST_OPTIONS if tag == OPTIONS else None)

    def resolve(self, tag: str, identity: str) -> _Element | None:
        """Return the element with a tag and an id; None unless there is exactly one."""
        if tag not in self._referenced:
            found = self._referenced[tag] = {}
            resources = xml.section(self.document, "resources") if tag == "template" else None
            for each in self.document.iter(tag) if resources is None else resources.iterchildren(tag):
                found[each.get("id")] = None if each.get("id") in found else each
        return self._referenced[tag].get(identity)

    # --- rules --------------------------------------------------------------------------------------------------------

    def recorded_rules(self) -> str:
        """Return what the DC has recorded as `rules-in-effect`. The set that holds it may itself have a rule."""
        section = xml.section(self.document, "crm_config")
        pairs = () if section is None else section.iter("nvpair")
        return next((pair.get("value", "") for pair in pairs if pair.get("name") == options.RULES_IN_EFFECT), "")

    def applies(self, found: NvSet, resource: _Element | None = None) -> bool:
        """Return whether a set has no rule, or one that holds. `resource`: the one whose agent the rule may name."""
        return bool(self._applying([found], resource))

    def _applying(self, sets: Iterable[NvSet], resource: _Element | None = None, node: str = "") -> tuple[NvSet, ...]:
        """Return the sets whose rule holds, without their rules."""
        return tuple(
            each.without_rule() for each in sets if each.rule is None or self._holds(each.id, each.rule, resource, node)
        )

    def _holds(self, identity: str, rule: _Element, resource: _Element | None, node: str) -> bool:
        if self._agreed and self.is_timed(rule):
            record = self.recorded_rules()
            if record or self._now is None:
                return identity in record.split()
        if self._now is None and not self._agreed:
            self._now = int(time.time())
        context = Context(self._now or 0, resolve=self.resolve)
        if resource is not None and resource.tag in ("primitive", "template"):
            agent = self.definition(resource)
            context.standard, context.provider, context.type = map(agent.get, ("class", "provider", "type"))
        if node:
            listed = self._named("nodes", "node", node)
            number = listed[0].get("id", "") if listed else node
            kind = "cluster" if any(each.get("type") != "remote" for each in listed) else "remote"
            context.attributes = {**self.attributes(node), "#id": number, "#uname": node, "#kind": kind}
        return passes(rule, context)

    def is_timed(self, rule: _Element, seen: frozenset[str] = frozenset()) -> bool:
        """Return whether a rule, or one that it refers to, has a condition about the time."""
        references = {name for each in rule.iter("rule") if (name := each.get("id-ref"))} - seen
        targets = (self.resolve("rule", name) for name in references)
        return next(rule.iter("date_expression"), None) is not None or any(
            each is not None and self.is_timed(each, seen | references) for each in targets
        )


def option_in(table: Mapping[str, str], name: str, sets: tuple[NvSet, ...] = ()) -> Setting:
    """Return a cluster option from the values of the sets that apply. The policy engine has such a table."""
    names = options.spellings(name, OPTIONS)
    return _setting(names, table, options.CLUSTER_PROPERTIES.get(names[0]), sets)


def default_of(name: str) -> Setting:
    """Return a cluster option as it is without a value."""
    return option_in({}, name)


def literal_meta(primitive: _Element) -> dict[str, str]:
    """Return the meta-attributes that define a guest node.

    As in Pacemaker, only the resource's own pairs count. Rules and scores are ignored, and the last value wins.
    """
    pairs = (pair for holder in primitive.iterchildren(META) for pair in holder.iterchildren("nvpair"))
    return {name: value for pair in pairs if (name := pair.get("name")) and (value := pair.get("value")) is not None}


def wants_unique(meta: Mapping[str, str]) -> bool:
    """Return whether a clone's meta-attributes ask for instances that differ."""
    unique = meta.get("globally-unique")
    return truthy(unique) if unique is not None else parse_count(meta.get("clone-node-max"), 1) > 1


def _table(sets: Iterable[NvSet]) -> dict[str, str]:
    table: dict[str, str] = {}
    apply_sets(sets, Context(0), table)
    return table


def _setting(
    names: tuple[str, ...], table: Mapping[str, str], option: Option | None, sets: tuple[NvSet, ...]
) -> Setting:
    name = next((each for each in names if each in table), names[0])
    return Setting(name, table.get(name), option, sets)
