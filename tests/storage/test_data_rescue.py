"""A volume survives a snapshot that is put back, the loss of a server, a hanging disk and a damaged file system."""

import json
from collections.abc import Iterator

import pytest
from rig import NODES, Rig, until
from rig_client import Client, writing
from rig_faults import boot_alone, bring_back, cut_power, hang_disk, other, revert_disk, snapshot_disk
from rig_stages import MARKS, booted, clustered, joined, machines
from volume_service import SMALL, assert_whole, await_copy, impatient, installed, move, on_lvm

from agents.storage.drbd import settings
from agents.storage.drbd.facts import Volume

pytestmark = [pytest.mark.extended, *MARKS]

FILL = "mkdir /srv/data/{0} && cd /srv/data/{0} && for i in 1 2 3; do head -c 200000 /dev/urandom > $i; done"
DAMAGE = """set -e; cd /srv/data; mkdir old; touch old/a; sync -f .
top=$(basename /run/vigil-volumes/mounts/rows/data-*); device=$(findmnt -vno SOURCE /srv/data)
block=$(debugfs -R "blocks /$top/old" $device 2> /dev/null)
fsfreeze -f .; dd if=/dev/urandom of=$device bs=4k seek=$((block)) count=1 oflag=direct status=none; fsfreeze -u .
echo 3 > /proc/sys/vm/drop_caches; ls old || true"""


@pytest.fixture(scope="module")
def site() -> Iterator[tuple[Rig, Client]]:
    with machines(booted, clustered, installed, on_lvm, impatient, user_mode=True) as rig, writing(rig) as client:
        rig.run("n1", SMALL)
        yield rig, client


@pytest.fixture
def pair(site: tuple[Rig, Client]) -> Iterator[tuple[Rig, Client, str, str]]:
    """Yield the machines, the client, the active node and the spare. Afterwards, the spare must have every write."""
    rig, client = site
    await_copy(rig, "n1")
    yield rig, client, (home := client.server()), other(home)
    await_copy(rig, home := client.server())
    assert_whole(rig, home)
    rig.run(home, "crm data compare rows")


def flushed_files(rig: Rig, node: str, name: str) -> str:
    return rig.run(node, f"{FILL.format(name)} && sync -f . && md5sum /srv/data/{name}/*")


def told(rig: Rig, node: str) -> str:
    return rig.run(node, "journalctl -b -u vigild -o cat")


def boot_both(rig: Rig) -> None:
    rig.boot(*NODES)
    joined(rig)


def test_an_ordinary_reboot_costs_no_comparison(pair) -> None:
    rig, _, home, spare = pair
    rig.run(spare, "systemctl stop vigild && sync")
    rig.off(spare)
    bring_back(rig, spare)
    await_copy(rig, home)
    assert "Online Verify" not in rig.run(spare, "dmesg")
    assert "compared" not in told(rig, spare)


@pytest.mark.parametrize("in_good_order", [False, True])
def test_a_reverted_spare_is_compared_before_it_takes_over(pair, in_good_order: bool) -> None:
    rig, client, home, spare = pair
    snapshot_disk(rig, spare)
    sums = flushed_files(rig, home, f"spare-{in_good_order}")
    if in_good_order:
        rig.run(spare, "systemctl stop vigild && sync")
        rig.off(spare)
    else:
        cut_power(rig, spare)
    revert_disk(rig, spare)
    bring_back(rig, spare)
    await_copy(rig, home)
    assert "after it has fetched" in told(rig, spare)
    cut_power(rig, home)
    assert client.server() == spare
    rig.run(spare, "md5sum -c", sums)
    bring_back(rig, home)


def test_a_reverted_primary_does_not_overwrite_the_spare_after_a_power_cut_of_both(pair) -> None:
    rig, client, spare, home = pair
    move(rig, client, home)  # Such a promotion leaves no mark in the generation.
    snapshot_disk(rig, home)
    sums = flushed_files(rig, home, "primary")
    for node in NODES:
        rig.off(node)
    revert_disk(rig, home)
    boot_both(rig)
    rig.run(client.server(), "md5sum -c", sums)
    assert f"the copy on {home} is older than that of its peer" in told(rig, home) + told(rig, spare)


def test_the_last_copy_serves_after_one_command(pair) -> None:
    rig, client, home, spare = pair
    # Under load, the dead node may have a commit that no client has seen. A person must then choose.
    with client.paused():
        rig.run(home, "sync -f /srv/data")
        for node in (home, spare):
            rig.off(node)
    boot_alone(rig, spare)
    assert "crm cluster serve-alone" in "\n".join(rig.attempt(spare, "crm why rows").stdout.splitlines()[:3])
    said = " ".join(rig.run(spare, "crm --force cluster serve-alone 2>&1").split())
    assert f"may lose all that {home} wrote" in said, said
    assert client.server() == spare
    assert "resource-and-stonith" in rig.run(spare, "drbdsetup show vigil-rows")
    bring_back(rig, home)


@pytest.mark.parametrize("survivor", ["spare", "primary"])
def test_a_node_with_later_writes_keeps_them_when_it_returns_to_a_lone_survivor(pair, survivor: str) -> None:
    rig, client, active, spare = pair
    home, spare = (active, spare) if survivor == "spare" else (spare, active)
    snapshot_disk(rig, spare)
    sums = flushed_files(rig, active, f"later-{survivor}")
    for node in (home, spare):
        rig.off(node)
    revert_disk(rig, spare)
    boot_alone(rig, spare)
    with client.paused():  # The choice below gives up what the survivor would get meanwhile.
        rig.run(spare, "crm --force cluster serve-alone")
        bring_back(rig, home)
        rig.wait(home, "crm status | grep 'split brain'")
        rig.run(home, f"crm --force data keep rows {home}")
        rig.wait(home, "mountpoint /srv/data")
    assert client.server() == home
    rig.run(home, "md5sum -c", sums)


def test_the_service_leaves_a_hanging_disk_but_not_that_of_the_spare(pair) -> None:
    rig, client, home, spare = pair
    before = rig.fencings()
    hang_disk(rig, spare)
    rig.wait(home, f"crm status | grep '{spare}.*/dev/own/vigil-rows'")
    assert client.server() == home
    assert rig.fencings() == before
    rig.run(spare, "dmsetup resume /dev/own/vigil-rows-*")
    rig.wait(home, "crm --force data repair rows")
    await_copy(rig, home)

    hang_disk(rig, home)
    until(lambda: rig.fencings() == [*before, f"off {home}"], f"{home} is fenced")
    assert client.server() == spare
    bring_back(rig, home)


def test_a_damaged_file_system_is_told_and_one_command_repairs_it(pair) -> None:
    rig, client, home, spare = pair
    rig.run(home, DAMAGE)
    rig.wait(home, "crm status | grep 'crm data repair rows'")
    assert json.loads(rig.attempt(home, "crm status --json").stdout)["health"] != "good"
    assert not any(rig.attempt(node, "mountpoint /srv/data").returncode == 0 for node in NODES)
    rig.wait(spare, "journalctl -b -u vigild | grep 'start of rows-data failed'")
    assert "dd if=/dev/own/vigil-rows-" in rig.run(home, "crm --preview data repair rows 2>&1")
    rig.run(home, "crm --force data repair rows")
    rig.run(client.server(), "ls /srv/data/old && touch /srv/data/old/new")


def test_drbdadm_takes_the_settings_for_version_9_after_a_replacement(pair) -> None:
    rig = pair[0]
    first = Volume("nine", "0123abcd", 101, 7790, {"n1": "192.0.2.1", "n3": "192.0.2.3"}, "file", "", 1 << 30)
    replaced = first.with_nodes({"n1": "192.0.2.1", "a": "192.0.2.4"}, "n1")
    dry_run = "cat > /tmp/nine && DRBD_DRIVER_VERSION_OVERRIDE=9.2.0 drbdadm -c /tmp/nine -d up vigil-nine"
    commands = rig.run("n1", dry_run, settings.drbd(replaced, "a" * 32, 9, "/run/vigil/commands"))
    assert "new-resource vigil-nine 0 " in commands
    assert "new-peer vigil-nine 1 --_name=a --fencing=resource-and-stonith" in commands
