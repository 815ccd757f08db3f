"""A stop ends what a crashed service has left, and nothing else (`agents.runner.leftover_processes`).

The processes are real.
"""

import asyncio
import contextlib
import os
import resource
import select
import signal
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from agents.common.linux.syscalls import pidfd_open
from agents.runner.core import Runner
from agents.runner.leftover_processes import LeftoverProcesses
from agents.runner.paths import AgentPaths
from agents.runner.process import group_of, mark_of, marked
from agents.runner.running import RunningAgents
from agents.types import AgentId, Operation

DAEMON = """
import os, signal, sys
ready, told = os.pipe()
if main := os.fork():
    os.close(told)
    os.read(ready, 1)
    if len(sys.argv) > 2:
        os.waitpid(main, 0)
    sys.exit()
os.setsid()
signal.signal(signal.SIGTERM, signal.SIG_IGN)
if worker := os.fork():
    with open(sys.argv[1], "w") as file:
        print(os.getpid(), worker, file=file)
    if len(sys.argv) > 2:
        sys.exit()
os.close(told)
signal.pause()
"""
"""A main process with a worker. With a second argument the main process ends, as in a daemon that forks twice."""
AGENT = """#!/bin/sh
cd {folder}; name=$OCF_RESOURCE_INSTANCE
case $1 in
start) for part in "$name.main" "$name.helper" "$name.twice yes"; do env -i {python} -IS daemon.py $part; done;;
monitor) [ -e "$name.crashed" ] && exit 7;;
stop) [ -e fail ] && exit 1; kill -9 $(cut -d' ' -f1 "$name.main") 2>/dev/null;;
esac
exit 0
"""


class Node:
    """A runner with an agent that knows only the main process of its service."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        (folder / "ocf/test").mkdir(parents=True)
        (folder / "daemon.py").write_text(DAEMON)
        (folder / "ocf/test/it").write_text(AGENT.format(folder=folder, python=sys.executable))
        (folder / "ocf/test/it").chmod(0o755)
        self.restart_daemon()

    def restart_daemon(self) -> None:
        paths = AgentPaths(ocf_search=(self.folder / "ocf",), rsctmp=self.folder / "tmp", run_dir=self.folder)
        self.remains = LeftoverProcesses()
        self.runner = Runner(paths, RunningAgents(self.folder / "operations"), self.remains)

    def run(self, *actions: str, name: str = "web") -> None:
        async def scene() -> None:
            for action in actions:
                interval_ms = 1000 if action == "monitor" else 0
                await self.runner.run(Operation(AgentId.parse("ocf:test:it"), action, name, interval_ms=interval_ms))
                self.remains.search()

        asyncio.run(scene())

    def pids(self, part: str) -> list[int]:
        return [int(word) for word in (self.folder / part).read_text().split()]

    def crash(self, name: str = "web", part: str = "main") -> None:
        leader = self.pids(f"{name}.{part}")[0]
        with os.fdopen(pidfd_open(leader), "rb", buffering=0) as ended:
            os.kill(leader, signal.SIGKILL)
            select.select([ended], [], [])
        if part == "main":
            (self.folder / f"{name}.crashed").touch()

    def worker_runs(self, part: str) -> bool:
        return group_of(self.pids(part)[1]) is not None


@pytest.fixture
def node(tmp_path: Path) -> Iterator[Node]:
    made = Node(tmp_path)
    yield made
    for file in (each for kind in ("main", "helper", "twice") for each in tmp_path.glob(f"*.{kind}")):
        if made.worker_runs(file.name):
            with contextlib.suppress(ProcessLookupError):
                os.killpg(made.pids(file.name)[0], signal.SIGKILL)


@pytest.mark.parametrize("recovery", [("stop",), ("monitor", "demote", "stop")])
def test_the_workers_of_a_crashed_service_end_with_its_stop(node: Node, recovery: tuple[str, ...]) -> None:
    node.run("start", "monitor")
    node.crash()
    node.run(*recovery)
    assert not node.worker_runs("web.main")
    assert node.worker_runs("web.helper"), "a daemon that has not crashed may serve others"
    assert node.worker_runs("web.twice"), "a daemon that has forked twice never had a leader"


def test_the_stop_of_a_healthy_service_ends_only_what_its_agent_ends(node: Node) -> None:
    node.run("start", "monitor", "stop")
    assert node.worker_runs("web.main")


def test_a_process_without_which_the_monitor_succeeds_was_not_the_main_one(node: Node) -> None:
    node.run("start", "monitor")
    node.crash(part="helper")
    node.run("monitor", "stop")
    assert node.worker_runs("web.helper")


def test_a_stop_leaves_the_processes_of_other_resources(node: Node) -> None:
    for name in ("web", "db"):
        node.run("start", "monitor", name=name)
    node.crash("db")
    node.run("stop")
    assert node.worker_runs("db.main")


def test_nothing_is_ended_until_a_stop_has_succeeded(node: Node) -> None:
    node.run("start", "monitor")
    node.crash()
    (node.folder / "fail").touch()
    node.run("stop")
    assert node.worker_runs("web.main")
    (node.folder / "fail").unlink()
    node.run("stop")
    assert not node.worker_runs("web.main")


def test_a_restarted_daemon_finds_the_main_process_again(node: Node) -> None:
    node.run("start")
    node.restart_daemon()
    node.run("monitor")
    node.crash()
    node.run("stop")
    assert not node.worker_runs("web.main")


def test_the_daemon_keeps_no_mark_itself() -> None:
    before = resource.getrlimit(10)
    with marked(1 << 56):
        assert mark_of(os.getpid()) == 1 << 56
    assert resource.getrlimit(10) == before
