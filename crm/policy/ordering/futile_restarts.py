"""Finds restarts that would achieve nothing and would be repeated in every transition.

Theory of operation. If an instance of a clone is to start, a mandatory ordering after the clone restarts the dependent
resources. If that instance cannot start, and no other one starts, the restart achieves nothing. The next transition
may find the same situation and repeat it. Pacemaker does exactly that. Here, such restarts are found
in the finished plan, and the plan is made again without them. The same applies to restarts that depend on actions which
contradictory orderings prevent (`ordering.executable`).

Without such a restart, the prevented action may become possible. The restart is then needed after all, or a guest could
restart below its services. It stays left out only if its ordering is one of the constraints that form the loop.
"""

from crm.policy.actions.model import OPTIONAL, RUNNABLE, THENREQ, Action
from crm.policy.actions.plan import Plan
from crm.policy.model import Bundle, Kind, Resource
from crm.policy.ordering.executable import belong_together


def pointless_restarts(plan: Plan) -> dict[tuple[str, str], bool]:
    """Return pairs of action keys. The first action requires a restart (the second one), but changes nothing itself.

    The value says whether the restart is needed again if a later plan has the first action.
    """
    found = {}
    in_loop = {entry.action: entry.in_loop for entry in plan.unreachable}
    for action in plan.actions:
        if action.flags & OPTIONAL or action.task not in ("start", "promote"):
            continue
        rsc = action.rsc
        if rsc is None or not rsc.active_nodes:
            continue
        for relation in action.inputs:
            first = relation.first
            # A relation may have been dropped since (an ordering between a guest and what is inside), but has had its
            # effect.
            if relation.bits & THENREQ and _is_empty_demand(plan, first):
                found[first.key, action.key] = False
            elif relation.declared & THENREQ and first in in_loop:
                is_constraint = first.rsc is not None and not belong_together(first, action)
                found[first.key, action.key] = not (is_constraint and in_loop[first] and in_loop.get(action, False))
    return found


def _is_empty_demand(plan: Plan, first: Action) -> bool:
    rsc = first.rsc
    if rsc is None or rsc.kind < Kind.CLONE or first.flags & OPTIONAL or not first.flags & RUNNABLE:
        return False
    task = first.basic_task
    return task in ("start", "promote") and not _happens(plan, rsc, task)


def _happens(plan: Plan, rsc: Resource, task: str) -> bool:
    """Return whether anything in this resource will really start, or be promoted.

    The start of a bundle does not wait for its addresses, so they do not count.
    """
    addresses = {replica.ip for replica in rsc.replicas} if isinstance(rsc, Bundle) else set()
    actions = (action for leaf in rsc.leaves() if leaf not in addresses for action in plan.by_task(leaf, task))
    return any(not action.flags & OPTIONAL and action.flags & RUNNABLE for action in actions)
