"""DRBD in the emulated machines, as docs/recipes/drbd.md sets it up. All answers here come from DRBD and the CIB."""

from rig import NODES, Rig, until
from rig_recipes import NAMES, commands

BAN = "drbd-fence-by-handler-r0-data-mirror"


def mirrored(rig: Rig) -> None:
    patient = {"protocol C;": "protocol C; ping-timeout 80;"}
    rig.each(commands("drbd.md", "Prepare the disks", NAMES | patient) + "sync")
    rig.run("n1", commands("drbd.md", "Make the file system"))


def is_banned(rig: Rig, node: str) -> bool:
    """Return whether the CIB on this node has the handler's constraint."""
    return "drbd-fence-by-handler" in rig.run(node, "/usr/bin/cibadmin -Q -o constraints")


def wait_for_resync(rig: Rig) -> None:
    for node in NODES:
        rig.wait(node, "grep 'cs:Connected .* ds:UpToDate/UpToDate' /proc/drbd")
    until(lambda: not is_banned(rig, "n1"), "DRBD's handler has lifted its ban")
