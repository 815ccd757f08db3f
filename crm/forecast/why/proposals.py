"""Finds commands that reach what a user wants, by trying them on a copy of the cluster.

Theory of operation. First, all candidates are tried together, then only those of the first kinds. If that does not
help, no command here does. Then each candidate is tried alone, in the order of `Kind`. If no single one is enough,
candidates are removed from the set one by one, the last kinds first, as long as the rest still helps. A set that stops
another service or promotes old data is never proposed. If one moves another service, the answer says so.
"""

from collections.abc import Sequence
from contextlib import suppress
from copy import deepcopy
from dataclasses import dataclass
from typing import Final

from lxml.etree import _Element

from agents.common.ipc.errors import ApiError
from crm.admin.commands.cluster import EndMaintenance
from crm.admin.commands.nodes import Online, Ready
from crm.admin.commands.resources import Cleanup, SetMeta
from crm.admin.commands.values import SetOption
from crm.admin.verbs.documents import DocumentTarget
from crm.admin.verbs.replicas import data_loss
from crm.forecast.rehearsal.fault_simulation import Place, Placement, rest
from crm.forecast.why.candidates import Kind, Proposal, candidates
from crm.forecast.why.needed import needed as needed_by
from crm.policy.forecast import agent_decides
from crm.policy.model import Bundle, Clone, ClusterState, Primitive, Resource
from crm.policy.reasons.facts import find_resource
from crm.policy.replicas import copies
from crm.policy.state import unpack

MAX_CANDIDATES: Final = 60
"""Maximum number of candidates that are tried, the first kinds first.

Each needs at least two runs of the policy engine.
"""
MAX_WAYS: Final = 3
"""Maximum number of alternatives."""


@dataclass(frozen=True, slots=True)
class Way:
    """Commands that help together, the nodes on which the resource runs then, and other services that move for it."""

    proposals: tuple[Proposal, ...]
    nodes: tuple[str, ...] = ()
    moved: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class _Wanted:
    """The goal for a resource: run, on a node if one was asked for, or be promoted somewhere."""

    parts: frozenset[str]
    node: str | None
    promoted: bool = False

    def places(self, placement: Placement) -> tuple[str, ...] | None:
        """Return the nodes on which the resource runs. None if it does not run as requested."""
        places = [{each.node for each in placement.get(part, ())} for part in self.parts]
        if self.promoted and not any(each.promoted for part in self.parts for each in placement.get(part, ())):
            return None
        helps = all(self.node in there if self.node is not None else there for there in places)
        return tuple(sorted(set().union(*places))) if helps else None


def ways_out(cib: _Element, now: int, resource: str, node: str | None) -> tuple[Way, ...] | None:
    """Return alternatives after which the resource runs (on that node), the best first. If a promotable clone runs
    already, it should be promoted somewhere.

    Return () if no command is needed, None if none is known. Raise KeyError for an unknown resource.
    """
    state = unpack(deepcopy(cib), now, masked=False)
    rsc = find_resource(state, resource)
    wanted = _Wanted(frozenset(leaf.config_id for leaf in rsc.leaves()), node)
    internal = _is_internal(rsc)
    before = after(cib, now, (), internal=internal)
    if wanted.places(before) is not None:
        wanted = _Wanted(wanted.parts, node, promoted=node is None and isinstance(rsc, Clone) and rsc.promotable)
        if wanted.places(before) is not None:
            return ()
    changes = sorted(candidates(cib, state, rsc, node), key=lambda change: change.kind)[:MAX_CANDIDATES]
    together = frozenset(leaf.config_id for leaf in rsc.outermost.leaves())

    def attempt(chosen: Sequence[Proposal]) -> Way | None:
        placement = after(cib, now, chosen, internal=internal)
        places = wanted.places(placement)
        if places is None or any(before[name] and not placement.get(name) for name in before):
            return None
        if _promotes_old_data(state, before, placement):
            return None
        named = {name for change in chosen for name in change.about}
        rest_of = before.keys() - together - named
        others = sorted(name for name in rest_of if _nodes(before, name) - _nodes(placement, name))
        return Way(tuple(chosen), places, tuple(others))

    # Some changes spoil others: in an opt-in cluster, a deleted location takes away the only node.
    limits = (Kind.CHANGE, Kind.MOVE, Kind.UNDO)
    sets = dict.fromkeys(tuple(change for change in changes if change.kind <= limit) for limit in limits)
    all_that_help = next(
        (each for each in sets if each and wanted.places(after(cib, now, each, internal=internal)) is not None), None
    )
    found: list[Way] = []
    # Of several moves, the last one prevails, so each one is tried alone.
    for change in changes if all_that_help else [change for change in changes if change.kind is Kind.MOVE]:
        if found and (node is not None or change.kind > max(Kind.UNDO, found[0].proposals[0].kind)):
            break
        way = attempt([change])
        if way is not None and all(each.nodes != way.nodes for each in found):
            found.append(way)
            if len(found) == MAX_WAYS:
                break
    if found or all_that_help is None:
        return tuple(found) or None
    needed = list(all_that_help)
    for change in reversed(all_that_help):
        fewer = [each for each in needed if each is not change]
        if attempt(fewer) is not None:
            needed = fewer
    # A move comes last: it is refused while something else forbids the place.
    needed.sort(key=lambda change: change.kind is Kind.MOVE)
    way = attempt(needed)
    return (way,) if way is not None else None


def _promotes_old_data(state: ClusterState, before: Placement, placement: Placement) -> bool:
    """Return whether commands promote a copy that may lack data. `before`: the placement without them."""
    return any(
        data_loss.of_promotion(data, state.nodes_by_name[place.node.lower()])
        for data in copies.read(state)
        for place in placement.get(data.name, ())
        if place.promoted and place not in before.get(data.name, ())
    )


def runs_at(cib: _Element, moment: int, resource: str, node: str | None, *, promoted: bool) -> bool:
    """Return whether a resource runs (on that node) or is promoted at a later time, if nobody does anything."""
    rsc = find_resource(unpack(deepcopy(cib), moment, masked=False), resource)
    wanted = _Wanted(frozenset(leaf.config_id for leaf in rsc.leaves()), node, promoted)
    return wanted.places(after(cib, moment, (), internal=_is_internal(rsc))) is not None


def _is_internal(rsc: Resource) -> bool:
    """Return whether the usual placement leaves out a resource, or includes it although it has failed.

    A bundle consists of resources that only the cluster knows, and fence devices are no services.
    """
    return isinstance(rsc.outermost, Bundle) or any(
        leaf.standard == "stonith" or failed_unmanaged(leaf) for leaf in rsc.leaves()
    )


def by_hand(cib: _Element, now: int, resource: str) -> tuple[Proposal, ...]:
    """Return the commands that undo what a person has set on the resource itself, on nodes, or on the whole cluster."""
    state = unpack(deepcopy(cib), now, masked=False)
    rsc = find_resource(state, resource)
    names = {rsc.id, rsc.outermost.id, *(leaf.config_id for leaf in rsc.leaves())}
    return tuple(each for each in candidates(cib, state, rsc, None) if _releases(each, names))


def _releases(proposal: Proposal, names: set[str]) -> bool:
    """Return whether a command undoes what stops one of these resources, or makes the cluster leave it alone."""
    match proposal.does:
        case Online() | Ready() | SetOption() | EndMaintenance(name=None):
            return True
        case SetMeta(value="Promoted"):
            return False
        case SetMeta() | EndMaintenance():
            return proposal.about[0] in names
    return False


def failed_unmanaged(leaf: Resource) -> bool:
    """Return whether a resource has failed and the cluster does not recover it, because it is unmanaged or in
    maintenance.
    """
    if not isinstance(leaf, Primitive) or not leaf.failed or leaf.blocked:
        return False
    return not leaf.managed or any(node.maintenance for node in leaf.active_nodes)


def after(cib: _Element, now: int, chosen: Sequence[Proposal], *, internal: bool = False) -> Placement:
    """Return where all resources run after these commands, once the cluster is idle.

    `internal`: with fence devices and the parts of bundles, and without what has failed and is unmanaged.
    """
    start = changed(cib, chosen)
    # When a node is in maintenance, the cluster also ends the monitors that would find a failure again.
    # A clean-up does not repair such a resource either.
    repairing = [each for each in chosen if not isinstance(each.does, Cleanup)]
    failed = _failed_unmanaged(changed(cib, repairing), now) if internal else {}
    stage = rest(start, now, frozenset())
    if not internal:
        return stage.placement
    state = unpack(stage.cib, now, masked=False)
    parts = {
        each.config_id: each
        for each in state.all_resources
        if isinstance(each, Primitive) and (each.is_internal or each.standard == "stonith")
    }
    inside = {name: tuple(Place(node.name) for node in each.active_nodes) for name, each in parts.items()}
    return {**inside, **stage.placement, **failed}


def assumptions(cib: _Element, now: int, resource: str, way: Way) -> list[str]:
    """Return sentences about the values of agents on which it depends whether some commands help a resource."""
    stage = rest(changed(cib, way.proposals), now, frozenset())
    if not stage.doubts and not stage.left_to_agents:
        return []
    state = unpack(stage.cib, now, masked=False)
    needs = needed_by(stage.cib, state, find_resource(state, resource))
    tops, parts = {each.outermost.id for each in needs}, {leaf.config_id for each in needs for leaf in each.leaves()}
    measured = dict.fromkeys(str(each) for each in stage.doubts if not tops.isdisjoint(each.dependents))
    return [*(agent_decides(name) for name in stage.left_to_agents if name in parts), *measured]


def _failed_unmanaged(cib: _Element, now: int) -> Placement:
    state = unpack(deepcopy(cib), now, masked=False)
    return {
        each.config_id: () for each in state.all_resources if isinstance(each, Primitive) and failed_unmanaged(each)
    }


def changed(cib: _Element, chosen: Sequence[Proposal]) -> _Element:
    """Return a copy of the CIB after these commands."""
    copy = deepcopy(cib)
    target = DocumentTarget(copy, check=False)
    for change in chosen:
        # Skip a change that an earlier one has made impossible, such as a move to a banned node.
        with suppress(ApiError):
            change.make(target)
    return copy


def _nodes(placement: Placement, name: str) -> set[str]:
    return {place.node for place in placement.get(name, ())}
