"""Applies one bit of a relation to a pair of actions (spec: Applying a relation).

Each rule gets the two actions and the flags of the first one. The flags of a group, clone or bundle depend on its
children. `crm.policy.ordering.propagate` decides to which actions the bits are applied, and in which order.
"""

from collections.abc import Callable

from crm.policy.actions.model import (
    ASYM,
    BLOCK,
    FIRSTREQ,
    MIGBLOCK,
    MIGRATABLE,
    MIN,
    OPTIONAL,
    PROMREQ,
    PSEUDO,
    REAL,
    RESTART,
    RUNNABLE,
    THENREQ,
    Action,
)
from crm.policy.actions.plan import Plan
from crm.policy.model import Role
from crm.policy.ordering.changes import Changes


def _then_required(changes: Changes, first: Action, then: Action, flags: int) -> None:
    if not flags & OPTIONAL and not first.flags & MIGRATABLE:
        changes.clear(then, OPTIONAL, first)


def _restart(changes: Changes, first: Action, then: Action, flags: int) -> None:
    required = not then.flags & OPTIONAL
    if not required:
        if then.flags & RUNNABLE or then.rsc is None or then.rsc is not first.rsc:
            return
        if not changes.plan.managed[then.rsc.index]:
            return
    if first.flags & RUNNABLE or required:
        changes.clear(first, OPTIONAL, then)
    if not then.flags & MIGRATABLE:
        changes.clear(first, MIGRATABLE, then)
    if not first.flags & (OPTIONAL | RUNNABLE):
        changes.clear(then, RUNNABLE, first)


def _first_required(changes: Changes, first: Action, then: Action, flags: int) -> None:
    if then.flags & OPTIONAL:
        return
    if not flags & OPTIONAL:
        changes.clear(first, OPTIONAL, then)
    if flags & MIGRATABLE and not then.flags & MIGRATABLE:
        changes.clear(first, MIGRATABLE, then)


def _promoted_requires(changes: Changes, first: Action, then: Action, flags: int) -> None:
    if then.rsc is None or then.flags & OPTIONAL or changes.plan.role_of(then.rsc) is not Role.PROMOTED:
        return
    changes.clear(first, OPTIONAL, then)
    if not then.flags & MIGRATABLE:
        changes.clear(first, MIGRATABLE, then)


def _block(changes: Changes, first: Action, then: Action, flags: int) -> None:
    if then.flags & RUNNABLE and not flags & RUNNABLE:
        changes.clear(then, RUNNABLE, first)
        changes.clear(then, MIGRATABLE, first)


def _migration_blocks(changes: Changes, first: Action, then: Action, flags: int) -> None:
    if not then.flags & MIGRATABLE or not then.flags & RUNNABLE:
        changes.clear(first, RUNNABLE, then)
    if not then.flags & OPTIONAL:
        changes.clear(first, OPTIONAL, then)


def _real(changes: Changes, first: Action, then: Action, flags: int) -> None:
    if not first.flags & RUNNABLE:
        changes.clear(then, MIGRATABLE, first)
        then.flags &= ~PSEUDO


def _has_happened(plan: Plan, action: Action, then: Action) -> bool:
    """Return whether an action is a stop or demotion that cannot run only because nothing is left to do.

    An earlier transition may have done it, and was then aborted. `then` would wait for ever.
    """
    task = action.basic_task
    if action.rsc is None or task not in ("stop", "demote"):
        return False
    if then.task not in ("stop", "demote") and any(plan.find(leaf, "monitor") for leaf in action.rsc.leaves()):
        return False  # A probe may still find it active, so nothing starts yet.
    if task == "demote":
        return plan.role_of(action.rsc) is not Role.PROMOTED
    return not any(leaf.active_nodes for leaf in action.rsc.leaves())


def _asymmetric(changes: Changes, first: Action, then: Action, flags: int) -> None:
    if first.flags & RUNNABLE or then.rsc is None or _has_happened(changes.plan, first, then):
        return
    rsc = then.rsc
    if then.flags & OPTIONAL:
        role = changes.plan.role_of(rsc)
        if then.task == "stop" and role is Role.STOPPED:
            return
        if then.task == "start" and role >= Role.STARTED and rsc.active_nodes == [then.node]:
            return
    changes.clear(then, OPTIONAL, first)
    changes.clear(then, RUNNABLE, first)


def _minimum(changes: Changes, first: Action, then: Action, flags: int) -> None:
    if flags & RUNNABLE:
        then.count += 1
        if then.count >= then.minimum:
            then.flags |= RUNNABLE


EFFECTS: dict[int, Callable[[Changes, Action, Action, int], None]] = {
    THENREQ: _then_required,
    RESTART: _restart,
    FIRSTREQ: _first_required,
    PROMREQ: _promoted_requires,
    BLOCK: _block,
    MIGBLOCK: _migration_blocks,
    REAL: _real,
    ASYM: _asymmetric,
    MIN: _minimum,
}
