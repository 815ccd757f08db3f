"""Draws the clusters of the scope `tie-breaker`: two nodes and a ping node, for the statements alone."""

from dataclasses import replace
from typing import Final

from crm.simulator.cluster.dice import Dice
from crm.simulator.cluster.swarm import ClusterSwarm, draw_faultless
from crm.simulator.swarm import Mode

TRIES: Final = 1000


def draw(seed: int) -> ClusterSwarm:
    """Return the first cluster of two nodes with fence devices among those that belong to a seed."""
    drawn = (draw_faultless(Dice(seed * TRIES + number)) for number in range(TRIES))
    pair = next(
        each for each in drawn if each.size == 2 and each.fencing and not (each.remotes or each.messaging.watchdog_ms)
    )
    return with_ping(replace(pair, edited=False, client_gap_ms=0, safety_ms=1_000))


def with_ping(swarm: ClusterSwarm) -> ClusterSwarm:
    """Return a cluster with a ping tie-breaker."""
    return replace(swarm, messaging=replace(swarm.messaging, mode=Mode.PING))
