"""A remote node is lost during an operation. The same operation must run normally after the node has returned."""

import pytest
from calm_cluster import play, seed_for, set_role
from test_guest_in_maintenance import cluster_with

from crm.simulator.cluster.agents import Temper
from crm.simulator.cluster.course import Course
from crm.simulator.cluster.remotes import FIRST_ID


@pytest.mark.parametrize("kind", ["guest", "machine"])
@pytest.mark.parametrize("role", ["Started", "Stopped"])
@pytest.mark.parametrize("member_dies", [False, True], ids=["alone", "with-a-member"])
def test_a_later_operation_does_not_wait_for_the_lost_one(kind: str, role: str, member_dies: bool) -> None:
    places: list[list[str]] = []

    def story(run: Course) -> None:
        world = run.world

        def wish(wanted: str, wait_ms: int = 5_000) -> None:
            set_role(run, "primitive", "p0", wanted)
            world.run_for(wait_ms)
            places.append([box.name for box in world.places if "p0" in box.running])

        if role == "Started":
            wish("Stopped")
        world.temper = Temper(hangs=1.0)
        wish(role, 100)
        world.temper = Temper()
        for box in world.boxes.values():
            box.running.pop("vm-r1", None)
        world.remotes.cut_power(FIRST_ID)
        if member_dies:  # The new view ends the transition, also if it waits for a start.
            holders = [box for box in world.boxes.values() if "r1" in box.node.executing.core.active_resources()]
            world.cut_power(next(n for n, box in world.boxes.items() if box not in (*holders, world.dc()) and n != 1))
        set_role(run, "primitive", "p0", "Stopped")
        world.run_for(40_000)
        places.clear()
        wish("Started")
        wish("Stopped")

    assert play(story, cluster_with(kind), size=5, remotes=1).failure == "", f"seed {seed_for(5)}"
    assert places == [["r1"], []]
