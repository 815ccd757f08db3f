"""A volume in a file survives what people do to it: a deleted file, a broken handler, a rename, and new machines."""

import re
from collections.abc import Iterator

import pytest
from rig import NODES, REPLICATION, Rig
from rig_client import Client, writing
from rig_faults import bring_back, cut_power, other
from rig_stages import MARKS, booted, clustered, joined, machines, settle
from volume_service import SMALL, assert_whole, await_copy, impatient, installed

pytestmark = [pytest.mark.extended, *MARKS]
HELPER = "/sys/module/drbd/parameters/usermode_helper"
HANDLER = "/usr/lib/drbd/crm-fence-peer.sh"
SETTINGS = "/etc/drbd.d/vigil-rows.res"
FILES = "/var/lib/vigil-volumes/vigil-rows-*.img"


@pytest.fixture(scope="module")
def site() -> Iterator[tuple[Rig, Client]]:
    with machines(booted, clustered, installed, impatient, user_mode=True) as rig, writing(rig) as client:
        rig.run("n1", SMALL)
        yield rig, client


@pytest.fixture
def pair(site: tuple[Rig, Client]) -> Iterator[tuple[Rig, Client, str]]:
    """Yield the machines, the client and the active node."""
    rig, client = site
    await_copy(rig, "n1")
    yield rig, client, client.server()
    await_copy(rig, home := client.server())
    assert_whole(rig, home)


def said(rig: Rig, node: str, line: str) -> str:
    return " ".join(rig.attempt(node, f"exec 2>&1; COLUMNS=400 {line}").stdout.split())


def test_the_checks_find_a_handler_that_the_kernel_cannot_run(pair) -> None:
    rig, _, home = pair
    for spoil, mend, text in (
        (f"echo -n /bin/true > {HELPER}", f"echo -n /sbin/drbdadm > {HELPER}", "the kernel calls /bin/true"),
        (f"chmod -x {HANDLER}", f"chmod +x {HANDLER}", "cannot run DRBD's handler"),
        (f"sed -i s/crm-fence/crm-gone/ {SETTINGS}", f"sed -i s/crm-gone/crm-fence/ {SETTINGS}", "which is no program"),
        ("echo 'resource {' > /etc/drbd.d/other.res", "rm /etc/drbd.d/other.res", "drbdadm refuses its settings"),
    ):
        rig.run(home, spoil)
        assert text in said(rig, home, "crm cluster health")
        rig.run(home, mend)
    rig.run(home, "drbdadm disk-options --fencing=dont-care vigil-rows")
    assert "without fencing" in said(rig, home, "crm cluster health")
    rig.run(home, "crm --force data repair rows")
    assert not re.search("handler|without fencing", said(rig, home, "crm cluster health"))
    assert "handler_test" not in rig.run(home, "drbdsetup show all; losetup -a")


def test_suspended_writes_are_an_outage(pair) -> None:
    rig, client, home = pair
    rig.run(home, f"chmod -x {HANDLER}")
    rig.cut(other(home), REPLICATION)
    rig.wait(other(home), "COLUMNS=400 crm status | grep 'rows is down.*DRBD holds back all writes'")
    rig.run(home, f"chmod +x {HANDLER}")
    rig.mend(other(home), REPLICATION)
    assert client.server() == home
    await_copy(rig, home)
    assert "DRBD holds back all writes" in said(rig, home, "crm availability rows")


def test_one_command_saves_the_deleted_files_of_both_nodes(pair) -> None:
    rig, client, home = pair
    rig.run(home, "rm -r /var/lib/vigil-volumes")
    rig.run(other(home), f"rm {FILES}")
    rig.wait(home, "COLUMNS=400 crm status | grep 'Do not reboot.*crm data repair rows'")
    assert "crm data repair" in said(rig, home, "crm --force data grow rows 200M")
    rig.run(home, "crm --force data repair rows")
    assert client.server() == other(home)
    await_copy(rig, home)
    rig.run(home, "crm data compare rows")
    for node in NODES:
        rig.off(node)
    rig.boot(*NODES)
    joined(rig)


def test_the_last_copy_is_saved_while_the_other_node_is_off(pair) -> None:
    rig, client, home = pair
    cut_power(rig, other(home))
    assert client.server() == home
    rig.run(home, f"file=$(echo {FILES}) && mv $file /var/lib/moved && echo other > $file")
    assert "rows will stop" in said(rig, home, "crm --preview data repair rows")
    rig.run(home, "crm --force data repair rows && rm /var/lib/moved && grep other /var/lib/vigil-volumes/*.img.*")
    assert client.server() == home
    bring_back(rig, other(home))


def test_the_last_copy_is_saved_while_the_other_node_is_in_standby(pair) -> None:
    rig, client, home = pair
    rig.run(home, f"crm --force --wait node standby {other(home)} && rm {FILES}")
    assert "no other node can run it" in said(rig, home, "crm resource move rows")
    rig.run(home, f"crm --force data repair rows && test -f {FILES}")
    assert client.server() == home
    rig.run(home, f"crm node online {other(home)}")


def test_a_ban_refuses_a_move_and_ends_although_its_clone_is_renamed(pair) -> None:
    rig, client, home = pair
    rig.cut(other(home), REPLICATION)
    rig.wait(home, "cibadmin -Q -o constraints | grep -q fence-by-handler")
    assert client.server() == home
    settle(rig, home)
    refusal = rig.attempt(home, f"COLUMNS=400 crm resource move rows {other(home)}")
    assert refusal.returncode and "lacks writes" in refusal.stderr
    assert "cli-prefer" not in rig.run(home, "crm configure show")
    rig.run(home, "crm --force --wait configure rename rows-mirror copies")
    assert client.server() == home
    rig.mend(other(home), REPLICATION)
    await_copy(rig, home)
    assert "fence-by-handler" not in rig.run(home, "crm configure show")
    rig.run(home, "crm --force --wait configure rename copies rows-mirror")


def test_a_destroyed_superblock_is_repaired_from_its_backup(pair) -> None:
    rig, client, home = pair
    rig.run(home, "crm --force data grow rows 200M")  # A file system of one group has no backup.
    await_copy(rig, home)
    rig.run(home, "crm --force --wait resource stop rows-data")
    rig.each("dd if=/dev/zero of=/dev/drbd100 bs=1k seek=1 count=1 conv=fsync || true")
    rig.run(home, "crm resource start rows-data")
    rig.wait(home, "COLUMNS=400 crm status | grep 'crm data repair rows'")
    assert "is sound again" in said(rig, home, "crm --force data repair rows")
    assert client.server()
