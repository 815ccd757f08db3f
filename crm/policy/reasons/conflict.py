"""Finds the constraints that together leave a resource no node.

Theory of operation. `Conflicts.of` removes one constraint at a time and assigns the cluster anew. If the resource
still has no node, that constraint does not matter and stays removed. The remaining constraints are a minimal set:
without any one of them, the resource has a node. Only constraints on the resource, and on resources that are colocated
with it, are tried, if these alone leave it no node.

Each constraint that is tried costs one assignment. So this runs only when somebody asks.
"""

from dataclasses import dataclass, replace

from crm.policy.assign import assign
from crm.policy.constraints.model import Colocation, Location, Locations
from crm.policy.model import INFINITY, Assignment, Bundle, Clone, ClusterState, Node, Resource
from crm.policy.reasons.facts import constraint_element, depends_on_circumstances
from crm.policy.reasons.words import describe, listed, node_state
from crm.policy.values import show_score

_SHOWN = 4  # relations of one constraint that are spelled out


@dataclass(slots=True, frozen=True)
class Conflict:
    """Constraints that together leave a resource no node. If any one of them is removed, the resource has a node."""

    resource: str
    constraints: tuple[str, ...]
    sentences: tuple[str, ...]

    def __str__(self) -> str:
        return "\n".join(self.sentences)


@dataclass(slots=True)
class _Problem:
    """A cluster and the resource that needs a node."""

    state: ClusterState
    locations: Locations
    colocations: list[Colocation]
    resource: Resource

    def assign(self, kept: frozenset[str], explain: bool = False) -> Assignment:
        """Assign resources with only these constraints. Node health and other criteria stay in force."""
        records = [r for r in self.locations.records if r.cause.kind != "location" or r.cause.id in kept]
        exclusive = [item for item in self.locations.exclusive if item[0] in kept]
        locations = replace(self.locations, records=records, exclusive=exclusive)
        return assign(self.state, locations, [c for c in self.colocations if c.id in kept], explain=explain)


def _is_placed(placed: list[bool], rsc: Resource) -> bool:
    """Return whether a resource has a node: all members of a group, or one instance of a clone or bundle."""
    if isinstance(rsc, Bundle):
        return any(placed[replica.container.index] for replica in rsc.replicas)
    leaves = [placed[leaf.index] for leaf in rsc.leaves()]
    return any(leaves) if isinstance(rsc, Clone) else all(leaves)


class Conflicts:
    """Finds the conflicts of one cluster. Questions about several resources share the assignments that they need."""

    def __init__(self, state: ClusterState, locations: Locations, colocations: list[Colocation]) -> None:
        self._cluster = state, locations, colocations
        self._every = frozenset(record.cause.id for record in locations.records) | {c.id for c in colocations}
        self._placed: dict[frozenset[str], list[bool]] = {}
        """By the constraints that were kept: whether each resource has a node then."""

    def of(self, rsc: Resource) -> Conflict | None:
        """Return a minimal set of constraints that leaves the resource no node.

        None if it has a node, or none even without constraints.
        """
        problem = _Problem(*self._cluster, rsc)
        if self._fits(problem, self._every) or not self._fits(problem, frozenset()):
            return None
        concerned = _concerning(problem)
        kept = dict.fromkeys(sorted(self._every) if self._fits(problem, frozenset(concerned)) else concerned)
        for constraint in list(kept):
            if not self._fits(problem, frozenset(kept.keys() - {constraint})):
                del kept[constraint]
        return Conflict(rsc.id, tuple(kept), tuple(_sentences(problem, list(kept))))

    def _fits(self, problem: _Problem, kept: frozenset[str]) -> bool:
        if kept not in self._placed:
            self._placed[kept] = [node is not None for node in problem.assign(kept).node]
        return _is_placed(self._placed[kept], problem.resource)


def _concerning(problem: _Problem) -> list[str]:
    """Return the constraints on the resource and on all resources that are colocated with it.

    Locations come first, then colocations, each in document order.
    """
    related: set[Resource] = set(_family(problem.resource))
    colocations: dict[str, None] = {}
    grown = True
    while grown:
        grown = False
        for c in problem.colocations:
            if c.id not in colocations and (c.dependent in related or c.primary in related):
                colocations[c.id] = None
                related.update(_family(c.dependent))
                related.update(_family(c.primary))
                grown = True
    locations = dict.fromkeys(
        record.cause.id
        for record in problem.locations.records
        if record.cause.kind == "location" and record.resource in related
    )
    return [*locations, *colocations]


def _family(rsc: Resource) -> list[Resource]:
    """Return all resources of the same tree, since the members of a group depend on each other."""
    found, todo = [], [rsc.outermost]
    while todo:
        each = todo.pop()
        found.append(each)
        todo += each.children
    return found


# --- in words ---------------------------------------------------------------------------------------------------------


def _sentences(problem: _Problem, constraints: list[str]) -> list[str]:
    rsc = problem.resource
    noun = "constraint" if len(constraints) == 1 else "constraints"
    verb = "leaves" if len(constraints) == 1 else "together leave"
    names = listed(constraints)
    lines = [f"The {noun} {names} {verb} no node for {rsc.id}; without any one of them it could run:"]
    elements = [constraint_element(problem.state, each) for each in constraints]
    if any(each is not None and depends_on_circumstances(each) for each in elements):
        # Do not suggest the removal of a rule that protects the service.
        lines = [f"The {noun} {names} {verb} no node for {rsc.id}:"]
    elif len(constraints) == 1:
        lines = [f"The {noun} {names} {verb} no node for {rsc.id}; without it, {rsc.id} could run:"]
    lines += [f"  {line}" for line in (_constraint(problem, each) for each in constraints) if line]
    assignment = problem.assign(frozenset(constraints), explain=True)
    leaf = next((leaf for leaf in rsc.leaves() if assignment.node[leaf.index] is None), None)
    for node in problem.state.nodes if leaf is not None else ():
        reason = _why_not(problem.state, assignment, leaf, node) if leaf is not None else None
        if reason is not None:
            lines.append(f"  {node.name}: {reason}")
    return lines


def _why_not(state: ClusterState, assignment: Assignment, rsc: Resource, node: Node) -> str | None:
    for change in assignment.contributions:
        if change.resource is rsc and change.node is node and change.result <= -INFINITY:
            return describe(change, state, assignment)
    return node_state(node, assignment)


def _constraint(problem: _Problem, name: str) -> str:
    colocations = [c for c in problem.colocations if c.id == name]
    if colocations:
        pairs = [f"{c.dependent.id} with {c.primary.id}" for c in colocations[:_SHOWN]]
        more = f" and {len(colocations) - _SHOWN} more pairs" if len(colocations) > _SHOWN else ""
        return f"{name}: colocation of {', '.join(pairs)}{more}, score {show_score(colocations[0].score)}"
    found = [_location(record) for record in problem.locations.records if record.cause.id == name]
    return f"{name}: " + "; ".join(found) if found else ""


def _location(record: Location) -> str:
    scores = ", ".join(f"{node.name} {show_score(score)}" for node, score in record.scores.items())
    only = f" (resource-discovery={record.discovery.name.lower()})" if record.discovery.value else ""
    return f"location of {record.resource.id}: {scores or 'no node'}{only}"
