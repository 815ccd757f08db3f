"""Vigil's assumptions about SBD's tools and fence agents, checked against Debian's packages.

Sources: sbd(8); /lib/systemd/system/sbd.service. `fencing.sbd` draws the conclusions.
"""

import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from fence_endpoints import loop_device
from fence_room import Room, device

from fencing import sbd
from fencing.poison.command import main as vigil_sbd

SBD, AGENT, UNIT = Path("/usr/sbin/sbd"), Path("/usr/sbin/fence_sbd"), Path("/lib/systemd/system/sbd.service")
MSGWAIT_S = 2

pytestmark = [pytest.mark.integration, pytest.mark.needs("root", "loop devices", "sbd", "fence_sbd")]


def run(*words: str, text: str = "") -> subprocess.CompletedProcess[str]:
    return subprocess.run(words, input=text, capture_output=True, text=True, check=False)


@pytest.fixture(scope="module")
def disk() -> Iterator[str]:
    with loop_device() as path:
        run(str(SBD), "-d", path, "-1", "1", "-2", "0", "-4", str(MSGWAIT_S), "create")
        for node in ("n1", "n2"):
            run(str(SBD), "-d", path, "allocate", node)
        yield path


def test_sbds_daemon_runs_only_beside_corosync() -> None:
    lines = UNIT.read_text().splitlines()
    assert {"PartOf=corosync.service", "RefuseManualStart=true"} <= set(lines)


def test_sbds_agent_reports_success_although_the_mailbox_is_not_read(disk: str) -> None:
    ran = run(str(AGENT), text=f"action=off\nplug=n2\ndevices={disk}\n")
    assert ran.returncode == 0, ran.stderr
    assert run(str(SBD), "-d", disk, "list").stdout.split()[3:6] == ["1", "n2", "off"], "the message is still there"


@pytest.mark.parametrize(("agent", "disks"), sorted(sbd.AGENTS.items()))
def test_the_fencer_distrusts_sbds_agent_without_a_watcher(disk: str, agent: str, disks: str) -> None:
    run(str(SBD), "-d", disk, "message", "n2", "clear")
    answer = Room([device("pill", agent, pcmk_off_timeout="10s", **{disks: disk})]).fence("n2", "off")
    assert not answer.confirmed
    assert "no watcher has ever run on n2" in answer.text


def test_sbds_agent_lists_the_nodes_and_reports_messages_in_its_status(disk: str) -> None:
    listed = run(str(AGENT), text=f"action=list\ndevices={disk}\n")
    assert listed.returncode == 0
    assert {line.split(",")[0] for line in listed.stdout.splitlines()} >= {"n1", "n2"}
    for message, status in (("clear", 0), ("off", 2)):
        run(str(SBD), "-d", disk, "message", "n1", message)
        assert run(str(AGENT), text=f"action=status\nplug=n1\ndevices={disk}\n").returncode == status


def test_our_watcher_reads_disks_that_sbd_made(disk: str) -> None:
    assert vigil_sbd(["-d", disk, "list"]) == 0
