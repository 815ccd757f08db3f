"""No device can fence a lost node. Work that does not need the fencing is not slowed down by the failing attempts."""

import pytest
from calm_cluster import fence_device, play, primitive, seed_for, set_role

from crm.simulator.cluster import course
from crm.simulator.cluster.configuration import Configuration

MEMBERS = [f"g0m{number}" for number in range(8)]


@pytest.mark.parametrize("batch_limit", ["0", "2"])
def test_a_group_stops_and_starts_in_one_go(batch_limit: str) -> None:
    configuration = Configuration(
        options={"stonith-enabled": "true", "batch-limit": batch_limit, "stonith-max-attempts": "2"},
        resources=[fence_device("n1 n2"), f'<group id="g0">{"".join(map(primitive, MEMBERS))}</group>'],
        constraints=['<rsc_location id="home" rsc="g0" node="n1" score="INFINITY"/>'],
        defaults={"requires": "quorum"},
        primitives=MEMBERS,
        tops=["g0"],
    )
    running: list[int] = []

    def story(run: course.Course) -> None:
        world = run.world
        world.boxes[3].burnt_out = True
        world.cut_power(3)
        world.run_for(20_000)
        for role in ("Stopped", "Started"):
            set_role(run, "group", "g0", role)
            world.run_for(3_000)
            running.append(len(world.boxes[1].running.keys() & set(MEMBERS)))

    assert play(story, configuration).failure == "", f"seed {seed_for(3)}"
    assert running == [0, len(MEMBERS)]
