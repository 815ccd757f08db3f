"""Takes the rehearsal of a random fault, causes the fault, and compares which services are down."""

import random
from collections.abc import Collection, Mapping
from dataclasses import replace
from typing import Final

from crm.admin.verbs.target import read
from crm.forecast.rehearsal.faults import Fault
from crm.forecast.rehearsal.inputs import of_cluster
from crm.forecast.rehearsal.run import RACE, Rehearser
from crm.policy.forecast import agent_decides
from crm.policy.values import base_name
from crm.simulator.clock import Violation
from crm.simulator.cluster import sensors
from crm.simulator.cluster.box import Box
from crm.simulator.cluster.statements import truth
from crm.simulator.cluster.statements.terminal import Terminal
from crm.simulator.cluster.statements.truth import Instance
from crm.simulator.cluster.world import ClusterWorld

NOTICED_MS: Final = 3_000
"""Time within which the tie-breaker and the monitors of the agents have missed a host."""
MOVE_MS: Final = 10_000
"""Time within which a simulated service has stopped on one node and started on another."""


def check(world: ClusterWorld, terminal: Terminal, rng: random.Random, kind: str) -> bool:
    """Raise Violation if the rehearsal of a fault of this kind is wrong. Return whether the cluster is at rest."""
    cib = read(terminal)
    question = replace(of_cluster(terminal, cib), tie_hosts=frozenset((sensors.TARGET,)))
    services, rehearser = truth.services(cib), Rehearser(question)
    possible = [each for each in rehearser.faults if each.kind == kind and _can_cause(world, each)]
    if not possible:
        return True
    fault = rng.choice(possible)
    (result,) = rehearser.from_first(rehearser.faults.index(fault))
    said = services.keys() & result.down()
    world.note(f"rehearsal: {fault}: DOWN: {truth.listed(said)} {dict(result.reasons)}")
    world.watch.newly_scored.clear()
    world.watch.not_fenced.clear()
    before = truth.running(truth.in_reach(world, _leading(world)))
    _cause(world, fault)
    at_rest = truth.come_to_rest(world)
    missed = _down(services, before, truth.running(world.places)) - said
    # A cluster that stays busy may be in the middle of a move, whenever one looks.
    end = world.now + MOVE_MS
    while missed and not at_rest and world.now < end:
        world.run_for(truth.STEP_MS)
        missed &= _down(services, before, truth.running(world.places))
    invented = said - _down(services, before, truth.running(truth.in_reach(world, _leading(world))))
    decided = any(agent_decides(name) in result.depends_on for name in world.watch.newly_scored)
    # The rehearsal shows the worse result of a race. It does not show that both sides can hit each other.
    raced = RACE in result.depends_on and not (missed and _leading(world))
    if (missed or invented) and not (decided or raced):
        how = f"{truth.listed(missed)} is down" if missed else f"{truth.listed(invented)} runs"
        raise Violation(f"wrong rehearsal of '{fault}': it says DOWN: {truth.listed(said)}, but {how}")
    world.watch.counts.statements["left open" if missed or invented else "rehearsals"] += 1
    return at_rest


def _can_cause(world: ClusterWorld, fault: Fault) -> bool:
    """Return False for the failure of a connection. It is no process that could die."""
    return fault.kind != "resource" or world.box_named(fault.what) is None


def _cause(world: ClusterWorld, fault: Fault) -> None:
    """Cause a fault, and wait until a monitor can have found it."""
    if fault.kind == "network":
        half, boxes = fault.what.split(","), world.boxes.values()
        world.network.cut = {
            (a.node_id, b.node_id) for a in boxes for b in boxes if (a.name in half) != (b.name in half)
        }
        return
    if fault.kind == "tie-breaker":
        for node_id, machine in world.machines.items():
            machine.sees_target = False
            world.probe(node_id)
        world.run_for(NOTICED_MS)
        return
    box = world.box_named(fault.node or fault.what)
    assert box is not None
    if fault.kind == "node":
        world.cut_power(box.node_id)
    else:
        box.running = {name: role for name, role in box.running.items() if base_name(name) != base_name(fault.what)}
        world.remotes.follow()
    end = world.now + truth.LIMIT_MS
    failures = world.watch.counts.failures
    while fault.interval_ms and world.watch.counts.failures == failures and world.now < end:
        world.run_for(truth.STEP_MS)


def _leading(world: ClusterWorld) -> list[Box]:
    """Return the members on which a rehearsal counts: those with quorum, or all if none has it.

    It does not count on a member that the cluster tries to fence.
    """
    alive = [box for box in truth.members(world) if box.storage and box.name not in world.watch.not_fenced]
    doomed = world.configuration.options.get("no-quorum-policy") == "suicide"
    return [box for box in truth.quorate(world) if box in alive] or ([] if doomed else alive)


def _down(services: Mapping[str, set[str]], before: Collection[Instance], after: Collection[Instance]) -> set[str]:
    """Return the services that have lost the last instance of a primitive, or the last promoted one."""
    lost = {each.name for each in before} - {each.name for each in after}
    lost |= {each.name for each in before if each.promoted} - {each.name for each in after if each.promoted}
    return {name for name, parts in services.items() if parts & lost}
