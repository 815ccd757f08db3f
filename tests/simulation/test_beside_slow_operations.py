"""The machine p0 boots or migrates for a long time. That delays only what depends on it."""

import pytest
from calm_cluster import primitive, set_meta, set_role
from test_changed_by_hand import passes
from test_guest_in_maintenance import GUEST
from test_live_migration_meanwhile import prefer
from test_migration_phases import cluster, places, slow_down

from crm.policy.schedule import schedule

SLOW_MS = 19_000
MONITOR = '<operations><op id="m" name="monitor" interval="1s"/></operations>'
MIGRATES = '<meta_attributes id="live"><nvpair id="live1" name="allow-migrate" value="true"/></meta_attributes>'
PHASES = ["migrate_to", "migrate_from", "stop"]


def with_service(node="n2", *constraints):
    configuration = cluster()
    configuration.resources.append(primitive("p1", inside=MONITOR))
    configuration.constraints += [f'<rsc_location id="home" rsc="p1" node="{node}" score="100"/>', *constraints]
    configuration.primitives.append("p1")
    return configuration


def begin(run, patch, phase):
    """Let an operation of the machine run for four seconds. Return the nodes that stop the machine from now on."""
    if phase == "start":
        set_role(run, "primitive", "p0", "Stopped")
        run.world.run_for(1_000)
    stopped = slow_down(run, patch, {phase: SLOW_MS})
    prefer(run, "n3", 100)
    run.world.run_for(100)
    set_role(run, "primitive", "p0", "Started")
    run.world.run_for(4_000)
    return stopped


def is_under_way(run, phase):
    calls = (job.operation for box in run.world.places for job in box.jobs)
    return [each.action for each in calls if each.resource == "p0"] == [phase]


@pytest.mark.parametrize("phase", ["start", *PHASES])
def test_a_dead_service_restarts_meanwhile_each_time(phase, monkeypatch):
    def story(run):
        stopped, home = begin(run, monkeypatch, phase), run.world.boxes[2]
        for _ in range(3):
            home.stop_by_hand("p1")
            run.world.run_for(2_000)
            assert "p1" in home.running
        assert is_under_way(run, phase)
        run.world.run_for(SLOW_MS)
        assert (places(run), stopped) == (["n3"], [])

    passes(story, with_service())


@pytest.mark.parametrize("phase", ["start", *PHASES])
def test_a_ban_meanwhile_lets_the_machine_migrate_afterwards(phase, monkeypatch):
    def story(run):
        stopped = begin(run, monkeypatch, phase)
        prefer(run, "n3", "-INFINITY")
        set_role(run, "primitive", "p1", "Stopped")
        run.world.run_for(1_000)
        assert "p1" not in run.world.boxes[2].running
        assert is_under_way(run, phase)
        run.world.run_for(SLOW_MS)
        assert (places(run), stopped) == (["n2"], [])

    passes(story, with_service())


def test_a_service_that_needs_the_machine_waits_for_its_boot(monkeypatch):
    def story(run):
        begin(run, monkeypatch, "start")
        set_meta(run, "primitive", "p1", "priority", "1")
        run.world.run_for(5_000)
        assert "p1" not in run.world.boxes[2].running
        run.world.run_for(SLOW_MS)
        assert "p1" in run.world.boxes[2].running

    passes(story, with_service("n2", '<rsc_order id="o" first="p0" then="p1"/>'))


@pytest.mark.parametrize("phase", PHASES)
@pytest.mark.parametrize("new_view", [False, True])
def test_a_decision_during_the_migration_of_a_guest_restarts_nothing(phase, new_view, monkeypatch):
    def story(run):
        run.world.run_for(5_000)
        stopped = begin(run, monkeypatch, phase)
        assert is_under_way(run, phase)
        planned = schedule(run.world.dc().node.cib.document, int(run.world.wall_s()), masked=False)

        assert {each.change for each in planned.summary.changes if each.resource.id != "r1"} <= {"Migrate"}
        run.world.kill_crm(1) if new_view else set_meta(run, "primitive", "p1", "priority", "1")
        run.world.run_for(SLOW_MS)
        assert (places(run), stopped) == (["n3"], [])

    configuration = with_service("r1")
    configuration.resources[1] = primitive("p0", "Moving", GUEST + MIGRATES)
    configuration.defaults.clear()  # So the connection stops for the time of the migration.
    configuration.guests["p0"] = "r1"
    passes(story, configuration, remotes=1)
