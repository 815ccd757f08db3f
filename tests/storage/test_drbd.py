"""docs/recipes/drbd.md with the real DRBD, its agent and its handlers. A client outside records every write."""

import contextlib
import json
import re

import pytest
import rig_client
from drbd_disks import BAN, is_banned, mirrored, wait_for_resync
from rig import DISK_BYTES, NODES, REPLICATION, Rig, until
from rig_client import Client
from rig_faults import bring_back, cut_links, cut_power, other
from rig_image import call
from rig_recipes import NAMES, commands, configure_slowly
from rig_stages import MARKS, booted, clustered, settle

pytestmark = [pytest.mark.extended, *MARKS]


def serving(rig: Rig) -> None:
    configure_slowly(rig, commands("drbd.md", "Configure the cluster", NAMES | {"myapp": "rows"}))


def written() -> contextlib.AbstractContextManager[tuple[Rig, Client]]:
    return rig_client.written(booted, clustered, mirrored, serving)


def standby(rig: Rig, node: str) -> dict[str, object]:
    (found,) = json.loads(rig.attempt(node, "crm status --json").stdout)["standbys"]
    return found


def assert_same_disks(rig: Rig, primary: str) -> None:
    """Compare the files behind both disks, without DRBD's metadata at their end."""
    rig.run(primary, "fsfreeze -f /srv/data")
    call("cmp", f"--bytes={DISK_BYTES - 2**20}", *(rig.folder / f"{node}.disk" for node in NODES))
    rig.run(primary, "fsfreeze -u /srv/data")


def test_a_power_cut_loses_nothing() -> None:
    with written() as (rig, client):
        first = client.server()
        cut_power(rig, first)
        assert client.server() == other(first)
        assert is_banned(rig, other(first))


def test_a_fenced_node_returns_and_can_replace_a_primary_that_is_cut_off() -> None:
    with written() as (rig, client):
        first = client.server()
        cut_links(rig, winner=first)
        assert client.server() == first and is_banned(rig, first)
        bring_back(rig, other(first))
        wait_for_resync(rig)
        assert_same_disks(rig, first)
        until(lambda: standby(rig, first)["progress"] == "current", "status has noticed the resync", every_s=10)
        cut_links(rig, winner=other(first), fencing_s=110)  # longer than the handler waits by default
        assert client.server() == other(first)


def test_after_a_broken_link_the_service_moves_only_when_the_standby_has_caught_up() -> None:
    with written() as (rig, client):
        first = client.server()
        assert standby(rig, first)["text"] == "has all data"
        rig.each("ln -s /bin/false /usr/sbin/cibadmin")  # like Pacemaker's, it cannot reach Vigil
        rig.cut(first, REPLICATION)
        assert client.server() == first and is_banned(rig, first)
        rig.run(first, "dd if=/dev/urandom of=/srv/data/more bs=1M count=2 conv=fsync")
        until(lambda: (standby(rig, first)["lag_bytes"] or 0) >= 2 * 2**20, "status has the amount", every_s=5)
        refused = rig.attempt(first, f"crm configure delete {BAN}")
        assert refused.returncode and f"{other(first)} lacks writes" in refused.stderr and is_banned(rig, first)
        rig.mend(first, REPLICATION)
        wait_for_resync(rig)
        rig.run(first, commands("drbd.md", "Move it").rstrip() + " --timeout 800")
        settle(rig)
        assert client.server() == other(first) and not rig.fencings()


def test_the_advice_of_status_ends_a_split_brain_and_keeps_the_writes_of_the_clients() -> None:
    with written() as (rig, client):
        first = client.server()
        rig.run(first, "crm_attribute -n maintenance-mode -v true")
        settle(rig)
        rig.each("drbdsetup disk-options 0 --fencing=dont-care")
        rig.run(
            other(first),
            "drbdadm disconnect r0 && drbdadm primary r0 && dd if=/dev/urandom of=/dev/drbd0 bs=64k count=1 oflag=direct"
            " && udevadm settle && drbdadm secondary r0 && drbdadm connect r0",
        )

        def advice() -> list[tuple[str, str]]:
            return re.findall(r"Then, on (n\d):  (.*)", rig.attempt(first, "COLUMNS=200 crm status").stdout)

        steps = until(advice, "status names the split brain", every_s=10)
        assert [node for node, _ in steps] == [other(first), first]
        for node, command in steps:
            rig.run(node, command)
        wait_for_resync(rig)
        assert_same_disks(rig, first)
        until(lambda: not advice(), "the finding has ended", every_s=5)
