"""Finds the scores that stand in for stickiness during a restart. Another node may have an old release."""

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from lxml.etree import _Element

from crm.admin.verbs.resources import find, places
from crm.policy.model import Clone, ClusterState, Kind, Primitive, Resource
from crm.policy.related import related
from crm.policy.schedule import schedule


class Stay(NamedTuple):
    resource: str
    node: str
    score: int


def of(state: ClusterState, resource: str, banned: _Element) -> Iterator[Stay]:
    """Yield the scores for a resource and the services that stop with it. `banned`: the CIB during its stop."""
    if len(state.nodes) == 1:
        return
    rsc = find(state, resource)
    if home := _home(rsc):
        # The stickiness of its dependents may have held it, so the score exceeds that of all on the node.
        # INFINITY would attract resources that have an optional colocation with it.
        leaves = (leaf for top in state.resources for leaf in top.leaves())
        yield Stay(rsc.id, home, _stickiness(leaves, home) + 1)
    for top in _stopping(state, banned):
        if top is not rsc.outermost and (home := _home(top)) and (score := _stickiness(top.leaves(), home)):
            yield Stay(top.id, home, score)


def _stopping(state: ClusterState, banned: _Element) -> list[Resource]:
    """Return the services that stop, except those around a primary that stops. Only its agent may choose the next."""
    changes = schedule(banned, state.now, masked=False).summary.changes
    stopped = [each.resource for each in changes if each.change == "Stop"]
    together = related(state.cib, ("rsc_colocation",))
    elected = {
        together.get(each.outermost.id) for each in stopped if isinstance(each.top, Clone) and each.top.promotable
    }
    names = {each.outermost.id for each in stopped if not each.removed}
    return [top for top in state.resources if top.id in names and together.get(top.id) not in elected]


def _home(rsc: Resource) -> str:
    """Return the only node of a resource. Empty for clones and bundles."""
    found = places(rsc)
    return found[0].node if len(found) == 1 and rsc.outermost.kind < Kind.CLONE else ""


def _stickiness(leaves: Iterable[Primitive], node: str) -> int:
    return sum(max(0, leaf.stickiness) for leaf in leaves if any(each.name == node for each in leaf.active_nodes))
