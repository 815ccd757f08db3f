"""Services leave a node that keeps its heartbeats, but has lost its network or its disk (`half_dead`)."""

import random

import pytest
from calm_cluster import play, set_role

from crm.cib.records.node_faults import Kind
from crm.health.node_health.tracker import PATIENCE_MS, PERIOD_MS
from crm.simulator.cluster import course, half_dead
from crm.simulator.cluster.half_dead import APPLICATION, LIMITS_MS, HalfDeath

PAIR = next(seed for seed in range(1, 100) if half_dead.draw(seed).size == 2)


def told(monkeypatch, story, fault):
    def strike(self):
        self.world.run_for(15_000)
        story(self, fault)
        self.repair()

    monkeypatch.setattr(HalfDeath, "strike", strike)
    outcome = course.run(PAIR, unfit=True)
    assert not outcome.failure, outcome.failure


@pytest.mark.parametrize("fault", LIMITS_MS)
@pytest.mark.parametrize("story", [HalfDeath.lasting, HalfDeath.short, HalfDeath.on_all])
def test_only_a_lasting_fault_of_its_own_node_moves_a_service(monkeypatch, story, fault):
    told(monkeypatch, story, fault)


@pytest.mark.parametrize("delay_ms", [0, 700, 1400])
def test_the_proof_of_the_spare_does_not_delay_the_move(monkeypatch, delay_ms):
    def story(self, fault):
        self.world.run_for(10_000 + delay_ms)  # so that the probes are calm
        self.lasting(fault)

    monkeypatch.setitem(LIMITS_MS, "unplugged", PERIOD_MS[Kind.NETWORK] + PATIENCE_MS[Kind.NETWORK] + 250)
    told(monkeypatch, story, "unplugged")


@pytest.mark.parametrize("story", [HalfDeath.flapping, HalfDeath.busy])
def test_a_flapping_cable_and_a_busy_disk_cause_no_series_of_moves(monkeypatch, story):
    told(monkeypatch, story, "unplugged")


@pytest.mark.parametrize("seed", [1, *(pytest.param(each, marks=pytest.mark.extended) for each in range(2, 21))])
def test_random_faults_break_no_promise(seed):
    outcome = course.run(seed, unfit=True)
    assert not outcome.failure, f"seed {seed}: {outcome.failure}"


@pytest.mark.parametrize(
    "seed", [2, *(pytest.param(each, marks=pytest.mark.extended) for each in (*range(3, 9), 225, 5029, 5246, 9188))]
)
def test_combined_faults_and_changes_move_a_service_if_and_only_if_its_clients_gain(seed):
    outcome = course.run(seed, combined=True)
    assert not outcome.failure, f"seed {seed}: {outcome.failure}"


def test_a_due_fencing_does_not_wait_for_a_start_on_its_target():
    """The stop of one resource fails, while the start of another one hangs on the same node."""
    configuration = half_dead.configuration(random.Random(0), ["n1", "n2", "n3"])
    configuration.constraints = [
        f'<rsc_location id="{name}-home" rsc="{name}" node="n2" score="100"/>' for name in configuration.tops
    ]
    slow = '<op id="slow-start" name="start" interval="0" timeout="300s"/></operations></primitive></group>'
    configuration.resources[1] = configuration.resources[1].replace("</operations></primitive></group>", slow)

    def story(run):
        world, target = run.world, run.world.boxes[2]
        set_role(run, "group", half_dead.LEAVING, "Stopped")
        world.run_for(2_000)
        target.missing.answers = {APPLICATION}
        set_role(run, "group", half_dead.LEAVING, "Started")
        world.run_for(5_000)
        target.missing.answers = {APPLICATION, half_dead.STAYING}
        set_role(run, "primitive", half_dead.STAYING, "Stopped")
        world.run_for(170_000)  # The stop has timed out, and the start has not.
        target.missing.answers = set()
        assert world.power.cuts

    outcome = play(story, configuration)
    assert not outcome.failure, outcome.failure
