"""The membership cores in the simulator: sixty seeds and the regression seeds pass, and runs are repeatable."""

import itertools
import os
import random
import subprocess
import sys
from dataclasses import replace

import pytest
from own_rhythms import run_in_own_rhythms

from crm.simulator.__main__ import main, parse, seeds
from crm.simulator.course import Course, run
from crm.simulator.swarm import draw
from crm.simulator.world import DARK_GLANCE_MS, GLANCE_MS, World
from messaging.links import witness_probe


@pytest.mark.parametrize("block", [pytest.param(0, marks=pytest.mark.basic), *range(1, 12)])
def test_views_quorum_and_messages_hold_under_any_faults_and_the_cluster_comes_together_after_them(block: int) -> None:
    failed = []
    for seed in range(5 * block + 1, 5 * block + 6):
        outcome = run(seed)
        assert outcome.views > 0
        if outcome.failure:
            failed.append(f"seed {seed}: {outcome.failure}")
    assert not failed, "\n".join(failed)


def test_the_same_seed_gives_the_same_run_and_tracing_changes_nothing() -> None:
    first, again, silent = run(7, trace=True), run(7, trace=True), run(7)
    assert first.log
    assert first.log == again.log
    assert (first.packets, first.views, first.virtual_ms) == (silent.packets, silent.views, silent.virtual_ms)


def test_all_seeds_together_meet_every_mode_and_fault() -> None:
    import random

    from crm.simulator.swarm import Fault, Mode, draw

    swarms = [draw(random.Random(seed)) for seed in range(1, 61)]
    assert {swarm.mode for swarm in swarms} == set(Mode)
    assert {fault for swarm in swarms for fault in swarm.faults} == set(Fault)
    assert {swarm.size for swarm in swarms} == {2, 3, 4, 5, 6, 7}
    assert any(swarm.wears_disks for swarm in swarms)


@pytest.mark.parametrize("seed", [1, 2, 3, 238])
def test_a_node_that_is_leaving_when_the_faults_end_is_restarted_first(seed: int) -> None:
    """Seed 238: all nodes share a view, but one was asked to leave. The simulator must start that node again."""
    rng = random.Random(seed)
    world = World(replace(draw(rng), core_only=False), rng)
    course = Course(world)
    for node_id in world.machines:
        world.boot(node_id)
        world.attach(node_id)
    everybody = set(world.machines)
    world.clock.run_until(world.now + 60_000)
    assert world.agree(everybody)
    world.leave(max(everybody))
    assert world.agree(everybody, fates=False), "it is still in the view"
    course.liveness()
    assert world.up() == sorted(everybody)


def test_a_view_that_is_replaced_at_once_is_still_observed(monkeypatch: pytest.MonkeyPatch) -> None:
    """Seed 5626086: the leader of the first view is about to leave. Its peer installs that view and the next one within
    the same event.
    """
    monkeypatch.setattr("crm.simulator.world.DARK_GLANCE_MS", GLANCE_MS)  # This rare course needs a slow probe.
    outcome = run_in_own_rhythms(5626086, trace=True)
    assert not outcome.failure
    views = [line.split(maxsplit=2) for line in outcome.log if "   view " in line]
    pairs = itertools.pairwise(views)
    assert any(a[:2] == b[:2] and ": n1 n2;" in a[2] and ": n1 n2;" not in b[2] for a, b in pairs), (
        "the seed no longer produces this case"
    )


def test_a_node_that_lost_its_disk_may_reuse_the_id_of_a_view_it_had_alone() -> None:
    """Seed 5626197: when the checker forgets the first view with that id, it must keep the nodes that accepted the
    second one.
    """
    outcome = run_in_own_rhythms(5626197, trace=True)
    assert not outcome.failure
    assert any("n2 has lost its disk" in line for line in outcome.log)


def test_a_starting_node_does_not_pull_a_member_from_its_promised_view() -> None:
    """Seed 355107273: a node is killed and returns at once. It must not lead a second node into a view while the third
    has installed another view with that node.
    """
    assert not run_in_own_rhythms(355107273).failure


def test_the_other_half_wins_when_the_members_of_a_dead_master_have_noticed() -> None:
    """Seed 872462630: the master of the quorum disk dies. The other half must not have quorum before the master's half
    has lost it.
    """
    assert not run_in_own_rhythms(872462630).failure


def test_an_evicted_leader_releases_its_members_from_their_promise() -> None:
    """Seed 872462651: an evicted leader that forgets its members makes one of them wait 8 seconds for its view."""
    assert not run_in_own_rhythms(872462651).failure


@pytest.mark.parametrize("seed", [4838630, 4838641])
def test_without_a_witness_the_arbiter_tells_whose_cable_is_cut(seed: int) -> None:
    assert not run_in_own_rhythms(seed).failure


def test_the_report_of_a_death_may_be_lost_twice() -> None:
    """Seed 901845395: with a tenth of all heartbeats lost, two successive ones that report a death are lost."""
    assert not run_in_own_rhythms(901845395).failure


def test_a_ping_target_that_no_node_reached_does_not_stop_the_remaining_node() -> None:
    """Seed 1224200657: two nodes had lost the ping target together, then one of them left."""
    assert not run_in_own_rhythms(1224200657).failure


def test_a_run_without_failure_ends_with_the_totals_and_zero(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["--scope", "membership", "--seeds", "3-4"]) == 0
    lines = capsys.readouterr().out.splitlines()
    assert lines[-3].startswith("2 seeds, 0 failed")
    assert "simulated hours" in lines[-1]


def test_several_processes_give_the_same_result(capsys: pytest.CaptureFixture[str]) -> None:
    printed = []
    for jobs in ("1", "2"):
        assert main(["--seeds", "3-5", "--jobs", jobs]) == 0
        printed.append(capsys.readouterr().out.splitlines()[-2])
    assert printed[0] == printed[1]


def test_a_trace_ends_with_the_sentence_of_the_checker(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["--seeds", "1", "--mutant", "dead-vote", "--trace"]) == 1
    lines = capsys.readouterr().out.splitlines()
    assert lines[0] == "seed 1"
    assert lines[1].startswith("swarm: ")
    assert lines[-1].startswith("seed 1 FAILED: quorum by")


def test_a_failing_seed_is_named_with_the_command_that_replays_it(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["--seeds", "84-90", "--mutant", "own-verdict"]) == 1
    out = capsys.readouterr().out
    assert "FAILED: view agreement" in out
    assert "replay: python -m crm.simulator --scope membership --seeds" in out
    assert "--mutant own-verdict --trace" in out


@pytest.mark.parametrize("text", ["x", "5-1", ""])
def test_invalid_seeds_are_refused(text: str) -> None:
    with pytest.raises(ValueError, match=r".*"):
        seeds(text)


def test_one_seed_or_a_range() -> None:
    assert seeds("7") == range(7, 8)
    assert parse(["--seeds", "1-300"]).seeds == range(1, 301)


def test_it_runs_from_the_command_line_and_prints_the_seed_first() -> None:
    command = [sys.executable, "-m", "crm.simulator", "--scope", "membership", "--seeds", "4", "--trace"]
    done = subprocess.run(command, capture_output=True, text=True, check=True)
    assert done.stdout.startswith("seed 4\nswarm: ")


def test_the_simulator_ends_silently_when_its_output_is_closed() -> None:
    reader, writer = os.pipe()
    os.close(reader)
    command = [sys.executable, "-m", "crm.simulator", "--seeds", "1", "--trace"]
    done = subprocess.run(command, stdout=writer, stderr=subprocess.PIPE, text=True, check=False)
    os.close(writer)
    assert done.stderr == ""


@pytest.mark.parametrize(
    "seed",
    [
        pytest.param(2961011463, id="late heartbeats of an ended incarnation"),
        pytest.param(2961011920, id="the other cable fails soon after the first is back"),
    ],
)
def test_a_seed_that_found_a_fault_passes(seed: int) -> None:
    assert not run_in_own_rhythms(seed).failure


def test_a_simulated_node_asks_its_witnesses_as_often_as_a_real_one() -> None:
    assert (GLANCE_MS / 1000, DARK_GLANCE_MS / 1000) == (witness_probe.REST_S, witness_probe.DARK_REST_S)


def test_a_leader_that_hears_late_of_a_one_way_cut_stays_a_member() -> None:
    assert run_in_own_rhythms(2701200106).failure == ""


def test_the_last_node_goes_on_if_the_stream_of_the_fenced_one_broke_before_its_last_heartbeat() -> None:
    assert run_in_own_rhythms(2701200454).failure == ""
