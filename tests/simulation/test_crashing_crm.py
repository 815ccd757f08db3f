"""A node whose crm joins and crashes again and again is fenced, so that its services are watched again."""

import pytest
from calm_cluster import fence_device, play, primitive

from crm.core.controller.crashes import MAX_RESTARTS
from crm.simulator.cluster.configuration import Configuration
from crm.simulator.cluster.course import Course


def configuration(fencing: str = "true") -> Configuration:
    return Configuration(
        options={"stonith-enabled": fencing, "stonith-action": "off"},
        resources=[fence_device("n1 n2 n3"), primitive("p0")],
        constraints=['<rsc_location id="home" rsc="p0" node="n1" score="100"/>'],
        primitives=["p0"],
        tops=["p0"],
    )


def crash(run: Course, times: int, every_ms: int) -> list[str]:
    """Kill the crm of n1 so often. Return where the service runs then."""
    for _ in range(times):
        run.world.kill_crm(1)
        run.world.run_for(every_ms)
    return [box.name for box in run.world.places if "p0" in box.running]


@pytest.mark.parametrize(("size", "every_ms"), [(2, 1_000), (3, 2_000)])
def test_the_node_is_fenced_and_gets_a_new_chance_after_its_boot(size: int, every_ms: int) -> None:
    def story(run: Course) -> None:
        world = run.world
        assert crash(run, MAX_RESTARTS, every_ms) == ["n1"]
        assert crash(run, 8, every_ms) in (["n2"], ["n3"])
        assert not world.boxes[1].powered
        world.power_on(1)
        world.run_for(5_000)
        assert (crash(run, 3, every_ms), world.power.cuts) == (["n1"], 1)

    assert play(story, configuration(), size=size).failure == ""


def test_without_fencing_the_crashes_are_reported_and_nothing_starts_twice() -> None:
    def story(run: Course) -> None:
        starts = run.world.watch.counts.starts
        assert crash(run, MAX_RESTARTS + 4, 1_000) == ["n1"]
        assert run.world.watch.counts.starts == starts
        assert "crm_keeps_crashing" in run.world.watch.counts.events

    assert play(story, configuration("false")).failure == ""
