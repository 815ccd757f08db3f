"""Random faults around a volume. No flushed write may be lost, and an outdated copy may never serve.

VIGIL_SEED and VIGIL_FAULTS choose another run.
"""

import os
import random
import sys

import pytest
import recording
from rig import CLUSTER, NODES, REPLICATION, Rig, until
from rig_client import Client
from rig_faults import assert_clean, boot_alone, bring_back, cut_power, hang_disk, other, revert_disk, snapshot_disk
from rig_stages import MARKS, booted, clustered, joined, settle
from volume_service import SMALL, await_copy, impatient, installed, move, new_machine, on_lvm, service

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


def spare_is_reverted(rig: Rig, client: Client, home: str) -> None:
    """It takes over as soon as the cluster counts on it."""
    _fall_behind_a_snapshot(rig, client, other(home))
    cut_power(rig, other(home))
    revert_disk(rig, other(home))
    bring_back(rig, other(home))
    await_copy(rig, home)
    primary_dies(rig, client, home)


def both_die_and_the_primary_is_reverted(rig: Rig, client: Client, home: str) -> None:
    move(rig, client, home := other(home))
    _fall_behind_a_snapshot(rig, client, home)
    for node in NODES:
        rig.off(node)
    revert_disk(rig, home)
    rig.boot(*NODES)
    joined(rig)


def primary_disk_hangs(rig: Rig, client: Client, home: str) -> None:
    before = rig.fencings()
    hang_disk(rig, home)
    until(lambda: rig.fencings() == [*before, f"off {home}"], f"{home} is fenced")
    assert client.server() == other(home)
    bring_back(rig, home)


def spare_disk_hangs(rig: Rig, client: Client, home: str) -> None:
    before = rig.fencings()
    hang_disk(rig, other(home))
    rig.wait(home, f"crm status | grep '{other(home)}.*/dev/own/vigil-rows'")
    assert (client.server(), rig.fencings()) == (home, before)
    rig.run(other(home), "dmsetup resume /dev/own/vigil-rows-*")
    rig.wait(home, "crm --force data repair rows")


def primary_is_lost_for_good(rig: Rig, client: Client, home: str) -> None:
    cut_power(rig, home)
    assert client.server() == other(home)
    _replace(rig, home)


def both_die_and_the_primary_is_lost_for_good(rig: Rig, client: Client, home: str) -> None:
    for node in NODES:
        rig.off(node)
    boot_alone(rig, other(home))
    assert "ro:Primary" not in rig.run(other(home), "cat /proc/drbd")
    rig.run(other(home), "crm --force cluster serve-alone")
    assert client.server() == other(home)
    _replace(rig, home)


def _fall_behind_a_snapshot(rig: Rig, client: Client, node: str) -> None:
    snapshot_disk(rig, node)
    client.server()


def _replace(rig: Rig, node: str) -> None:
    new_machine(rig, node)
    on_lvm(rig, [node])
    settings = rig.run(other(node), "tar -C /etc/vigil -c vigil.toml keys | base64")
    rig.run(node, "base64 -d | tar -C /etc/vigil -x && systemctl -q enable --now vigild && sync", settings)
    joined(rig, [node])
    settle(rig, other(node))
    rig.run(other(node), f"crm --force data replace rows {node}")


def _leave_behind(rig: Rig, client: Client, home: str) -> None:
    rig.cut(home, REPLICATION)
    rig.wait(other(home), "cibadmin -Q -o constraints | grep -q fence-by-handler")
    assert client.server() == home


FAULTS = (
    *(primary_dies, spare_dies, both_die, replication_breaks, primary_dies_ahead_of_its_spare),
    *(both_die_and_the_outdated_one_boots_first, all_links_break, service_moves),
    *(spare_is_reverted, both_die_and_the_primary_is_reverted, primary_disk_hangs, spare_disk_hangs),
    *(primary_is_lost_for_good, both_die_and_the_primary_is_lost_for_good),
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
        sys.stdout.flush()


def test_random_faults_lose_no_flushed_write() -> None:
    with service(booted, clustered, installed, on_lvm, impatient) as (rig, client):
        rig.run("n1", SMALL)
        strike(rig, client, int(os.environ.get("VIGIL_SEED", "1")), int(os.environ.get("VIGIL_FAULTS", len(FAULTS))))
        assert "are equal" in rig.run("n1", "crm data compare rows")
        assert_clean(rig, client.server(), "/srv/data")
