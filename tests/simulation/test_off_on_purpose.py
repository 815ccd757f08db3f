"""Stories of a node that has left cleanly, and is fenced later because all the others have restarted."""

from collections.abc import Callable

import pytest
from calm_cluster import fence_device, play, primitive

from crm.admin.commands import nodes
from crm.admin.commands.command import ANYBODY, Command
from crm.simulator.cluster.configuration import Configuration
from crm.simulator.cluster.course import Course
from crm.simulator.cluster.statements import sequence
from crm.simulator.cluster.statements.terminal import Terminal, virtual_time
from crm.simulator.cluster.world import ClusterWorld


def type_on(world: ClusterWorld, node: int, command: Command[object]) -> None:
    with virtual_time(world):
        command.run(Terminal(world, world.boxes[node]), ANYBODY)
    world.run_for(20_000)


def shut_down(world: ClusterWorld, node: int) -> None:
    type_on(world, node, nodes.Leave((f"n{node}",)))
    world.cut_power(node)


def leaves(world: ClusterWorld) -> None:
    shut_down(world, 3)


def leaves_while_the_next_dc_is_away(world: ClusterWorld) -> None:
    shut_down(world, 1)
    shut_down(world, 3)


def is_switched_off(world: ClusterWorld) -> None:
    type_on(world, 1, nodes.Fence("n3", "off"))


def leaves_and_returns(world: ClusterWorld) -> None:
    shut_down(world, 3)
    world.power_on(3)
    world.run_for(30_000)


@pytest.mark.parametrize(
    ("before", "stays_off"),
    [(leaves, True), (leaves_while_the_next_dc_is_away, True), (is_switched_off, True), (leaves_and_returns, False)],
)
def test_the_fencing_after_a_cold_start_switches_on_only_a_node_that_was_lost(
    before: Callable[[ClusterWorld], None], stays_off: bool
) -> None:
    def story(run: Course) -> None:
        world = run.world
        sequence.prepare(world)
        for box in world.places:
            box.burnt_out = False
        before(world)
        for _ in range(2):  # The first fencing must not make the members forget.
            for node in (1, 2, 3):
                world.cut_power(node)
            world.power_on(1)
            world.power_on(2)
            world.run_for(200_000)
            assert any("p0" in box.running for box in world.places)
            assert world.boxes[3].powered != stays_off

    resources = [fence_device("n1 n2 n3"), primitive("p0")]
    configuration = Configuration(
        options={"stonith-enabled": "true"}, resources=resources, primitives=["p0"], tops=["p0"]
    )
    assert play(story, configuration).failure == ""
