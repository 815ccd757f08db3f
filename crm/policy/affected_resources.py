"""Finds the top-level resources that a change of another one can reach.

Theory of operation. An ordering leads from its first resource to the later one. A colocation leads both ways, because
the dependent's wishes count when the primary is placed. An attribute leads from its agent to the resources that read
it. A constraint with sets is a point of its own in this graph, so a large set costs no more than its members.

Capacity, the balance of the nodes' load, and the resources behind remote nodes concern all services. They are no ties.
`related` answers a similar question from the XML alone, without directions, tags and attributes.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from functools import cached_property

from lxml.etree import _Element

from crm.policy.agent_values.readers import Readers
from crm.policy.constraints.read import Constraints, read_constraints
from crm.policy.model import Clone, ClusterState, NodeKind, Primitive
from crm.policy.related import meters

_Graph = Mapping[str, set[str]]


class AffectedResources:
    """The ties of one configuration. All names are ids of top-level resources."""

    def __init__(self, state: ClusterState, constraints: Constraints) -> None:
        self._state = state
        self._references = constraints.references
        self._tops = {top.id for top in state.resources}
        self._later: _Graph = defaultdict(set)
        self._both: _Graph = defaultdict(set)
        self._sources: _Graph = defaultdict(set)
        self._in_sets: _Graph = defaultdict(set)
        self._needs: _Graph = defaultdict(set)
        machines = sum(not node.is_guest for node in state.nodes)
        clones = (top for top in state.resources if isinstance(top, Clone) and not (top.promotable or top.unique))
        self._everywhere = frozenset(top.id for top in clones if top.clone_max >= machines)
        """Clones with an instance for each node. Their dependents cannot move them, so no tie leads through them."""
        for number, element in enumerate(constraints.elements):
            self._read(element, f"constraint {number}")
        for meter, measured in meters(state.cib):
            self._join(f"meter {meter}", [*self._named(meter), *self._named(measured)])
        for rsc in state.all_resources:
            if isinstance(rsc, Primitive) and rsc.launcher is not None:
                self._join(f"inside {rsc.id}", [rsc.outermost.id, rsc.launcher.outermost.id])
        readers = Readers(state, constraints)
        sources = {(rsc.outermost.id, name) for rsc, name in readers.sources()}
        for source, name in sources:
            self._sources[f"attribute {name}"].add(source)
        for name in {name for _, name in sources}:
            for reader in readers.of(name):
                self._sources[reader].add(f"attribute {name}")
        self.setters = frozenset(source for source, _ in sources)
        """The resources that set an attribute which is read, or may do so."""

    @classmethod
    def of(cls, state: ClusterState) -> AffectedResources:
        """Return the ties for a caller that has not read the constraints."""
        # The state belongs to the caller, and reading the constraints adds to these two lists.
        return cls(state, read_constraints(replace(state, problems=[], recheck_candidates=[])))

    def _read(self, constraint: _Element, point: str) -> None:
        members = [top for each in constraint.iter("resource_ref") for top in self._named(each.get("id"))]
        for top in (*members, *self._named(constraint.get("rsc")), *self._named(constraint.get("then"))):
            self._needs[top].add(point)
        if constraint.tag == "rsc_colocation":
            for top in (*members, *self._named(constraint.get("rsc")), *self._named(constraint.get("with-rsc"))):
                self._link(self._both, point, top)
        elif constraint.tag != "rsc_order":
            for top in members:
                self._link(self._in_sets, point, top)
        elif members or constraint.get("kind") == "Serialize":
            self._join(point, [*members, *self._named(constraint.get("first")), *self._named(constraint.get("then"))])
        else:
            for top in self._named(constraint.get("first")):
                self._later[top].add(point)
                self._link(self._both, point, top)
            for top in self._named(constraint.get("then")):
                self._later[point].add(top)
                self._link(self._both, point, top)

    def _join(self, point: str, tops: Iterable[str]) -> None:
        for top in tops:
            self._needs[top].add(point)
            self._link(self._later, point, top)
            self._link(self._both, point, top)

    @staticmethod
    def _link(graph: _Graph, one: str, other: str) -> None:
        graph[one].add(other)
        graph[other].add(one)

    def _named(self, name: str | None) -> Iterator[str]:
        """Yield the resources behind the id of a resource, a tag or a template."""
        for each in () if not name else [name, *(self._references.members(name) or ())]:
            if (rsc := self._references.resource(each)) is not None:
                yield rsc.outermost.id

    def restarting_with(self, name: str) -> frozenset[str]:
        """Return a resource and those that orderings may restart with it."""
        return self._reached([name], self._later)

    def moving_with(self, name: str) -> frozenset[str]:
        """Return a resource and those that may move, stop or restart if it leaves its node."""
        found = self._reached([name], self._both, ends=self._everywhere - {name})
        clones = found & self._everywhere - {name}
        if clones and not clones.isdisjoint(self._reached(found - clones, self._later)):
            return self._reached([name], self._both)
        return found - clones

    def deciding(self, names: Iterable[str]) -> frozenset[str]:
        """Return all resources that the policy engine needs to tell whether these can run."""
        if self._state.options.placement_strategy != "default":
            return frozenset(self._tops)
        graphs = (self._both, self._sources, self._in_sets)
        return self._reached(
            [*names, *self._shared], *graphs, ends=self._everywhere, beyond=(self._needs, self._sources)
        )

    @cached_property
    def _shared(self) -> list[str]:
        """The fence devices, and the resources behind remote nodes and guests."""
        leaves = (rsc for rsc in self._state.all_resources if isinstance(rsc, Primitive))
        remote = (node for node in self._state.nodes if node.kind is not NodeKind.BUNDLE)
        hosts = (node.connection.outermost.id for node in remote if node.connection is not None)
        return [*(rsc.outermost.id for rsc in leaves if rsc.standard == "stonith"), *hosts]

    def _reached(
        self, names: Iterable[str], *graphs: _Graph, ends: frozenset[str] = frozenset(), beyond: Iterable[_Graph] = ()
    ) -> frozenset[str]:
        """Return the resources to which these graphs lead. From the `ends`, only the graphs `beyond` lead on."""
        found = set(names)
        todo = list(found)
        while todo:
            point = todo.pop()
            new = {each for graph in (beyond if point in ends else graphs) for each in graph.get(point, ())} - found
            found |= new
            todo += new
        return frozenset(found & self._tops)
