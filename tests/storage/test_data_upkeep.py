"""The first year of a volume, without drbdadm. A client outside records every write."""

import re
import shlex

import pytest
from rig import MACHINES, Rig, until
from rig_client import Client
from rig_faults import assert_clean, bring_back, cut_power, other
from rig_recipes import ADDRESS
from rig_stages import MARKS, POWER, configure, settle, start_vigil
from volume_service import (
    assert_no_start_by_hand,
    assert_whole,
    await_copy,
    copies,
    installed,
    move,
    service,
)

pytestmark = [pytest.mark.extended, pytest.mark.timeout(7200), *MARKS]
_USES_BY_THE_KERNEL = """set -e; cd /srv/data
mkfs.ext4 -q image 2M; mount -o loop image /mnt; (cd /mnt; setsid -f sleep 9999 &> /dev/null)
dd if=/dev/zero of=swap bs=1M count=1; mkswap -q swap; swapon swap
mkdir inner; mount -t tmpfs none inner
"""


def three(rig: Rig) -> None:
    """n3 only votes, and has neither the service nor DRBD's tools at first."""
    rig.boot(*MACHINES)
    rig.push()
    rig.run("n3", "mv /usr/lib/ocf/resource.d/linbit /root && modprobe -r drbd")
    start_vigil(rig, nodes=MACHINES)
    configure(rig, POWER.replace("n1 n2", "n1 n2 n3").replace("n1:15s", "n1:0s"))


def change_over_from_a_mirror(rig: Rig, client: Client) -> None:
    """n1 gets its room from LVM, and n2 from a file."""
    rig.run("n1", "modprobe dm-mod && vgcreate own /dev/vdb")
    options = "--node n1 --node n2 --accept store-in-mirror"
    rig.run("n1", f"crm --force protect rows --ip {ADDRESS} {options} --folder /srv/data --folder '/srv/more files'")
    said = rig.run("n1", "crm --force protect rows --data /srv/data --data-size 100M 2>&1")
    assert "of the volume group own" in said and "n2 has each flushed write" in said
    move(rig, client, "n2")
    assert_whole(rig, "n2")


def add_a_folder(rig: Rig, client: Client) -> None:
    """This runs on the node whose ids are mapped."""
    rig.run("n2", "crm --force protect rows --data '/srv/more files'")
    assert "Folders" not in rig.run("n2", "crm configure show")
    rig.run("n2", "cd /srv/data && setsid -f bash -c 'trap : TERM HUP; while :; do sleep 99; done' &> /dev/null")
    rig.run("n2", "setsid -f unshare -m sleep 9999 &> /dev/null")
    rig.run("n2", _USES_BY_THE_KERNEL)
    move(rig, client, "n1")
    rig.run("n1", "cd /srv/data && rm -r image swap inner")
    assert_whole(rig, "n1")
    assert not rig.fencings() and rig.attempt("n1", "crm cluster health | grep -i 'n3.*drbd'").returncode


def roll_back_over_that_folder(rig: Rig, client: Client) -> None:
    line = "crm --force --wait resource param rows-data set folders "
    rig.attempt("n1", line + "/srv/data")
    settle(rig)
    assert "has the current data of /srv/more files" in rig.attempt("n1", "COLUMNS=300 crm status").stdout
    assert all(rig.attempt(node, "systemctl is-active rows").returncode for node in ("n1", "n2"))
    rig.attempt("n1", line + shlex.quote("/srv/data '/srv/more files'"))
    rig.run("n1", "crm --wait resource cleanup rows-data")
    assert_whole(rig, client.server())


def grow(rig: Rig, client: Client) -> None:
    assert "cannot shrink" in rig.attempt("n1", "crm --force data grow rows 50M").stderr
    assert "n1: it can add" in rig.attempt("n1", "crm --force data grow rows 900M").stderr
    # DRBD has to find its metadata on a disk that has grown before a power cut.
    order = """{"order": "{\\"name\\": \\"rows\\", \\"size_bytes\\": 125829120}"}"""
    rig.run("n1", "/usr/lib/vigil/bin/python3 -m agents.storage.drbd enlarge", order)
    cut_power(rig, "n1")
    bring_back(rig, "n1")
    await_copy(rig, "n1")
    rig.run("n1", "crm --force data grow rows 200M")
    assert int(rig.run(client.server(), "df --output=size -m /srv/data").split()[1]) > 160
    await_copy(rig, "n1")


def compare_and_repair(rig: Rig, client: Client) -> None:
    home = client.server()
    assert "are equal" in rig.run(home, "crm data compare rows")
    disk = "$(drbdadm sh-ll-dev vigil-rows)"
    rig.run(other(home), f"dd if=/dev/urandom of={disk} bs=4k seek=45000 count=3 oflag=direct")
    said = rig.attempt(home, "crm data compare rows")
    assert said.returncode and "differ in 12.3 kB" in said.stderr
    rig.run(home, "crm --force data repair rows")
    assert "are equal" in rig.run(home, "crm data compare rows")


def _split(rig: Rig, home: str) -> str:
    """Let the spare write on its own, and return the command that the status advises."""
    rig.run(home, "crm_attribute -n maintenance-mode -v true")
    settle(rig)
    rig.each("drbdsetup disk-options 100 --fencing=dont-care")
    rig.run(
        other(home),
        "drbdadm disconnect all && drbdadm primary all && mount /dev/drbd100 /mnt && touch /mnt/split && umount /mnt"
        " && udevadm settle && drbdadm secondary all && drbdadm connect all",
    )
    rig.run(home, "crm_attribute -n maintenance-mode -D")
    status = "COLUMNS=300 crm status"
    return until(lambda: re.findall(r"crm data keep \S+ n\d", rig.attempt(home, status).stdout), "a split brain")[0]


def choose_the_side_that_serves(rig: Rig, client: Client) -> None:
    home = client.server()
    advice = _split(rig, home)
    assert advice.endswith(home) and "crm data keep" in rig.attempt(home, "crm data repair rows").stderr
    rig.run(home, advice.replace("crm", "crm --force"))
    await_copy(rig, home)
    assert client.server() == home
    rig.run(home, "test ! -e /run/vigil-volumes/mounts/rows/split")


def choose_the_other_side(rig: Rig, client: Client) -> None:
    home, known = client.server(), len(client.writes)
    _split(rig, home)
    rig.run(home, f"crm --force data keep rows {other(home)}")
    await_copy(rig, home)
    del client.writes[known:]  # They were given up.
    rig.run(client.server(), "rm /run/vigil-volumes/mounts/rows/split")
    assert set(copies(rig, home).values()) == {"synchronous"}


def replace_a_disk(rig: Rig, client: Client) -> None:
    if client.server() != "n1":
        move(rig, client, "n1")
    line = "crm --force data replace rows n2 --device /dev/vdb"
    assert "first:  crm resource move" in rig.attempt("n1", line.replace("n2", "n1")).stderr
    rig.run("n2", "mkswap -q /dev/vdb")
    assert "has a signature (swap)" in rig.attempt("n1", line).stderr
    rig.run("n2", "wipefs -aq /dev/vdb && echo SBD_SBD_ > /dev/vdb")
    assert "has data at its start" in rig.attempt("n1", line).stderr
    assert "is in use" in rig.attempt("n1", line.replace("vdb", "vda")).stderr
    rig.run("n2", "dd if=/dev/zero of=/dev/vdb bs=1M count=1 conv=fsync")
    assert "n2 keeps its old disk" in rig.run("n1", line)
    await_copy(rig, "n1")
    cut_power(rig, "n1")
    assert client.server() == "n2"


def replace_a_node(rig: Rig, client: Client) -> None:
    """n1 stays off."""
    line = "crm --force data replace rows n1 --with n3"
    assert "it lacks DRBD's agent" in rig.attempt("n2", line).stderr
    rig.run("n3", "mv /root/linbit /usr/lib/ocf/resource.d")
    rig.run("n2", line)
    await_copy(rig, "n2")
    assert_no_start_by_hand(rig, "n3")
    move(rig, client, "n3")
    assert_clean(rig, "n3", "/srv/data")


YEAR = (
    change_over_from_a_mirror,
    add_a_folder,
    roll_back_over_that_folder,
    grow,
    compare_and_repair,
    choose_the_side_that_serves,
    choose_the_other_side,
    replace_a_disk,
    replace_a_node,
)


def test_the_first_year_needs_no_drbdadm() -> None:
    with service(three, installed) as (rig, client):
        for step in YEAR:
            step(rig, client)
