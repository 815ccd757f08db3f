"""A blocked service delays a shutdown. An operator ends the service by hand, and refreshes it."""

import pytest
from calm_cluster import Story, fence_device, play, primitive, seed_for, set_meta

from crm.simulator.cluster.box import STARTED
from crm.simulator.cluster.configuration import Configuration
from crm.simulator.cluster.course import Course


def runs_twice(run: Course) -> None:
    run.world.boxes[3].running["p1"] = STARTED
    run.clients.cleanup(run.world.boxes[1])


def is_unmanaged(run: Course) -> None:
    set_meta(run, "primitive", "p1", "is-managed", "false")


@pytest.mark.parametrize("block", [runs_twice, is_unmanaged])
@pytest.mark.parametrize("ended", [True, False], ids=["ended", "still-running"])
def test_a_refresh_finds_out_whether_the_service_still_blocks(block: Story, ended: bool) -> None:
    configuration = Configuration(
        options={"stonith-enabled": "true"},
        resources=[fence_device("n1 n2 n3"), f'<group id="g">{primitive("p0")}{primitive("p1")}</group>'],
        constraints=['<rsc_location id="home" rsc="g" node="n2" score="10"/>'],
        defaults={"multiple-active": "block"},
        primitives=["p0", "p1"],
        tops=["g"],
    )

    def story(run: Course) -> None:
        world, leaving = run.world, run.world.boxes[2]
        block(run)
        world.run_for(2_000)
        world.restart_unit(leaving, away_ms=20_000)
        world.run_for(5_000)
        assert leaving.crm_up, "the story needs a blocked shutdown"
        for wanted in (not ended, False):
            if not wanted:
                leaving.running.pop("p1", None)
            run.clients.cleanup(world.boxes[1])
            world.run_for(5_000)
            assert (leaving.crm_up, "p0" in leaving.running) == (wanted, wanted)
        set_meta(run, "primitive", "p1", "is-managed", "true")

    assert play(story, configuration).failure == "", f"seed {seed_for(3)}"
