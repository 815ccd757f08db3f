"""Fence devices that report success and do nothing, in simulated clusters. Their report alone starts nothing elsewhere.

The devices ignore the order to switch off, but report the true state of a plug. The simulator's checkers know what
really runs.
"""

import random
from functools import partial

import pytest

from agents.types import ExecStatus, OcfCode, OperationResult
from crm.simulator.cluster import swarm
from crm.simulator.cluster.box import Box, Job
from crm.simulator.cluster.configuration import Configuration
from crm.simulator.cluster.course import run
from crm.simulator.cluster.power import Power

LIES = 0.4
SEEDS = range(1, 6)
"""If the devices are trusted, seed 2 has a resource on two machines."""


def test_a_device_that_says_ok_and_does_nothing_starts_nothing_elsewhere(monkeypatch: pytest.MonkeyPatch) -> None:
    told = 0
    begin, draw = Power.begin, swarm.draw_configuration

    def lying(power: Power, box: Box, job: Job) -> None:
        nonlocal told
        if job.operation.action != "off" or power.rng.random() >= LIES:
            begin(power, box, job)
            return
        told += 1
        power.world.clock.after(power.rng.randint(1, 300), partial(says_ok, power, box, job))

    def says_ok(power: Power, box: Box, job: Job) -> None:
        target = power.world.box_named(job.operation.parameters["nodename"])
        if target is not None and not target.powered:
            power.end(box, job, target, OcfCode.OK)  # The report is true by chance.
        elif job.alive:
            job.alive = False
            box.jobs.remove(job)
            job.future.set_result(OperationResult(OcfCode.OK, ExecStatus.DONE))

    def switching_off(rng: random.Random, nodes: list[str], fencing: bool) -> Configuration:
        made = draw(rng, nodes, fencing)
        made.options["stonith-action"] = "off"
        return made

    monkeypatch.setattr(Power, "begin", lying)
    monkeypatch.setattr(swarm, "draw_configuration", switching_off)
    failed = [f"seed {seed}: {outcome.failure}" for seed in SEEDS if (outcome := run(seed)).failure]
    assert told, "no device had a chance to lie"
    assert not failed, "\n".join(failed)
