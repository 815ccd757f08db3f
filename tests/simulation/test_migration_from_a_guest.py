"""The crms of all members restart while a resource migrates live from a guest."""

from dataclasses import replace

import pytest
from calm_cluster import fence_device, play, primitive
from test_guest_in_maintenance import CARRIERS, cluster_with
from test_live_migration_meanwhile import prefer
from test_migration_phases import places, slow_down

from crm.simulator.cluster.configuration import Configuration
from crm.simulator.cluster.course import Course

MIGRATES = '<meta_attributes id="m"><nvpair id="m1" name="allow-migrate" value="true"/></meta_attributes>'


@pytest.mark.parametrize(("takes_ms", "cut_ms"), [(1_000, 0), (2_500, 4_000), (6_000, 4_000), (15_000, 100_000)])
def test_the_probe_of_the_target_waits_for_the_guest(
    takes_ms: int, cut_ms: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    def story(run: Course) -> None:
        world = run.world
        assert places(run) == ["r1"]
        slow_down(run, monkeypatch, {"migrate_to": takes_ms})
        prefer(run, "n3", 200)
        world.run_for(300)
        prefer(run, "n1", 300)
        world.run_for(300)
        for number in (1, 2, 3):
            world.kill_crm(number)
        next(iter(world.remotes.boxes.values())).cut_until = world.now + cut_ms
        world.run_for(40_000 + cut_ms)
        assert places(run) in (["n1"], ["n3"])

    plain = cluster_with("guest")
    resources = [plain.resources[0], primitive("p0", "Moving", MIGRATES), plain.resources[2]]
    outcome = play(story, replace(plain, resources=resources), remotes=1)
    assert (outcome.failure, outcome.refused) == ("", [])


def with_two_remote_nodes(target: str) -> Configuration:
    """Return the guest r1 with p0 inside, and r2, which is a guest or a machine."""
    plain, other = cluster_with("guest"), CARRIERS[target].replace("r1", "r2").replace('id="g', 'id="h')
    resources = [fence_device("n1 n2 n3 r2"), primitive("p0", "Moving", MIGRATES), plain.resources[2]]
    guests = {"vm-r1": "r1", "vm-r2": "r2"} if target == "guest" else plain.guests
    resources.append(other.replace("vm-monitor", "vm2-monitor"))
    return replace(plain, resources=resources, guests=guests, primitives=["p0", *guests])


@pytest.mark.parametrize("target", CARRIERS)
@pytest.mark.parametrize(("takes_ms", "cut_ms"), [(1_000, 0), (2_500, 4_000), (15_000, 100_000)])
def test_so_does_the_probe_of_a_remote_target(
    target: str, takes_ms: int, cut_ms: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    def story(run: Course) -> None:
        world = run.world
        world.run_for(3_000)
        assert places(run) == ["r1"]
        slow_down(run, monkeypatch, {"migrate_to": takes_ms})
        prefer(run, "r2", 200)
        world.run_for(300)
        assert world.box_named("r1").jobs, "the story needs a slower migration"
        prefer(run, "n1", 300)
        world.run_for(300)
        for number in (1, 2, 3):
            world.kill_crm(number)
        world.box_named("r1").cut_until = world.now + cut_ms
        world.run_for(40_000 + cut_ms)
        assert places(run) in (["n1"], ["r2"])

    outcome = play(story, with_two_remote_nodes(target), remotes=2)
    assert (outcome.failure, outcome.refused) == ("", [])
