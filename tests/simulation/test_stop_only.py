"""A resource with `multiple-active=stop_only` stays stopped after a double start, until somebody starts it."""

import pytest
from calm_cluster import fence_device, play, primitive, seed_for

from crm.cib.operations import Kind, Operation
from crm.daemon.node.assembly import Node
from crm.simulator.cluster import course
from crm.simulator.cluster.box import STARTED
from crm.simulator.cluster.configuration import Configuration

STARTED_PAIR = '<meta_attributes id="own"><nvpair id="own-role" name="target-role" value="Started"/></meta_attributes>'
SERVICES = {
    "primitive": primitive("p0"),
    "with-a-target-role": primitive("p0", inside=STARTED_PAIR),
    "member-of-a-started-group": f'<group id="g0">{STARTED_PAIR}{primitive("p0")}</group>',
}


def configuration(service: str) -> Configuration:
    return Configuration(
        options={"stonith-enabled": "true"},
        resources=[fence_device("n1 n2 n3"), service],
        defaults={"multiple-active": "stop_only"},
        primitives=["p0"],
        tops=["g0" if "<group" in service else "p0"],
    )


def start_by_hand(run: course.Course) -> None:
    """Start the service on a second node, and let the cluster find it."""
    idle = next(box for box in run.world.boxes.values() if "p0" not in box.running)
    idle.running["p0"] = STARTED
    run.clients.cleanup(idle)


@pytest.mark.parametrize("service", SERVICES.values(), ids=list(SERVICES))
def test_neither_a_recheck_nor_another_dc_starts_it_again(service: str) -> None:
    places: list[list[str]] = []

    def story(run: course.Course) -> None:
        world = run.world
        start_by_hand(run)
        world.run_for(5_000)
        run.clients.recheck(world.boxes[1])
        world.run_for(5_000)
        places.append([box.name for box in world.boxes.values() if "p0" in box.running])
        dc = next(box for box in world.boxes.values() if box.node and box.node.controller.coordinator)
        world.cut_power(dc.node_id)
        world.run_for(30_000)
        places.append([box.name for box in world.boxes.values() if "p0" in box.running])

    assert play(story, configuration(service)).failure == "", f"seed {seed_for(3)}"
    assert places == [[], []]


def test_the_change_is_not_blamed_on_the_last_user() -> None:
    authors: list[str | None] = []

    async def as_alice(node: Node) -> None:
        text = '<primitive id="p0" description="mine"/>'
        await node.cib.request(Operation(Kind.MODIFY, xml=text, scope="resources", stamp=(("update-user", "alice"),)))
        await note_author(node)

    async def note_author(node: Node) -> None:
        authors.append(node.cib.document.get("update-user"))

    def story(run: course.Course) -> None:
        run.clients.ask(run.world.boxes[1], as_alice)
        start_by_hand(run)
        run.world.run_for(5_000)
        run.clients.ask(run.world.boxes[1], note_author)

    assert play(story, configuration(primitive("p0"))).failure == "", f"seed {seed_for(3)}"
    assert authors == ["alice", ""]


def test_a_fence_device_that_both_sides_of_a_split_have_started_still_fences() -> None:
    def story(run: course.Course) -> None:
        world = run.world
        holder = next(box for box in world.boxes.values() if "fence0_start" in str(box.node.executing.core.history()))
        world.power.dead_until = world.now + 5_000
        world.network.cut = {
            (a, b) for a in world.boxes for b in world.boxes if (a == holder.node_id) != (b == holder.node_id)
        }
        world.run_for(3_000)
        world.network.heal()
        world.run_for(10_000)
        assert not {"kept_stopped", "ran_twice"} & set(world.watch.counts.events)
        boots = world.boxes[3].boots
        world.cut_power(3)
        world.run_for(20_000)
        assert world.boxes[3].boots > boots

    configured = configuration(primitive("p0"))
    configured.options["no-quorum-policy"] = "freeze"
    assert play(story, configured).failure == "", f"seed {seed_for(3)}"


def test_a_double_start_is_an_event() -> None:
    def story(run: course.Course) -> None:
        assert "ran_twice" not in run.world.watch.counts.events
        start_by_hand(run)
        run.world.run_for(5_000)
        assert run.world.watch.counts.events["ran_twice"] == 1

    assert play(story, configuration(primitive("p0"))).failure == "", f"seed {seed_for(3)}"
