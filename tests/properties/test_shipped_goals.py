"""All that Vigil ships reaches its goals although the plan is replaced after each action.

The goals are start, switchover, stop, standby, and the shutdown of one node and of all. A pair takes about two seconds,
and there are thousands. So each site is once the first and once the second of a pair in one round.
`VIGIL_PAIR_ROUNDS=60 pytest tests/properties/test_shipped_goals.py` has every pair.
"""

import os
import random

import pytest
from aborted_plans import AbortingCluster
from shipped_sites import SITES, built, ties_for

ROUNDS = int(os.environ.get("VIGIL_PAIR_ROUNDS", "1"))
NAMES = random.Random(0).sample(sorted(SITES), len(SITES))


@pytest.mark.parametrize("seed", [0, 1])
@pytest.mark.parametrize(
    ("first", "then", "tie"), [("postgresql of 0.3.0", "service", "order"), ("mariadb", "protect --folder", "--beside")]
)
def test_an_application_and_its_database_reach_all_goals(first, then, tie, seed):
    AbortingCluster(built(first, then, tie=tie, backwards=bool(seed)), seed).live()


@pytest.mark.parametrize("seed", [0, 1])
@pytest.mark.parametrize("database", ["postgresql", "redis"])
def test_an_application_outlasts_a_switchover_and_stops_first_at_a_shutdown(database, seed):
    cluster = AbortingCluster(built(database, "protect", tie="--needs"), seed)
    cluster.serve("start")
    cluster.log.clear()
    cluster.switch_over(*cluster.promotable())
    assert not [line for line in cluster.log if line.startswith("shop")]
    cluster.log.clear()
    cluster.shut_down("n1", "n2")
    demotion = next(place for place, line in enumerate(cluster.log) if "_demote_" in line)
    assert any(line.startswith("shop.service_stop") for line in cluster.log[:demotion])


@pytest.mark.parametrize("backwards", [False, True])
@pytest.mark.parametrize("machine", ["protect --vm on drbd", "protect --vm on a shared disk"])
def test_storage_follows_its_service_to_the_new_primary(machine, backwards):
    cluster = AbortingCluster(built("mariadb", machine, tie="--beside", backwards=backwards), 0)
    cluster.serve("start")
    cluster.switch_over(database := cluster.state.by_id["db-copies"])
    assert [node.name for node in cluster.state.by_id["mail"].active_nodes] == list(cluster.primaries(database))


@pytest.mark.parametrize("name", [name for name in SITES if "recipes/" not in name and "gfs2" not in name])
def test_each_generated_resource_returns_after_a_passing_failure_on_each_node(name):
    cluster = AbortingCluster(built(name), 0)
    cluster.serve("start")
    for primitive in cluster.cib.xpath("configuration/resources//primitive[@class!='stonith']/@id"):
        cluster.fail_everywhere(primitive)


@pytest.mark.extended
@pytest.mark.parametrize("seed", [0, 1])
@pytest.mark.parametrize("name", SITES)
def test_each_site_reaches_all_goals(name, seed):
    AbortingCluster(built(name), seed).live()


@pytest.mark.extended
@pytest.mark.parametrize(
    ("first", "then"),
    [(name, NAMES[(at + 1 + turn) % len(NAMES)]) for turn in range(ROUNDS) for at, name in enumerate(NAMES)],
)
def test_two_sites_reach_all_goals(first, then):
    dice = random.Random(f"{first} {then}")
    cib = built(first, then, tie=dice.choice(ties_for(first, then)), backwards=dice.random() < 0.5)
    AbortingCluster(cib, dice.randrange(100)).live()
