"""Lets the primary of mirrored folders go where its service has to run (spec: Mirrors follow).

Theory of operation. A service runs with the primary of its mirror. If a second colocation binds it, as to a database,
the two could be placed apart, and the service would have no node. So the others are placed first. The mirror then
prefers the nodes that they leave. It is only a preference: a copy that may not be promoted never is.
"""

from crm.policy import needs
from crm.policy.constraints import storage
from crm.policy.constraints.model import Colocation
from crm.policy.model import INFINITY, Cause, Clone, Node, Resource, Role
from crm.policy.replicas.records import DRBD, FOLDERS
lazy from crm.policy.assign.state import Run


def leading(run: Run, clone: Clone) -> list[Colocation]:
    """Return the other mandatory colocations of the services on a mirror or on DRBD. Other clones have none."""
    agents = [leaf.agent for leaf in clone.leaves()[:1]] if clone.promotable else []
    if DRBD in agents:
        colocations = (each for own in run.effective.as_dependent for each in own)
        return [tie for follower, tie in storage.followers(colocations) if follower is clone]
    if FOLDERS not in agents:
        return []
    services = [
        each.dependent.outermost
        for each in run.effective.as_primary[clone.index]
        if each.score >= INFINITY and each.primary_role is Role.PROMOTED
    ]
    return [
        each
        for service in services
        for part in (service, *service.children)
        for each in run.effective.as_dependent[part.index]
        if each.mandatory and each.primary.outermost not in (clone, *services)
    ]


def share_bans(run: Run, service: Resource) -> None:
    """Ban a service from the nodes that its mirror has had to leave, so that the need beside it leaves them, too."""
    for tie in run.effective.as_dependent[service.index]:
        copies = [leaf for leaf in tie.primary.leaves() if leaf.agent == FOLDERS]
        if tie.score < INFINITY or not copies:
            continue
        barred = [node for node, score in run.tables[tie.primary.index].items() if score <= -INFINITY]
        # A mirror that fails everywhere must not drag a database around.
        working = {node for leaf in copies if not leaf.failed and leaf.changing is None for node in leaf.promoted_on}
        if barred and working.difference(barred) and needs.beside(run.state, service):
            run.ban(service, barred, Cause("mirror", tie.primary.id))


def fitting_first(run: Run, clone: Clone, rank: dict[Resource, int]) -> dict[Resource, int]:
    """Return the ranks of instances, beginning with those on whose nodes the services may run."""
    ties = [each for each in leading(run, clone) if run.settled[each.primary.index]]

    def broken(instance: Resource) -> int:
        node = run.location(instance)
        return sum(node is None or not _allows(run, each, node) for each in ties)

    return {each: rank[each] for each in sorted(rank, key=broken)} if ties else rank


def _allows(run: Run, tie: Colocation, node: Node) -> bool:
    leaves = (leaf for leaf in tie.primary.leaves() if tie.primary_role in (Role.UNKNOWN, run.next_role[leaf.index]))
    taken = {run.value(there, tie.attribute, leaf) for leaf in leaves if (there := run.node[leaf.index])}
    return (run.value(node, tie.attribute, tie.dependent) in taken) == (tie.score > 0)
