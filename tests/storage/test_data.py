"""`crm protect --data` with the real DRBD. The service runs as a user who has another id on each node."""

from __future__ import annotations

import subprocess

import pytest
from drbd_disks import wait_for_resync
from rig import Rig
from rig_client import writing
from rig_faults import assert_clean, bring_back, cut_power
from rig_recipes import ADDRESS
from rig_stages import MARKS, booted, clustered, machines

pytestmark = [pytest.mark.extended, *MARKS]

PROTECT = f"crm --force protect rows --ip {ADDRESS} --data /srv/data --data '/srv/more files'"
SMALL = f"{PROTECT} --data-size 100M"
UNPROTECT = "crm --force unprotect rows"
INSTALL = """set -e
sed -i 's/^\\tnet {$/\\tnet { ping-timeout 80;/' /etc/drbd.d/global_common.conf
echo "rows:x:150${HOSTNAME#n}:160${HOSTNAME#n}::/:/bin/false" >> /etc/passwd
echo "rows:x:160${HOSTNAME#n}:" >> /etc/group
printf 'User=rows\\nWorkingDirectory=/srv/data\\n[Install]\\nWantedBy=multi-user.target\\n' >> /etc/systemd/system/rows.service
if [ $HOSTNAME = n1 ]; then
    install -d -m 700 -o rows -g rows /srv/data '/srv/more files'
    head -c 300000 /dev/urandom | tee '/srv/more files/old' | md5sum > /srv/data/sum
    systemctl -q enable --now rows
fi
sync
"""


def installed(rig: Rig) -> None:
    rig.each(INSTALL)


def protected(rig: Rig) -> None:
    rig.run("n1", SMALL)


def assert_whole(rig: Rig, node: str) -> None:
    rig.run(node, "md5sum < '/srv/more files/old' | cmp - /srv/data/sum")
    assert rig.run(node, "stat -c '%U:%G %a' /srv/data '/srv/more files'").split() == ["rows:rows", "700"] * 2


def assert_no_start_by_hand(rig: Rig, node: str) -> None:
    assert rig.attempt(node, "systemctl start rows && systemctl is-active rows").stdout == "inactive\n"


def test_the_set_up_and_a_power_cut_lose_nothing() -> None:
    with machines(booted, clustered, installed) as rig, writing(rig) as client:
        assert "n2 has each flushed write" in rig.run("n1", SMALL)
        assert client.server() == "n1"
        assert_no_start_by_hand(rig, "n2")
        rig.run("n1", "cmp /srv/data.before-vigil.*/sum /srv/data/sum")
        cut_power(rig, "n1")
        assert client.server() == "n2"
        assert_whole(rig, "n2")
        assert_clean(rig, "n2", "/srv/data")


def test_unprotect_ends_all_holders_and_finishes_after_a_power_cut() -> None:
    with machines(booted, clustered, installed, protected) as rig, writing(rig) as client:
        cut_power(rig, "n1")
        assert client.server() == "n2"
        rig.run("n2", "cd /srv/data && setsid -f bash -c 'trap : TERM HUP; while :; do sleep 99; done' &> /dev/null")
        rig.run("n2", "setsid -f unshare -m sleep 9999 &> /dev/null")
        bring_back(rig, "n1")
        wait_for_resync(rig)
        with subprocess.Popen(rig.ssh("n2", UNPROTECT), stdin=subprocess.DEVNULL) as command:
            try:
                rig.run("n2", "while test -e /sys/fs/ext4/drbd100; do sleep 1; done")
                cut_power(rig, "n2")
            finally:
                command.kill()
        bring_back(rig, "n2")
        rig.run("n1", UNPROTECT)
        assert client.server() == "n2" and rig.fencings() == ["off n1", "off n2"]
        assert_plain(rig, "n2")


def assert_plain(rig: Rig, node: str) -> None:
    assert_whole(rig, node)
    rig.run(node, "! mountpoint /srv/data && systemctl is-enabled rows")
    left = "find /etc/drbd.d /etc/systemd/system /var/lib/vigil-volumes -name '*rows*' -o -name vigil-data.conf"
    for found in rig.each(f"{left}; losetup -a; drbdsetup show all"):
        assert all(each.endswith((".img", "/rows.service")) for each in found.splitlines()), found
