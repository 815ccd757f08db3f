"""A crm that gets SIGTERM before it has read the state of its predecessor still has its services moved away."""

import asyncio

import pytest
from calm_cluster import fence_device, play, primitive, seed_for

from agents.runner.running import Orphan
from crm.simulator.cluster import agents, course
from crm.simulator.cluster.configuration import Configuration


def test_the_node_does_not_take_itself_for_empty(monkeypatch: pytest.MonkeyPatch) -> None:
    configuration = Configuration(
        options={"stonith-enabled": "true"},
        resources=[fence_device("n1 n2 n3"), primitive("p0")],
        primitives=["p0"],
        tops=["p0"],
    )
    found: list[tuple[bool, int]] = []

    async def slowly(_: object) -> list[Orphan]:
        await asyncio.sleep(0.5)  # simulated time
        return []

    def story(run: course.Course) -> None:
        world = run.world
        (holder,) = (box for box in world.boxes.values() if "p0" in box.running)
        monkeypatch.setattr(agents.SimulatedRunner, "end_orphans", slowly)
        world.kill_crm(holder.node_id)
        while not holder.crm_up:
            world.run_for(10)
        world.restart_unit(holder, away_ms=10_000)
        world.run_for(5_000)
        found.append(("p0" in holder.running, sum("p0" in box.running for box in world.boxes.values())))

    assert play(story, configuration).failure == "", f"seed {seed_for(3)}"
    assert found == [(False, 1)]
