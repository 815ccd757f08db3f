"""Reads the constraints section in document order. Each kind of constraint has its own module.

Ordering constraints are only collected here. They create actions, so `crm.policy.constraints.order` reads them when the
plan begins.
"""

from dataclasses import dataclass

from lxml.etree import _Element

from crm.policy.constraints import storage
from crm.policy.constraints.colocation import unpack_colocations
from crm.policy.constraints.location import LocationReader
from crm.policy.constraints.model import Colocation, Locations
from crm.policy.constraints.sets import References
from crm.policy.health import health_locations
from crm.policy.lookup import Lookup
from crm.policy.model import ClusterState


@dataclass(slots=True, frozen=True)
class Constraints:
    """All constraints. `elements` has their XML in document order, for constraints that are read later."""

    elements: list[_Element]
    references: References
    locations: Locations
    colocations: list[Colocation]


def read_constraints(state: ClusterState, ignored: frozenset[str] = frozenset()) -> Constraints:
    """Return the constraints. `ignored`: ids of locations that do not count."""
    references = Lookup(state)
    section = state.config.section("constraints")
    elements = [] if section is None else [element for element in section if isinstance(element.tag, str)]
    reader = LocationReader(state, references, state.operations.parameters, state.problems)
    reader.result.records.extend(health_locations(state))
    for element in elements:
        if element.tag == "rsc_location" and element.get("id") not in ignored:
            reader.read(element)
    reader.read_ping_nodes()
    state.recheck_candidates += reader.result.recheck
    colocations = unpack_colocations(state, elements, references, state.problems)
    colocations += storage.preferences(colocations)
    return Constraints(elements, references, reader.result, colocations)
