"""A connection to a remote node can restart while services run there. The node then does not count as gone."""

import pytest
from calm_cluster import fence_device, play, primitive, seed_for

from crm.api.server import Call
from crm.cib.operations import Kind, Operation
from crm.daemon.methods.fencing import FencingMethods
from crm.daemon.node.assembly import Node
from crm.simulator.cluster.clients import ROOT
from crm.simulator.cluster.configuration import Configuration
from crm.simulator.cluster.course import Course

CONNECTION = (
    '<primitive id="r1" class="ocf" provider="pacemaker" type="remote"><meta_attributes id="r1-meta">'
    '<nvpair id="r1-migrate" name="allow-migrate" value="false"/></meta_attributes>'
    '<operations><op id="r1-monitor" name="monitor" interval="2s" timeout="6s"/></operations></primitive>'
)
BAN = '<constraints><rsc_location id="away" rsc="r1" node="{}" score="-INFINITY"/></constraints>'


@pytest.mark.parametrize("fencing", ["true", "false"])
def test_the_node_stays_online_and_its_service_is_not_started_again(fencing: str) -> None:
    def story(run: Course) -> None:
        world = run.world
        holder = next(box for box in world.boxes.values() if "r1" in box.node.executing.core.active_resources())
        starts, states = world.watch.counts.starts, set()

        async def edit(node: Node) -> None:
            node.cib.listeners.append(lambda _: states.update(node.cib.document.xpath("//node_state/@in_ccm")))
            await node.cib.request(Operation(Kind.MODIFY, xml=BAN.format(holder.name)))

        run.clients.ask(holder, edit)
        world.run_for(10_000)
        assert states == {"true"}
        assert world.watch.counts.starts == starts
        assert [box.name for box in world.places if "p0" in box.running] == ["r1"]

    configuration = Configuration(
        options={"stonith-enabled": fencing},
        resources=[fence_device("n1 n2 n3 r1"), primitive("p0"), CONNECTION],
        constraints=['<rsc_location id="home" rsc="p0" node="r1" score="100"/>'],
        primitives=["p0"],
        tops=["p0"],
    )
    assert play(story, configuration, remotes=1).failure == "", f"seed {seed_for(3)}"


@pytest.mark.parametrize(
    "setting",
    ['"target-role" value="Stopped"', '"maintenance" value="true"', '"is-managed" value="false"', "opt-in"],
    ids=["stopped", "maintenance", "unmanaged", "opt-in"],
)
def test_a_new_remote_node_that_nobody_may_connect_to_is_not_fenced(setting: str) -> None:
    opt_in = setting == "opt-in"
    disabled = CONNECTION if opt_in else CONNECTION.replace('"allow-migrate" value="false"', setting)

    def story(run: Course) -> None:
        world = run.world

        async def add(node: Node) -> None:
            await node.cib.request(Operation(Kind.CREATE, xml=disabled, scope="resources"))

        run.clients.ask(world.boxes[1], add)
        world.run_for(10_000)
        assert "fence_requested" not in world.watch.counts.events
        assert world.boxes[1].node.cib.document.xpath("//node_state[@uname='r1']/@in_ccm") == ["false"]

    configuration = Configuration(
        options={"stonith-enabled": "true", "symmetric-cluster": "false" if opt_in else "true"},
        resources=[fence_device("n1 n2 n3 r1"), primitive("p0")],
        constraints=[f'<rsc_location id="on-{name}" rsc="{name}" node="n1" score="1"/>' for name in ("fence0", "p0")],
        primitives=["p0"],
        tops=["p0"],
    )
    assert play(story, configuration, remotes=1).failure == "", f"seed {seed_for(3)}"


def test_an_operator_can_confirm_that_a_remote_node_is_off_before_its_first_connection() -> None:
    """No member may connect and no device fences it, so the status section has no trace of the node."""

    def story(run: Course) -> None:
        world, member = run.world, run.world.boxes[1]

        async def add_and_confirm(node: Node) -> None:
            await node.cib.request(Operation(Kind.CREATE, xml=CONNECTION, scope="resources"))
            assert not node.cib.document.xpath("//node_state[@uname='r1']")
            await FencingMethods(node).node_confirm_fenced(Call("node.confirm_fenced", {"node": "r1"}, ROOT))

        world.cut_power(next(iter(world.remotes.boxes)))
        run.clients.ask(member, add_and_confirm)
        world.run_for(1_000)
        assert "confirmed_off" in world.watch.counts.events

    configuration = Configuration(
        options={"stonith-enabled": "true"},
        resources=[fence_device("n1 n2 n3"), primitive("p0")],
        primitives=["p0"],
        tops=["p0"],
    )
    assert play(story, configuration, remotes=1).failure == "", f"seed {seed_for(3)}"


@pytest.mark.parametrize(
    "setting",
    [
        '<instance_attributes id="r1-again"><nvpair id="r1-pause" name="reconnect_interval" value="3s"/>'
        "</instance_attributes>",
        '<meta_attributes id="r1-again"><nvpair id="r1-pause" name="failure-timeout" value="10s"/></meta_attributes>',
    ],
    ids=["reconnect_interval", "failure-timeout"],
)
def test_an_idle_machine_that_died_with_its_member_is_fenced_although_failures_expire_quickly(setting: str) -> None:
    """A new resource waits for its probe on that machine."""

    def story(run: Course) -> None:
        world = run.world
        (machine,) = world.remotes.boxes.values()
        holder = next(box for box in world.boxes.values() if "r1" in box.node.executing.core.active_resources())
        machine.burnt_out = True
        world.cut_power(machine.node_id)
        world.cut_power(holder.node_id)
        world.run_for(5_000)

        async def add(node: Node) -> None:
            await node.cib.request(Operation(Kind.CREATE, xml=primitive("p1"), scope="resources"))

        run.clients.ask(next(box for box in world.boxes.values() if box is not holder), add)
        world.run_for(60_000)
        assert sum("p1" in box.running for box in world.boxes.values()) == 1
        machine.burnt_out = False

    configuration = Configuration(
        options={"stonith-enabled": "true"},
        resources=[
            fence_device("n1 n2 n3 r1"),
            primitive("p0"),
            CONNECTION.replace(
                "<operations>", setting + '<operations><op id="r1-start" name="start" interval="0" timeout="9s"/>'
            ),
        ],
        constraints=['<rsc_location id="away" rsc="p0" node="r1" score="-1"/>'],
        primitives=["p0"],
        tops=["p0"],
    )
    assert play(story, configuration, remotes=1).failure == "", f"seed {seed_for(3)}"
