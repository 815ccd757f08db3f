"""A node that leaves after `shutdown-escalation` is fenced, and its services are recovered without an operator."""

import pytest
from calm_cluster import fence_device, play, primitive, seed_for

from crm.simulator.cluster import course
from crm.simulator.cluster.agents import Temper
from crm.simulator.cluster.configuration import Configuration

SLOW_STOP = '<operations><op id="stop" name="stop" interval="0" timeout="1h"/></operations>'


@pytest.mark.parametrize("watchdogs", [False, True], ids=["device", "only-watchdogs"])
def test_a_service_whose_stop_hangs_is_recovered(watchdogs: bool) -> None:
    configuration = Configuration(
        options={"stonith-enabled": "true", "shutdown-escalation": "3s", "fencing-watchdog-timeout": str(-watchdogs)},
        resources=[*([] if watchdogs else [fence_device("n1 n2 n3")]), primitive("p0", inside=SLOW_STOP)],
        primitives=["p0"],
        tops=["p0"],
    )
    found: list[tuple[int, int]] = []

    def story(run: course.Course) -> None:
        world = run.world
        (holder,) = (box for box in world.boxes.values() if "p0" in box.running)
        boots = holder.boots
        world.temper = Temper(slow=1.0, slow_ms=3_000_000)
        world.restart_unit(holder, away_ms=60_000)
        world.run_for(1_000)
        world.temper = Temper()
        world.run_for(40_000)
        found.append((holder.boots - boots, sum("p0" in box.running for box in world.boxes.values())))

    assert play(story, configuration, watchdogs=watchdogs).failure == "", f"seed {seed_for(3, watchdogs)}"
    assert found == [(1, 1)], "the node restarts once, and the service runs on one node"
