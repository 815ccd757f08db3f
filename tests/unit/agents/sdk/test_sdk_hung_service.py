"""A service of agents.sdk does not count as stopped while its process lives, whatever the author's monitor says."""

import asyncio
import os
import signal
from contextlib import suppress
from pathlib import Path

import pytest
from test_sdk import Workshop

from agents.runner.core import Runner
from agents.types import AgentId, Operation

SILENT = '''
class Silent(Agent):
    """Its monitor takes a service that does not answer for a stopped one."""
    name: str = parameter("Of the pid file", default="pid")
    ending: str = parameter("How it stops", default="signal")
    def validate(self):
        if self.file("unreadable").exists(): raise Misconfigured("the configuration is gone")
    def start(self):
        Daemon(self, self.name).start(["sleep", "600"])
        self.file("answers").touch()
    def stop(self):
        if self.ending == "signal": Daemon(self, self.name).stop()
        if self.ending == "request": raise AgentFailure("it does not answer the request to end")
    def monitor(self):
        return State.RUNNING if self.file("answers").exists() else State.STOPPED
'''


def lives(pid):
    with suppress(OSError):
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
    return False


@pytest.fixture
def hung(tmp_path):
    """Return a function that starts the service and freezes it. It returns a function for actions, and the pid."""
    workshop, pids = Workshop(tmp_path), []
    agent = workshop.write("Silent", SILENT)

    def start(**parameters):
        assert workshop.run(agent, "start", **parameters).rc == 0
        pid = int((tmp_path / "rsctmp" / f"Silent-r.{parameters.get('name', 'pid')}").read_text().split()[0])
        pids.append(pid)
        os.kill(pid, signal.SIGSTOP)
        (tmp_path / "rsctmp" / "Silent-r.answers").unlink()
        return lambda action: workshop.run(agent, action, 30_000, **parameters).rc, pid

    yield start
    for pid in filter(lives, pids):
        os.kill(pid, signal.SIGKILL)


@pytest.mark.parametrize(
    "parameters", [{}, {"name": "worker"}, {"ending": "request"}, {"ending": "nothing", "name": "worker"}]
)
def test_a_monitor_fails_and_a_stop_ends_the_process(hung, parameters):
    run, pid = hung(**parameters)
    assert [run("monitor"), run("stop"), run("monitor")] == [1, 0, 7]
    assert not lives(pid)


def test_a_start_replaces_the_process_instead_of_losing_it(hung, tmp_path):
    run, pid = hung()
    assert run("start") == 0
    assert not lives(pid)
    (tmp_path / "rsctmp" / "Silent-r.answers").unlink()
    assert run("stop") == 0


def test_a_stop_ends_the_process_although_the_configuration_has_become_wrong(hung, tmp_path):
    run, pid = hung()
    (tmp_path / "rsctmp" / "Silent-r.unreadable").touch()
    assert run("stop") == 0
    assert not lives(pid)


def test_the_process_of_a_resource_with_a_similar_id_is_left_alone(tmp_path):
    workshop = Workshop(tmp_path)
    agent = AgentId.parse(workshop.write("Silent", SILENT))

    def run(action, resource):
        return asyncio.run(Runner(workshop.paths).run(Operation(agent, action, resource, {}, {}, 30_000))).rc

    assert run("start", "r.2") == 0
    pid = int((tmp_path / "rsctmp" / "Silent-r.2.pid").read_text().split()[0])
    (tmp_path / "rsctmp" / "Silent-r.2.answers").unlink()
    assert [run("monitor", "r"), run("stop", "r"), lives(pid), run("stop", "r.2")] == [7, 0, True, 0]
