"""Finds a move after which the service would return at once, because it has no stickiness or prefers another node.

The cluster then holds the service with the constraint of the move (`crm.policy.constraints.move_ends`). It lets the
service return only if another one would stay down otherwise.
"""

import time
from copy import deepcopy

from lxml.etree import _Element

from crm.admin.commands.goals import Goal, Want
from crm.admin.commands.resources import FOREVER, Clear, Move
from crm.admin.verbs.constraints import moves
from crm.admin.verbs.documents import DocumentTarget
from crm.admin.verbs.replicas import switchover
from crm.admin.verbs.resources import find, state_in
from crm.cib.records import passing_moves
from crm.policy.forecast import rounds
from crm.policy.model import ClusterState
from crm.policy.schedule import Transition, ends_of_moves, schedule


def why(before: _Element, after: _Element, goal: Goal) -> str:
    """Return sentences if a resource would not stay where a move without a lifetime takes it; else ""."""
    name = goal.resource
    if not any(each.resource == name for each in passing_moves.read(after)):
        return ""
    now_s, cib, earlier = int(time.time()), deepcopy(after), state_in(before)
    states = [each.transition.state for each in rounds(cib, now_s, masked=False, earlier=before)]
    reached = [places for state in states if (places := _reached(state, goal))]
    if not reached:
        return ""
    there = ", ".join(reached[-1])
    if not _reached(states[-1], goal):
        keep = Move(name, reached[-1][0], FOREVER).line
        reason = f"not all services can run while it is on {there}"
        return f"{name} would move back at once, because {reason}. To keep it there:  {keep}"
    for switch in switchover.switches(earlier, states[-1]):
        switchover.assume_scores(DocumentTarget(cib, check=False), earlier, switch)
    holding = ends_of_moves(schedule(cib, now_s, masked=False), masked=False).holding
    if not any(each.resource == name for each in holding):
        return ""
    free = schedule(cib, now_s, masked=False, without=frozenset(each.constraint for each in holding))
    return (
        f"{name} would move back at once, because {_reason(free, name, reached[-1])}. So the move stays in force while "
        f"{name} runs on {there}. It prevents no failover. To end it earlier:  {Clear(name).line}"
    )


def _reached(state: ClusterState, goal: Goal) -> list[str]:
    """Return the nodes of a resource if they meet the goal."""
    places = moves.active_on(find(state, goal.resource), goal.promoted)
    return places if (goal.node in places) == (goal.want is Want.ON_NODE) else []


def _reason(free: Transition, name: str, places: list[str]) -> str:
    rsc = find(free.state, name).outermost
    for location in free.constraints.locations.records:
        here = max((score for node, score in location.scores.items() if node.name in places), default=0)
        better = [node.name for node, score in location.scores.items() if score > max(here, 0)]
        if location.resource.outermost is rsc and better:
            return f"{location.cause.id} prefers {better[0]}"
    sticks = any(leaf.stickiness > 0 for leaf in rsc.leaves())
    return "another node has a higher score" if sticks else "it has no resource-stickiness"
