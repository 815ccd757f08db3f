"""The graphs of a running DC keep the rules of `graph_rules`, also when parts of the cluster are left alone.

To run more seeds: `VIGIL_POLICY_SEEDS=1000-2000 pytest tests/properties/test_graph_rules.py`.
"""

import random

import graph_rules
import pytest
from lxml.etree import _Element
from random_clusters import RandomCluster
from random_events import set_pair
from random_stacks import RandomStack
from test_policy_random_clusters import seeds

from crm.policy.schedule import schedule
from crm.policy.simulate import execute

EVENTS = 6
STEPS = 4
INTERRUPTED = 0.3
EDITS = (
    ("nodes/node", "instance_attributes", "maintenance", ("true", "true", "false")),
    ("nodes/node", "instance_attributes", "standby", ("true", "false")),
    ("resources//primitive", "meta_attributes", "is-managed", ("false", "true")),
    ("resources//group/primitive", "meta_attributes", "target-role", ("Stopped", "Unpromoted", "Started")),
    ("resources/clone", "meta_attributes", "is-managed", ("false", "true")),
    ("resources/clone", "meta_attributes", "clone-max", ("1", "2", "5")),
    ("resources/clone", "meta_attributes", "target-role", ("Unpromoted", "Started")),
)


def edit(cib: _Element, rng: random.Random) -> None:
    """Change one attribute, and often the promotion scores of a node, so that the promoted role wants to move."""
    path, tag, name, values = rng.choice(EDITS)
    if owners := cib.findall(f"configuration/{path}"):
        set_pair(rng.choice(owners), tag, name, rng.choice(values))
    score = rng.choice(("1", "500", "2000", "-INFINITY"))
    for pair in rng.choice(cib.findall("status/node_state")).iter("nvpair"):
        if pair.get("name", "").startswith("master-"):
            pair.set("value", score)


@pytest.mark.parametrize("seed", seeds())
def test_no_order_of_the_actions_breaks_a_safety_rule(seed: int) -> None:
    cluster, rng, now = RandomCluster(seed, small=seed % 3 > 0), random.Random(seed), 1_700_000_000
    for number in range(EVENTS):
        if number:
            cluster.perturb(now)
            edit(cluster.cib, rng)
        for _ in range(STEPS):
            now += 10
            transition = schedule(cluster.cib, now)
            assert graph_rules.faults(transition) == [], f"seed {seed}, event {number}"
            if transition.idle:
                break
            execute(cluster.cib, transition, now, realistic=True)


@pytest.mark.parametrize("seed", seeds())
def test_no_order_of_the_actions_leaves_a_service_without_its_storage(seed: int) -> None:
    """Some transitions end in the middle, so the next one finds groups and clones with mixed roles."""
    stack, now = RandomStack(seed), 1_700_000_000
    for number in range(EVENTS):
        event = stack.perturb(now) if number else "the cluster starts"
        for _ in range(STEPS):
            now += 10
            transition = schedule(stack.cib, now)
            found = graph_rules.faults(transition) + graph_rules.stack_faults(transition, stack.needs)
            assert found == [], f"seed {seed}, event {number} ({event}): {found}"
            changing = [action for action in transition.synapses if action.task in graph_rules.CHANGING]
            interrupted = bool(number and changing) and stack.random.random() < INTERRUPTED
            if interrupted:
                never = stack.random.choice(changing)
                transition.inputs[never.synapse].append(never)
            execute(stack.cib, transition, now, realistic=True)
            if interrupted or transition.idle:
                break
