"""A guest or a container that leaves the configuration ends in order: its services stop first, and nobody is fenced."""

import random

import pytest
from calm_cluster import fence_device, play, primitive, seed_for

from crm.simulator.cluster import editing
from crm.simulator.cluster.configuration import Configuration, draw_bundle, draw_guest
from crm.simulator.cluster.course import Course

TWO_CONTAINERS = 0
"""A seed with which the bundle has two containers."""


def configuration(top: str) -> Configuration:
    made = Configuration(
        options={"stonith-enabled": "true"},
        resources=[fence_device("n1 n2 n3"), primitive("p0")],
        primitives=["p0"],
        tops=["p0"],
    )
    if top == "b":
        draw_bundle(made, random.Random(TWO_CONTAINERS))
        assert len(made.containers) == 2
    else:
        draw_guest(made, random.Random(0), "r1")
        made.constraints.append('<rsc_location id="home" rsc="p0" node="r1" score="100"/>')
    return made


@pytest.mark.parametrize("before", ["nothing", "crms restart", "refresh", "refresh without probes yet"])
@pytest.mark.parametrize(
    ("top", "edit"), [("vm-r1", "deleted"), ("vm-r1", "no guest"), ("b", "deleted"), ("b", "one container")]
)
def test_its_services_stop_first(top: str, edit: str, before: str, monkeypatch: pytest.MonkeyPatch) -> None:
    made = configuration(top)

    def story(run: Course) -> None:
        world, cut_short = run.world, []
        for box in world.boxes.values() if before == "crms restart" else ():
            world.kill_crm(box.node_id)
            world.run_for(5_000)
        if before.startswith("refresh"):
            run.clients.cleanup(world.boxes[1])
            world.run_for(5_000 if before == "refresh" else 0)
        last = world.remotes.boxes[max(world.remotes.boxes)]
        assert last.running
        cut_power = world.remotes.cut_power

        def watched(node_id: int) -> None:
            cut_short.extend(world.remotes.boxes[node_id].running)
            cut_power(node_id)

        monkeypatch.setattr(world.remotes, "cut_power", watched)
        run.clients.load(world.boxes[1], editing.replacement(made, [(top, edit)]))
        world.run_for(20_000)
        assert (cut_short, last.running) == ([], {})
        assert "fence_requested" not in world.watch.counts.events
        assert sum("p0" in box.running for box in world.boxes.values()) == 1
        run.clients.load(world.boxes[1], editing.replacement(made))

    assert play(story, made, remotes=int(top != "b")).failure == "", f"seed {seed_for(3)}"
