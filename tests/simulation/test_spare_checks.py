"""The cluster keeps looking at the nodes on which a resource does not run."""

import pytest
from calm_cluster import primitive, set_role
from test_changed_by_hand import SCOPES, change, cluster, move, passes, places
from test_guest_in_maintenance import cluster_with
from test_live_migration_meanwhile import prefer

from agents.types import OcfCode, Operation, OperationResult
from crm.core.controller.transitions.graph import Graph
from crm.daemon.base import clock
from crm.daemon.cib.automatic_changes import DC_VERSION
from crm.health.status import spare_checks
from crm.policy import spares
from crm.policy.state import unpack
from crm.simulator.cluster.agents import Temper
from crm.simulator.cluster.configuration import Configuration
from crm.simulator.cluster.course import Course
from crm.simulator.cluster.crm import SimulatedPolicy

ROUND_MS = 11_000


def checked(configuration: Configuration, action: str | None = "recover") -> Configuration:
    configuration.options |= {"spare-check-interval": "10s", **({"spare-check-action": action} if action else {})}
    return configuration


def warnings(run: Course) -> list[str]:
    return [each.code for each in spare_checks.read(unpack(run.world.dc().node.cib.document, clock.epoch_s()))]


def listen(run: Course) -> list[Operation]:
    """Return a list that receives all further probes."""
    calls: list[Operation] = []
    begun = run.world.watch.action_begun

    def note(box, call: Operation) -> None:
        calls.extend([call] if call.action == "monitor" and not call.interval_ms else [])
        begun(box, call)

    run.world.watch.action_begun = note
    return calls


def set_option(run: Course, name: str, value: str) -> None:
    pair = f'<nvpair id="option-{name}" name="{name}" value="{value}"/>'
    change(run, "crm_config", f'<cluster_property_set id="options">{pair}</cluster_property_set>')


def test_checks_that_find_nothing_change_nothing() -> None:
    def story(run: Course) -> None:
        calls, counts, node = listen(run), run.world.watch.counts, run.world.dc().node
        before = dict(counts.events), node.cib.version, run.world.multicasts
        run.world.run_for(30_000)
        assert sorted(call.node for call in calls) == ["n2"] * 3 + ["n3"] * 3
        assert (counts.events, node.cib.version, run.world.multicasts) == before

    passes(story, checked(cluster()))


def test_a_large_cluster_makes_one_check_for_each_resource_in_an_interval(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(spares, "FREE_CHECKS", 4)

    def story(run: Course) -> None:
        run.world.run_for(10_000)
        calls = listen(run)
        run.world.run_for(20_000)
        assert 15 <= len(calls) <= 21
        assert len({(call.resource, call.node) for call in calls}) >= len(calls) - 3

    configuration = checked(cluster())
    configuration.resources += [primitive(f"q{number}") for number in range(8)]
    passes(story, configuration)


@pytest.mark.parametrize(
    ("policy", "left"), [("stop_start", 1), ("stop_unexpected", 1), ("stop_only", 0), ("block", 2)]
)
def test_multiple_active_decides_about_a_second_copy(policy: str, left: int) -> None:
    def story(run: Course) -> None:
        run.world.boxes[2].start_by_hand("p0")
        run.world.run_for(ROUND_MS)
        assert (len(places(run)), warnings(run)) == (left, [])
        assert run.world.watch.counts.events["spare_checked"] == 1

    passes(story, checked(cluster(multiple_active=policy)))


def test_an_upgraded_cluster_only_reports_until_its_administrator_chooses_more() -> None:
    def story(run: Course) -> None:
        run.world.boxes[2].start_by_hand("p0")
        run.world.run_for(3 * ROUND_MS)
        assert (places(run), warnings(run)) == (["n1", "n2"], ["unexpected-copy"])
        assert run.world.watch.counts.events["spare_checked"] == 1
        set_option(run, "spare-check-action", "recover")
        run.world.run_for(2_000)
        assert (len(places(run)), warnings(run)) == (1, [])

    passes(story, checked(cluster(), None))


def test_a_cluster_that_only_reports_starts_no_further_copy() -> None:
    def story(run: Course) -> None:
        prefer(run, "n3", 5)
        run.world.boxes[2].start_by_hand("p0")
        run.world.run_for(ROUND_MS)
        run.world.cut_power(1)
        run.world.run_for(20_000)
        assert places(run) == ["n2"]

    passes(story, checked(cluster(), None))


def test_a_service_without_a_monitor_that_was_moved_is_no_second_copy() -> None:
    def story(run: Course) -> None:
        starts = run.world.watch.counts.starts
        move(run, "n1", "n2")
        run.world.run_for(ROUND_MS)
        assert (places(run), run.world.watch.counts.starts) == (["n2"], starts)

    passes(story, checked(cluster(inside="")))


def test_a_service_that_should_be_stopped_is_stopped_again() -> None:
    def story(run: Course) -> None:
        set_role(run, "primitive", "p0", "Stopped")
        run.world.run_for(2_000)
        run.world.boxes[1].start_by_hand("p0")
        run.world.run_for(ROUND_MS)
        assert places(run) == []

    passes(story, checked(cluster()))


@pytest.mark.parametrize("kind", ["machine", "guest"])
def test_a_copy_on_a_remote_node(kind: str) -> None:
    def story(run: Course) -> None:
        prefer(run, "n1", 1000)
        run.world.run_for(5_000)
        run.world.box_named("r1").start_by_hand("p0")
        run.world.run_for(2 * ROUND_MS)
        assert places(run) == ["n1"]

    passes(story, checked(cluster_with(kind)), remotes=1)


def test_a_check_that_times_out_stops_nothing_and_fences_nobody() -> None:
    def story(run: Course) -> None:
        world = run.world
        starts = world.watch.counts.starts
        world.boxes[2].missing.answers.add("p0")
        world.run_for(90_000)
        assert (places(run), world.watch.counts.starts, world.power.cuts) == (["n1"], starts, 0)
        assert warnings(run) == ["spare-unknown"]
        world.boxes[2].missing.answers.clear()
        world.run_for(20_000 + ROUND_MS)
        assert warnings(run) == []

    passes(story, checked(cluster()))


@pytest.mark.parametrize("action", ["recover", None])
@pytest.mark.parametrize("rc", [OcfCode.NOT_INSTALLED, OcfCode.NOT_CONFIGURED, OcfCode.INVALID_PARAM])
def test_a_spare_that_lacks_something_is_unable_until_its_repair(action: str | None, rc: OcfCode) -> None:
    def story(run: Course) -> None:
        world, missing = run.world, run.world.boxes[2].missing
        with pytest.MonkeyPatch.context() as patch:
            lacking = OperationResult(rc)
            patch.setattr(
                type(missing),
                "refusal",
                lambda self, call: lacking if self is missing and call.resource == "p0" else None,
            )
            world.run_for(ROUND_MS)
            assert (places(run), warnings(run)) == (["n1"], ["spare-unable"])
            prefer(run, "n2", 1000)
            world.run_for(ROUND_MS)
            assert (places(run), warnings(run)) == (["n1"], ["spare-unable"])
        world.run_for(ROUND_MS)
        assert (places(run), warnings(run)) == (["n2"], [])

    passes(story, checked(cluster(), action))


@pytest.mark.parametrize("discovery", ["always", "never"])
def test_a_banned_node_needs_no_software(discovery: str) -> None:
    def story(run: Course) -> None:
        run.world.boxes[2].missing.agents.add("Dummy")
        run.world.run_for(ROUND_MS)
        assert warnings(run) == ["spare-unable"]
        ban = f'<rsc_location id="no" rsc="p0" node="n2" score="-INFINITY" resource-discovery="{discovery}"/>'
        change(run, "constraints", f"<constraints>{ban}</constraints>")
        run.world.run_for(ROUND_MS)
        assert warnings(run) == []

    passes(story, checked(cluster()))


@pytest.mark.parametrize("scope", SCOPES)
def test_nothing_in_maintenance_is_checked(scope: str) -> None:
    def story(run: Course) -> None:
        SCOPES[scope](run, True)
        run.world.run_for(1_000)
        calls = listen(run)
        run.world.run_for(2 * ROUND_MS)
        assert calls == []
        SCOPES[scope](run, False)

    passes(story, checked(cluster(top="g")))


def test_the_checks_can_be_switched_off_and_on() -> None:
    def story(run: Course) -> None:
        run.world.boxes[2].start_by_hand("p0")
        run.world.run_for(ROUND_MS)
        set_option(run, "spare-check-interval", "0")
        run.world.run_for(1_000)
        calls = listen(run)
        run.world.run_for(2 * ROUND_MS)
        assert (calls, warnings(run)) == ([], [])
        set_option(run, "spare-check-interval", "10s")
        run.world.run_for(ROUND_MS)
        assert warnings(run) == ["unexpected-copy"]

    passes(story, checked(cluster(), "report"))


def test_a_machine_that_arrives_during_a_check_is_no_second_copy() -> None:
    class Late(Temper):
        def takes_ms(self, rng: object) -> int:
            return 15_000

    def story(run: Course) -> None:
        world, target = run.world, run.world.boxes[2]
        world.temper = Late()
        while not any(job.operation.resource == "p0" for job in target.jobs):
            world.run_for(10)
        world.temper = Temper()
        prefer(run, "n2", 1000)
        world.run_for(500)
        assert places(run) == ["n2"] and target.jobs[0].operation.action == "monitor"
        world.run_for(20_000)
        assert (places(run), world.watch.counts.events.get("spare_checked")) == (["n2"], None)

    passes(story, checked(cluster("Moving", inside="")))


@pytest.mark.parametrize(("remotes", "lists_again"), [(0, False), (1, True)])
def test_the_loss_of_the_dc_needs_a_new_list_only_with_remote_nodes(
    remotes: int, lists_again: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    listers: list[str] = []
    list_checks = SimulatedPolicy.list_checks

    async def note(self: SimulatedPolicy, document: bytes, member: str, epoch_s: int) -> Graph | None:
        listers.append(member)
        return await list_checks(self, document, member, epoch_s)

    def story(run: Course) -> None:
        world, dc = run.world, run.world.dc()
        world.run_for(30_000)  # The first round has begun, and lasts for more than 100 s.
        listers.clear()
        world.cut_power(dc.node_id)
        world.run_for(10_000)
        calls = listen(run)
        world.run_for(20_000)
        survivors = {"n1", "n2", "n3"} - {dc.name}
        assert survivors <= {call.node for call in calls}
        assert set(listers) == (survivors if lists_again else set())
        listers.clear()
        world.power_on(dc.node_id)
        world.run_for(30_000)
        assert survivors <= set(listers)

    monkeypatch.setattr(SimulatedPolicy, "list_checks", note)
    configuration = cluster_with("machine") if remotes else cluster()
    configuration.options |= {"spare-check-interval": "120s", "stonith-action": "off"}
    # Without these, the new DC would change the configuration.
    configuration.options |= {"dc-version": DC_VERSION, "cluster-infrastructure": "vigil"}
    configuration.resources += [primitive(f"q{number:02}") for number in range(40)]
    passes(story, configuration, remotes=remotes)


def test_an_idle_member_asks_its_policy_worker_for_no_new_list(monkeypatch: pytest.MonkeyPatch) -> None:
    asked: list[str] = []
    list_checks = SimulatedPolicy.list_checks

    async def counted(self: SimulatedPolicy, document: bytes, member: str, epoch_s: int) -> Graph | None:
        asked.append(member)
        return await list_checks(self, document, member, epoch_s)

    def story(run: Course) -> None:
        run.world.run_for(2 * ROUND_MS)
        monkeypatch.setattr(SimulatedPolicy, "list_checks", counted)
        calls = listen(run)
        run.world.run_for(3 * ROUND_MS)
        assert calls and not asked

    passes(story, checked(cluster()))
