"""Takes the plan of a random command, runs the command, and compares what starts, stops, moves or changes its role."""

import random
import re
from collections import Counter
from collections.abc import Collection, Sequence
from typing import Final

from lxml.etree import _Element

from agents.common.ipc.errors import ApiError
from crm.admin.commands import cluster, nodes, resources
from crm.admin.commands.command import ANYBODY, Command
from crm.admin.verbs.target import read
from crm.forecast.review.command import review
from crm.forecast.review.plan import LAST_MOMENT, MEASURING, MIDWAY, VOTES, Step
from crm.policy.forecast import agent_decides, fencing_decides
from crm.policy.values import base_name
from crm.simulator.clock import Violation
from crm.simulator.cluster.box import Box
from crm.simulator.cluster.statements import truth
from crm.simulator.cluster.statements.terminal import Terminal
from crm.simulator.cluster.statements.truth import Instance
from crm.simulator.cluster.world import ClusterWorld

RESTART_S: Final = 30
"""Time limit of a restart. One whose stop is blocked would otherwise wait for an hour."""
_ROLE: Final = re.compile("Stopped|Started|Unpromoted|Promoted")


def draw(world: ClusterWorld, terminal: Terminal, rng: random.Random) -> Sequence[Command[object]]:
    """Return a random command, and the one that takes it back if there is one."""
    services = truth.services(read(terminal))
    top = rng.choice(sorted(services))
    part = rng.choice([top, *sorted(services[top])])
    node = rng.choice([box.name for box in world.places if box.name not in world.configuration.containers])
    promotable = not services[top].isdisjoint(world.configuration.promotables)
    choices: list[Sequence[Command[object]]] = [
        (resources.stop(part), resources.start(part)),
        (resources.Move(top, node, promoted=promotable), resources.Clear(top)),
        (resources.Move(top, promoted=promotable), resources.Clear(top)),
        (resources.Ban(top, node), resources.Clear(top)),
        (resources.Restart(part, limit_s=RESTART_S),),
        (resources.Cleanup(top, refresh=rng.random() < 0.5),),
        (nodes.Standby((node,), rng.choice(("forever", "reboot"))), nodes.Online((node,))),
    ]
    if "shutdown-lock-limit" not in world.configuration.options:  # A plan does not show what a later time brings.
        choices.append((nodes.Leave((terminal.box.name,)),))
    if promotable:
        choices.append((resources.demote(top), resources.promote(top)))
    if world.cluster_swarm.fencing:  # Otherwise a node that is cut off must be free to stop its services.
        choices.append((resources.unmanage(top), resources.manage(top)))
        choices.append((nodes.Maintain((node,)), nodes.Ready((node,))))
        choices.append((nodes.Fence(rng.choice(truth.members(world)).name, "off"),))
    for ticket in world.configuration.tickets:
        choices.append((cluster.ChangeTicket("revoke", ticket), cluster.ChangeTicket("grant", ticket)))
    return rng.choice(choices)


def check(world: ClusterWorld, terminal: Terminal, command: Command[object]) -> bool:
    """Raise Violation if the plan of a command is wrong. Return whether the cluster is at rest."""
    try:
        reviewed = review(command, terminal, thorough=True)
        plan = reviewed.plan
    except ApiError as error:
        world.note(f"plan of {command}: refused: {error.message}")
        return True
    assert plan is not None
    world.note(f"plan of {command}: {' '.join(plan.lines)}")
    before = truth.running(world.places)
    with_storage = [box for box in truth.members(world) if box.storage]
    world.watch.operated.clear()
    world.watch.newly_scored.clear()
    world.watch.not_fenced.clear()
    try:
        command.run(terminal, ANYBODY)  # `apply` could wait for agents in real time.
    except ApiError as error:  # The plan must hold all the same. The command may have ended its own daemon.
        world.note(f"the command fails: {error.message}")
    at_rest = truth.come_to_rest(world)
    steps = _on_machines(world, reviewed.before, plan.steps)
    expected, after = _expected(steps, before), truth.running(world.places)
    wrong = _other_places(expected, after) or _other_services(steps, before, after, world.watch.operated)
    if wrong and _occurred(world, with_storage, expected, after).isdisjoint(plan.depends_on):
        raise Violation(f"wrong plan of {command}: {wrong}")
    world.watch.counts.statements["left open" if wrong else "plans"] += 1
    return at_rest


def _occurred(
    world: ClusterWorld, with_storage: Sequence[Box], expected: Counter[Instance], after: Counter[Instance]
) -> set[str]:
    """Return the reservations that would explain a difference in this run. They count if the plan has made them."""
    found = {*map(agent_decides, world.watch.newly_scored), *map(fencing_decides, world.watch.not_fenced)}
    # A node that only loses its storage does not stay off.
    found |= {fencing_decides(box.name) for box in with_storage if box.powered and not box.storage}
    if not truth.quorate(world):
        found.add(VOTES)
        if expected == after or world.configuration.options.get("no-quorum-policy") == "freeze":
            found.add(LAST_MOMENT)
    if {(each.name, each.promoted) for each in expected} == {(each.name, each.promoted) for each in after}:
        found |= {MIDWAY, MEASURING}
    return found


def _on_machines(world: ClusterWorld, cib: _Element, steps: Sequence[Step]) -> list[Step]:
    """Return the steps that change what runs on a machine. Fence devices and connections have no process there."""
    known = set(world.configuration.guests).union(*truth.services(cib).values())
    return [each for each in steps if base_name(each.what) in known and not each.blocked and each.change != "Reload"]


def _expected(steps: Sequence[Step], before: Counter[Instance]) -> Counter[Instance]:
    """Return what runs after these steps."""
    expected = before.copy()
    for step in steps:
        name, roles = base_name(step.what), _ROLE.findall(step.where) or ["Started"]
        if step.origin:
            expected[Instance(name, step.origin, roles[0] == "Promoted")] -= 1
        if step.change != "Stop":
            expected[Instance(name, step.destination or step.origin, roles[-1] == "Promoted")] += 1
    return +expected


def _other_places(expected: Counter[Instance], after: Counter[Instance]) -> str:
    if expected == after:
        return ""
    return f"it leads to {truth.listed(expected - after)}, but the command to {truth.listed(after - expected)}"


def _other_services(
    steps: Sequence[Step], before: Counter[Instance], after: Counter[Instance], operated: Collection[str]
) -> str:
    """Return a text if the plan names other services than those that have changed, if only for a moment."""
    alive = {(each.name, each.node) for each in before}
    done = {each.name for each in (before - after) + (after - before)}.union(operated)
    said = {base_name(step.what) for step in steps}
    # The stop of a service that has died with its node changes nothing there.
    due = {
        base_name(step.what) for step in steps if step.change != "Stop" or (base_name(step.what), step.origin) in alive
    }
    return "" if due <= done <= said else f"it changes {truth.listed(said)}, but the command {truth.listed(done)}"
