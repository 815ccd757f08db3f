"""Random faults around a volume. No flushed write may be lost, and an outdated copy may never serve.

VIGIL_SEED and VIGIL_FAULTS choose another run.
"""

from __future__ import annotations

import os
import random
import sys

import pytest
import recording
from rig import CLUSTER, NODES, REPLICATION, Rig, until
from rig_client import Client
from rig_faults import assert_clean, bring_back, cut_power, other
from rig_stages import MARKS, joined, settle
from volume_service import SMALL, await_copy, move, service

pytestmark = [pytest.mark.extended, pytest.mark.timeout(4 * 3600), *MARKS]


def primary_dies(rig: Rig, client: Client, home: str) -> None:
    cut_power(rig, home)
    assert client.server() == other(home)
    bring_back(rig, home)


def spare_dies(rig: Rig, client: Client, home: str) -> None:
    cut_power(rig, other(home))
    assert client.server() == home
    bring_back(rig, other(home))


def both_die(rig: Rig, client: Client, home: str) -> None:
    for node in NODES:
        rig.off(node)
    rig.boot(*NODES)
    joined(rig)


def replication_breaks(rig: Rig, client: Client, home: str) -> None:
    _leave_behind(rig, client, home)
    rig.mend(home, REPLICATION)


def primary_dies_ahead_of_its_spare(rig: Rig, client: Client, home: str) -> None:
    _leave_behind(rig, client, home)
    cut_power(rig, home)
    settle(rig, other(home))
    assert "ro:Primary" not in rig.run(other(home), "cat /proc/drbd")
    bring_back(rig, home)


def both_die_and_the_outdated_one_boots_first(rig: Rig, client: Client, home: str) -> None:
    cut_power(rig, other(home))
    assert client.server() == home
    rig.off(home)
    rig.boot(other(home))
    rig.wait(other(home), "test -S /run/vigil/crm.sock")
    rig.boot(home)
    joined(rig)


def all_links_break(rig: Rig, client: Client, home: str) -> None:
    before = rig.fencings()
    rig.cut(home, CLUSTER, REPLICATION)
    loser = until(lambda: rig.fencings()[len(before) :], "one node has fenced the other")[0].split()[1]
    rig.mend(home, CLUSTER, REPLICATION)
    assert client.server() == other(loser)
    bring_back(rig, loser)


def service_moves(rig: Rig, client: Client, home: str) -> None:
    move(rig, client, other(home))


def _leave_behind(rig: Rig, client: Client, home: str) -> None:
    rig.cut(home, REPLICATION)
    rig.wait(other(home), "cibadmin -Q -o constraints | grep -q fence-by-handler")
    assert client.server() == home


FAULTS = (
    *(primary_dies, spare_dies, both_die, replication_breaks, primary_dies_ahead_of_its_spare),
    *(both_die_and_the_outdated_one_boots_first, all_links_break, service_moves),
)


def strike(rig: Rig, client: Client, seed: int, count: int) -> None:
    """Each fault comes once, before any comes again."""
    dice = random.Random(seed)
    rounds = [each for _ in range(count) for each in dice.sample(FAULTS, len(FAULTS))]
    for number, fault in enumerate(rounds[:count], 1):
        fault(rig, client, client.server())
        await_copy(rig, client.server())
        written = len(recording.acknowledged(client.writes))
        sys.stdout.write(f"{number}. {fault.__name__}: all {written} writes are there\n")


def test_random_faults_lose_no_flushed_write() -> None:
    with service() as (rig, client):
        rig.run("n1", SMALL)
        strike(rig, client, int(os.environ.get("VIGIL_SEED", "1")), int(os.environ.get("VIGIL_FAULTS", len(FAULTS))))
        assert "are equal" in rig.run("n1", "crm data compare rows")
        assert_clean(rig, client.server(), "/srv/data")
