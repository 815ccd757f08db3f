"""A remote machine runs on while all members restart. Its service must not start a second time."""

import pytest
from calm_cluster import Story, fence_device, play, primitive, set_meta, set_role

from crm.cib.operations import Kind, Operation
from crm.daemon.node.assembly import Node
from crm.simulator.cluster.configuration import Configuration
from crm.simulator.cluster.course import Course
from crm.simulator.cluster.remotes import FIRST_ID

CONNECTION = '<primitive id="r1" class="ocf" provider="pacemaker" type="remote"/>'
HOME = '<rsc_location id="home" rsc="p0" node="r1" score="100"/>'
AWAY = '<rsc_location id="away" rsc="p1" node="r1" score="-INFINITY" resource-discovery="never"/>'
ORDERING = '<rsc_order id="first" first="p1" then="r1" symmetrical="false"/>'
BAN = (
    '<rsc_location id="ban" rsc="p1"><rule id="ban-rule" score="-INFINITY">'
    '<expression id="ban-all" attribute="#uname" operation="defined"/></rule></rsc_location>'
)


def tell(story: Story, *, cloned: bool = False) -> None:
    """`cloned`: p0 is the only instance of a clone."""
    one = '<meta_attributes id="one-meta"><nvpair id="one-max" name="clone-max" value="1"/></meta_attributes>'
    service = f'<clone id="c0">{one}{primitive("p0")}</clone>' if cloned else primitive("p0")
    configuration = Configuration(
        options={"stonith-enabled": "true"},
        resources=[fence_device("n1 n2 n3 r1"), service, primitive("p1"), CONNECTION],
        constraints=[HOME, AWAY],
        primitives=["p0", "p1"],
        tops=["c0" if cloned else "p0", "p1"],
    )
    assert play(story, configuration, remotes=1).failure == ""


def edit(run: Course, kind: Kind, text: str) -> None:
    async def change(node: Node) -> None:
        await node.cib.request(Operation(kind, xml=text, scope="resources" if text == CONNECTION else "constraints"))

    run.clients.ask(run.world.boxes[1], change)
    run.world.run_for(1_000)


def restart_members(run: Course) -> None:
    for node_id in run.world.boxes:
        run.world.cut_power(node_id)
    for node_id in run.world.boxes:
        run.world.power_on(node_id)
    run.world.run_for(8_000)


def places(run: Course) -> list[str]:
    return ["r1" if box.name == "r1" else "member" for box in run.world.places if "p0" in box.running]


def was_fenced(run: Course) -> bool:
    machine = run.world.remotes.boxes[FIRST_ID]
    return machine.boots > 1 or not machine.powered


def stay_only_by_stickiness(run: Course) -> None:
    set_meta(run, "primitive", "p0", "resource-stickiness", "1000")
    edit(run, Kind.MODIFY, HOME.replace("100", "-1"))
    assert places(run) == ["r1"]


def delete_with_its_service_running(run: Course) -> None:
    set_meta(run, "primitive", "p0", "is-managed", "false")
    edit(run, Kind.DELETE, CONNECTION)
    assert places(run) == ["r1"]


def manage_again(run: Course) -> None:
    set_meta(run, "primitive", "p0", "is-managed", "true")
    run.world.run_for(3_000)


def test_the_machine_is_fenced_if_its_connection_needs_a_disabled_resource() -> None:
    def story(run: Course) -> None:
        stay_only_by_stickiness(run)
        edit(run, Kind.CREATE, ORDERING)
        set_role(run, "primitive", "p1", "Stopped")
        run.world.run_for(1_000)
        assert places(run) == ["r1"]
        restart_members(run)
        assert (places(run), was_fenced(run)) == (["member"], True)

    tell(story)


def test_the_service_waits_while_the_connection_may_still_start() -> None:
    def story(run: Course) -> None:
        stay_only_by_stickiness(run)
        edit(run, Kind.CREATE, ORDERING)
        edit(run, Kind.CREATE, BAN)
        restart_members(run)
        edit(run, Kind.DELETE, BAN)
        run.world.run_for(2_000)
        assert run.world.boxes[1].node.cib.document.xpath("//node_state[@uname='r1']/@in_ccm") == ["true"]
        assert (places(run), was_fenced(run)) == (["r1"], False)

    tell(story)


def test_a_deleted_machine_that_was_not_released_is_fenced_once() -> None:
    def story(run: Course) -> None:
        delete_with_its_service_running(run)
        restart_members(run)
        manage_again(run)
        assert (places(run), run.world.power.cuts) == (["member"], 1)
        restart_members(run)
        assert (places(run), run.world.power.cuts) == (["member"], 1)

    tell(story)


@pytest.mark.parametrize("remedy", ["confirm that it is off", "configure it again"])
def test_the_service_waits_for_the_operator_if_the_deleted_machine_cannot_be_fenced(remedy: str) -> None:
    async def forget_device(node: Node) -> None:
        await node.cib.request(Operation(Kind.MODIFY, xml=fence_device("n1 n2 n3"), scope="resources"))

    def story(run: Course) -> None:
        run.clients.ask(run.world.boxes[1], forget_device)
        delete_with_its_service_running(run)
        restart_members(run)
        manage_again(run)
        restart_members(run)
        assert places(run) == ["r1"]
        if remedy == "configure it again":
            edit(run, Kind.CREATE, CONNECTION)
            set_role(run, "primitive", "p0", "Stopped")
        else:
            run.world.cut_power(FIRST_ID)
            run.world.watch.fencing_confirmed(run.world.remotes.boxes[FIRST_ID])
            run.clients.confirm_off(run.world.boxes[1], "r1")
        run.world.run_for(8_000)
        assert places(run) == ([] if remedy == "configure it again" else ["member"])

    tell(story)


def test_a_released_machine_is_left_alone_although_a_member_has_missed_that() -> None:
    def story(run: Course) -> None:
        run.world.boxes[3].burnt_out = True
        run.world.cut_power(3)
        run.world.run_for(8_000)
        edit(run, Kind.DELETE, CONNECTION)
        run.world.run_for(2_000)
        run.world.boxes[3].burnt_out = False
        for _ in range(2):
            restart_members(run)
            assert (places(run), was_fenced(run)) == (["member"], False)

    tell(story)


@pytest.mark.parametrize("hands_off", [("is-managed", "false"), ("maintenance", "true")], ids=lambda each: each[0])
def test_an_attribute_of_a_machine_that_is_still_being_reached_does_not_replace_its_probes(
    hands_off: tuple[str, str],
) -> None:
    """The trap: the attribute gives the machine a `node_state`, as if a member had seen it.

    The probe waits for a connection that is no longer managed, and that alone does not hold the start of a clone.
    """

    def story(run: Course) -> None:
        async def set_attribute(node: Node) -> None:
            node.perform(node.controller.set_attributes("r1", "r1", {"rack": "7"}, "a test"))

        assert places(run) == ["r1"]
        run.world.remotes.boxes[FIRST_ID].cut_until = run.world.now + 14_000
        restart_members(run)
        set_meta(run, "primitive", "r1", *hands_off)
        run.clients.ask(run.world.dc(), set_attribute)
        run.world.run_for(2_000)
        assert places(run) == ["r1"]
        set_meta(run, "primitive", "r1", hands_off[0], "true" if hands_off[1] == "false" else "false")
        run.world.run_for(20_000)
        assert (len(places(run)), was_fenced(run)) == (1, False)

    tell(story, cloned=True)
