"""One machine stays broken. The services of the others neither wait for it nor are interrupted by it."""

import asyncio
from dataclasses import replace

import pytest
from calm_cluster import Story, fence_device, play, primitive, seed_for, set_role

from agents.types import OcfCode, OperationResult
from agents.types import Operation as AgentOperation
from crm.api.server import Call
from crm.api.status_answer import StatusAnswer
from crm.cib.operations import Kind, Operation
from crm.daemon.methods.cluster import ClusterMethods
from crm.daemon.node.assembly import Node
from crm.health.status.read import read
from crm.simulator.cluster.agents import SimulatedRunner, Temper
from crm.simulator.cluster.box import Box
from crm.simulator.cluster.clients import ROOT
from crm.simulator.cluster.configuration import Configuration
from crm.simulator.cluster.course import Course
from crm.simulator.cluster.crm import SimulatedPolicy
from crm.simulator.cluster.editing import replacement
from crm.simulator.cluster.moment import Moment
from crm.simulator.cluster.world import ClusterWorld

GRACE_MS = 20_000
REMOTE = (
    '<primitive id="r1" class="ocf" provider="pacemaker" type="remote"><operations>'
    '<op id="r1-start" name="start" interval="0" timeout="60s"/>'
    '<op id="r1-monitor" name="monitor" interval="2s" timeout="6s"/></operations></primitive>'
)


def configuration(home: str, remotes: int) -> Configuration:
    """Return `p0`, which prefers `home`, and a group on n2."""
    monitor = '<operations><op id="p0-monitor" name="monitor" interval="1s"/></operations>'
    group = f'<group id="g1">{primitive("disk")}{primitive("app")}</group>'
    return Configuration(
        options={"stonith-enabled": "true"},
        resources=[fence_device("n1 n2 n3 r1"), primitive("p0", inside=monitor), group, *[REMOTE] * remotes],
        constraints=[
            f'<rsc_location id="home" rsc="p0" node="{home}" score="100"/>',
            '<rsc_location id="second" rsc="p0" node="n2" score="50"/>',
            '<rsc_location id="group" rsc="g1" node="n2" score="100"/>',
        ],
        primitives=["p0", "disk", "app"],
        tops=["p0", "g1"],
    )


def told(story: Story, size: int = 3, home: str = "n1", remotes: int = 0) -> dict[str, int]:
    """Play a story, whose assertions become the failure of the run. Return how often each event was recorded."""
    outcome = play(story, configuration(home, remotes), size, remotes)
    assert not outcome.failure, f"seed {seed_for(size)}: {outcome.failure}"
    return outcome.counts.events


def place(world: ClusterWorld, resource: str) -> str:
    return " ".join(box.name for box in world.places if resource in box.running)


def break_crm(world: ClusterWorld, node_id: int) -> None:
    world.boxes[node_id].without_crm = True
    world.kill_crm(node_id)


def notices(run: Course, node_id: int) -> str:
    """Return what `crm status` on a node says above its table."""
    texts: list[str] = []

    async def ask(node: Node) -> None:
        about = await ClusterMethods(node).status(Call("status", {}, ROOT))
        texts.extend(
            notice.text
            for notice in read(node.cib.document, StatusAnswer.decode(about), int(run.world.wall_s())).notices
        )

    run.clients.ask(run.world.boxes[node_id], ask)
    run.world.run_for(2_000)
    return "\n".join(texts)


def restart_group(run: Course) -> None:
    set_role(run, "group", "g1", "Stopped", at=2)
    run.world.run_for(2_000)
    assert place(run.world, "app") == ""
    set_role(run, "group", "g1", "Started", at=2)
    run.world.run_for(2_000)
    assert place(run.world, "app") == "n2"


@pytest.mark.parametrize("size", [2, 3])
def test_services_start_while_a_fenced_node_is_back_without_its_crm(size: int) -> None:
    def story(run: Course) -> None:
        break_crm(run.world, 1)
        run.world.run_for(GRACE_MS + 10_000)
        assert run.world.machines[1].core is not None, "its messaging is back"
        assert place(run.world, "p0") == "n2"
        restart_group(run)
        run.world.run_for(2 * GRACE_MS)

    assert told(story, size)["fenced"] == 1


@pytest.mark.parametrize("size", [2, 3])
def test_a_node_without_a_crm_is_fenced_by_members_that_have_never_heard_it(size: int) -> None:
    def story(run: Course) -> None:
        world = run.world
        break_crm(world, 1)
        for node_id in range(2, size + 1):
            world.cut_power(node_id)
            world.power_on(node_id)
        world.run_for(GRACE_MS - 2_000)
        assert (place(world, "p0"), world.power.cuts) == ("n1", 0), "its crm may still come"
        world.run_for(10_000)
        assert (place(world, "p0"), place(world, "app")) == ("n2", "n2")

    events = told(story, size)
    assert events["fenced"] == 1 and "fence_failed" not in events


def test_the_first_fencing_after_a_restart_of_the_only_crm_succeeds() -> None:
    def story(run: Course) -> None:
        run.world.boxes[1].burnt_out = True
        run.world.cut_power(1)
        run.world.kill_crm(2)
        run.world.run_for(GRACE_MS + 5_000)
        assert place(run.world, "p0") == "n2"

    assert "fence_failed" not in told(story, size=2)


@pytest.mark.parametrize("resource", ["p0", "g1"])
def test_a_service_is_not_stopped_to_move_to_a_node_whose_crm_is_absent(resource: str) -> None:
    async def move(node: Node) -> None:
        text = f'<rsc_location id="cli-prefer" rsc="{resource}" node="n3" score="INFINITY"/>'
        await node.cib.request(Operation(Kind.CREATE, xml=text, scope="constraints"))

    def story(run: Course) -> None:
        world = run.world
        break_crm(world, 3)
        world.run_for(500)
        run.clients.ask(world.boxes[1], move)
        world.run_for(GRACE_MS // 2)
        assert (place(world, "p0"), place(world, "disk"), place(world, "app")) == ("n1", "n2", "n2")
        world.boxes[3].without_crm = False
        world.run_for(5_000)
        assert place(world, "p0" if resource == "p0" else "app") == "n3"

    assert "fenced" not in told(story)


def test_a_node_that_boots_with_a_full_disk_stays_out_and_is_not_fenced_again() -> None:
    def story(run: Course) -> None:
        world, box = run.world, run.world.boxes[1]
        box.burnt_out = box.stays_full = True
        world.cut_power(1)
        world.run_for(5_000)
        restart_group(run)  # The node misses these changes.
        box.burnt_out = False
        world.power_on(1)
        for _ in range(3 * GRACE_MS // 200):
            world.run_for(200)
            assert place(world, "p0") == "n2"
        restart_group(run)
        assert "joins the cluster as soon as you have repaired that disk" in notices(run, 1)
        assert "n1 is on and has its vote, but gets no services" in notices(run, 2)
        box.stays_full = False
        world.run_for(5_000)
        assert place(world, "p0") == "n1"

    events = told(story)
    assert (events["fenced"], events["withdrawn"]) == (1, 1)


def test_a_service_does_not_wait_for_the_attempts_to_connect_to_a_fenced_remote_machine() -> None:
    def story(run: Course) -> None:
        world = run.world
        remote = world.box_named("r1")
        assert remote is not None and place(world, "p0") == "r1"
        remote.burnt_out = True
        world.cut_power(remote.node_id)
        world.run_for(15_000)
        del world.boxes[2].running["p0"]
        world.run_for(5_000)
        assert place(world, "p0") == "n2"
        remote.burnt_out = False
        world.power_on(remote.node_id)
        world.run_for(15_000)
        assert place(world, "p0") == "r1"

    told(story, home="r1", remotes=1)


@pytest.mark.parametrize("size", [2, 3])
def test_another_member_decides_if_the_policy_engine_keeps_failing_on_the_dc(
    size: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    def story(run: Course) -> None:
        world, broken = run.world, run.world.dc()
        assert broken is not None and broken.node is not None
        policy = broken.node.policy
        assert isinstance(policy, SimulatedPolicy)
        ask = policy.ask

        def ask_in_vain(number: int, document: bytes, epoch_s: int) -> None:
            ask(number, document, epoch_s)
            asyncio.get_running_loop().call_soon(policy.lose)

        with monkeypatch.context() as patch:
            patch.setattr(policy, "ask", ask_in_vain)
            del world.boxes[1].running["p0"]
            world.run_for(10_000)
        assert place(world, "p0") == "n1" and world.dc() not in (None, broken)

    events = told(story, size)
    assert events["withdrawn"] == 1 and "fenced" not in events


def test_a_service_moves_away_if_each_of_its_starts_is_cut_short_by_a_crash(monkeypatch: pytest.MonkeyPatch) -> None:
    def story(run: Course) -> None:
        world, box = run.world, run.world.boxes[1]

        def crash(moment: Moment, at: Box) -> None:
            if at is box and moment is Moment.BEGUN and any(job.operation.action == "start" for job in box.jobs):
                world.clock.after(0, world.kill_crm, 1)

        with monkeypatch.context() as patch:
            patch.setattr(Temper, "takes_ms", lambda temper, rng: 400)
            patch.setattr(world, "moments", [crash])
            del box.running["p0"]
            world.run_for(30_000)
        assert place(world, "p0") == "n2"

    assert "fenced" not in told(story)


@pytest.mark.parametrize("cut", [{(2, 3), (3, 2)}, {(2, 3)}, {(3, 2)}], ids=["both ways", "n2 to n3", "n3 to n2"])
def test_the_dc_does_not_wait_for_a_node_that_only_another_member_cannot_reach(cut: set[tuple[int, int]]) -> None:
    def story(run: Course) -> None:
        world = run.world
        assert world.dc() is world.boxes[1] and place(world, "p0") == "n3"
        world.network.cut.update(cut)
        world.run_for(GRACE_MS // 4)
        assert place(world, "p0") == "n2"

    assert told(story, home="n3")["fenced"] == 1


def test_the_services_of_a_node_that_dies_in_maintenance_start_right_after_its_fencing() -> None:
    def story(run: Course) -> None:
        world = run.world
        run.clients.set_maintenance(world.boxes[2], world.boxes[1], "true")
        world.run_for(1_000)
        world.boxes[1].burnt_out = True
        world.cut_power(1)
        world.run_for(8_000)
        assert place(world, "p0") == "n2"

    assert told(story)["fenced"] == 1


@pytest.mark.parametrize("noticed_ms", [0, 5_500, 9_000], ids=["unnoticed", "just noticed", "being fenced"])
@pytest.mark.parametrize("helps", [False, True], ids=["the device recovers", "an operator confirms"])
def test_a_lost_remote_node_that_is_deleted_is_not_forgotten(noticed_ms: int, helps: bool) -> None:
    """Seed 2823000030: its services started elsewhere before it was fenced."""

    async def delete(node: Node) -> None:
        await node.cib.request(Operation(Kind.DELETE, xpath='//primitive[@id="r1"]'))

    def story(run: Course) -> None:
        world = run.world
        (remote,) = world.remotes.boxes.values()
        assert place(world, "p0") == "r1"
        world.power.dead_until = world.now + 1_000_000
        remote.burnt_out = True
        world.cut_power(remote.node_id)
        world.run_for(noticed_ms)
        run.clients.ask(world.boxes[2], delete)
        world.run_for(30_000)
        run.clients.cleanup(world.boxes[2])
        world.run_for(10_000)
        assert place(world, "p0") == "", "nobody knows that r1 is off"
        if helps:
            run.clients.confirm_off(world.boxes[2], "r1")
            world.watch.fencing_confirmed(remote)
        else:
            world.power.dead_until = 0
            run.clients.recheck(next(box for box in world.boxes.values() if box.node.controller.coordinator))
        world.run_for(30_000)
        assert place(world, "p0") == "n2"

    told(story, home="r1", remotes=1)


def test_shutdown_lock_does_not_block_the_services_of_a_lost_node_without_fencing() -> None:
    def story(run: Course) -> None:
        world = run.world
        world.cut_power(1)
        world.run_for(10_000)
        assert place(world, "p0") == "n2"
        world.power_on(1)
        world.run_for(10_000)
        assert place(world, "p0") == "n1"

    locking = replace(configuration("n1", 0), options={"stonith-enabled": "false", "shutdown-lock": "true"})
    assert play(story, locking).failure == "", f"seed {seed_for(3)}"


def test_a_refresh_does_not_forget_the_services_of_a_remote_node_that_nobody_may_connect_to() -> None:
    """Seed 2823000173: the node was in maintenance and had lost its member. Only the interlock refused the start."""

    async def maintain(node: Node) -> None:
        pair = '<meta_attributes id="r1-meta"><nvpair id="r1-m" name="maintenance" value="true"/></meta_attributes>'
        text = f'<primitive id="r1">{pair}</primitive>'
        await node.cib.request(Operation(Kind.MODIFY, xml=text, scope="resources", allow_create=True))

    def story(run: Course) -> None:
        world = run.world
        run.clients.ask(world.boxes[2], maintain)
        world.run_for(2_000)
        holder = next(box for box in world.boxes.values() if "r1" in box.node.executing.core.active_resources())
        world.cut_power(holder.node_id)
        world.run_for(10_000)
        run.clients.cleanup(next(box for box in world.boxes.values() if box is not holder))
        world.run_for(10_000)
        assert (place(world, "p0"), world.watch.refused) == ("r1", [])
        run.clients.load(world.boxes[2], replacement(world.configuration))

    told(story, home="r1", remotes=1)


@pytest.mark.parametrize(("limit", "broken"), [("batch-limit", 1), ("batch-limit", 3), ("node-action-limit", 2)])
def test_starts_that_always_fail_do_not_use_up_the_limit_of_actions(
    limit: str, broken: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    def story(run: Course) -> None:
        world, usual = run.world, SimulatedRunner.run

        async def never_starts(runner: SimulatedRunner, operation: AgentOperation) -> OperationResult:
            if operation.action == "start" and operation.resource.startswith("bad"):
                return OperationResult(OcfCode.UNKNOWN_ERROR)
            return await usual(runner, operation)

        async def add(node: Node) -> None:
            text = "".join(primitive(f"bad{number}") for number in range(broken))
            text += f'<group id="late">{primitive("first")}{primitive("second")}</group>'
            await node.cib.request(Operation(Kind.CREATE, xml=f"<resources>{text}</resources>", scope="resources"))

        with monkeypatch.context() as patch:
            patch.setattr(SimulatedRunner, "run", never_starts)
            run.clients.ask(world.boxes[1], add)
            world.run_for(20_000)
            assert place(world, "second") == "n1"

    options = {"stonith-enabled": "false", "start-failure-is-fatal": "false", limit: "1"}
    only_n1 = (
        '<rsc_location id="home" rsc-pattern=".*"><rule id="elsewhere" score="-INFINITY">'
        '<expression id="not-n1" attribute="#uname" operation="ne" value="n1"/></rule></rsc_location>'
    )
    alone = Configuration(
        options=options, resources=[primitive("p0")], constraints=[only_n1], primitives=["p0"], tops=["p0"]
    )
    assert play(story, alone).failure == "", f"seed {seed_for(3)}"
