"""Fencing without a power switch: SCSI reservations, poison pills, and a quorum disk."""

import contextlib
import re
from collections.abc import Iterator

import pytest
from quorum_disk import disk_master, with_quorum_disk
from rig import CLUSTER, NODES, REPLICATION, Rig, until
from rig_faults import assert_clean, other
from rig_stages import MARKS, booted, clustered, configure, joined, machines, settle
from rig_writers import FILE, Writers

pytestmark = [pytest.mark.extended, *MARKS]

PORTAL = "10.77.0.3:3260"
SERVE = f"""set -e
modprobe -a target_core_iblock iscsi_target_mod
disk=/sys/kernel/config/target/core/iblock_0/data group=/sys/kernel/config/target/iscsi/iqn.2026-01.example.rig:data/tpgt_1
mkdir -p $disk $group/lun/lun_0 $group/np/{PORTAL}
echo udev_path=/dev/vdb > $disk/control
echo 1 > $disk/enable
ln -s $disk $group/lun/lun_0/data
echo 0 | tee $group/attrib/{{authentication,demo_mode_write_protect}}
echo 1 | tee $group/attrib/generate_node_acls $group/enable
"""
LOGIN = f"""set -e
echo InitiatorName=iqn.2026-01.example.rig:$HOSTNAME > /etc/iscsi/initiatorname.iscsi
sed -i '/noop_out/s/=.*/= 0/' /etc/iscsi/iscsid.conf  # a slow machine would miss these pings
modprobe -a iscsi_tcp sd_mod
systemctl start iscsid
iscsiadm -m discovery -t sendtargets -p {PORTAL} --login
until [ -b /dev/sda ]; do sleep 1; done
"""
SCSI = """
primitive scsi stonith:fence_scsi meta provides=unfencing \\
    params devices=/dev/sda pcmk_host_list="n1 n2" pcmk_delay_base="n1:900s;n2:30s"
"""
"""n2 checks its own access right after a split. If it had lost it by then, it would stop `fs` and unfence itself."""
PILL = """
primitive pill stonith:fence_vigil_sbd params pcmk_host_list="n1 n2"
property stonith-timeout=300s
op_defaults timeout=600s
"""


def file_system(rig: Rig, device: str, node: str) -> str:
    """Make the file system, and return the statements that mount it, on this node if possible."""
    rig.run(
        node,
        f"mkdir files && touch files/$(basename {FILE})-n{{1,2}} && mkfs.ext4 -q -E nodiscard -d files {device} 32M",
    )
    return (
        f"primitive fs ocf:heartbeat:Filesystem params device={device} directory=/srv/data fstype=ext4\n"
        f"location home fs 1000: {node}\n"
    )


def with_iscsi(rig: Rig) -> None:
    """Let n3 serve a disk with the kernel's target. tgtd lacks "preempt and abort", which fence_scsi needs."""
    rig.boot("n3")
    rig.run("n3", SERVE)
    rig.each(LOGIN)


def reserved(rig: Rig) -> None:
    rig.run("n2", "systemctl disable --no-reload vigild && sync")  # After its boot it needs the disk first.
    rig.run("n1", "cibadmin --delete --xml-text '<primitive id=\"power\"/>'")
    configure(rig, SCSI + file_system(rig, "/dev/sda", "n2"))


def keys(rig: Rig) -> set[str]:
    """Return the keys that may write, as the disk tells them."""
    return set(
        re.findall(r"^ +(0x\w+)$", rig.run("n1", "sg_turs /dev/sda; sg_persist -n -i -k /dev/sda"), re.MULTILINE)
    )


def test_a_disk_refuses_a_fenced_node_until_that_is_unfenced() -> None:
    with machines(booted, clustered, with_iscsi, reserved) as rig, Writers(rig) as writers:
        both = keys(rig)
        assert len(both) == 2
        for node in NODES:
            writers.start(node)
        writers.go_on("n2")

        rig.cut("n2", CLUSTER, REPLICATION)
        until(lambda: writers.count("n1"), "n1 has taken over")
        last = writers.count("n2")
        writers.go_on("n1")
        assert len(keys(rig)) == 1
        refused = rig.attempt("n2", "dd if=/dev/zero of=/dev/sda bs=1M seek=100 count=1 oflag=direct")
        assert refused.returncode and "reservation conflict" in rig.run("n2", "dmesg")
        assert writers.count("n2") == last

        rig.off("n2")
        rig.mend("n2", CLUSTER, REPLICATION)
        rig.boot("n2")
        rig.run("n2", f"{LOGIN}systemctl start vigild")
        joined(rig)
        settle(rig)
        assert keys(rig) == both
        writers.start("n2")
        writers.go_on("n2")
        assert_clean(rig, "n2", "/srv/data")
        assert rig.fencings() == []


def with_pills(rig: Rig) -> None:
    """Start the watchers. After a reset, a node stays out of the cluster."""
    rig.each(
        "cat > /etc/default/sbd && modprobe i6300esb && systemctl start vigil-sbd"
        " && systemctl disable --no-reload vigild && sync",
        "SBD_DEVICE=/dev/vdd\nSBD_WATCHDOG_DEV=/dev/watchdog\n",
    )


def served_by_master(rig: Rig) -> None:
    configure(rig, PILL + file_system(rig, "/dev/vdc", disk_master(rig)))


@contextlib.contextmanager
def reset_of(rig: Rig, node: str) -> Iterator[None]:
    """Expect that the fault resets this node and no other, and that the other one goes on with all writes."""
    boot = "cat /proc/sys/kernel/random/boot_id"
    with Writers(rig) as writers:
        for each in NODES:
            writers.start(each)
        writers.go_on(node)
        before = rig.each(boot)
        yield
        writers.go_on(other(node))
        rig.hang_up(node)
        rig.boot(node)
        assert [each for each in NODES if rig.run(each, boot) not in before] == [node]
        writers.go_on(other(node))
        assert_clean(rig, other(node), "/srv/data")


def test_the_watchdog_resets_a_master_whose_daemons_hang() -> None:
    with machines(booted, with_quorum_disk, with_pills, served_by_master) as rig:
        master = disk_master(rig)
        with reset_of(rig, master):  # Its client writes on, and nothing reads its pill.
            rig.run(master, "systemctl kill --signal=STOP vigil-sbd vigild")
        assert disk_master(rig, other(master)) == other(master)


def test_the_quorum_disk_decides_a_split_and_a_pill_resets_the_loser() -> None:
    with machines(booted, with_quorum_disk, with_pills, served_by_master) as rig:
        loser = other(disk_master(rig))
        configure(
            rig, f"location home fs 1000: {loser}\nproperty no-quorum-policy=freeze"
        )  # It will not stop by itself.
        with reset_of(rig, loser):
            rig.cut(loser, CLUSTER, REPLICATION)
