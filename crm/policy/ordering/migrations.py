"""Lets a live migration wait for the constraints and the unfencing that a stop and a start would wait for.

Theory of operation. The stop and the start of a migrating resource come at the end of the migration. So an ordering
before them does not delay the migration, and a virtual machine could arrive on a node without its storage. The
extra orderings of a migration (spec: Orderings of a migration) cover only constraints on the primitive itself, and they
are dropped when they form a loop. This module works on the finished graph, so it covers groups and clones, too.
"""

from collections.abc import Iterator

from crm.policy.actions.model import ANTI, ASYM, MIGRATABLE, MIN, PSEUDO, THENREQ, Action
from crm.policy.actions.plan import Plan
from crm.policy.actions.store import Ordering, is_ancestor
from crm.policy.model import INFINITY, Kind, Primitive, Resource


def delay_migrations(plan: Plan, synapses: list[Action], inputs: list[list[Action]]) -> dict[Resource, Action]:
    """Add to `inputs` what each live migration has to wait for.

    Return the resources that have to stop and start instead, each with a mandatory predecessor that can begin only
    after the resource has left its node. A predecessor that migrates live runs all the time, so it may follow.
    """
    migrations = [action for action in synapses if action.task == "migrate_to"]
    orderings_of: dict[Resource | None, list[Ordering]] = {}
    for ordering in constraint_orderings(plan) if migrations else ():
        if ordering.then_task in ("stop", "start"):
            orderings_of.setdefault(ordering.then_rsc, []).append(ordering)
    impossible = _obstructing(plan) | _abandoned(plan) | _half_migrations(plan, synapses, migrations)
    impossible |= _into_ending_guests(plan, synapses)
    for migration in migrations:
        rsc = migration.rsc
        assert rsc is not None
        awaited = [(unfencing, True) for unfencing in _unfencing(plan, rsc, inputs)]
        awaited += [
            (first, bool(ordering.bits & (THENREQ | ASYM)) and first.task != "migrate_from")
            for owner in _with_ancestors(rsc)
            for ordering in orderings_of.get(owner, ())
            for first in _predecessors(plan, ordering, migration)
        ]
        for first, mandatory in awaited:
            if first in inputs[migration.synapse]:
                continue
            if not _waits_for(first, migration, inputs):
                inputs[migration.synapse].append(first)
            elif mandatory:
                impossible.setdefault(rsc, first)
    return impossible


def finish_despite_aborts(synapses: list[Action], inputs: list[list[Action]]) -> None:
    """Give the steps after `migrate_to` a priority with which no change of the cluster aborts them.

    From a half-finished migration, a resource can reach another node only by a stop and a start.
    """
    arrivals = {
        action.rsc: action
        for action in synapses
        if action.task == "migrate_from" and isinstance(action.rsc, Primitive) and not action.rsc.is_connection
    }
    for action in synapses if arrivals else ():
        arrival = arrivals.get(action.rsc) if isinstance(action.rsc, Primitive) else None
        if action is arrival or (action.task == "stop" and arrival in inputs[action.synapse]):
            action.priority = INFINITY


def _obstructing(plan: Plan) -> dict[Resource, Action]:
    """Return the services whose migration cannot happen and keeps other actions from running, each with its step.

    The step is part of a loop, or it is left over from a migration that an ordering has cancelled. The stop of a
    connection waits for such a step.
    """
    left_out = {entry.action for entry in plan.unreachable}
    steps = (
        entry.waits_for
        for entry in plan.unreachable
        if entry.waits_for.task in ("migrate_to", "migrate_from") and (entry.in_loop or entry.waits_for not in left_out)
    )
    return {
        step.rsc: step
        for step in steps
        if isinstance(step.rsc, Primitive) and not step.rsc.is_connection and step.rsc not in plan.not_live
    }


def _abandoned(plan: Plan) -> dict[Resource, Action]:
    """Return the services that have arrived on their target and would stop only on their source, each with that stop.

    An ordering has cancelled the rest of their migration. So they must stop on the target, too.
    """
    return {
        rsc: stop
        for rsc in plan.partial
        if isinstance(rsc, Primitive) and not rsc.is_connection
        if all(step.synapse < 0 for step in plan.by_task(rsc, "migrate_from"))
        for stop in plan.by_task(rsc, "stop")
        if stop.synapse >= 0 and rsc not in plan.not_live
    }


def _half_migrations(plan: Plan, synapses: list[Action], migrations: list[Action]) -> dict[Resource, Action]:
    """Return the resources whose `migrate_from` is in the graph although nothing sends them.

    An ordering with a connection can cancel only the `migrate_to`. The resource would stop, and count as started.
    """
    sent = {*plan.partial, *plan.not_live, *(action.rsc for action in migrations)}
    arrivals = (action for action in synapses if action.task == "migrate_from")
    return {action.rsc: action for action in arrivals if action.rsc is not None and action.rsc not in sent}


def _into_ending_guests(plan: Plan, synapses: list[Action]) -> dict[Resource, Action]:
    """Return the resources that would migrate into a guest that stops in this transition, each with that stop.

    The migration needs the present connection, so it would come first. The guest would then end below the resource.
    """
    found: dict[Resource, Action] = {}
    for action in synapses:
        if action.task != "migrate_from" or action.rsc is None or action.node is None:
            continue
        container = plan.container_of(action.node)
        for stop in () if container is None else plan.by_task(container, "stop"):
            if stop.synapse >= 0 and not stop.flags & MIGRATABLE and not stop.cleans_up:
                found[action.rsc] = stop
    return found


def constraint_orderings(plan: Plan) -> Iterator[Ordering]:
    """Yield the orderings that come from constraints.

    `clone-min` and `require-all=false` order a resource after a counter. This becomes one ordering for each counted
    resource, because the counter waits for all of them that start in this transition.
    """
    counted: dict[Action | None, list[Ordering]] = {}
    for ordering in plan.orderings:
        if ordering.from_user or ordering.bits == ANTI:
            yield ordering
        elif ordering.bits & MIN:
            counted.setdefault(ordering.then, []).append(ordering)
        else:
            for each in counted.get(ordering.first, ()):
                yield Ordering(
                    each.first_rsc, each.first_task, None, ordering.then_rsc, ordering.then_task, None, ordering.bits
                )


def _with_ancestors(rsc: Resource | None) -> Iterator[Resource]:
    while rsc is not None:
        yield rsc
        rsc = rsc.parent


def _unfencing(plan: Plan, migrating: Resource, inputs: list[list[Action]]) -> list[Action]:
    """Return the unfencing of the target, if the start of the resource waits for it."""
    starts = (action for action in plan.by_rsc[migrating.index] if action.task == "start" and action.synapse >= 0)
    return [first for start in starts for first in inputs[start.synapse] if first.get_meta("stonith_action") == "on"]


def _predecessors(plan: Plan, ordering: Ordering, migration: Action) -> list[Action]:
    """Return the real actions in the graph that stand for the first half of an ordering.

    For a clone or a negative colocation, only one node counts: the source before a stop, the target before a start.
    """
    first, migrating = ordering.first_rsc, migration.rsc
    if first is None or migrating is None or first is migrating or is_ancestor(first, migrating):
        return []
    tasks = ("start", "migrate_from") if ordering.first_task == "start" else (ordering.first_task,)
    anywhere = first.kind < Kind.CLONE and ordering.bits != ANTI
    if ordering.then_task == "stop":
        node, left_out = migration.node, PSEUDO | MIGRATABLE  # A dependent that migrates live follows this resource.
    else:
        node, left_out = plan.node[migrating.index], PSEUDO
    return [
        action
        for leaf in first.leaves()
        for action in plan.by_rsc[leaf.index]
        if action.task in tasks and action.synapse >= 0 and not action.flags & left_out
        if anywhere or action.node is node
    ]


def _waits_for(action: Action, other: Action, inputs: list[list[Action]]) -> bool:
    """Return whether an action waits for another one, directly or through further actions."""
    seen, open_ends = {action}, [action]
    while open_ends and other not in seen:
        for first in inputs[open_ends.pop().synapse]:
            if first not in seen:
                seen.add(first)
                open_ends.append(first)
    return other in seen
