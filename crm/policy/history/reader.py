"""Holds the data that is needed only while the history is read, such as deferred stops.

Theory of operation. A `Reader` exists while the status section is read. It has an index from history names to
resources, and one from node name and resource id to history entries, which migrations need.

Spec: Status of nodes; Mapping history to resources; Migration history.
"""

from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from lxml.etree import XPath, _Element

from crm.cib.history import read_entry
from crm.cib.records.live_migrations import SOURCE, is_sending
from crm.cib.states import State, state_of
from crm.policy.history.failcounts import FailCounts
from crm.policy.model import ClusterState, ForceStop, HistoryEntry, LrmResource, Node, Primitive, Resource
from crm.policy.nodes import find_node
from crm.policy.values import base_name
lazy from crm.policy.resources.unpack import Builder

_HAS_NUMBERED: Final = XPath("boolean(*/@id[contains(., ':')])")


class Reader:
    """The data for reading one status section."""

    def __init__(self, state: ClusterState, builder: Builder, status: _Element) -> None:
        self.state = state
        self.builder = builder
        self.status = status
        self.fail_counts = FailCounts(state)
        self.lrm: dict[Node, list[LrmResource]] = {}
        self.own_names: dict[str, Primitive] = {}  # names that mean the same primitive on every node
        self.deferred_stops: list[Primitive] = []  # containers of bundles
        self.remote_done: set[Node] = set()  # Remote nodes whose status is computed
        self.leftovers: list[Primitive] = []  # removed connections whose container is not yet known
        self._stops: dict[Primitive, list[int]] = {}  # where in the requests
        self._named: dict[str, list[Primitive]] = {}
        self._namesakes: dict[_Element, dict[str, list[_Element]]] = {}  # by `lrm_resources` and base name
        self._histories: dict[str, dict[str, list[HistoryEntry]]] | None = None

    # --- names --------------------------------------------------------------------------------------------------------

    def find(self, name: str) -> Resource | None:
        """Return a resource by id or by history name."""
        rsc = self.state.by_id.get(name)
        if rsc is not None:
            return rsc
        named = self._named.get(name)
        return named[0] if named else None

    def set_history_name(self, rsc: Primitive, name: str | None) -> None:
        if rsc.history_name is not None:
            self._named[rsc.history_name].remove(rsc)
        rsc.history_name = name
        if name is not None:
            self._named.setdefault(name, []).append(rsc)

    def states_beside(self, history: _Element) -> list[State]:
        """Return the states of the other instances of an anonymous clone on the same node.

        A node has several only if the clone was unique before.
        """
        name, holder = base_name(history.get("id", "")), history.getparent()
        zeroth = self.state.by_id.get(f"{name}:0")
        if zeroth is None or zeroth.unique or holder is None:
            return []
        if holder not in self._namesakes:
            by_name = self._namesakes[holder] = {}
            for each in holder if _HAS_NUMBERED(holder) else ():
                by_name.setdefault(base_name(each.get("id", "")), []).append(each)
        return [state_of(each) for each in self._namesakes[holder].get(name, ()) if each is not history]

    # --- stops --------------------------------------------------------------------------------------------------------

    def force_stop(self, rsc: Primitive, node: Node | None) -> None:
        """Request a stop after a failure. If `node` is None, the resource stops wherever it is active."""
        self._stops.setdefault(rsc, []).append(len(self.state.requests))
        self.state.requests.append(ForceStop(rsc, node))

    @property
    def demands_stops(self) -> bool:
        return bool(self._stops)

    def relax_stops(self, rsc: Primitive, node: Node) -> None:
        """Make stops optional where a resource is inactive.

        See spec: After all entries of a resource on a node.
        """
        if rsc not in self._stops:
            return
        for index in self._stops[rsc]:
            request = self.state.requests[index]
            if isinstance(request, ForceStop) and request.node is node:
                self.state.requests[index] = replace(request, required=False)

    # --- histories of other nodes -------------------------------------------------------------------------------------

    def may_have_arrived(self, history: _Element) -> bool:
        """Return whether a live migration may have moved the resource to a node that has sent no status since
        (`crm.cib.records.live_migrations`).

        A lost source may have finished the migration. If the source is online and has not finished, the resource is
        still there.
        """
        source = history.get(SOURCE)
        if source is None:
            return False
        node = find_node(self.state, source)
        there = node is not None and (node.online or node.is_remote)
        return not (there and any(is_sending(each) for each in self._elements(source, history.get("id", ""))))

    def has_arrived_from(self, source: str, target: str, resource_id: str) -> bool:
        """Return whether a migration between these nodes has ended, and the target has sent no status since."""
        histories = self._elements(target, resource_id)
        return any(each.get(SOURCE) == source and self.may_have_arrived(each) for each in histories)

    def is_marked(self, node_name: str, resource_id: str) -> bool:
        """Return whether the resource was migrating to the node, and the node has sent no status since."""
        return any(SOURCE in each.attrib for each in self._elements(node_name, resource_id))

    def _elements(self, node_name: str, resource_id: str) -> Iterator[_Element]:
        for state in self.status.iterchildren("node_state"):
            if state.get("uname") == node_name:
                for each in state.iterfind("lrm/lrm_resources/lrm_resource"):
                    if each.get("id") == resource_id:
                        yield each

    def history(self, node_name: str, resource_id: str) -> list[HistoryEntry]:
        """Return the entries of a resource on a node, in document order."""
        if self._histories is None:
            self._histories = {}
            for element in self.status.iterchildren("node_state"):
                by_resource = self._histories.setdefault(element.get("uname", ""), {})
                for lrm in element.iterfind("lrm/lrm_resources/lrm_resource"):
                    entries = by_resource.setdefault(lrm.get("id", ""), [])
                    entries += map(read_entry, lrm.iterchildren("lrm_rsc_op"))
        return self._histories.get(node_name, {}).get(resource_id, [])
