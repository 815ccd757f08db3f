"""Keeps everything running that a blocked resource needs on its node (spec: Below a blocked resource).

Theory of operation. A blocked resource may still run, because its stop has failed. The propagation blocks only the stop
that follows its own directly. It misses the rest of a chain, and orderings with a group or clone. So the storage below
the resource could stop and move. The engine follows the mandatory orderings to their end, and blocks each stop and
demotion on the way. The same holds for an unmanaged member of a group, if the members before it have to stop.

Without quorum or without a ticket nothing is added, because the other side or site may start what still runs here.
"""

from collections.abc import Iterator
from typing import Final

from crm.policy.actions.model import FIRSTREQ, OPTIONAL, PSEUDO, RESTART, RUNNABLE, THENREQ, Action
from crm.policy.actions.plan import Plan
from crm.policy.model import Group, Node, Primitive, Resource
from crm.policy.ordering.changes import Changes

_MANDATORY: Final = THENREQ | FIRSTREQ | RESTART
_DOWN: Final = ("stop", "stopped", "demote", "demoted")


def hold_below_blocked(plan: Plan, changes: Changes) -> bool:
    """Block the stops and demotions that have to wait for the stop of a blocked resource on the same node.

    Return whether an action has changed.
    """
    lacks_ticket = any(ticket.standby or not ticket.granted for ticket in plan.state.tickets.values())
    if not plan.state.quorate or lacks_ticket or all(plan.managed):
        return False
    before = plan.clock
    seen: set[tuple[Action, Node]] = set()
    for origin in [action for action in plan.actions if _is_origin(plan, action)]:
        node, waiting = origin.node, [origin]
        if node is None or node.is_guest:  # A guest is restarted instead.
            continue
        while waiting:
            for action in _next(plan, waiting.pop()):
                if (action, node) not in seen and _may_be_held(action, node):
                    seen.add((action, node))
                    waiting.append(action)
                    _hold(plan, changes, action, origin)
    return plan.clock != before


def _hold(plan: Plan, changes: Changes, action: Action, origin: Action) -> None:
    """Block a required action of a primitive. While it stays promoted, no other instance may take that role."""
    rsc = action.rsc
    if not isinstance(rsc, Primitive) or action.flags & OPTIONAL:
        return
    rivals = rsc.top.leaves() if action.task == "demote" else []
    promotions = [each for leaf in rivals for each in plan.by_task(leaf, "promote")]
    for each in (action, *promotions):
        if each.flags & RUNNABLE and not each.flags & OPTIONAL:
            changes.clear(each, RUNNABLE, origin)
            changes.touch(each)


def _is_origin(plan: Plan, action: Action) -> bool:
    """Return whether an action is a stop that cannot run, because the cluster leaves its resource alone."""
    rsc = action.rsc
    if not isinstance(rsc, Primitive) or action.task != "stop" or plan.managed[rsc.index]:
        return False
    if plan.is_blocked_stop(action, action.flags) or not action.flags & (OPTIONAL | RUNNABLE):
        return True
    # An inactive member in between keeps the propagation from making this stop required.
    below = _member_below(rsc, action.node)
    return below is not None and any(not stop.flags & OPTIONAL for stop in plan.by_task(below, "stop"))


def _next(plan: Plan, action: Action) -> Iterator[Action]:
    """Yield the actions that must not happen while this one cannot."""
    yield from (relation.then for relation in action.outputs if relation.bits & _MANDATORY)
    rsc = action.rsc
    if rsc is None:
        return
    if action.task == "demote" and isinstance(rsc, Primitive):
        yield from plan.by_task(rsc, "stop")
    elif action.task in ("stop", "demote") and not isinstance(rsc, Primitive):
        yield from (each for leaf in rsc.leaves() for each in plan.by_task(leaf, action.task))
    elif action.task in ("stop", "stopped") and rsc.parent is not None:
        yield from plan.by_task(rsc.parent, "stopped")
        if below := _member_below(rsc, action.node):
            yield from plan.by_task(below, "stop")


def _member_below(member: Resource, node: Node | None) -> Resource | None:
    """Return the nearest earlier member of an ordered group that is active on a node."""
    if not isinstance(member.parent, Group) or not member.parent.ordered:
        return None
    members = member.parent.children
    return next((each for each in reversed(members[: members.index(member)]) if node in each.active_nodes), None)


def _may_be_held(action: Action, node: Node) -> bool:
    if action.task not in _DOWN or action.rsc is None:
        return False
    if not isinstance(action.rsc, Primitive):
        return True
    return action.node is node and not (action.flags & PSEUDO or action.rsc.is_connection)
