"""Poison pills on a shared disk: the fencer, the agent, the disk and the watcher are real, and the watchdog really
kills the node.
"""

import os
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from conftest import LabCluster, web_service
from fence_endpoints import loop_device, watchdog
from fence_room import Room, device
from lxml import etree

from crm.shell.lab import cluster
from crm.shell.lab.layout import TieBreaker
from crm.shell.takeover import sbd as takeover
from fencing.poison.command import main as vigil_sbd
from fencing.poison.disk import Disk
from fencing.poison.layout import Message, State

pytestmark = pytest.mark.needs("loop devices")

WATCHDOG_S = 2
PATIENT_WATCHDOG_S = 4
"""Watchdog timeout for tests in which a whole cluster keeps the machine busy."""
COMES_UP_S = 60.0
VIGIL_SBD = (sys.executable, "-m", "fencing.poison.command")
SERVICE = "while :; do echo alive >> {beats}; sleep 0.05; done"


def children(pid: int) -> list[int]:
    """Return the children of a process, oldest first."""
    return [int(word) for word in Path(f"/proc/{pid}/task/{pid}/children").read_text().split()]


class Node:
    """A machine in its own PID namespace, with a watcher and a service. Its watchdog is outside, like hardware."""

    def __init__(self, folder: Path, disk: str) -> None:
        self.ended = threading.Event()
        self.beats = folder / "beats"
        self._disk = disk
        watch = [*VIGIL_SBD, "-d", disk, "-n", "n2", "-w", str(folder / "watchdog"), "watch"]
        script = f'{SERVICE.format(beats=self.beats)} & "$@"; exit'  # The kernel hides signals from process 1.
        with (folder / "console").open("ab") as console:
            machine = ["unshare", "--pid", "--fork", "--kill-child", "sh", "-c", script, "sh", *watch]
            self._machine = subprocess.Popen(machine, stdout=subprocess.PIPE, stderr=console)

    def cut_power(self) -> None:
        """Kill the first process of the namespace, and wait until all others have ended with it."""
        self._machine.kill()
        self._machine.communicate()  # All processes have this pipe open.
        self.ended.set()

    def wait_until_watched(self) -> None:
        patience = time.monotonic() + COMES_UP_S
        while self.state() is not State.WATCHING:
            assert time.monotonic() < patience, "the watcher does not come up"
            time.sleep(0.05)

    def state(self) -> State:
        with Disk(self._disk) as disk:
            entry = disk.find("n2")
        return State.UNKNOWN if entry is None else entry.slot.sign.state

    def signal_watcher(self, number: int) -> None:
        """Send a signal to the watcher, and to no other process."""
        (first,) = children(self._machine.pid)
        os.kill(children(first)[-1], number)


@pytest.fixture
def disk() -> Iterator[str]:
    with loop_device() as path:
        yield path


@pytest.fixture
def node(tmp_path: Path, disk: str) -> Iterator[Node]:
    assert vigil_sbd(["-d", disk, "-1", str(WATCHDOG_S), "-2", "0", "create"]) == 0
    made: list[Node] = []
    with watchdog(tmp_path / "watchdog", lambda: made[0].cut_power()):
        made.append(Node(tmp_path, disk))
        try:
            made[0].wait_until_watched()
            yield made[0]
        finally:
            if not made[0].ended.is_set():
                made[0].cut_power()


def test_a_pill_ends_the_node_before_it_counts_as_fenced(node: Node, disk: str) -> None:
    answer = Room([device("pill", "fence_vigil_sbd", devices=disk)]).fence("n2")

    assert answer.confirmed, answer.text
    assert node.ended.is_set()
    assert node.beats.stat().st_size > 0, "the service had been running"


def test_a_node_that_cannot_read_its_pill_is_ended_by_its_watchdog(node: Node, disk: str) -> None:
    node.signal_watcher(signal.SIGSTOP)

    answer = Room([device("pill", "fence_vigil_sbd", devices=disk)]).fence("n2", "off")

    assert answer.confirmed, answer.text
    assert node.ended.is_set()


def test_a_test_message_is_answered_and_resets_no_node(
    node: Node, disk: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert vigil_sbd(["-d", disk, "message", "n2", "test"]) == 0
    assert "n2 has read it" in capsys.readouterr().out
    assert not node.ended.is_set()


def test_the_watcher_goes_on_after_sighup(node: Node, disk: str) -> None:
    node.signal_watcher(signal.SIGHUP)

    assert vigil_sbd(["-d", disk, "message", "n2", "test"]) == 0
    assert not node.ended.is_set()


@pytest.mark.parametrize(("kind", "disks"), [("fence_sbd", "devices"), ("external/sbd", "sbd_device")])
@pytest.mark.needs("sbd")
def test_after_a_takeover_nodes_are_fenced_through_the_disk_that_sbd_made(
    tmp_path: Path, disk: str, kind: str, disks: str
) -> None:
    times = ("-1", str(WATCHDOG_S), "-2", "1", "-4", str(2 * WATCHDOG_S))
    subprocess.run(["/usr/sbin/sbd", "-d", disk, *times, "create"], check=True, capture_output=True)
    cib = etree.fromstring(
        f"""<cib><configuration><resources><primitive id="pill" class="stonith" type="{kind}"><instance_attributes>
        <nvpair name="{disks}" value="{disk}"/></instance_attributes></primitive></resources></configuration></cib>"""
    )
    assert takeover.convert(cib, has_watcher=True)[1] == []
    found = cib.find("configuration/resources/primitive")
    assert found is not None
    given = {str(pair.get("name")): str(pair.get("value")) for pair in found.iter("nvpair")}
    made: list[Node] = []
    with watchdog(tmp_path / "watchdog", lambda: made[0].cut_power()):
        made.append(Node(tmp_path, disk))
        try:
            made[0].wait_until_watched()
            answer = Room([device("pill", str(found.get("type")), **given)]).fence("n2")
            assert answer.confirmed, answer.text
            assert made[0].ended.is_set()
        finally:
            if not made[0].ended.is_set():
                made[0].cut_power()


@pytest.mark.needs("sbd")
def test_the_disks_of_sbd_and_ours_are_the_same(disk: str, capsys: pytest.CaptureFixture[str]) -> None:
    def sbd(*words: str) -> str:
        return subprocess.run(["/usr/sbin/sbd", "-d", disk, *words], capture_output=True, text=True, check=True).stdout

    sbd("-1", "1", "-2", "1", "-4", "2", "create")
    sbd("allocate", "n1")
    sbd("message", "n1", "off")
    vigil_sbd(["-d", disk, "dump"])
    assert capsys.readouterr().out.splitlines()[1:] == sbd("dump").splitlines()[1:-1]
    vigil_sbd(["-d", disk, "list"])
    assert capsys.readouterr().out == sbd("list")

    assert vigil_sbd(["-d", disk, "-1", "5", "-2", "0", "create", "--force"]) == 0
    with Disk(disk) as opened:
        opened.allocate("n2")
        opened.post("n2", Message.RESET, "n1")
    assert sbd("list").split() == ["0", "n2", "reset", "n1"]
    assert "Timeout (msgwait)  : 10" in sbd("dump")


@pytest.mark.needs("namespaces")
def test_a_cluster_that_is_cut_in_two_fences_by_the_disk_that_decides_it(make_lab: Callable[..., LabCluster]) -> None:
    """One device is the quorum disk and carries the pills. The losing side gets a pill, and the other side serves."""
    lab = make_lab(tie_breaker=TieBreaker.QDISK)
    disk = str(lab.lab.quorum_disk)
    assert vigil_sbd(["-d", disk, "-1", str(PATIENT_WATCHDOG_S), "-2", "0", "create"]) == 0
    with ExitStack() as stack:
        for name in lab.lab.nodes:
            pipe = lab.lab.node_folder(name) / "pill-watchdog"
            stack.enter_context(watchdog(pipe, lambda name=name: lab.ask("crash", node=name)))  # type: ignore[misc]
            watch = [*VIGIL_SBD, "-d", disk, "-n", name, "-w", str(pipe), "watch"]
            cluster.run(lab.lab, name, ["sh", "-c", f'setsid "$@" >{pipe}.log 2>&1 &', "sh", *watch])
        pill = f"primitive pill stonith:fence_vigil_sbd params devices={disk} op monitor interval=60s\n"
        lab.configure(
            web_service(lab.lab, fencing=False).replace("stonith-enabled=false", "stonith-enabled=true") + pill
        )
        lab.watch()
        lab.first_answer(0.0)
        lab.wait_idle("n1")

        def gone() -> set[str]:
            return {name for name, each in lab.ask("status")["nodes"].items() if each["power"] == "off"}

        lab.ask("partition", nodes=["n2"])
        lab.wait(lambda: bool(gone()), "nobody has swallowed a pill")
        (loser,) = gone()
        lab.ask("heal")
        lab.wait_idle(lab.other(loser))
        lab.first_answer(time.time(), by=lab.other(loser))
        assert gone() == {loser}
        history = lab.crm(lab.other(loser), "status", "--json").stdout
        assert "pill" in history
