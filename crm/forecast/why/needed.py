"""Finds what a resource needs to run: the other members of its group, and partners of mandatory colocations and
orderings.
"""

from collections.abc import Collection
from typing import Final

from lxml.etree import XPath, _Element

from crm.policy.agent_values.readers import Readers
from crm.policy.constraints.read import read_constraints
from crm.policy.model import INFINITY, ClusterState, Primitive, Resource
from crm.policy.state import unpack
from crm.policy.values import parse_score

_MAY_READ: Final = XPath(
    "boolean(configuration//expression[not(starts-with(@attribute, '#uname'))] | configuration//rule[@score-attribute]"
    " | configuration/constraints/*[@node-attribute]"
    " | configuration/resources//primitive[starts-with(@type, 'Health')])"
)
"""Saves most large clusters the time to read their state."""


def needed(cib: _Element, state: ClusterState, rsc: Resource) -> list[Resource]:
    """Return the resource, all members of its group or clone, and everything that these need, directly or not."""
    relations = [_relation(each, state) for each in cib.iterfind("configuration/constraints/*")]
    found: dict[Resource, None] = {}
    todo = [rsc.outermost]
    while todo:
        top = todo.pop()
        if top in found:
            continue
        family = _family(top)
        found |= dict.fromkeys(family)
        names = {_id(each) for each in family}
        wanted = {name for dependents, primaries in relations if dependents & names for name in primaries}
        todo += [each.outermost for each in state.all_resources if _id(each) in wanted]
    return list(found)


def setters_for(cib: _Element, now: int, names: Collection[str]) -> set[str]:
    """Return the top-level resources whose agents set an attribute that one of these reads, or may do so."""
    if not _MAY_READ(cib):
        return set()
    state = unpack(cib, now, masked=False)
    readers = Readers(state, read_constraints(state))
    return {rsc.outermost.id for rsc, name in readers.sources() if not readers.of(name).isdisjoint(names)}


def _relation(constraint: _Element, state: ClusterState) -> tuple[set[str], set[str]]:
    """Return the dependents and the resources that they need.

    Both are empty for constraints that are not mandatory. Members of sets need each other.
    """
    if constraint.tag == "rsc_colocation" and (parse_score(constraint.get("score")) or 0) >= INFINITY:
        dependents, primaries = {constraint.get("rsc")}, {constraint.get("with-rsc")}
    elif constraint.tag == "rsc_order" and constraint.get("kind", "Mandatory") == "Mandatory":
        dependents, primaries = {constraint.get("then")}, {constraint.get("first")}
    else:
        return set(), set()
    members = {each.get("id") for each in constraint.iter("resource_ref")}
    return _resources(dependents | members, state), _resources(primaries | members, state)


def _resources(names: set[str | None], state: ClusterState) -> set[str]:
    """Return the ids behind names of resources, tags and templates."""
    plain = {name for name in names if name}
    return plain | {
        member for name in plain for table in (state.tags, state.templates) for member in table.get(name, ())
    }


def _family(top: Resource) -> list[Resource]:
    found, todo = [], [top]
    while todo:
        found.append(each := todo.pop())
        todo += each.children
    return found


def _id(rsc: Resource) -> str:
    return rsc.config_id if isinstance(rsc, Primitive) else rsc.id
