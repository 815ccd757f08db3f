"""A new decision in the middle of a transition keeps its order: what waited for a running operation still waits for it.

Random clusters go through random events. Each transition is interrupted at some of its operations. To run more seeds:
`VIGIL_POLICY_SEEDS=1000-2000 pytest tests/properties/test_unfinished_operations.py`.
"""

import copy
import random
from collections.abc import Iterator

import pytest
from lxml import etree
from random_clusters import RandomCluster
from test_policy_random_clusters import seeds

from crm.core.controller import status
from crm.core.controller.transitions import graph
from crm.policy.actions.model import PSEUDO, Action
from crm.policy.model import Primitive
from crm.policy.schedule import Transition, schedule
from crm.policy.simulate import execute

EVENTS = 3
INTERRUPTIONS = 2
CHANGING = ("start", "stop", "promote", "demote")
Name = tuple[str, str, str]


def changing(transition: Transition) -> dict[Name, Action]:
    """Return the operations that change a role, by task, resource and node."""
    return {
        (action.task, action.rsc.config_id, action.node.name): action
        for action in transition.synapses
        if action.task in CHANGING and not action.flags & PSEUDO and isinstance(action.rsc, Primitive) and action.node
    }


def waiting_for(transition: Transition, first: Action) -> set[Name]:
    """Return the operations on other resources that cannot begin before this one has ended."""
    found, size = {first}, 0
    while len(found) > size:
        size = len(found)
        found |= {action for action in transition.synapses if not found.isdisjoint(transition.inputs[action.synapse])}
    return {name for name, action in changing(transition).items() if action in found and action.rsc is not first.rsc}


def interrupted(cib: etree._Element, transition: Transition, running: Action, now: int) -> etree._Element:
    """Return the CIB in which this operation runs, and everything that does not wait for it is done."""
    left = copy.deepcopy(cib)
    ordered = next(each.action for each in graph.parse(transition.to_xml()).synapses if each.action.id == running.id)
    transition.inputs[running.synapse].append(running)
    execute(left, transition, now, realistic=True)
    transition.inputs[running.synapse].pop()
    pending = status.pending(ordered, f"{running.id}:999999:0:00000000-0000-4000-8000-000000000001")
    assert pending is not None
    status.apply(left, [pending])
    return left


def overtakings(cib: etree._Element, transition: Transition, now: int, rng: random.Random) -> Iterator[str]:
    candidates = [(name, action) for name, action in changing(transition).items() if waiting_for(transition, action)]
    for name, running in rng.sample(candidates, min(INTERRUPTIONS, len(candidates))):
        left = interrupted(cib, transition, running, now)
        second = schedule(left, now)
        planned = changing(second)
        still = waiting_for(second, planned[name]) if name in planned else set()
        for early in sorted((waiting_for(transition, running) & planned.keys()) - still):
            yield f"{early} does not wait for {name}"
        assert execute(left, second, now, realistic=True).complete, f"no end after {name}"
        healthy = {node.name for node in second.state.nodes if second.plan.clean(node)}
        assert not healthy & set(left.xpath("//lrm_rsc_op[@op-status='-1']/@on_node")), f"{name} never ends"


@pytest.mark.parametrize("seed", seeds())
def test_what_waited_for_a_running_operation_still_waits_after_a_new_decision(seed: int) -> None:
    cluster, rng, now = RandomCluster(seed), random.Random(seed), 1_700_000_000
    for number in range(EVENTS):
        event = cluster.perturb(now) if number else "the cluster starts"
        for _ in range(2):
            now += 10
            transition = schedule(cluster.cib, now)
            found = list(overtakings(cluster.cib, transition, now, rng))
            assert not found, f"seed {seed}, event {number} ({event}): {found}"
            execute(cluster.cib, transition, now, realistic=True)
