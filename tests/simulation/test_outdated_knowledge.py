"""The DC acts on knowledge that is no longer true. Each story needs one safeguard to keep its service single."""

import random
from collections.abc import Callable

from calm_cluster import play, seed_for
from test_guest_in_maintenance import cluster_with
from test_live_migration_meanwhile import is_sending, monitored_machine, prefer
from test_storage_in_a_split import cluster, happen

from crm.api.server import Call
from crm.core.controller import remote
from crm.core.controller.messages import Changes
from crm.daemon.methods.resources import ResourceMethods
from crm.simulator.cluster.agents import Temper
from crm.simulator.cluster.clients import ROOT
from crm.simulator.cluster.course import Course


class Slow(Temper):
    """Agents that need 15 of their 20 seconds."""

    def takes_ms(self, rng: random.Random) -> int:
        return 15_000


def until(run: Course, condition: Callable[[], object]) -> None:
    end = run.world.now + 30_000
    while not condition():
        assert run.world.now < end, "the story has taken another course"
        run.world.run_for(1)


def cut_off(run: Course, node_id: int) -> None:
    boxes = run.world.boxes
    run.world.network.cut = {(a, b) for a in boxes for b in boxes if (a == node_id) != (b == node_id)}


def places(run: Course) -> list[str]:
    return [box.name for box in run.world.places if "p0" in box.running]


def migrate_slowly(run: Course) -> None:
    """Let p0 arrive on n2, while the agent on n1 is still at work."""
    run.world.temper = Slow()
    prefer(run, "n2", 100)
    until(run, lambda: is_sending(run))
    run.world.temper = Temper()
    until(run, lambda: places(run) == ["n2"])
    assert is_sending(run)


def test_a_target_without_quorum_stops_what_has_arrived_from_a_lost_source() -> None:
    def story(run: Course) -> None:
        migrate_slowly(run)
        cut_off(run, 2)
        run.world.run_for(3_000)
        assert "n2" not in places(run)

    configuration = monitored_machine("{}", "p0")
    configuration.options["stonith-enabled"] = "false"
    assert play(story, configuration).failure == "", f"seed {seed_for(3)}"


def test_a_probe_that_finds_the_service_is_no_answer_to_one_that_is_to_find_nothing() -> None:
    def story(run: Course) -> None:
        world = run.world
        target = world.boxes[2]
        prefer(run, "n2", 100)
        until(run, lambda: is_sending(run))
        world.kill_crm(2)  # The target misses the second half of the migration.
        world.temper = Slow()
        world.run_for(2_000)
        assert [job.operation.action for job in target.jobs] == ["monitor"], "a probe that is to find p0"
        world.temper = Temper()
        refresh = Call("resource.refresh", {"resource": "p0", "node": "n1"}, ROOT)
        run.clients.ask(target, lambda node: ResourceMethods(node).refresh(refresh))
        prefer(run, "n1", 1000)
        world.run_for(1_000)
        world.kill_crm(3)  # After a new view, the next transition does not wait for the end of the probe.
        world.run_for(20_000)
        assert len(places(run)) == 1

    outcome = play(story, monitored_machine("{}", "p0"))
    assert (outcome.failure, outcome.refused) == ("", []), f"seed {seed_for(3)}"


def test_a_node_does_not_unfence_itself_while_the_other_only_seems_to_restart() -> None:
    def story(run: Course) -> None:
        world, second = run.world, run.world.boxes[2]
        world.kill_messaging(1)
        until(run, lambda: second.node.controller.view.member_ids == {2})
        cut_off(run, 1)
        until(run, lambda: places(run) == ["n1"])
        happen(run, "device is edited", 2)
        world.run_for(30_000)
        assert (second.storage, places(run)) == (False, ["n1"])

    configuration = cluster("ignore", {"n2": 100})
    configuration.options |= {"crm-restart-grace": "60s", "dc-deadtime": "1s"}
    assert play(story, configuration, size=2).failure == "", f"seed {seed_for(2)}"


def test_the_interlock_remembers_the_services_of_a_guest_that_is_wrongly_recorded_as_off() -> None:
    seen = []

    def story(run: Course) -> None:
        world = run.world
        run.clients.ask(world.dc(), lambda node: node.controlling.promise(Changes(remote.changes_when_off("r1"))))
        prefer(run, "n2", 1000)
        try:
            world.run_for(3_000)
        finally:
            seen.extend(places(run))

    configuration = cluster_with("guest")
    # A probe would correct the record before the interlock is asked.
    configuration.constraints = ['<rsc_location id="home" rsc="p0" node="r1" score="100" resource-discovery="never"/>']
    outcome = play(story, configuration, remotes=1)
    assert outcome.failure.startswith("only the interlock prevented a second start of p0"), f"seed {seed_for(3)}"
    assert seen == ["r1"]
