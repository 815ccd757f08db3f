"""Creates the actions of a live migration, if it is allowed, and orders them with stop and start (spec: Live
migration).
"""

from crm.policy.actions.model import MIGBLOCK, MIGRATABLE, ORD, PSEUDO, REAL, Action
from crm.policy.actions.plan import Plan
from crm.policy.model import Bundle, Node, Primitive, Role


def allowed(plan: Plan, rsc: Primitive, current: Node | None, assigned: Node | None) -> bool:
    """Return whether a moving primitive can migrate live (spec: When migration is allowed)."""
    return (
        rsc.allow_migrate
        and not rsc.not_migratable
        and rsc not in plan.not_live
        and _has_the_actions(rsc)
        # The new parameters may mean another service, and the target's history would say that they are in use.
        and not (rsc in plan.redefined and not rsc.is_connection)
        # Its demotion would run on the source while the service leaves it.
        and plan.role[rsc.index] is not Role.PROMOTED
        and plan.managed[rsc.index]
        and not plan.failed[rsc.index]
        and rsc not in plan.start_pending
        and current is not None
        and assigned is not None
        and not plan.unclean[current.index]
        and not plan.unclean[assigned.index]
        and not _is_recovered(plan, current)
        # A migration does not wait for the start of a connection. So a remote target must be connected already.
        and (assigned.connection is None or bool(assigned.connection.active_nodes))
    )


def _is_recovered(plan: Plan, node: Node) -> bool:
    """Return whether a node is a guest that is fenced through its container. Nothing can migrate from it then."""
    container = plan.container_of(node)
    return container is not None and (plan.reset[node.index] or plan.failed[container.index])


def _has_the_actions(rsc: Primitive) -> bool:
    """Return whether the agent may have migrate_to and migrate_from.

    `allow-migrate` in `rsc_defaults` or in a group also reaches resources whose migration could only fail. Only OCF
    defines these actions, and the agents for a bundle's containers and addresses lack them.
    """
    return rsc.standard.lower() == "ocf" and (rsc.is_connection or not isinstance(rsc.parent, Bundle))


def create(plan: Plan, rsc: Primitive, current: Node, assigned: Node) -> None:
    """Create migrate_to on the source and migrate_from on the target. The start becomes a pseudo-action."""
    start = plan.request(rsc, "start", assigned, optional=True)
    stop = plan.request(rsc, "stop", current, optional=True)
    start.flags |= MIGRATABLE | PSEUDO
    stop.flags |= MIGRATABLE
    continuing = rsc in plan.partial and plan.partial[rsc][1] is not None
    if continuing:
        migrate_from = plan.request(rsc, "migrate_from", assigned, optional=True)
        migrate_from.flags |= MIGRATABLE
        migrate_from.needs = start.needs
        plan.declare(rsc, "monitor", rsc, "migrate_from", ORD)
    else:
        migrate_to = plan.request(rsc, "migrate_to", current, optional=True)
        migrate_from = plan.request(rsc, "migrate_from", assigned, optional=True)
        migrate_to.flags |= MIGRATABLE
        migrate_from.flags |= MIGRATABLE
        migrate_to.needs = start.needs
        plan.declare(rsc, "monitor", rsc, "migrate_to", ORD)
        plan.declare(rsc, "migrate_to", rsc, "migrate_from", ORD | MIGBLOCK)
        if rsc in plan.reload and not rsc.is_connection:
            # The target's history will say that the new parameters are in use.
            plan.declare(rsc, "reload-agent", rsc, "migrate_to", ORD)
            plan.reloads_first.add(rsc)
        _describe(migrate_to, current, assigned)
        if not rsc.is_connection:
            migrate_to.set_meta("record-pending", "true")
    plan.declare(rsc, "migrate_from", rsc, "stop", ORD | MIGBLOCK)
    plan.declare(rsc, "migrate_from", rsc, "start", ORD | MIGBLOCK | REAL)
    _describe(migrate_from, current, assigned)


def _describe(action: Action, source: Node, target: Node) -> None:
    action.set_meta("migrate_source", source.name)
    action.set_meta("migrate_target", target.name)
