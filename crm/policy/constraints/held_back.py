"""Keeps a service on the node that alone has some of its data (spec: Data on one node).

Theory of operation. That node has stored the places (`crm.cib.records.local_data`). Each of them bans the service from
all other nodes, until a person has given it up. The engine reads that decision itself, because the node may be dead by
then. The mirror of the service is not promoted elsewhere, either. Its last files would be set aside for nothing.

A hold stops nothing. If the unit runs on another node already, the record is outdated, and that node will replace it.

A node is also banned while its program is older than the one that has opened the data
(`crm.cib.records.older_programs`), unless a person has accepted that.

A remote node makes no checks, so it would store no places. Therefore a service of `crm protect` does not go there,
unless a person has accepted the condition `unobserved` for it.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from typing import Final

from agents.checks.problem import Unmet, names_in
from crm.cib.records import acceptances, left_out, local_data, older_programs
from crm.cib.records.older_programs import OlderProgram
from crm.cib.settings import Reader
from crm.policy.constraints.model import Location, Locations
from crm.policy.model import INFINITY, Cause, ClusterState, Primitive, Resource, Role
lazy from crm.cib import protected_units
lazy from crm.policy.reasons.words import listed
lazy from crm.policy.replicas import copies, folders, records

CAUSE: Final = "local-data"
UNOBSERVED: Final = f"a remote node cannot tell what it writes, and it lacks accepted-conditions={Unmet.UNOBSERVED}"
WAITS: Final = "waits"
"""The condition of the finding about a service that is down for a hold."""
MAX_NAMED: Final = 4


@dataclass(frozen=True, slots=True)
class Hold:
    """The places of a unit that only `node` has, and that nobody has given up."""

    unit: Primitive
    node: str
    places: tuple[str, ...]

    @property
    def finding(self) -> str:
        """The id by which a person ends the wait of the whole service, for one time."""
        return acceptances.id_of(left_out.CODE, self.unit.outermost.id, self.node, WAITS)

    @property
    def text(self) -> str:
        return f"only {self.node} has the data of {self.unit.id} in {listed(self.places, MAX_NAMED)}"


def can_be_held(leaf: Primitive) -> bool:
    """Return whether the nodes look for the data of a primitive. Each copy of a clone has its own data."""
    is_guest = any((leaf.provider, leaf.type) == (row.provider, row.type) for row in local_data.GUESTS.values())
    is_known = (leaf.standard == "systemd" or is_guest) and not leaf.removed
    return is_known and leaf.outermost.xml.tag in ("primitive", "group")


def read(state: ClusterState) -> Iterator[Hold]:
    stored = local_data.read(state.cib)
    leaves = (each for each in (state.all_resources if stored else ()) if isinstance(each, Primitive))
    for leaf in filter(can_be_held, leaves):
        record, top = stored.get(local_data.key_of(Reader(state.cib), leaf.xml)), leaf.outermost.xml
        if record:
            places = tuple(each for each in record.places if not left_out.is_given_up(state.cib, top, each, state.now))
            if places and not _runs_only_elsewhere(leaf, record.node):
                yield Hold(leaf, record.node, places)


def lift(state: ClusterState, holds: Iterable[Hold]) -> None:
    """Remove the records of some holds from the CIB of a state."""
    local_data.forget(state.cib, {local_data.key_of(Reader(state.cib), each.unit.xml) for each in holds})


def with_holds(state: ClusterState, locations: Locations) -> Locations:
    """Return the locations with the bans for the data that only one node has, or could have unnoticed."""
    bans = [*(ban for hold in read(state) for ban in _bans(state, hold)), *_bans_of_remote_nodes(state)]
    bans += _bans_of_older_nodes(state)
    return replace(locations, records=[*locations.records, *bans]) if bans else locations


def _bans(state: ClusterState, hold: Hold) -> Iterator[Location]:
    if hold.unit.meta.get("target-role", "").lower() == "stopped":  # The rest of its service needs no such data.
        return
    scores = {node: -INFINITY for node in state.nodes if node.name.lower() != hold.node.lower()}
    cause, service = Cause(CAUSE, hold.unit.id, hold.text), hold.unit.outermost
    yield Location(hold.unit, scores, cause)
    if _runs_only_elsewhere(service, hold.node):
        return
    if service is not hold.unit:
        yield Location(service, scores, cause)
    for data in copies.read(state):
        is_own = data.agent == records.FOLDERS and folders.service_of(state.cib, data.clone.id) == service.id
        if is_own and all(node not in scores for node in data.primaries):
            yield Location(data.clone, scores, cause, Role.PROMOTED)


def older_nodes(state: ClusterState) -> Iterator[tuple[Primitive, OlderProgram]]:
    """Yield the records that nobody has accepted, each with its unit. None stops a unit that runs on its node."""
    stored = older_programs.read(state.cib)
    leaves = (each for each in (state.all_resources if stored else ()) if isinstance(each, Primitive))
    for leaf in filter(can_be_held, leaves):
        unit, accepted = local_data.key_of(Reader(state.cib), leaf.xml), acceptances.read(state.cib, state.now)
        for record in (each for each in stored if each.unit == unit and each.node.lower() in state.nodes_by_name):
            runs_there = any(each.name == record.node for each in leaf.active_nodes)
            if not runs_there and record.finding(leaf.outermost.id) not in accepted:
                yield leaf, record


def tell_older(record: OlderProgram) -> str:
    return f"{record.item} has opened its data, and {record.node} has an older version"


def _bans_of_older_nodes(state: ClusterState) -> Iterator[Location]:
    for leaf, record in older_nodes(state):
        node, service = state.nodes_by_name[record.node.lower()], leaf.outermost
        cause = Cause(CAUSE, leaf.id, tell_older(record))
        yield from (Location(each, {node: -INFINITY}, cause) for each in dict.fromkeys((leaf, service)))
        for data in copies.read(state):
            is_own = data.agent == records.FOLDERS and folders.service_of(state.cib, data.clone.id) == service.id
            if is_own and node not in data.primaries:
                yield Location(data.clone, {node: -INFINITY}, cause, Role.PROMOTED)


def _bans_of_remote_nodes(state: ClusterState) -> Iterator[Location]:
    remote, settings = [node for node in state.nodes if node.is_remote], Reader(state.cib)
    leaves = (each for each in (state.all_resources if remote else ()) if isinstance(each, Primitive))
    for leaf in filter(can_be_held, leaves):
        is_by_hand = leaf.standard == "systemd" and not protected_units.is_protected(settings, leaf.xml)
        if not (is_by_hand or Unmet.UNOBSERVED in names_in(leaf.meta.get("accepted-conditions", ""))):
            used = {node for each in leaf.outermost.leaves() for node in each.active_nodes}
            scores = {node: -INFINITY for node in remote if node not in used}
            cause = Cause(CAUSE, leaf.id, UNOBSERVED)
            yield from (Location(each, scores, cause) for each in dict.fromkeys((leaf, leaf.outermost)))


def _runs_only_elsewhere(rsc: Resource, node: str) -> bool:
    places = {place.name.lower() for leaf in rsc.leaves() for place in leaf.active_nodes}
    return bool(places) and node.lower() not in places
