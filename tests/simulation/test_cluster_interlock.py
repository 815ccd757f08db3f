"""The interlock alone keeps every resource from running twice, under any faults and with a policy engine that starts
resources at random.
"""

import pytest

from crm.core.interlock.table import Interlock
from crm.simulator.cluster import editing, mutants
from crm.simulator.cluster.course import Course, run
from crm.simulator.cluster.dice import Dice
from crm.simulator.cluster.swarm import draw
from crm.simulator.cluster.world import ClusterWorld

SEEDS = [seed for seed in range(1, 40) if draw(Dice(seed)).fencing and draw(Dice(seed)).configuration.primitives][:8]
"""Seeds with fencing. Without fencing, it is unknown when a lost node has stopped its resources."""
TWICE = ("active twice", "start before fencing is confirmed")


@pytest.fixture
def careless(monkeypatch: pytest.MonkeyPatch) -> None:
    """Make the checkers report only resources that run twice. A random policy engine violates all other checks, too."""
    fail = ClusterWorld.fail

    def mind(world: ClusterWorld, text: str) -> None:
        if text.startswith(TWICE):
            fail(world, text)

    monkeypatch.setattr(ClusterWorld, "fail", mind)
    monkeypatch.setattr(editing, "SHARE", 0)  # An edit may clone a primitive. The interlock does not count instances.
    monkeypatch.setattr(Course, "liveness", lambda course: 0)


@pytest.mark.usefixtures("careless")
def test_the_interlock_alone_keeps_every_resource_single() -> None:
    with mutants.installed("start-at-random"):
        outcomes = [run(seed) for seed in SEEDS]
    assert {outcome.seed: outcome.failure for outcome in outcomes if outcome.failure} == {}
    assert sum(len(outcome.refused) for outcome in outcomes) > len(SEEDS)


@pytest.mark.usefixtures("careless")
def test_without_the_interlock_resources_run_twice(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Interlock, "refusal", lambda *_: ())
    with mutants.installed("start-at-random"):
        assert any(run(seed).failure.startswith(TWICE) for seed in SEEDS)
