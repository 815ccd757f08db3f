"""A DC is cut off and has not noticed yet. It must not send a resource to a node without the others' knowledge.

Live migrations often use a network of their own, so they can succeed although the heartbeats do not arrive.
"""

import pytest
from calm_cluster import fence_device, play, primitive, seed_for
from test_live_migration_meanwhile import prefer

from crm.simulator.cluster import course
from crm.simulator.cluster.configuration import Configuration


@pytest.mark.parametrize("fencing", ["true", "false"])
@pytest.mark.parametrize("heals", [False, True], ids=["dies", "heals"])
@pytest.mark.parametrize(
    ("size", "cut_off", "source"), [(3, {1}, "n1"), (5, {1, 2}, "n2")], ids=["source-is-dc", "source-beside-dc"]
)
def test_the_resource_runs_once(fencing: str, heals: bool, size: int, cut_off: set[int], source: str) -> None:
    names = [f"n{number}" for number in range(1, size + 1)]
    target, second_best = names[-2:]
    configuration = Configuration(
        options={"stonith-enabled": fencing},
        resources=[fence_device(" ".join(names)), primitive("p0", "Moving")],
        constraints=[
            f'<rsc_location id="home" rsc="p0" node="{source}" score="10"/>',
            f'<rsc_location id="spare" rsc="p0" node="{second_best}" score="5"/>',
        ],
        defaults={"allow-migrate": "true"},
        primitives=["p0"],
        tops=["p0"],
    )
    places: list[list[str]] = []

    def story(run: course.Course) -> None:
        world = run.world
        world.network.cut = {(a, b) for a in world.boxes for b in world.boxes if (a in cut_off) != (b in cut_off)}
        prefer(run, target, 100)
        world.run_for(200)
        places.append([box.name for box in world.boxes.values() if "p0" in box.running])
        if heals:
            world.network.heal()
        else:
            for node_id in cut_off:
                world.cut_power(node_id)
        world.run_for(20_000)
        places.append([box.name for box in world.boxes.values() if "p0" in box.running])

    outcome = play(story, configuration, size=size)
    assert outcome.failure == "", f"seed {seed_for(size)}"
    assert places == [[source], [target if heals else second_best]]


def test_a_migration_is_ordered_again_if_a_member_ends_before_it_has_confirmed() -> None:
    configuration = Configuration(
        options={"stonith-enabled": "true"},
        resources=[fence_device("n1 n2 n3"), primitive("p0", "Moving")],
        constraints=['<rsc_location id="home" rsc="p0" node="n1" score="10"/>'],
        defaults={"allow-migrate": "true"},
        primitives=["p0"],
        tops=["p0"],
    )

    def story(run: course.Course) -> None:
        run.world.cut_power(3)
        prefer(run, "n2", 100)
        run.world.run_for(20_000)

    outcome = play(story, configuration, trace=True)
    assert (outcome.failure, outcome.refused) == ("", []), f"seed {seed_for(3)}"
    steps = ("action_cancelled", "migrate_to p0", "migrate_from p0")
    assert [step for line in outcome.log for step in steps if step in line] == list(steps)
