"""All members restart while a remote machine sends a service, or runs one that another connection needs."""

import pytest
from calm_cluster import fence_device, play, primitive
from test_live_migration_meanwhile import prefer
from test_migration_phases import places, slow_down
from test_remotes_outlive_the_members import (
    AWAY,
    BAN,
    CONNECTION,
    HOME,
    ORDERING,
    edit,
    restart_members,
    stay_only_by_stickiness,
)

from crm.cib.operations import Kind
from crm.simulator.cluster.agents import SimulatedRunner
from crm.simulator.cluster.configuration import Configuration
from crm.simulator.cluster.course import Course
from crm.simulator.cluster.remotes import FIRST_ID


def cluster(*constraints: str, live: bool = False) -> Configuration:
    services = [primitive("p0", "Moving"), primitive("p1")]
    return Configuration(
        options={"stonith-enabled": "true"},
        resources=[fence_device("n1 n2 n3 r1 r2"), *services, CONNECTION, CONNECTION.replace("r1", "r2")],
        constraints=[HOME, *constraints],
        defaults={"allow-migrate": "true"} if live else {},
        primitives=["p0", "p1"],
        tops=["p0", "p1"],
    )


@pytest.mark.parametrize("delayed", [True, False])
def test_a_service_that_another_connection_needs_is_looked_for(delayed: bool) -> None:
    def story(run: Course) -> None:
        stay_only_by_stickiness(run)
        edit(run, Kind.CREATE, ORDERING)
        edit(run, Kind.CREATE, '<rsc_order id="second" first="p0" then="r2"/>')
        if delayed:
            edit(run, Kind.CREATE, BAN)
        restart_members(run)
        if delayed:
            edit(run, Kind.DELETE, BAN)
        run.world.run_for(3_000)
        connected = run.world.boxes[1].node.cib.document.xpath("//node_state[@remote_node]/@in_ccm")
        assert (places(run), connected, run.world.power.cuts) == (["r1"], ["true", "true"], 0)

    bans = [AWAY.replace("away", f"no-{name}").replace("p1", name).replace("r1", "r2") for name in ("p0", "p1")]
    assert play(story, cluster(AWAY, *bans), remotes=2).failure == ""


@pytest.mark.parametrize("target", ["n3", "r2"])
@pytest.mark.parametrize("source", ["is fenced", "answers at once", "answers after the arrival"])
def test_a_remote_source_sends_on(source: str, target: str, monkeypatch: pytest.MonkeyPatch) -> None:
    def story(run: Course) -> None:
        world = run.world
        machine = world.remotes.boxes[FIRST_ID]
        assert places(run) == ["r1"]
        slow_down(run, monkeypatch, {"migrate_to": 19_000})
        prefer(run, target, 200)
        world.run_for(300)
        prefer(run, "n1", 300)
        world.run_for(300)
        (sending,) = machine.jobs
        sending.alive = False  # The story decides when the service arrives.
        if source != "answers at once":
            machine.cut_until = world.now + (150_000 if source == "is fenced" else 9_000)
        for number in world.boxes:
            world.kill_crm(number)
        world.run_for(8_000)
        assert places(run) == ["r1"]
        sending.alive = True
        runner = SimulatedRunner(world, machine)
        runner._end(sending, runner._effect(sending))  # noqa: SLF001
        assert places(run) == [target]
        world.run_for(200_000 if source == "is fenced" else 20_000)
        fenced = [box.name for box in world.places if box.boots > 1 or not box.powered]
        assert (places(run), fenced) == (["n1"], ["r1"] if source == "is fenced" else [])

    assert play(story, cluster(live=True), remotes=2).failure == ""


def test_a_service_that_its_own_connection_needs_is_not_started_again() -> None:
    def story(run: Course) -> None:
        own = '<rsc_order id="own" first="p0" then="r1" symmetrical="false"/>'
        stay_only_by_stickiness(run)
        for constraint in (ORDERING, own, BAN):
            edit(run, Kind.CREATE, constraint)
        restart_members(run)
        assert places(run) == ["r1"]
        for constraint in (own, BAN):
            edit(run, Kind.DELETE, constraint)

    assert play(story, cluster(AWAY), remotes=2).failure == ""
