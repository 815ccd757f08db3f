"""A node shuts down and leaves its services running. Its watchdog may stop only if nobody will rely on it."""

import pytest
from calm_cluster import Story, play, primitive, seed_for

from crm.cib.operations import Kind, Operation
from crm.daemon.node.assembly import Node
from crm.simulator.cluster import course
from crm.simulator.cluster.configuration import Configuration

MAINTENANCE = (
    '<node id="1"><instance_attributes id="nodes-1">'
    '<nvpair id="nodes-1-maintenance" name="maintenance" value="{}"/></instance_attributes></node>'
)


def set_maintenance(run: course.Course, at: int, value: str) -> None:
    async def change(node: Node) -> None:
        await node.cib.request(Operation(Kind.MODIFY, xml=MAINTENANCE.format(value), scope="nodes"))

    run.clients.ask(run.world.boxes[at], change)


def boots_of_the_holder(story: Story) -> int:
    """Play a story while n1 runs a service in maintenance. Return how often n1 has booted meanwhile."""
    configuration = Configuration(
        options={"stonith-enabled": "true", "fencing-watchdog-timeout": "-1"},
        resources=[primitive("p0")],
        constraints=['<rsc_location id="home" rsc="p0" node="n1" score="10"/>'],
        primitives=["p0"],
        tops=["p0"],
    )
    boots: list[int] = []

    def whole(run: course.Course) -> None:
        world, holder = run.world, run.world.boxes[1]
        set_maintenance(run, 1, "true")
        world.run_for(1_000)
        before = holder.boots
        story(run)
        world.run_for(30_000)
        boots.append(holder.boots - before)
        assert sum("p0" in box.running for box in world.boxes.values()) == 1

    assert play(whole, configuration, watchdogs=True).failure == "", f"seed {seed_for(3, watchdogs=True)}"
    return boots[0]


@pytest.mark.parametrize("after_ms", [0, 300, 900])
def test_a_node_that_is_cut_off_is_reset(after_ms: int) -> None:
    def story(run: course.Course) -> None:
        run.world.network.cut = {(1, 2), (2, 1), (1, 3), (3, 1)}
        run.world.run_for(after_ms)
        run.world.restart_unit(run.world.boxes[1], away_ms=60_000)
        run.world.run_for(2_000)
        set_maintenance(run, 2, "false")

    assert boots_of_the_holder(story) == 1


@pytest.mark.parametrize("nodes", [(1,), (1, 2, 3), (3, 2, 1)], ids=["alone", "first-of-all", "last-of-all"])
@pytest.mark.parametrize("pause_ms", [0, 30])
def test_a_shutdown_that_all_have_heard_resets_nothing(nodes: tuple[int, ...], pause_ms: int) -> None:
    def story(run: course.Course) -> None:
        for node_id in nodes:
            run.world.restart_unit(run.world.boxes[node_id], away_ms=10_000)
            run.world.run_for(pause_ms)

    assert boots_of_the_holder(story) == 0


def test_the_maintenance_may_end_while_the_order_to_leave_is_on_its_way() -> None:
    seed = 2981004253
    assert course.run(seed).failure == "", f"seed {seed}"
