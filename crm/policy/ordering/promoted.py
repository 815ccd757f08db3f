"""Finds promoted instances whose restart was only decided by orderings (spec: Restart of a promoted instance).

The actions of a clone are created before the orderings are propagated. If these then restart a promoted instance, it is
demoted, but its promotion stays optional. Services that need the role run on without it, and its monitor fails. The
engine plans again, and knows of the restart from the beginning.
"""

from crm.policy.actions.model import OPTIONAL, PSEUDO
from crm.policy.actions.plan import Plan
from crm.policy.model import Primitive, Resource, Role


def left_unpromoted(plan: Plan) -> set[Resource]:
    """Return the instances that restart and are to stay promoted, but are not promoted again."""
    return {
        rsc
        for rsc in plan.state.all_resources
        if plan.role[rsc.index] is Role.PROMOTED and plan.next_role[rsc.index] is Role.PROMOTED
        if isinstance(rsc, Primitive) and rsc not in plan.known_restarts
        if _happens(plan, rsc, "demote") and _happens(plan, rsc, "start") and not _happens(plan, rsc, "promote")
    }


def _happens(plan: Plan, rsc: Primitive, task: str) -> bool:
    here = (action for action in plan.by_task(rsc, task) if action.node is plan.node[rsc.index])
    return any(action.runnable and not action.flags & (OPTIONAL | PSEUDO) for action in here)
