"""List the constraints that decide where a resource runs: its locations, and its colocations in both directions.

Theory of operation. The constraints come from the policy engine, which has already converted sets to pairs, evaluated
rules, and resolved patterns. The other resource of a colocation is shown with its own locations. `deep` continues with
that resource's colocations in the same direction. The result is a list in reading order. Each item has its depth.
`lines` returns it as text.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from crm.admin.verbs.resources import find
from crm.policy.constraints.model import Colocation, Location
from crm.policy.constraints.read import read_constraints
from crm.policy.model import ClusterState, Group, Resource, Role
from crm.policy.values import ROLE_NAMES, show_score


@dataclass(frozen=True, slots=True)
class Relation:
    """Item of the list: a title (`tag` is empty), or a constraint.

    `tag` and `attributes` are those of the CIB, but a location from a rule has one node.
    """

    level: int
    text: str
    tag: str
    attributes: Mapping[str, str]


def lines(state: ClusterState, identity: str, *, deep: bool, alone: bool = False) -> Iterator[str]:
    """Yield the constraints of a resource as indented text. Raise VerbError if there is no resource with this id."""
    for each in relations(state, identity, deep=deep, alone=alone):
        yield f"{'  ' * each.level}{'* ' if each.level else ''}{each.text}"


def relations(state: ClusterState, identity: str, *, deep: bool, alone: bool = False) -> Iterator[Relation]:
    """Yield the constraints of a resource, with titles. Raise VerbError if there is no resource with this id.

    A member of a group or clone has the constraints of the whole, as in `crm_resource --constraints`. Those of its own
    follow for a member of a group. `alone`: only its own.
    """
    whole = find(state, identity) if alone else find(state, identity).top
    read = read_constraints(state)
    tree = _Tree(read.locations.records, [each for each in read.colocations if each.explicit], deep)
    yield from tree.all_of(whole)
    if isinstance(whole, Group) and identity != whole.id:
        yield from tree.all_of(find(state, identity))


def followers(state: ClusterState, identity: str) -> list[str]:
    """Return the ids of the resources that colocations draw to this one, directly or through others."""
    pairs = [each for each in read_constraints(state).colocations if each.explicit and each.score > 0]
    found = [find(state, identity)]
    for rsc in found:
        for each in pairs:
            if each.primary is rsc and each.dependent not in found:
                found.append(each.dependent)
    return [rsc.id for rsc in found[1:]]


def _title(level: int, text: str) -> Relation:
    return Relation(level, text, "", {})


@dataclass(slots=True)
class _Tree:
    """Builds the list. `deep`: also follow the colocations of colocated resources.

    If colocations form a loop, the list does not repeat the resources in it.
    """

    records: list[Location]
    pairs: list[Colocation]
    deep: bool

    def all_of(self, rsc: Resource) -> Iterator[Relation]:
        """Yield the locations of a resource, then its colocations in both directions."""
        yield from self.locations(rsc, 0)
        yield from self.colocated(rsc, 0, {rsc}, dependents=True)
        yield from self.colocated(rsc, 0, {rsc}, dependents=False)

    def locations(self, rsc: Resource, level: int) -> Iterator[Relation]:
        found = [
            (node, {"node": node.name, "rsc": rsc.id, "id": record.cause.id, "score": show_score(score)})
            for record in reversed(self.records)
            if record.resource is rsc and record.cause.kind == "location"
            for node, score in record.scores.items()
        ]
        if found:
            yield _title(level, "Locations:")
        for node, fields in found:
            text = f"Node {node.name} (score={fields['score']}, id={fields['id']}, rsc={rsc.id})"
            yield Relation(level + 1, text, "rsc_location", fields)

    def colocated(self, rsc: Resource, level: int, seen: set[Resource], *, dependents: bool) -> Iterator[Relation]:
        """Yield the resources that depend on this one (`dependents`), or those on which it depends."""
        if dependents:
            found = sorted((each for each in self.pairs if each.primary is rsc), key=lambda each: each.dependent_key)
            title = f"Resources colocated with {rsc.id}:"
        else:
            found = sorted((each for each in self.pairs if each.dependent is rsc), key=lambda each: each.primary_key)
            title = f"Resources {rsc.id} is colocated with:"
        if found:
            yield _title(level, title)
        for each in found:
            other = each.dependent if dependents else each.primary
            loop = self.deep and other in seen
            yield _pair(each, other, level + 1, loop=loop, dependents=dependents)
            if not loop:
                yield from self.locations(other, level + 2)
                if self.deep:
                    yield from self.colocated(other, level + 2, {*seen, other}, dependents=dependents)


def _pair(each: Colocation, other: Resource, level: int, *, loop: bool, dependents: bool) -> Relation:
    fields = {"id": each.id, "rsc": each.dependent.id, "with-rsc": each.primary.id, "score": show_score(each.score)}
    for name, role in (("rsc-role", each.dependent_role), ("with-rsc-role", each.primary_role)):
        if role not in (Role.UNKNOWN, Role.STARTED):
            fields[name] = ROLE_NAMES[role]
    if loop:
        return Relation(level, f"{other.id} (id={each.id} - loop)", "rsc_colocation", fields)
    needed = fields.get("with-rsc-role")
    wanted = f", {'needs' if dependents else 'with'} role={needed}" if needed else ""
    text = f"{other.id} (score={fields['score']}{wanted}, id={each.id})"
    return Relation(level, text, "rsc_colocation", fields)
