"""Finds resources that `stop_unexpected` would keep running although an ordering restarts them.

Theory of operation. With `multiple-active=stop_unexpected` a resource gets no stop on its own node, and its start there
is a pseudo-action. That is decided before the orderings are propagated. If a resource below it then starts anew, the
service would run on without it. The engine plans again, and knows of the restart from the beginning.

Spec: Primitive: stop, start, promote, demote.
"""

from crm.policy.actions.model import ELEMENTARY, OPTIONAL, PSEUDO, THENREQ, Action
from crm.policy.actions.plan import Plan
from crm.policy.actions.store import is_ancestor
from crm.policy.model import Resource


def kept_despite_restart(plan: Plan) -> set[Resource]:
    """Return the resources that keep running on their node, but must start after a real action of another one."""
    return {rsc for rsc in plan.stop_unexpected if _is_restarted(plan, rsc)} - plan.known_restarts.keys()


def _is_restarted(plan: Plan, rsc: Resource) -> bool:
    starts = plan.by_task(rsc, "start")
    relations = (relation for start in starts for relation in start.inputs if relation.bits & THENREQ)
    if any(_really_happens(plan, each.first) for each in relations if not _is_own(each.first, rsc)):
        return True
    return rsc.parent is not None and _is_restarted(plan, rsc.parent)


def _is_own(action: Action, rsc: Resource) -> bool:
    return action.rsc is None or action.rsc is rsc or is_ancestor(action.rsc, rsc)


def _really_happens(plan: Plan, action: Action) -> bool:
    """Return whether an agent runs for this action of a primitive, a group or a clone."""
    task = ELEMENTARY.get(action.task, action.task)
    leaves = action.rsc.leaves() if action.rsc is not None else ()
    return any(not each.flags & (OPTIONAL | PSEUDO) for leaf in leaves for each in plan.by_task(leaf, task))
