"""In a cluster without any fault, no edit gets a node fenced, fails an operation, or needs the interlock.

Runs with faults cannot check that: there, each of these may be the right answer to a fault.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from crm.simulator.cluster import course, editing, swarm, watch
from crm.simulator.cluster.agents import Temper
from crm.simulator.cluster.box import Box
from crm.simulator.cluster.dice import Dice

SEEDS = {
    "an unfencing restarts a promoted instance": 3000000024,
    "a promoted instance gets another agent": 3000000767,
    "the connection into a container moves": 3000020582,
    "a service migrates to a remote node whose connection has just moved": 3000021266,
}


def without_faults(dice: Dice) -> swarm.ClusterSwarm:
    drawn = swarm.draw(dice)
    calm = {"parts": (), "sound": True, "lasting": None, "temper": Temper(), "switches": swarm.Switches()}
    pace = {"safety_ms": 20_000, "client_gap_ms": drawn.client_gap_ms and 1_500}
    return replace(drawn, edited=True, messaging=replace(drawn.messaging, loss=0.0), **calm, **pace)


def is_trouble(record: dict[str, Any]) -> bool:
    """Return whether an event is a fencing, a refusal or a failure. A probe may find anything."""
    if record["event"] == "action_result":
        is_probe = record["operation"] == "monitor" and not record["interval_ms"]
        return not (record["ok"] or is_probe or "with its former" in record["text"])
    if record["event"] == "fence_requested":
        return record["action"] != "on"
    return record["event"] in ("interlock", "action_lost")


@pytest.mark.parametrize("seed", SEEDS.values(), ids=SEEDS)
def test_edits_cause_no_trouble(seed: int, monkeypatch: pytest.MonkeyPatch) -> None:
    records: list[dict[str, Any]] = []
    check = watch.Watch.event

    def event(self: watch.Watch, box: Box, record: dict[str, Any]) -> None:
        records.append(record)
        check(self, box, record)

    monkeypatch.setattr(watch.Watch, "event", event)
    monkeypatch.setattr(course, "draw", without_faults)
    monkeypatch.setattr(editing, "GAP_MS", (200, 2_500))
    assert course.run(seed).failure == "", f"seed {seed}"
    assert list(filter(is_trouble, records)) == [], f"seed {seed}"
