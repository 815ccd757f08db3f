"""Docker's packet rules. They need the emulator, because User-mode Linux has no packet filter for IPv4."""

import pytest
from rig import NODES, Rig
from rig_image import call
from rig_stages import MARKS, booted, clustered, machines
from test_docker import protected, serving, with_docker, with_shop

pytestmark = [pytest.mark.extended, *MARKS]

REMEDY = "systemctl restart docker"


def emulated_shop(rig: Rig) -> None:
    """Install the packages on raw disks, give these the emulator's format, and start the shop."""
    disks = [rig.system_disk(node) for node in NODES]
    for disk in disks:
        disk.unlink()
    with_docker(rig)
    for disk in disks:
        call("qemu-img", "convert", "-f", "raw", "-O", "qcow2", disk, disk.with_suffix(".new"))
        disk.with_suffix(".new").replace(disk)
    booted(rig)
    with_shop(rig)
    clustered(rig)


def test_deleted_rules_are_reported_with_a_command_that_works() -> None:
    with machines(emulated_shop) as rig:
        protected(rig)
        home = serving(rig)
        rig.run(home, "iptables-save | grep DNAT && nft flush ruleset")
        rig.wait(home, f"crm status --json | grep '{REMEDY}'")
        rig.run(home, REMEDY)
        assert serving(rig) == home
        rig.wait(home, f"iptables-save | grep DNAT && ! crm status --json | grep '{REMEDY}'")
        assert "fail-count" not in rig.run(home, "cibadmin -Q")
