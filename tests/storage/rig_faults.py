"""The faults that each recipe with one active node has to survive, and the judges of its data."""

from collections.abc import Sequence

import recording
from rig import CLUSTER, NODES, REPLICATION, Rig, until
from rig_image import call
from rig_stages import joined, settle


def other(node: str) -> str:
    return NODES[1 - NODES.index(node)]


def cut_power(rig: Rig, node: str) -> None:
    before = rig.fencings()
    rig.off(node)
    until(lambda: rig.fencings() != before, f"{node} is fenced")
    assert rig.fencings() == [*before, f"off {node}"]


def cut_links(rig: Rig, winner: str, fencing_s: int = 0) -> None:
    """Separate the nodes. Both still reach the clients and the power switch, where the winner has a head start."""
    delays = f"{winner}:{fencing_s + 120}s;{other(winner)}:{fencing_s}s"
    rig.run(winner, f"crm_resource -r power -p pcmk_delay_base -v '{delays}'")
    settle(rig, winner)
    before = rig.fencings()
    rig.cut(other(winner), CLUSTER, REPLICATION)
    until(lambda: rig.fencings() != before, "one node has fenced the other")
    assert rig.fencings() == [*before, f"off {other(winner)}"]


def bring_back(rig: Rig, node: str) -> None:
    rig.mend(node, CLUSTER, REPLICATION)
    rig.boot(node)
    joined(rig, [node])
    settle(rig, other(node))


def boot_alone(rig: Rig, node: str) -> None:
    rig.boot(node)
    rig.wait(node, "test -S /run/vigil/crm.sock && crm --preview cluster serve-alone")


def assert_kept(rig: Rig, node: str, file: str, writes: Sequence[recording.Write]) -> None:
    so_far = recording.acknowledged(writes)
    assert so_far and not recording.lost(so_far, rig.run(node, f"cat {file}").split())


def assert_clean(rig: Rig, node: str, folder: str) -> None:
    """Check a mounted ext4. While it is frozen, its device is as after an unmount."""
    rig.run(node, f"fsfreeze -f {folder} && e2fsck -fn $(findmnt -vno SOURCE {folder}) && fsfreeze -u {folder}")


def snapshot_disk(rig: Rig, node: str) -> None:
    """Save the running node's own disk, on which the volume `rows` is a logical volume (`volume_service.on_lvm`)."""
    rig.run(node, "dmsetup suspend --nolockfs /dev/own/vigil-rows-*")
    call("cp", "--sparse=always", rig.folder / f"{node}.disk", rig.folder / f"{node}.snapshot")
    rig.run(node, "dmsetup resume /dev/own/vigil-rows-*")


def revert_disk(rig: Rig, node: str) -> None:
    assert node not in rig.running()
    call("cp", "--sparse=always", rig.folder / f"{node}.snapshot", rig.folder / f"{node}.disk")


def hang_disk(rig: Rig, node: str) -> None:
    rig.run(node, "dmsetup suspend --nolockfs --noflush /dev/own/vigil-rows-*")
