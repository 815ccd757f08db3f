"""Stories in which a plan, or the policy engine, once did not foresee what really happens."""

from collections.abc import Sequence
from dataclasses import replace

import pytest
from calm_cluster import fence_device, play, primitive
from test_guest_in_maintenance import MONITOR, cluster_with

from crm.admin.commands import nodes, resources
from crm.admin.commands.command import Command
from crm.cib.operations import Kind, Operation
from crm.simulator.cluster.configuration import Configuration
from crm.simulator.cluster.course import Course
from crm.simulator.cluster.statements import plans, sequence
from crm.simulator.cluster.statements.terminal import Terminal, virtual_time

HOME = '<rsc_location id="home" rsc="p0" node="n2" score="100"/>'


def with_p0_on_n2(options: dict[str, str], *constraints: str) -> Configuration:
    return Configuration(
        options={"stonith-enabled": "true", **options},
        resources=[fence_device("n1 n2 n3"), primitive("p0", inside=MONITOR.format("p0"))],
        constraints=[HOME, *constraints],
        primitives=["p0"],
        tops=["p0"],
    )


def running_after(commands: Sequence[Command[object]], configuration: Configuration, remotes: int = 0) -> set[str]:
    """Check the plan of each command that is typed on n2. Return what runs in the end."""
    running: set[str] = set()

    def story(run: Course) -> None:
        sequence.prepare(run.world)
        with virtual_time(run.world):
            for command in commands:
                plans.check(run.world, Terminal(run.world, run.world.boxes[2]), command)
        running.update(name for box in run.world.places for name in box.running)

    outcome = play(story, configuration, remotes=remotes)
    assert (outcome.failure, outcome.counts.statements) == ("", {"plans": len(commands)})
    return running


@pytest.mark.parametrize("hands_off", [nodes.Maintain(("n2",)), resources.unmanage("p0")], ids=["node", "service"])
def test_a_clone_stops_when_what_it_needs_stays_on_a_node_that_leaves(hands_off: Command[object]) -> None:
    """Seed 17987560341: the plan ended while the node was still a member."""
    configuration = with_p0_on_n2({}, '<rsc_order id="after" first="p0" then="c0"/>')
    configuration.resources.append(f'<clone id="c0">{primitive("c0i")}</clone>')
    running_after([hands_off, nodes.Leave(("n2",))], replace(configuration, clones=["c0i"], tops=["p0", "c0"]))


@pytest.mark.parametrize(
    ("hands_off", "running"),
    [([nodes.Maintain(("n2",))], {"p0"}), ([resources.unmanage("p0")], {"p0"}), ([], set())],
    ids=["node", "service", "managed"],
)
def test_a_node_that_has_left_is_not_fenced_with_the_rest(hands_off: list[Command[object]], running: set[str]) -> None:
    """Seed 9300020: the plan lost quorum while the node was still a member, and so cut its power, too."""
    commands = [*hands_off, nodes.Fence("n3", "off"), nodes.Leave(("n2",))]
    assert running_after(commands, with_p0_on_n2({"no-quorum-policy": "fence"})) == running


ENDS_OF_A_GUEST = {
    "it moves": [resources.Move("vm-r1")],
    "it stops": [resources.stop("vm-r1")],
    "quorum is lost": [nodes.Fence("n3", "off"), nodes.Leave(("n2",))],
}


@pytest.mark.parametrize("commands", ENDS_OF_A_GUEST.values(), ids=ENDS_OF_A_GUEST)
def test_an_unmanaged_service_ends_with_its_guest(commands: list[Command[object]]) -> None:
    """Seeds 1074592003 and 17987553920: no plan had a step for it."""
    configuration = cluster_with("guest")
    configuration.constraints.append('<rsc_location id="host" rsc="vm-r1" node="n1" score="1"/>')
    assert "p0" not in running_after([resources.unmanage("p0"), *commands], configuration, remotes=1)


@pytest.mark.parametrize("dies", ["before", "after"])
def test_a_frozen_part_restarts_only_what_has_died_after_the_split(dies: str) -> None:
    """Seeds 17987553918, 17987560063 and 17987560248: the interlock had to refuse the other restart."""
    configuration = with_p0_on_n2({"no-quorum-policy": "freeze", "transition-delay": "5s"})

    def story(run: Course) -> None:
        world, home = run.world, run.world.boxes[2]
        world.run_for(20_000)
        if dies == "before":
            del home.running["p0"]
            world.run_for(2_000)  # The monitor has failed, and the decision still waits.
        world.cut_power(1)
        world.cut_power(3)
        world.run_for(3_000)
        home.running.pop("p0", None)
        world.run_for(30_000)
        assert ("p0" in home.running) == (dies == "after")

    outcome = play(story, configuration)
    assert (outcome.failure, outcome.refused) == ("", [])


@pytest.mark.parametrize("saving", ["discovery", "option"])
def test_a_service_is_probed_where_it_ran_before_a_boot_without_fencing(saving: str) -> None:
    """Seed 17987560004: no probe freed its place, so the interlock refused its start on another node."""
    blind = '<rsc_location id="blind" rsc="p0" node="n2" score="0" resource-discovery="never"/>'
    configuration = with_p0_on_n2({}, blind) if saving == "discovery" else with_p0_on_n2({"enable-startup-probes": "0"})

    def story(run: Course) -> None:
        world = run.world
        world.cut_power(3)
        world.cut_power(2)
        world.run_for(5_000)  # n1 has no quorum, so it fences nobody.
        ban = '<rsc_location id="ban" rsc="p0" node="n2" score="-INFINITY"/>'
        change = Operation(Kind.CREATE, xml=ban, scope="constraints")
        run.clients.ask(world.boxes[1], lambda node: node.cib.request(change))
        world.run_for(1_000)
        world.power_on(2)
        world.power_on(3)
        world.run_for(30_000)
        assert [box.name for box in world.places if "p0" in box.running] in (["n1"], ["n3"])

    outcome = play(story, configuration)
    assert (outcome.failure, outcome.refused) == ("", [])
