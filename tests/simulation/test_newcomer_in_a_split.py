"""A service does not move to a node that the part with quorum takes for off. That part would start it a second time."""

from typing import Any

import pytest
from calm_cluster import fence_device, play, primitive, seed_for

from crm.simulator.cluster import course
from crm.simulator.cluster.box import Box
from crm.simulator.cluster.configuration import Configuration
from crm.simulator.cluster.world import ClusterWorld

SMALL = {1, 2}


def configuration(policy: str) -> Configuration:
    scores = {"n2": 100, "n1": 10, "n5": 5}
    return Configuration(
        options={"stonith-enabled": "true", "stonith-action": "off", "no-quorum-policy": policy},
        resources=[fence_device("n1 n2 n3 n4 n5"), primitive("p0")],
        constraints=[f'<rsc_location id="{k}" rsc="p0" node="{k}" score="{v}"/>' for k, v in scores.items()],
        primitives=["p0"],
        tops=["p0"],
    )


def split(world: ClusterWorld) -> None:
    world.network.cut = {(a, b) for a in world.boxes for b in world.boxes if (a in SMALL) != (b in SMALL)}


def hosts(world: ClusterWorld) -> list[str]:
    return [box.name for box in world.boxes.values() if "p0" in box.running]


def switch_off_n2(world: ClusterWorld) -> None:
    world.cut_power(2)
    world.run_for(8_000)
    assert hosts(world) == ["n1"]


def test_a_frozen_service_does_not_move_to_a_node_that_has_booted_during_the_split() -> None:
    places: list[list[str]] = []

    def story(run: course.Course) -> None:
        world = run.world
        switch_off_n2(world)
        split(world)
        world.power.dead_until = world.now + 12_000
        world.run_for(2_000)
        world.power_on(2)
        world.run_for(9_000)
        places.append(hosts(world))
        world.run_for(30_000)
        places.append(hosts(world))

    assert play(story, configuration("freeze"), size=5).failure == "", f"seed {seed_for(5)}"
    assert places == [["n1"], ["n5"]]


@pytest.mark.parametrize("policy", ["stop", "freeze"])
def test_a_node_is_fenced_if_the_split_hides_that_it_has_joined(policy: str, monkeypatch: pytest.MonkeyPatch) -> None:
    fenced: set[str] = set()

    def story(run: course.Course) -> None:
        world = run.world
        switch_off_n2(world)
        on_event = world.watch.event

        def split_when_synchronised(box: Box, record: dict[str, Any]) -> None:
            on_event(box, record)
            if record["event"] == "dc" and box.name == "n1" and not world.network.cut:
                split(world)
            if record["event"] == "fenced":
                fenced.add(record["target"])

        monkeypatch.setattr(world.watch, "event", split_when_synchronised)
        world.power_on(2)
        world.run_for(20_000)
        monkeypatch.undo()

    assert play(story, configuration(policy), size=5).failure == "", f"seed {seed_for(5)}"
    assert fenced == {"n1", "n2"}
