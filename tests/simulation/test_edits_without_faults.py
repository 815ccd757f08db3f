"""The scope `edits`: without any fault, no edit gets a node fenced, fails an operation, or breaks an order."""

from dataclasses import replace

import pytest

from crm.simulator.__main__ import main
from crm.simulator.cluster import course
from crm.simulator.cluster.agents import Temper
from crm.simulator.cluster.dice import Dice
from crm.simulator.cluster.swarm import draw_faultless

SEEDS = {
    "a service is colocated with an interleaved instance without a partner": 21,
    "an unfencing restarts a promoted instance": 3000000024,
    "a promoted instance gets another agent": 3000000767,
    "the connection into a container moves": 3000020582,
    "a service migrates to a remote node whose connection has just moved": 3000021266,
    "a bundle is deleted while one of its hosts is in maintenance": 3004100031,
    "all resources are refreshed while a virtual machine is in maintenance": 3004110175,
    "a service migrates into a guest that moves": 3005200194,
    "a guest restarts while a later member of its group moves in": 3007039318,
    "a container reports only a monitor of the role Stopped": 3007027317,
    "a notification arrives after another member has taken the connection over": 3007024758,
    "a container gets another agent in maintenance, and a refresh follows": 3007021857,
    "the stopped instances of a clone need the capacity of two groups": 3007027023,
    "a blocked service uses the capacity that an instance needs": 3006100299,
    "a promoted instance may migrate live, and has to move": 3007033403,
    "a group becomes a clone while a part of it runs on a node in maintenance": 3007035242,
    "a service is to migrate into a guest that has not been probed, and restarts": 3007036909,
    "a guest has migrated live, and its connection moves in the next transition": 3007070610,
}


@pytest.mark.parametrize("seed", SEEDS.values(), ids=SEEDS)
def test_edits_cause_no_trouble(seed: int) -> None:
    assert course.run(seed, faultless=True).failure == "", f"seed {seed}"


@pytest.mark.basic
def test_the_first_seeds_pass(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["--scope", "edits", "--seeds", "1-4"]) == 0
    assert "\n0 faults, 0 machines fenced" in capsys.readouterr().out


def test_a_failed_operation_is_a_violation(monkeypatch: pytest.MonkeyPatch) -> None:
    failing = replace(draw_faultless(Dice(1)), temper=Temper(monitor_lies=1.0))
    monkeypatch.setattr(course, "draw_faultless", lambda _: failing)
    assert "fails without a fault" in course.run(1, faultless=True).failure
