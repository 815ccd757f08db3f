"""A DC is cut off and has not noticed yet. It must not use a remote node that the others take for off."""

import pytest
from calm_cluster import fence_device, play, primitive, seed_for
from test_remote_reconnects import CONNECTION

from crm.cib.operations import Kind, Operation
from crm.daemon.node.assembly import Node
from crm.simulator.cluster.configuration import Configuration
from crm.simulator.cluster.course import Course
from crm.simulator.cluster.remotes import FIRST_ID

ROLE = (
    '<primitive id="r1"><meta_attributes id="w"><nvpair id="w-r" name="target-role" value="{}"/></meta_attributes>'
    "</primitive>"
)


def change(run: Course, operation: Operation) -> None:
    async def edit(node: Node) -> None:
        await node.cib.request(operation)

    run.clients.ask(run.world.boxes[1], edit)


def role(name: str) -> Operation:
    return Operation(Kind.MODIFY, xml=ROLE.format(name), scope="resources", allow_create=True)


@pytest.mark.parametrize("how", ["released", "fenced", "new"])
@pytest.mark.parametrize("then", ["dies", "freezes"])
def test_the_service_runs_once(how: str, then: str) -> None:
    places: list[list[str]] = []

    def story(run: Course) -> None:
        world = run.world
        if how == "fenced":
            world.remotes.cut_power(FIRST_ID)
            world.run_for(1_000)
        if how != "new":
            change(run, role("Stopped"))
        world.run_for(40_000)
        places.append([box.name for box in world.places if "p0" in box.running])
        world.network.cut = {(a, b) for a in world.boxes for b in world.boxes if (a == 1) != (b == 1)}
        world.power.dead_until = world.now + 4_000
        change(run, Operation(Kind.CREATE, xml=CONNECTION, scope="resources") if how == "new" else role("Started"))
        if then == "dies":
            world.run_for(500)
            world.cut_power(1)
        world.run_for(20_000)
        places.append([box.name for box in world.places if "p0" in box.running])

    scores = {"r1": 100, "n1": 10, "n3": 5}
    configuration = Configuration(
        options={"stonith-enabled": "true", "no-quorum-policy": "freeze" if then == "freezes" else "stop"},
        resources=[fence_device("n1 n2 n3 r1"), primitive("p0"), *([] if how == "new" else [CONNECTION])],
        constraints=[
            *(f'<rsc_location id="at-{k}" rsc="p0" node="{k}" score="{v}"/>' for k, v in scores.items()),
            '<rsc_location id="via" rsc-pattern="^r1$" node="n1" score="10"/>',
        ],
        primitives=["p0"],
        tops=["p0"],
    )
    assert play(story, configuration, remotes=1).failure == "", f"seed {seed_for(3)}"
    assert places == [["n1"], ["n3"]]
