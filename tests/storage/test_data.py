"""`crm protect --data` and `crm unprotect` with the real DRBD. A client outside records every write."""

import contextlib
import subprocess

import pytest
from rig import Rig, until
from rig_capture import can_be_read
from rig_faults import assert_clean, bring_back, cut_power
from rig_stages import MARKS
from volume_service import (
    SMALL,
    UNPROTECT,
    assert_no_start_by_hand,
    assert_plain,
    await_copy,
    service,
)

pytestmark = [pytest.mark.extended, *MARKS]

GUARD = "/etc/systemd/system/rows.service.d/vigil-data.conf"
SET_UP = (
    "test -e /dev/vigil-rows.loop",
    "grep -qs ro:Primary /proc/drbd",
    "test -e /run/vigil-volumes/mounts/rows/data-*",
    f"test -e {GUARD}",
    "test -e /srv/data.before-vigil.*",
)
"""A sign of each step: the disks, the promotion, the copy, the stop, and the mount at the folders."""
WAY_BACK = (
    "test -e /srv/data.from-vigil.*",
    "! test -e /sys/fs/ext4/drbd100",
    f"! test -e {GUARD}",
    "! test -e /etc/drbd.d/vigil-rows.res",
)
"""The copy, the unmount, the plain folders, and the end of DRBD."""


@pytest.mark.workload("DRBD")
@pytest.mark.needs("tcpdump")
def test_the_set_up_and_a_power_cut_lose_nothing() -> None:
    with service() as (rig, client):
        assert "n2 has each flushed write" in rig.run("n1", SMALL)
        assert client.server() == "n1"
        assert not can_be_read(rig, "n1")
        assert_no_start_by_hand(rig, "n2")
        rig.run("n1", "cmp /srv/data.before-vigil.*/sum /srv/data/sum")
        cut_power(rig, "n1")
        assert client.server() == "n2"
        assert_clean(rig, "n2", "/srv/data")


def cut_during(rig: Rig, line: str, sign: str) -> None:
    """Type a command on n1, and cut the power of n1 when the test `sign` succeeds there."""
    with contextlib.ExitStack() as stack:
        watch = f"until {sign}; do read -t 0.1 <> <(:); done; :"
        watcher, command = (
            stack.enter_context(subprocess.Popen(rig.ssh("n1", each), stdin=subprocess.DEVNULL))
            for each in (watch, line)
        )
        stack.callback(watcher.kill)
        stack.callback(command.kill)
        until(lambda: watcher.poll() == 0 or command.poll() is not None, sign, every_s=0.05)
        assert watcher.poll() == 0, f"{line} has ended before {sign}"
        cut_power(rig, "n1")
    bring_back(rig, "n1")


def test_after_a_power_cut_at_any_step_the_same_command_finishes() -> None:
    with service() as (rig, client):
        for sign in SET_UP:
            cut_during(rig, SMALL, sign)
        await_copy(rig, "n1")
        rig.run("n1", f"{SMALL} && crm --force --wait resource move rows n1 && crm resource clear rows")
        assert client.server() == "n1"
        for sign in WAY_BACK:
            cut_during(rig, UNPROTECT, sign)
            if sign == WAY_BACK[0]:  # The volume still counts, so the service has failed over.
                await_copy(rig, "n1")
                rig.run("n1", "crm --force --wait resource move rows n1 && crm resource clear rows")
        rig.run("n1", UNPROTECT)
        assert client.server() == "n1"
        assert_plain(rig, "n1")
