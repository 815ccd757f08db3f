"""Reads what services need, and whether that works now (spec: Needs).

Theory of operation. A need is a mandatory ordering before the start of a resource that has `await-needs=true`. Only
the constraint has the names, so a rename or a deletion cannot leave a need behind. A service also needs whatever its
needs need. Its own mirror is a part of it, and no need.

`ordering.needs` orders starts and stops, and `history.excuses` judges the failures of a service.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import Final

from lxml.etree import _Element

from agents.common import known_agents
from crm.cib import claims
from crm.cib.settings import Reader
from crm.policy import service_parts
from crm.policy.model import INFINITY, Bundle, Clone, ClusterState, Group, Primitive, Resource, Role
from crm.policy.values import parse_boolean, parse_integer, parse_score, truthy

OPTION: Final = "await-needs"
CLOCKS_DIFFER_S: Final = 5
"""A start that lies further in the future comes from a wrong clock. It must not excuse failures until then."""
_STORAGE: Final = (known_agents.Kind.MOUNT_POINT, known_agents.Kind.VOLUME_GROUP, known_agents.Kind.DRBD_RESOURCE)


@dataclass(frozen=True, slots=True)
class Need:
    """`service` starts after the `action` of `needed`: start or promote. `restarts`: it also stops with it."""

    service: str
    needed: str
    action: str
    restarts: bool
    constraint: str


def of(cib: _Element) -> list[Need]:
    """Return the needs of a configuration. A service is a primitive or a group at the top level."""
    settings = Reader(cib)
    tops = (each for each in cib.iterfind("configuration/resources/*") if each.tag in ("primitive", "group"))
    awaiting = (top for top in tops if any(settings.meta(each, OPTION).is_true for each in top.iter("primitive")))
    return list(_read(cib, {top.get("id", "") for top in awaiting}))


def by_service(state: ClusterState) -> dict[Resource, list[Need]]:
    """Return the needs of each service that has any, followed by the indirect ones."""
    awaiting = {top.id for top in state.resources if _awaits(top)}
    needs = [each for each in _read(state.cib, awaiting) if each.needed in state.by_id]
    return {state.by_id[name]: with_indirect(needs, name) for name in dict.fromkeys(each.service for each in needs)}


def _awaits(top: Resource) -> bool:
    """Return whether a service has the option. A member counts, because a new group takes over its constraints."""
    if isinstance(top, Group):
        return any(map(_awaits, top.children))
    return OPTION in top.meta and isinstance(top, Primitive) and truthy(top.meta[OPTION])


def with_indirect(needs: list[Need], service: str) -> list[Need]:
    found, reached = [], [service]
    for name in reached:
        for need in needs:
            if need.service == name and need.needed != service:
                found.append(need)
                reached += [] if need.needed in reached else [need.needed]
    return found


def _read(cib: _Element, services: set[str]) -> Iterator[Need]:
    if not services:
        return
    settings = Reader(cib)
    mirrors = {
        top.get("id")
        for top in cib.iterfind("configuration/resources/clone")
        if any(claims.uses(settings, each, known_agents.FOLDERS) for each in top.iter("primitive"))
    }
    for order in cib.iterfind("configuration/constraints/rsc_order[@first]"):
        service, needed, action = order.get("then", ""), order.get("first", ""), order.get("first-action", "start")
        if service in services and needed not in mirrors and orders_starts(order) and _is_mandatory(order):
            restarts = parse_boolean(order.get("symmetrical")) is not False
            yield Need(service, needed, action, restarts, order.get("id", ""))


def orders_starts(order: _Element) -> bool:
    """Return whether an ordering puts a start after a start or a promotion."""
    action = order.get("first-action", "start")
    return action in ("start", "promote") and order.get("then-action", action) == "start"


def _is_mandatory(order: _Element) -> bool:
    kind = order.get("kind")
    return kind.lower() == "mandatory" if kind else parse_score(order.get("score", "1")) != 0


def beside(state: ClusterState, service: Resource) -> list[Resource]:
    """Return the needs that bind a service to their node. Storage follows the service, and a plain clone has many."""
    ties = (each for each in state.cib.iter("rsc_colocation") if each.get("rsc") == service.id)
    bound = {each.get("with-rsc") for each in ties if (parse_score(each.get("score")) or 0) >= INFINITY}
    own = _read(state.cib, {service.id}) if bound and _awaits(service) else ()
    found = {state.by_id[each.needed]: each.action for each in own if each.needed in bound & state.by_id.keys()}
    return [
        rsc for rsc, action in found.items() if (action == "promote" or len(_copies(rsc)) == 1) and not is_storage(rsc)
    ]


def is_storage(rsc: Resource) -> bool:
    return all(any(map(known_agents.row(leaf.type).claim, _STORAGE)) for leaf in rsc.leaves())


def serves(service: Resource) -> bool:
    return any(all(_works(leaf, Role.STARTED) for leaf in leaves) for leaves in _copies(service))


def lacking(state: ClusterState) -> dict[str, list[str]]:
    """Return, for each service that misses something, the services that it needs and that do not work."""
    found = {
        service.id: [each for each in needs if met_since(state, [each]) is None]
        for service, needs in by_service(state).items()
    }
    return {name: services_of(state, missed) for name, missed in found.items() if missed}


def services_of(state: ClusterState, needs: Iterable[Need]) -> list[str]:
    """Return the whole services behind some needs, each once."""
    owners, tops = service_parts.owners(state.cib), (state.by_id[each.needed].outermost.id for each in needs)
    return list(dict.fromkeys(owners.get(top, top) for top in tops))


def met_since(state: ClusterState, needs: Iterable[Need]) -> int | None:
    """Return since when all needs are met, in epoch seconds. 0: that time is unknown. None: one is not met."""
    since = 0
    for need in needs:
        needed = state.by_id[need.needed]
        role = Role.PROMOTED if need.action == "promote" else Role.STARTED
        working = [leaves for leaves in _copies(needed) if all(_works(leaf, role) for leaf in leaves)]
        if not working:
            return None
        since = max(since, min(max((_came_up(state, leaf) for leaf in leaves), default=0) for leaves in working))
    return since


def _copies(rsc: Resource) -> list[list[Primitive]]:
    """Return the primitives of each copy of a resource. One copy is enough for a need."""
    if isinstance(rsc, Bundle):
        return [[each.inner or each.container] for each in rsc.replicas]
    return [each.leaves() for each in rsc.children] if isinstance(rsc, Clone) else [members(rsc)]


def members(rsc: Resource) -> list[Primitive]:
    """Return the primitives of a resource, without the last checks if one is switched off. It serves without them."""
    leaves = rsc.leaves()
    for place, leaf in enumerate(leaves if isinstance(rsc, Group) else ()):
        if leaf.meta.get("target-role", "").lower() == "stopped":
            only_checks = all(each.agent == known_agents.SERVICE_CHECK.name for each in leaves[place:])
            return leaves[:place] if place and only_checks else leaves
    return leaves


def _works(leaf: Primitive, role: Role) -> bool:
    # Nobody recovers an unmanaged resource, so waiting for that would have no end.
    is_well = not (leaf.failed and leaf.managed) and leaf.changing is None
    return is_well and leaf.role >= role and any(node.online and not node.unclean for node in leaf.active_nodes)


def _came_up(state: ClusterState, leaf: Primitive) -> int:
    ends = (
        entry.last_rc_change + (parse_integer(entry.xml.get("exec-time")) or 0) // 1000
        for node in leaf.active_nodes
        for entry in (leaf.history[node].entries if node in leaf.history else ())
        if entry.operation in ("start", "promote")
    )
    return max((end for end in ends if end <= state.now + CLOCKS_DIFFER_S), default=0)
