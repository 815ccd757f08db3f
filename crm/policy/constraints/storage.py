"""Finds the storage that has to follow a service to the node of what it needs (spec: Storage follows).

Theory of operation. A protected service can be bound to its storage and to another service, like a database.
If these two were placed apart, it would have no node. So the lowest layer of the storage prefers the other service's
node. It is only a preference: the storage runs on while the other service is down.
"""

from collections.abc import Iterable, Iterator
from dataclasses import replace
from typing import Final

from agents.common import known_agents
from crm.policy.constraints.model import Colocation
from crm.policy.model import INFINITY, Clone, Kind, Resource, Role
from crm.policy.needs import OPTION, is_storage
from crm.policy.replicas.records import FOLDERS
from crm.policy.values import truthy

PREFERENCE: Final = INFINITY // 2
"""It outweighs usual preferences and stickiness, but no ban or move."""
_Bound = dict[Resource, list[Colocation]]
"""The colocations that bind each top-level resource to a single node."""


def followers(colocations: Iterable[Colocation]) -> Iterator[tuple[Resource, Colocation]]:
    """Yield the lowest layer of each such storage, and the colocation of its service that it follows."""
    bound: _Bound = {}
    for tie in filter(_binds, colocations):
        bound.setdefault(tie.dependent.outermost, []).append(tie)
    for service, ties in bound.items():
        if len(ties) > 1 and _is_ours(service):
            lowest = [each for each in _below(service, bound) if each not in bound and is_storage(each)]
            for tie in _leading(ties):
                yield from ((each, tie) for each in lowest if each not in _below(tie.primary.outermost, bound))


def _is_ours(service: Resource) -> bool:
    """Return whether a service has needs, or is a guest of `crm protect`. Others are placed as by Pacemaker."""
    guests = (leaf.provider == "vigil" and known_agents.row(leaf.type).manager for leaf in service.leaves())
    return truthy(service.meta.get(OPTION)) or any(guests)


def _leading(ties: list[Colocation]) -> list[Colocation]:
    """Return the colocations with other services. Among several storages alone, the last one leads."""
    ties = [tie for tie in ties if all(leaf.agent != FOLDERS for leaf in tie.primary.leaves())]
    with_services = [tie for tie in ties if not is_storage(tie.primary.outermost)]
    return with_services or sorted(ties, key=lambda tie: tie.position)[-1:]


def preferences(colocations: list[Colocation]) -> list[Colocation]:
    """Return the colocations for storage that runs on one node.

    A score could promote a copy that its agent has not chosen, so `assign.mirrors` deals with clones.
    """
    return [
        replace(tie, dependent=storage, score=PREFERENCE, influence=False)
        for storage, tie in followers(colocations)
        if not isinstance(storage, Clone)
    ]


def _binds(tie: Colocation) -> bool:
    top = tie.primary.outermost
    is_single = top.kind < Kind.CLONE or tie.primary_role is Role.PROMOTED
    return tie.score >= INFINITY and is_single and top is not tie.dependent.outermost


def _below(rsc: Resource, bound: _Bound) -> list[Resource]:
    """Return a resource and all to which it is bound, also through others."""
    found = [rsc]
    for each in found:
        found += {top: None for tie in bound.get(each, ()) if (top := tie.primary.outermost) not in found}
    return found
