"""Runs the checks of one seed: perhaps a death, then commands, then any fault. The verdict is checked after each."""

import random
from collections.abc import Iterator
from typing import Final

from crm.daemon.methods import register
from crm.simulator.cluster.statements import faults, health, measured, plans, truth
from crm.simulator.cluster.statements.terminal import Terminal, virtual_time
from crm.simulator.cluster.world import ClusterWorld
from crm.simulator.swarm import Mode

DEGRADED: Final = 0.35
"""Share of the runs in which a node dies first."""
COMMANDS: Final = 2
TAKEN_BACK: Final = 0.6
"""Share of the commands that a further one takes back."""
MEASURED: Final = 0.4
"""Share of the runs without a ping tie-breaker that get an agent which sets an attribute."""
EXPIRY_MS: Final = 2_000
"""Time that the cluster may need to notice an expired failure, because it counts in whole seconds."""


def check(world: ClusterWorld) -> None:
    """Raise Violation if a statement about this settled cluster is wrong. The cluster is damaged afterwards."""
    world.note("--- statements")
    rng = world.dice.of("statements")
    prepare(world)
    with virtual_time(world):
        for at_rest in _changes(world, rng):
            members = truth.members(world)
            # A member without its storage is not at rest: its services have died, and no monitor has seen that yet.
            if not (at_rest and members and all(box.storage for box in members)):
                return
            health.check(world, _terminal(world, rng))


def prepare(world: ClusterWorld) -> None:
    """Let the daemons serve clients. Keep each machine off that loses its power, as forecasts assume."""
    world.watch.faults_expected = True
    world.late_witnesses = False  # That would be a second fault. It costs half of a cluster its quorum for a moment.
    for box in world.places:
        box.burnt_out = box.name not in world.configuration.guests.values()
        if box.node is not None:
            register(box.node)


def _changes(world: ClusterWorld, rng: random.Random) -> Iterator[bool]:
    """Check one forecast after the other. Yield after each whether the cluster is at rest."""
    yield True
    if rng.random() < DEGRADED:
        yield faults.check(world, _terminal(world, rng), rng, "node")
    later = []
    for _ in range(COMMANDS):
        terminal = _terminal(world, rng)
        command, *back = plans.draw(world, terminal, rng)
        later += back if rng.random() < TAKEN_BACK else []
        yield plans.check(world, terminal, command)
    for command in later:
        yield plans.check(world, _terminal(world, rng), command)
    terminal, kind = _terminal(world, rng), rng.choice(("node", "network", "resource"))
    yield faults.check(world, terminal, rng, kind)
    # These come last and have their own dice, so that the checks above keep their course.
    own = world.dice.of("measured statements")
    if (own.random() < MEASURED or world.swarm.mode is Mode.PING) and measured.is_possible(world):
        if kind == "resource" and (timeout := world.configuration.defaults.get("failure-timeout")):
            # A plan does not show what a later time brings, so the failure must not expire during a command.
            world.run_for(int(timeout.removesuffix("s")) * 1000 + EXPIRY_MS)
            yield truth.come_to_rest(world)
        yield from measured.changes(world, own)


def _terminal(world: ClusterWorld, rng: random.Random) -> Terminal:
    return Terminal(world, rng.choice(truth.members(world)))
