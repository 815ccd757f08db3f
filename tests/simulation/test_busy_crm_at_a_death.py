"""A crm that reads its events late still knows that a node has died, and does not wait for its restart."""

import pytest
from calm_cluster import fence_device, play, primitive, seed_for

from crm.simulator.cluster.configuration import Configuration
from crm.simulator.cluster.course import Course


@pytest.mark.parametrize("size", [2, 3])
@pytest.mark.parametrize("busy_ms", [700, 1500])
def test_the_dc_does_not_wait_for_a_dead_node(size: int, busy_ms: int) -> None:
    victim = f"n{size}"
    events: list[int] = []

    def story(run: Course) -> None:
        world = run.world
        before = world.watch.counts.events.get("waiting_for", 0)
        world.cut_power(size)
        for node_id in range(1, size):
            world.hang(node_id, busy_ms)
        world.run_for(10_000)
        events.extend((world.watch.counts.events.get("waiting_for", 0) - before, world.watch.counts.events["fenced"]))

    configuration = Configuration(
        options={"stonith-enabled": "true"},
        resources=[fence_device(" ".join(f"n{each + 1}" for each in range(size))), primitive("p0")],
        constraints=[f'<rsc_location id="home" rsc="p0" node="{victim}" score="10"/>'],
        primitives=["p0"],
        tops=["p0"],
    )
    assert play(story, configuration, size=size).failure == "", f"seed {seed_for(size)}"
    assert events == [0, 1]
