"""A person moves or starts a service behind the cluster's back. The cluster looks before it acts."""

import time

import pytest
from calm_cluster import Story, fence_device, play, primitive, set_meta
from test_guest_in_maintenance import cluster_with
from test_live_migration_meanwhile import prefer

from agents.types import Operation
from crm.cib.operations import Kind
from crm.cib.operations import Operation as Change
from crm.cib.records.reprobes import UNWATCHED
from crm.simulator.cluster.agents import Temper
from crm.simulator.cluster.box import PROMOTED, STARTED
from crm.simulator.cluster.configuration import Configuration
from crm.simulator.cluster.course import Course

MONITOR = '<operations><op id="m" name="monitor" interval="2s"/></operations>'
SHAPES = {"p0": "{}", "g": '<group id="g">{}</group>'}


def cluster(agent: str = "Dummy", top: str = "p0", inside: str = MONITOR, **defaults: str) -> Configuration:
    """Return three nodes with p0 on n1. It stays on any other node, too."""
    migrates = {"allow-migrate": "true"} if agent == "Moving" else {}
    return Configuration(
        options={"stonith-enabled": "true"},
        resources=[fence_device("n1 n2 n3"), SHAPES[top].format(primitive("p0", agent, inside))],
        constraints=[f'<rsc_location id="home" rsc="{top}" node="n1" score="10"/>'],
        defaults={"resource-stickiness": "50", **migrates, **{k.replace("_", "-"): v for k, v in defaults.items()}},
        primitives=["p0"],
        tops=[top],
    )


def places(run: Course) -> list[str]:
    return [box.name for box in run.world.places if "p0" in box.running]


def move(run: Course, source: str, target: str) -> None:
    run.world.box_named(source).stop_by_hand("p0")
    run.world.box_named(target).start_by_hand("p0")


def passes(story: Story, configuration: Configuration, **more: int) -> None:
    outcome = play(story, configuration, **more)
    assert (outcome.failure, outcome.refused) == ("", [])


def change(run: Course, scope: str, text: str) -> None:
    request = Change(Kind.MODIFY, xml=text, scope=scope, allow_create=True)
    run.clients.ask(run.world.dc(), lambda node: node.cib.request(request))


def set_default(run: Course, name: str, value: str) -> None:
    pair = f'<nvpair id="default-{name}" name="{name}" value="{value}"/>'
    change(run, "rsc_defaults", f'<meta_attributes id="defaults">{pair}</meta_attributes>')


def set_transient(run: Course, on: bool) -> None:
    node = run.world.dc().node
    values = {"maintenance": "true" if on else None}

    async def work(_: object) -> None:
        node.perform(node.controller.set_attributes("1", "n1", values, "a test"))

    run.clients.ask(run.world.dc(), work)


def word(on: bool) -> str:
    return str(on).lower()


SCOPES = {
    "cluster": lambda run, on: run.clients.maintenance(run.world.dc(), word(on)),
    "node": lambda run, on: run.clients.set_maintenance(run.world.dc(), run.world.boxes[1], word(on)),
    "node until reboot": set_transient,
    "resource": lambda run, on: set_meta(run, "primitive", "p0", "maintenance", word(on)),
    "group": lambda run, on: set_meta(run, "group", "g", "maintenance", word(on)),
    "is-managed": lambda run, on: set_meta(run, "group", "g", "is-managed", word(not on)),
    "defaults": lambda run, on: set_default(run, "is-managed", word(not on)),
}


def during(run: Course, scope: str, story: Story) -> None:
    SCOPES[scope](run, True)
    run.world.run_for(3_000)
    story(run)
    run.world.run_for(5_000)
    SCOPES[scope](run, False)
    run.world.run_for(5_000)


def with_neighbour(configuration: Configuration) -> Configuration:
    configuration.resources.append(primitive("p1"))
    return configuration


@pytest.mark.parametrize("scope", SCOPES)
def test_a_service_that_was_moved_in_maintenance_runs_on_where_it_is(scope: str) -> None:
    def story(run: Course) -> None:
        starts = run.world.watch.counts.starts
        during(run, scope, lambda run: move(run, "n1", "n2"))
        assert (places(run), run.world.watch.counts.starts) == (["n2"], starts)
        assert run.world.dc().node.cib.document.find(f".//nvpair[@name='{UNWATCHED}']") is None

    passes(story, with_neighbour(cluster(top="g")))


@pytest.mark.parametrize(
    ("policy", "left"), [("stop_start", 1), ("stop_unexpected", 1), ("stop_only", 0), ("block", 2)]
)
def test_multiple_active_decides_about_a_copy_from_the_maintenance(policy: str, left: int) -> None:
    def story(run: Course) -> None:
        during(run, "cluster", lambda run: run.world.boxes[3].start_by_hand("p0"))
        assert len(places(run)) == left

    passes(story, cluster(multiple_active=policy))


@pytest.mark.parametrize("policy", ["stop_only", "block"])
def test_a_moved_service_is_no_second_copy(policy: str) -> None:
    def story(run: Course) -> None:
        during(run, "defaults", lambda run: move(run, "n1", "n2"))
        assert places(run) == ["n2"]

    passes(story, cluster(multiple_active=policy))


def test_the_next_dc_knows_of_the_maintenance() -> None:
    def story(run: Course) -> None:
        world = run.world
        SCOPES["cluster"](run, True)
        world.run_for(3_000)
        move(run, "n1", "n2")
        dc = world.dc()
        SCOPES["cluster"](run, False)
        while dc.node.controller.coordinator.idle:
            world.run_for(1)
        world.kill_crm(dc.node_id)
        world.run_for(10_000)
        assert places(run) == ["n2"]

    passes(story, cluster())


def test_the_cluster_does_not_wait_for_a_node_that_is_off() -> None:
    def story(run: Course) -> None:
        run.world.restart_unit(run.world.boxes[3], away_ms=60_000)
        run.world.run_for(3_000)
        during(run, "cluster", lambda run: run.world.boxes[1].stop_by_hand("p0"))
        assert places(run) == ["n1"]

    passes(story, cluster())


@pytest.mark.parametrize("scope", ["cluster", "node", "resource", "defaults"])
@pytest.mark.parametrize("moved", [True, False])
def test_a_spare_that_leaves_in_maintenance_is_fenced_only_if_it_has_the_service(scope: str, moved: bool) -> None:
    def leave(run: Course) -> None:
        move(run, "n1", "n2") if moved else run.world.boxes[1].stop_by_hand("p0")
        run.world.restart_unit(run.world.boxes[2], away_ms=60_000)

    def story(run: Course) -> None:
        run.world.run_for(1_000)
        during(run, scope, leave)
        assert (places(run), run.world.power.cuts) == (["n1"], int(moved))

    configuration = with_neighbour(cluster())
    configuration.constraints.append('<rsc_location id="neighbour" rsc="p1" node="n3" score="100"/>')
    passes(story, configuration)


def test_a_remote_node_is_looked_at_before_its_connection_stops() -> None:
    def leave(run: Course) -> None:
        move(run, "n1", "r1")
        set_meta(run, "primitive", "r1", "target-role", "Stopped")

    def story(run: Course) -> None:
        prefer(run, "n1", 1000)
        run.world.run_for(5_000)
        during(run, "resource", leave)
        assert len(places(run)) == 1

    passes(story, cluster_with("machine"), remotes=1)


def test_a_spare_leaves_although_its_agent_hangs() -> None:
    def leave(run: Course) -> None:
        spare = run.world.boxes[2]
        spare.missing.answers.add("p0")
        run.world.restart_unit(spare, away_ms=60_000)
        run.world.run_for(30_000)
        assert spare.left
        spare.missing.answers.clear()

    def story(run: Course) -> None:
        during(run, "cluster", leave)
        assert (places(run), run.world.power.cuts) == (["n1"], 0)

    passes(story, cluster())


def test_a_frozen_node_restarts_a_service_that_it_manages_again() -> None:
    def story(run: Course) -> None:
        for number in (2, 3):
            run.world.restart_unit(run.world.boxes[number], away_ms=60_000)
            run.world.run_for(3_000)
        during(run, "resource", lambda run: None)
        run.world.boxes[1].stop_by_hand("p0")
        run.world.run_for(5_000)
        assert places(run) == ["n1"]

    configuration = cluster()
    configuration.options["no-quorum-policy"] = "freeze"
    passes(story, configuration)


def test_a_maintenance_that_ends_with_a_date() -> None:
    def story(run: Course) -> None:
        end = time.strftime("%Y-%m-%d %H:%M:%SZ", time.gmtime(run.world.wall_s() + 8))
        rule = f'<rule id="r" score="0"><date_expression id="d" operation="lt" end="{end}"/></rule>'
        pair = '<nvpair id="w1" name="maintenance" value="true"/>'
        change(
            run, "resources", f'<primitive id="p0"><meta_attributes id="w">{rule}{pair}</meta_attributes></primitive>'
        )
        run.world.run_for(3_000)
        run.world.boxes[2].start_by_hand("p0")
        run.world.run_for(10_000)
        assert len(places(run)) == 1

    passes(story, cluster())


def test_a_maintenance_during_which_the_dc_waits_for_a_slow_start() -> None:
    class Slow(Temper):
        def takes_ms(self, rng: object) -> int:
            return 15_000

    def story(run: Course) -> None:
        run.world.temper = Slow()
        change(run, "resources", f"<resources>{primitive('p1')}</resources>")
        run.world.run_for(500)
        run.world.temper = Temper()
        during(run, "cluster", lambda run: run.world.boxes[2].start_by_hand("p0"))
        run.world.run_for(5_000)
        assert len(places(run)) == 1

    passes(story, cluster(inside=""))


def test_a_node_that_stays_in_maintenance_is_looked_at_when_that_of_the_cluster_ends() -> None:
    def story(run: Course) -> None:
        run.clients.set_maintenance(run.world.dc(), run.world.boxes[2], "true")
        during(run, "cluster", lambda run: move(run, "n1", "n2"))
        assert places(run) == ["n2"]

    passes(story, cluster())


@pytest.mark.parametrize("kind", ["machine", "guest"])
def test_a_service_that_was_moved_to_a_remote_node(kind: str) -> None:
    def story(run: Course) -> None:
        prefer(run, "n1", 1000)
        run.world.run_for(5_000)
        during(run, "cluster", lambda run: move(run, "n1", "r1"))
        assert places(run) == ["n1"]

    passes(story, cluster_with(kind), remotes=1)


def test_roles_that_were_swapped_in_maintenance() -> None:
    meta = '<meta_attributes id="c-meta"><nvpair id="c-p" name="promotable" value="true"/></meta_attributes>'
    configuration = Configuration(
        options={"stonith-enabled": "true"},
        resources=[fence_device("n1 n2 n3"), f'<clone id="c">{meta}{primitive("p0", "Stateful")}</clone>'],
        clones=["p0"],
        promotables=["p0"],
        tops=["c"],
    )

    def promoted(run: Course) -> list[str]:
        return [box.name for box in run.world.places if box.running.get("p0") == PROMOTED]

    def swap(run: Course) -> None:
        old = run.world.box_named(*promoted(run))
        new = next(box for box in run.world.places if box is not old)
        old.stop_by_hand("p0")
        new.running["p0"] = PROMOTED

    def story(run: Course) -> None:
        during(run, "cluster", swap)
        assert len(promoted(run)) == 1
        assert [box.running["p0"] for box in run.world.places].count(STARTED) == 2

    passes(story, configuration)


def test_a_parameter_that_was_changed_in_maintenance_still_causes_a_restart() -> None:
    def edit(run: Course) -> None:
        pair = '<instance_attributes id="i"><nvpair id="i1" name="fixed" value="new"/></instance_attributes>'
        change(run, "resources", f'<primitive id="p0">{pair}</primitive>')

    def story(run: Course) -> None:
        during(run, "cluster", edit)
        assert run.world.boxes[1].started_by["p0"] == "Dummy new"

    passes(story, cluster())


def test_a_spare_node_that_hangs_stops_no_running_service() -> None:
    def story(run: Course) -> None:
        starts = run.world.watch.counts.starts
        during(run, "cluster", lambda run: run.world.boxes[2].missing.answers.add("p0"))
        run.world.run_for(30_000)
        assert (places(run), run.world.watch.counts.starts, run.world.power.cuts) == (["n1"], starts, 0)
        run.world.boxes[2].missing.answers.clear()

    passes(story, cluster())


@pytest.mark.parametrize("agent", ["Dummy", "Moving"])
@pytest.mark.parametrize("probes", ["true", "false"])
def test_a_service_that_has_vanished_is_looked_for(agent: str, probes: str) -> None:
    def story(run: Course) -> None:
        starts = run.world.watch.counts.starts
        move(run, "n1", "n2")
        run.world.run_for(5_000)
        assert (places(run), run.world.watch.counts.starts) == (["n2"], starts)
        move(run, "n2", "n3")
        run.world.run_for(5_000)
        assert (places(run), run.world.watch.counts.starts) == (["n3"], starts)

    configuration = cluster(agent)
    configuration.options["enable-startup-probes"] = probes
    passes(story, configuration)


def test_a_machine_that_was_migrated_by_hand_just_before_its_host_died() -> None:
    def story(run: Course) -> None:
        starts = run.world.watch.counts.starts
        move(run, "n1", "n3")
        run.world.cut_power(1)
        run.world.run_for(20_000)
        assert (places(run), run.world.watch.counts.starts) == (["n3"], starts)

    passes(story, cluster("Moving"))


def test_resource_discovery_keeps_the_cluster_from_looking() -> None:
    calls: list[Operation] = []

    def story(run: Course) -> None:
        begun = run.world.watch.action_begun
        run.world.watch.action_begun = lambda box, call: calls.append(call) or begun(box, call)
        during(run, "cluster", lambda run: None)

    configuration = cluster()
    configuration.constraints.append('<rsc_location id="no" rsc="p0" node="n3" score="0" resource-discovery="never"/>')
    passes(story, configuration)
    assert {call.node for call in calls if call.resource == "p0" and not call.interval_ms} == {"n1", "n2"}


def test_a_stop_proves_nothing_where_a_machine_has_arrived_without_its_definition() -> None:
    def story(run: Course) -> None:
        world = run.world
        world.boxes[2].missing.files.add("p0")
        prefer(run, "n2", 1000)
        world.run_for(10_000)
        assert places(run) == ["n2"]
        run.clients.settle(world.boxes[1])  # A clean-up does not help, because the probe is blind, too.
        world.run_for(10_000)
        assert places(run) == ["n2"]
        world.boxes[2].missing.files.clear()

    passes(story, cluster("Moving"))
