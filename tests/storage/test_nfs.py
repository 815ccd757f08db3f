"""docs/recipes/nfs.md on DRBD and on LVM. A third machine writes with versions 3 and 4, and holds a lock with each."""

import contextlib
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
import recording
from drbd_disks import mirrored, wait_for_resync
from rig import NODES, Rig, until
from rig_faults import assert_clean, assert_kept, bring_back, cut_links, cut_power, other
from rig_recipes import ADDRESS, NAMES, commands, configure_slowly
from rig_stages import MARKS, booted, clustered, machines

pytestmark = [pytest.mark.extended, *MARKS]

CLIENT = "n3"
VERSIONS = ("3", "4.2")


def prepared(rig: Rig) -> None:
    """Prepare the nodes. An emulator may need more than the usual grace period to start the rest of the group."""
    rig.each(commands("nfs.md", "Prepare NFS") + "cat >> /etc/nfs.conf; sync", "[nfsd]\ngrace-time=240\n")


def on_drbd(rig: Rig) -> None:
    configure_slowly(rig, commands("nfs.md", "Either DRBD"))


def on_lvm(rig: Rig) -> None:
    rig.each(commands("nfs.md", "Or LVM") + "sync")
    rig.run("n1", commands("nfs.md", "Make the volume"))
    configure_slowly(rig, commands("nfs.md", "Configure the cluster"))


def mounted(rig: Rig) -> None:
    rig.boot(CLIENT)
    rig.run(CLIENT, "cat > recording.py", Path(recording.__file__).read_text())
    for version in VERSIONS:
        rig.run(server(rig), f"install -m 666 /dev/null /srv/nfs/{version} && sync")
        mount = commands("nfs.md", "Mount it", NAMES | {"-o ": f"-o vers={version},", "/mnt": f"/mnt/{version}"})
        rig.run(CLIENT, f"mkdir /mnt/{version}\n{mount}")


def server(rig: Rig) -> str:
    (node,) = (each for each in NODES if each in rig.running() and f"{ADDRESS}/" in rig.run(each, "ip -o address"))
    return node


@contextlib.contextmanager
def writing(rig: Rig, version: str) -> Iterator[None]:
    """Lock a file once, and append to it. The record is outside the machines."""
    file = f"/mnt/{version}/{version}"
    line = f"exec 9>> {file} && flock 9 && python3 recording.py {file} --client a --interval 1 --keep-open"
    with (
        (rig.folder / f"{version}.record").open("w") as record,
        subprocess.Popen(rig.ssh(CLIENT, line), stdin=subprocess.DEVNULL, stdout=record) as client,
    ):
        try:
            yield
        finally:
            client.kill()


def served(rig: Rig) -> str:
    """Wait for more writes of both clients, and return the server. It must have their writes and their locks."""

    def writes(version: str) -> list[recording.Write]:
        return recording.parse((rig.folder / f"{version}.record").read_text())

    goals = {version: len(writes(version)) + 3 for version in VERSIONS}
    until(lambda: all(len(writes(version)) >= goal for version, goal in goals.items()), "both clients write")
    node = server(rig)
    for version in VERSIONS:
        assert not [each for each in writes(version) if each.error]
        assert_kept(rig, node, f"/srv/nfs/{version}", writes(version))
        rig.wait(node, f'grep "POSIX .* WRITE .*:$(stat -c %i /srv/nfs/{version}) " /proc/locks')
    return node


STAGES = {"drbd": (booted, clustered, mirrored, prepared, on_drbd), "lvm": (booted, clustered, prepared, on_lvm)}


@pytest.mark.parametrize("storage", STAGES)
def test_clients_keep_their_writes_and_locks_through_every_fault(storage: str) -> None:
    with machines(*STAGES[storage], mounted) as rig, writing(rig, VERSIONS[0]), writing(rig, VERSIONS[1]):
        first = served(rig)
        second = other(first)
        rig.run(first, commands("nfs.md", "Move it", {"beta": second}))
        assert served(rig) == second and not rig.fencings()

        cut_power(rig, second)
        assert served(rig) == first

        bring_back(rig, second)
        if storage == "drbd":
            wait_for_resync(rig)
            rig.wait(second, "test $(crm_attribute -l reboot -n master-data-drbd -Gq) = 10000")
        assert served(rig) == first

        cut_links(rig, winner=second)
        assert served(rig) == second
        assert_clean(rig, second, "/srv/nfs")
