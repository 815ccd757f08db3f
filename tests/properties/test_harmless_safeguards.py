"""The engine's own safeguards do no harm in random clusters (docs/internals/testing.md, "Further tests").

To run more seeds than the built-in ones, set `VIGIL_POLICY_SEEDS=1000-2000`.
"""

import copy
import os
from collections.abc import Iterator

import pytest
from lxml.etree import _Element
from meddled_clusters import TICKET, MeddledCluster

from crm.policy import inject
from crm.policy.actions.model import ELEMENTARY, Action
from crm.policy.model import Bundle, Group, Needs, Primitive, Resource, Role
from crm.policy.schedule import Transition, schedule
from crm.policy.simulate import execute
from crm.policy.tickets import active_without

EVENTS, STEPS = 2, 6
CHANGES = frozenset(("start", "stop", "promote", "demote", "migrate_to", "migrate_from", "reload-agent"))
ONCE_FAILED = {
    "an unmanaged member behind an inactive one holds a group without its ticket": 57,
    "a service restarts for a start that needs quorum": 68,
}


def seeds() -> list[int]:
    first, _, last = os.environ.get("VIGIL_POLICY_SEEDS", "").partition("-")
    return list(range(int(first), int(last or first) + 1)) if first else [*range(25), *ONCE_FAILED.values()]


@pytest.mark.parametrize("seed", seeds())
def test_the_safeguards_do_no_harm(seed: int) -> None:
    cluster = MeddledCluster(seed)
    now, story = 1_700_000_000, f"seed {seed}"
    for _ in range(EVENTS):
        now += 100
        at_rest(cluster.cib, now, story)
        story += f"; {cluster.perturb(now)}"
        for lost in ("ticket", "quorum"):
            cib = copy.deepcopy(cluster.cib)
            if lost == "ticket":
                inject.ticket(cib, TICKET, "granted", "false")
            else:
                cib.set("have-quorum", "0")
            if end := at_rest(cib, now + 10, f"{story}; without {lost}"):
                kept = [rsc.id for rsc in forbidden(end) if not is_held_as_in_pacemaker(end, rsc)]
                assert not kept, f"{story}: active without {lost}"
    at_rest(cluster.cib, now + 100, story)


def at_rest(cib: _Element, now: int, story: str) -> Transition | None:
    """Check and carry out decisions until one changes nothing. Return it, or None if the placement alternates."""
    for step in range(STEPS):
        transition = schedule(cib, now + step)
        real = [action for action in transition.synapses if not action.pseudo]
        assert not [each for each in real if each.task in CHANGES and each.node.maintenance], f"{story}: in maintenance"
        assert not list(restarts_without_a_start(real)), f"{story}: restarts for a start that does not happen"
        assert not list(hidden_stops(transition, real)), f"{story}: stops that the summary does not name"
        if not any(each.task in CHANGES or each.task == "stonith" or each.is_probe for each in real):
            return transition
        execute(cib, transition, now + step, realistic=True)
    return None


def restarts_without_a_start(real: list[Action]) -> Iterator[Action]:
    stops = {(action.rsc, action.node) for action in real if action.task == "stop"}
    for start in (action for action in real if action.task == "start" and (action.rsc, action.node) in stops):
        cause = start.cause
        if cause is None or cause.rsc is None:
            continue
        task = cause.get_meta("notify_operation") or cause.task
        tasks = {"start": ("start", "migrate_from"), "promote": ("promote",)}.get(ELEMENTARY.get(task, task))
        if tasks and not any(
            each.rsc in cause.rsc.leaves() and each.task in tasks for each in real if each is not start
        ):
            yield start


def hidden_stops(transition: Transition, real: list[Action]) -> Iterator[Action]:
    named = {change.resource for change in transition.summary.changes}
    return (
        each for each in real if each.task == "stop" and each.node in each.rsc.active_nodes and each.rsc not in named
    )


def forbidden(end: Transition) -> list[Primitive]:
    """Return what the cluster can stop, and is active although another site or partition may start it."""
    state, plan = end.state, end.plan
    found = active_without(state).get(TICKET, [])
    policy = "ignore" if state.quorate else state.options.no_quorum_policy
    for rsc in state.all_resources if policy in ("stop", "demote") else ():
        is_allowed = rsc.needs is Needs.NOTHING or (policy == "demote" and plan.role[rsc.index] is Role.UNPROMOTED)
        if isinstance(rsc, Primitive) and not is_allowed:
            found.append(rsc)
    off = {action.rsc for action in end.synapses if action.task == "stop"}  # in a guest that is down
    return [
        rsc
        for rsc in found
        if rsc not in off
        if plan.managed[rsc.index] and any(plan.clean(node) and not node.maintenance for node in rsc.active_nodes)
    ]


def is_held_as_in_pacemaker(end: Transition, rsc: Primitive) -> bool:
    """Return whether a stop waits directly for one that cannot happen. That is no safeguard of Vigil's own."""
    if rsc.is_connection or rsc.launched or any(node.is_remote for node in rsc.active_nodes):
        return any(cannot_stop(end, each) for each in end.state.all_resources if isinstance(each, Primitive))
    if isinstance(rsc.outermost, Bundle) and any(cannot_stop(end, each) for each in rsc.outermost.leaves()):
        return True
    members = rsc.parent.children if isinstance(rsc.parent, Group) and rsc.parent.ordered else [rsc]
    for after in members[members.index(rsc) + 1 :][:1]:
        if after.active_nodes and (cannot_stop(end, after) or is_held_as_in_pacemaker(end, after)):
            return True
    return any(
        isinstance(each, Primitive) and each.blocked and cannot_stop(end, each) for each in ordered_after(end, rsc)
    )


def cannot_stop(end: Transition, rsc: Resource) -> bool:
    plan = end.plan
    return any(not plan.managed[rsc.index] or node.maintenance or not plan.clean(node) for node in rsc.active_nodes)


def ordered_after(end: Transition, rsc: Primitive) -> Iterator[Resource]:
    """Yield the resources that a mandatory constraint puts directly after this one."""
    for constraint in end.constraints.elements:
        if constraint.tag == "rsc_order" and constraint.get("kind", "Mandatory") == "Mandatory":
            names = constraint.xpath("@first | @then | .//resource_ref/@id")
            if rsc.outermost.id in names[:-1]:
                yield end.state.by_id[names[names.index(rsc.outermost.id) + 1]]
