"""Build a graph of the configuration: which resources need which others, and why.

Theory of operation. An edge leads from a resource to one that needs it, and has the reason. A member needs the previous
one in its group. The second resource of a mandatory order needs the first. The dependent of a colocation with INFINITY
needs the primary. A resource needs the tickets and attributes that its constraints name. A group or clone stands for
its members: it needs everything that they need, and whatever needs it also needs them. The graph shows what stops with
an object (`impact`). It also shows what can never work (`contradictions`): a loop of orders, an order that contradicts
a group's own, or two resources that must and must not share a node.

This module does not look at running resources. The policy engine decides; this module explains a configuration before
it is active.

Every change of the configuration is checked here. So networkx, whose import takes longer than the check, is only loaded
to name a loop, or if a constraint keeps resources apart.
"""

import graphlib
import itertools
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from typing import Final

from lxml import etree
lazy import networkx  # type: ignore[import-untyped]

from crm.admin.editing.grammar.resources import RESOURCE_TAGS
from crm.cib import xml
from crm.cib.report import ReportItem, Severity
from crm.policy.model import INFINITY
from crm.policy.values import parse_score

ORDER: Final = "order"
PLACE: Final = "colocation"
TICKET: Final = "ticket"
GROUP: Final = "group"
_PROMOTED: Final = ("promoted", "master")
_OPTIONAL: Final = ("optional", "serialize")


@dataclass(frozen=True, slots=True)
class Need:
    """Dependency: `second` needs `first`.

    `kind`: order, colocation, group or ticket. `reason`: the object that defines it, such as `order o1`. `firm`:
    `second` cannot run without `first`. `promoted`: it has to be beside the promoted instance of `first`.
    """

    first: str
    second: str
    kind: str
    reason: str
    firm: bool = True
    promoted: bool = False


@dataclass(frozen=True, slots=True)
class Apart:
    """Two resources that must not share a node."""

    one: str
    two: str
    reason: str


class Dependencies:
    """Dependencies of a configuration.

    `needed`: for each resource and ticket, the needs of the objects that depend on it.
    """

    def __init__(self, cib: etree._Element) -> None:
        self.resources: dict[str, etree._Element] = {}
        section = xml.section(cib, "resources")
        if section is not None:
            self.resources = {each.get("id", ""): each for each in section.iter(*RESOURCE_TAGS)}
        self.needs: list[Need] = list(self._of_groups())
        self.apart: list[Apart] = []
        for constraint in xml.elements(xml.section(cib, "constraints")):
            self.needs.extend(self._of(constraint))
        self.needed: dict[str, list[Need]] = {name: [] for name in self.resources}
        for need in self.needs:
            self.needed.setdefault(need.first, []).append(need)

    # --- needs

    def _of_groups(self) -> Iterator[Need]:
        for identity, element in self.resources.items():
            if element.tag != "group":
                continue
            members = [child.get("id", "") for child in element.iterchildren("primitive")]
            for first, second in itertools.pairwise(members):
                yield Need(first, second, GROUP, f"group {identity}")

    def _of(self, constraint: etree._Element) -> Iterator[Need]:
        match constraint.tag:
            case "rsc_order":
                yield from self._of_order(constraint)
            case "rsc_colocation":
                yield from self._of_colocation(constraint)
            case "rsc_ticket":
                ticket, reason = f"ticket {constraint.get('ticket')}", f"rsc_ticket {constraint.get('id')}"
                names = [constraint.get("rsc"), *(each.get("id") for each in constraint.iter("resource_ref"))]
                yield from (Need(ticket, name, TICKET, reason) for name in names if name in self.resources)

    def _of_order(self, constraint: etree._Element) -> Iterator[Need]:
        reason = f"order {constraint.get('id')}"
        kind = constraint.get("kind", "").lower()
        firm = kind not in _OPTIONAL and (kind == "mandatory" or parse_score(constraint.get("score")) != 0)
        if constraint.get("first-action", "start") in ("stop", "demote"):
            return
        sets = constraint.findall("resource_set")
        if not sets:
            yield from self._pair(constraint.get("first"), constraint.get("then"), ORDER, reason, firm)
            return
        before: list[str] = []
        for each in sets:
            members = [reference.get("id", "") for reference in each.iter("resource_ref")]
            if each.get("sequential", "true") != "false":
                for first, second in itertools.pairwise(members):
                    yield from self._pair(first, second, ORDER, reason, firm)
            for first in before:
                for second in members:
                    yield from self._pair(first, second, ORDER, reason, firm and each.get("require-all") != "false")
            before = members

    def _of_colocation(self, constraint: etree._Element) -> Iterator[Need]:
        reason = f"colocation {constraint.get('id')}"
        score = parse_score(constraint.get("score")) or 0
        sets = constraint.findall("resource_set")
        pairs = [(constraint.get("with-rsc"), constraint.get("rsc"))]
        if sets:
            pairs = []
            for each in sets:
                members = [reference.get("id") for reference in each.iter("resource_ref")]
                if each.get("sequential", "true") != "false":
                    pairs += list(itertools.pairwise(members))
            for one, two in itertools.pairwise(sets):
                dependents, primaries = (list(each.iter("resource_ref")) for each in (one, two))
                pairs += [(primary.get("id"), each.get("id")) for primary in primaries for each in dependents]
        roles = {constraint.get("with-rsc"): constraint.get("with-rsc-role", "")}
        roles |= {member.get("id"): each.get("role", "") for each in sets for member in each.iter("resource_ref")}
        for primary, dependent in pairs:
            if score <= -INFINITY and primary in self.resources and dependent in self.resources:
                self.apart.append(Apart(str(dependent), str(primary), reason))
            elif score > 0:
                needs = self._pair(primary, dependent, PLACE, reason, score >= INFINITY)
                yield from (replace(each, promoted=roles.get(primary, "").lower() in _PROMOTED) for each in needs)

    def _pair(self, first: str | None, second: str | None, kind: str, reason: str, firm: bool) -> Iterator[Need]:
        if first in self.resources and second in self.resources:
            yield Need(str(first), str(second), kind, reason, firm)

    # --- conclusions

    def members(self, identity: str) -> list[str]:
        """Return the ids of a resource and everything in it."""
        element = self.resources.get(identity)
        return [identity] if element is None else [each.get("id", "") for each in element.iter(*RESOURCE_TAGS)]

    def holders(self, identity: str) -> list[str]:
        """Return the groups, clones and bundles that contain a resource, the innermost first."""
        element = self.resources.get(identity)
        return [] if element is None else [each.get("id", "") for each in element.iterancestors(*RESOURCE_TAGS)]

    def impact(self, identity: str) -> dict[str, tuple[Need, ...]]:
        """Return what cannot run when this object stops.

        Each has its chain of reasons, and the shortest chains come first.
        """
        reached: dict[str, tuple[Need, ...]] = {}
        waiting: list[tuple[str, tuple[Need, ...]]] = [(each, ()) for each in self.members(identity)]
        seen = {name for name, _ in waiting}
        while waiting:
            name, chain = waiting.pop(0)
            for place in (name, *self.holders(name)):
                for need in self.needed.get(place, ()):
                    if not need.firm or need.second in seen:
                        continue
                    for each in self.members(need.second):
                        if each not in seen:
                            seen.add(each)
                            reached[each] = (*chain, need)
                            waiting.append((each, (*chain, need)))
        return reached

    def waiting_for(self, identity: str, others: Iterable[str]) -> tuple[Need, ...]:
        """Return a chain by which one of `others` depends on a resource; () if none does."""
        reached = self.impact(identity)
        return min((reached[each] for each in sorted(others) if each in reached), key=len, default=())

    def contradictions(self) -> list[ReportItem]:
        """Return the settings that can never work. The resources would never start, and nothing else would say why."""
        return [*self._loops(), *self._against_apart()]

    def _between_primitives(self, kinds: tuple[str, ...]) -> dict[tuple[str, str], Need]:
        """Return the firm needs between primitives, by pair. A constraint on a group counts for all its members."""
        found: dict[tuple[str, str], Need] = {}
        for need in self.needs:
            if need.kind in kinds and need.firm:
                for pair in itertools.product(self._leaves(need.first), self._leaves(need.second)):
                    if pair[0] != pair[1]:
                        found.setdefault(pair, need)
        return found

    def _leaves(self, identity: str) -> list[str]:
        return [each for each in self.members(identity) if self.resources[each].tag == "primitive"]

    def _loops(self) -> Iterator[ReportItem]:
        """Yield the loops, in which each resource waits for the next one, and the last for the first."""
        needs = self._between_primitives((ORDER, GROUP))
        if not _has_loop(needs):
            return
        graph = networkx.DiGraph(list(needs))
        for component in networkx.strongly_connected_components(graph):
            if len(component) < 2:
                continue
            cycle = networkx.find_cycle(networkx.DiGraph([pair for pair in needs if component.issuperset(pair)]))
            loop = [needs[pair] for pair in cycle]
            reasons = list(dict.fromkeys(need.reason for need in loop))
            blamed = next((need.reason for need in loop if need.kind == ORDER), reasons[0])
            others = [reason for reason in reasons if reason != blamed]
            steps = ", ".join(f"{need.second} after {need.first} ({need.reason})" for need in loop)
            against = f"contradicts {' and '.join(others)}" if others else "contradicts itself"
            yield _item(
                Severity.WARNING, "order-loop", blamed, f"{against}, so that none of these can ever start: {steps}"
            )

    def _against_apart(self) -> Iterator[ReportItem]:
        """Yield the pairs of resources that constraints keep together, although another constraint keeps them apart."""
        if not self.apart:
            return
        needs = self._between_primitives((PLACE, GROUP))
        graph = networkx.Graph(list(needs))
        for apart in self.apart:
            for one in self._leaves(apart.one):
                for two in self._leaves(apart.two):
                    if one not in graph or two not in graph or not networkx.has_path(graph, one, two):
                        continue
                    path = networkx.shortest_path(graph, one, two)
                    steps = itertools.pairwise(path)
                    reasons = dict.fromkeys((needs.get(step) or needs[step[::-1]]).reason for step in steps)
                    text = (
                        f"keeps {one} and {two} apart, and {' and '.join(reasons)} "
                        f"{'keeps' if len(reasons) == 1 else 'keep'} them together: one of them can never run"
                    )
                    yield _item(Severity.WARNING, "apart-and-together", apart.reason, text)
                    break
                else:
                    continue
                break


def _has_loop(pairs: Iterable[tuple[str, str]]) -> bool:
    """Return whether the edges, each from its first to its second object, contain a loop."""
    order: graphlib.TopologicalSorter[str] = graphlib.TopologicalSorter()
    for first, second in pairs:
        order.add(second, first)
    try:
        order.prepare()
    except graphlib.CycleError:
        return True
    return False


def _item(severity: Severity, code: str, element: str, message: str) -> ReportItem:
    return ReportItem(severity, code, element, message)
