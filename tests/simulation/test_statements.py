"""Plans, rehearsals and verdicts agree with what the simulated machines do. Each check catches its mutant."""

import random
from collections.abc import Callable

import pytest
from calm_cluster import fence_device, play, primitive
from test_guest_in_maintenance import CARRIERS, MONITOR

from crm.admin.commands import nodes, resources
from crm.admin.commands.command import Command
from crm.simulator.cluster import course, mutants
from crm.simulator.cluster.configuration import Configuration
from crm.simulator.cluster.statements import faults, health, plans, sequence
from crm.simulator.cluster.statements.terminal import Terminal, virtual_time
from crm.simulator.cluster.world import ClusterWorld

CAUGHT = {
    "plan-first-step": "wrong plan",
    "rehearse-without-votes": "wrong rehearsal",
    "overlook-outages": "wrong verdict",
}


def checked(steps: Callable[[ClusterWorld], None], options: dict[str, str], watchdogs: bool = False) -> course.Outcome:
    """Play the steps in a cluster of three nodes, with p0 on n2."""

    def story(run: course.Course) -> None:
        sequence.prepare(run.world)
        with virtual_time(run.world):
            steps(run.world)

    configuration = Configuration(
        options={"stonith-enabled": "true", **options},
        resources=[fence_device("n1 n2 n3"), primitive("p0", inside=MONITOR.format("p0"))],
        constraints=['<rsc_location id="home" rsc="p0" node="n2" score="100"/>'],
        primitives=["p0"],
        tops=["p0"],
    )
    return play(story, configuration, watchdogs=watchdogs)


def restart_and_lose_two_nodes(world: ClusterWorld) -> None:
    def terminal() -> Terminal:
        return Terminal(world, next(box for box in world.boxes.values() if box.powered))

    plans.check(world, terminal(), resources.Restart("p0"))
    for _ in range(2):
        faults.check(world, terminal(), random.Random(1), "node")
        health.check(world, terminal())


def test_all_three_statements_are_right_in_a_healthy_and_in_a_degraded_cluster() -> None:
    outcome = checked(restart_and_lose_two_nodes, {})
    assert (outcome.failure, outcome.counts.statements) == ("", {"plans": 1, "rehearsals": 2, "verdicts": 2})


@pytest.mark.parametrize("name", CAUGHT)
def test_each_check_catches_its_mutant(name: str) -> None:
    with mutants.installed(name):
        assert checked(restart_and_lose_two_nodes, {}).failure.startswith(CAUGHT[name])


def test_a_clone_stops_as_planned_although_a_remote_instance_cannot_be_notified() -> None:
    def story(run: course.Course) -> None:
        world = run.world
        sequence.prepare(world)
        world.cut_power(2)
        world.cut_power(3)
        world.run_for(3_000)
        with virtual_time(world):
            plans.check(world, Terminal(world, world.boxes[1]), resources.Ban("c0", "n1"))
        assert not world.boxes[1].running

    configuration = Configuration(
        options={"stonith-enabled": "true", "no-quorum-policy": "freeze"},
        resources=[fence_device("n1 n2 n3 r1"), CARRIERS["machine"], f'<clone id="c0">{primitive("c0i")}</clone>'],
        constraints=['<rsc_location id="held" rsc="r1" node="n2" score="100"/>'],
        defaults={"notify": "true"},
        clones=["c0i"],
        tops=["c0"],
    )
    assert play(story, configuration, remotes=1).failure == ""


def off(node: str) -> nodes.Fence:
    return nodes.Fence(node, "off")


DEPARTURES = {
    "an unmanaged service dies with its node": ([resources.unmanage("p0"), off("n2")], {}, False),
    "the rest fences itself": ([resources.unmanage("p0"), off("n3"), off("n1")], {"no-quorum-policy": "fence"}, False),
    "watchdogs reset the rest": ([off("n3"), off("n1")], {"no-quorum-policy": "freeze"}, True),
    "a shutdown lock moves nothing": ([nodes.Leave(("n2",))], {"shutdown-lock": "true"}, False),
}


@pytest.mark.parametrize(("commands", "options", "watchdogs"), DEPARTURES.values(), ids=DEPARTURES)
def test_a_plan_knows_that_a_departure_ends_the_service(
    commands: list[Command[object]], options: dict[str, str], watchdogs: bool
) -> None:
    def steps(world: ClusterWorld) -> None:
        for command in commands:
            plans.check(world, Terminal(world, world.boxes[2]), command)
        assert not any(box.running for box in world.places)

    outcome = checked(steps, options, watchdogs)
    assert (outcome.failure, outcome.counts.statements) == ("", {"plans": len(commands)})
