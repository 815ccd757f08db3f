"""Finds a move that the cluster would not carry out.

It would do nothing. With a lifetime, its constraint would wait unseen, and move the service at some later moment. The
judgement has to be certain, because it refuses a command. So there is none while anything that is connected with the
service starts, stops or moves.
"""

import time

from lxml.etree import _Element

from crm.admin.verbs import unmanaged
from crm.admin.verbs.constraints import moves
from crm.admin.verbs.resources import find, find_node
from crm.policy.explain import Explanation, explain
from crm.policy.model import Bundle, Node, Resource
from crm.policy.related import related
from crm.policy.replicas import drbd_bans
from crm.policy.schedule import schedule
lazy from crm.admin.commands.goals import Goal, Want


def why(after: _Element, goal: Goal) -> str:
    """Return sentences if a running resource does not go to the node of a goal, or leave it; "" if it does, or may."""
    now_s = int(time.time())
    decided = schedule(after, now_s, masked=False)
    rsc, node = find(decided.state, goal.resource), find_node(decided.state, goal.node)
    places = moves.active_on(rsc, goal.promoted)
    leaves = goal.want is Want.OFF_NODE
    if not places or (node.name in places) != leaves or isinstance(rsc, Bundle) or unmanaged.reason(after, rsc.id):
        return ""
    if leaves and not goal.promoted and all(decided.assignment.node[each.index] is node for each in rsc.leaves()):
        return has_no_other_node(goal)
    numbers = related(after)
    connected = {name for name, number in numbers.items() if number == numbers.get(rsc.outermost.id)}
    if decided.summary.fencing or any(each.resource.outermost.id in connected for each in decided.summary.changes):
        return ""
    if leaves:
        return has_no_other_node(goal)
    bans = (ban for ban in drbd_bans.read(decided.state) if ban.resource in connected and node.name in ban.banned)
    reason = next(map(str, bans), "") or _explain(after, now_s, rsc, node)
    stays = f"{rsc.id} cannot move to {node.name} now, and stays on {', '.join(places)}."
    return f"{stays} {reason.rstrip('.')} (see:  crm why {rsc.id} {node.name})."


def has_no_other_node(goal: Goal) -> str:
    return f"{goal.resource} cannot move, because no other node can run it now."


def _explain(cib: _Element, now_s: int, rsc: Resource, node: Node) -> str:
    if not node.online or node.standby:
        return f"{node.name} is {'in standby' if node.online else 'offline'}"
    explanation = Explanation.of(cib, now_s)
    lines = explain(explanation, explanation.resource(rsc.id), explanation.node(node.name), conflicts=False)
    return next((line.strip() for line in lines), f"The cluster does not allow it on {node.name}")
