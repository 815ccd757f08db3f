"""Agents written with agents.sdk: the contract around the author's methods, and those that we ship."""

import asyncio
import errno
import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from agents.runner.core import Runner
from agents.runner.metadata import load
from agents.runner.paths import AgentPaths
from agents.sdk import Agent, AgentFailure, Daemon
from agents.sdk.parameters import Seconds, parameter
from agents.services import cluster
from agents.types import AgentId, OcfCode, Operation, OperationResult

HEAD = """#!/bin/sh
"exec" "${VIGIL_PYTHON:-/usr/lib/vigil/bin/python3}" "-P" "-m" "agents.sdk.run" "$0" "$@"
from agents.sdk import *
from agents.sdk.parameters import Seconds
from pathlib import Path
"""
SWITCH = '''
class Switch(Agent):
    """Is on or off. It has a role, too."""
    port: int = parameter("A number", least=1, most=10, reloadable=True)
    wait: Seconds = parameter("A time. More words", default=Seconds(2))
    def start(self): self.file("on").touch()
    def stop(self): self.file("on").unlink(); self.file("role").unlink(missing_ok=True)
    def promote(self): self.file("role").touch()
    def demote(self): self.file("role").unlink()
    def notify(self): self.log(f"{self.notification().when} {self.notification().promoted}")
    def monitor(self):
        if self.port == 7: return {}["seven"]
        if self.port == 8: raise AgentFailure("eight")
        if not self.file("on").exists(): return State.STOPPED
        return State.PROMOTED if self.file("role").exists() else State.RUNNING
'''


class Workshop:
    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.paths = AgentPaths(ocf_search=(folder / "ocf",), rsctmp=folder / "rsctmp", run_dir=folder / "run")

    def write(self, name: str, body: str) -> str:
        path = self.folder / "ocf" / "own" / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(HEAD + body)
        path.chmod(0o755)
        return f"ocf:own:{name}"

    def run(self, agent: str, action: str, timeout_ms: int = 10_000, **parameters: str) -> OperationResult:
        meta = {"CRM_meta_notify_type": "post", "CRM_meta_notify_promoted_uname": "n1 n2"}
        operation = Operation(AgentId.parse(agent), action, "r", parameters, meta, timeout_ms, node="n1")
        return asyncio.run(Runner(self.paths).run(operation))


@pytest.fixture
def workshop(tmp_path: Path) -> Workshop:
    return Workshop(tmp_path)


def test_the_sdk_keeps_the_ocf_contract_around_the_authors_methods(workshop: Workshop) -> None:
    agent = workshop.write("Switch", SWITCH)
    steps = (
        *(("monitor", 7), ("stop", 0), ("start", 0), ("start", 0), ("monitor", 0), ("promote", 0), ("promote", 0)),
        *(("monitor", 8), ("demote", 0), ("demote", 0), ("monitor", 0), ("notify", 0), ("stop", 0), ("stop", 0)),
        *(("monitor", 7), ("validate-all", 0), ("migrate_to", 3), ("nonsense", 3)),
    )
    assert [workshop.run(agent, action, port="4").rc for action, _ in steps] == [code for _, code in steps]
    assert "post ('n1', 'n2')" in workshop.run(agent, "notify", port="4").stderr


def test_a_parameter_may_be_optional(workshop: Workshop) -> None:
    """An agent's file has no `from __future__`, and gets its annotations as text from `agents.sdk.run`."""
    optional = '    label: str | None = parameter("A text", default=None)\n    def start(self)'
    agent = workshop.write("Switch", SWITCH.replace("    def start(self)", optional))
    assert load(AgentId.parse(agent), workshop.paths).parameters["label"].type == "string"
    assert workshop.run(agent, "start", port="4").ok


def test_types_and_texts_become_the_description(workshop: Workshop) -> None:
    described = load(AgentId.parse(workshop.write("Switch", SWITCH)), workshop.paths)
    port, wait = described.parameters["port"], described.parameters["wait"]
    assert (port.type, port.required, port.reloadable, wait.type, wait.default) == (
        "integer",
        True,
        True,
        "second",
        "2",
    )
    assert (described.shortdesc, wait.shortdesc) == ("Is on or off", "A time")
    assert described.promotable and "reload-agent" not in described.action_names
    assert [action.role for action in described.actions if action.name == "monitor"] == ["Promoted", "Unpromoted"]


@pytest.mark.parametrize(
    ("parameters", "code", "reason"),
    [
        ({}, OcfCode.NOT_CONFIGURED, "the parameter port is missing: A number"),
        ({"port": "x"}, OcfCode.NOT_CONFIGURED, "port is 'x', expected a whole number"),
        ({"port": "11"}, OcfCode.NOT_CONFIGURED, "port is 11, expected a whole number from 1 to 10"),
        ({"port": "1", "wait": "soon"}, OcfCode.NOT_CONFIGURED, "wait is 'soon', expected a time such as 30s"),
        ({"port": "7"}, OcfCode.UNKNOWN_ERROR, "KeyError: 'seven' (Switch, line "),
        ({"port": "8"}, OcfCode.UNKNOWN_ERROR, "eight"),
    ],
)
def test_every_failure_says_why(workshop: Workshop, parameters: dict[str, str], code: int, reason: str) -> None:
    result = workshop.run(workshop.write("Switch", SWITCH), "monitor", **parameters)
    assert (result.rc, result.exit_reason[: len(reason)]) == (code, reason)


def test_a_parameter_of_an_unsupported_type_is_a_programming_error() -> None:
    with pytest.raises((TypeError, RuntimeError)):
        type("Bad", (), {"__annotations__": {"x": "list"}, "x": parameter("A list")})
    assert Seconds(1.5) == 1.5


# --- Process ----------------------------------------------------------------------------------------------------------


def test_process_watches_any_command(workshop: Workshop) -> None:
    agent, log = "ocf:vigil:Process", workshop.folder / "log"
    settings = {"command": "/bin/sleep 1000", "output": str(log), "check": f"test ! -e {workshop.folder}/ill"}
    assert workshop.run(agent, "monitor", **settings).rc == 7
    assert workshop.run(agent, "start", **settings).ok and workshop.run(agent, "monitor", **settings).ok
    pid = int((workshop.folder / "rsctmp" / "Process-r.pid").read_text().split()[0])
    assert Path(f"/proc/{pid}/comm").read_text() == "sleep\n", "signals reach the command itself"
    (workshop.folder / "ill").touch()
    assert workshop.run(agent, "monitor", **settings).exit_reason == "the check failed: exit code 1"
    (workshop.folder / "ill").unlink()
    os.kill(pid, signal.SIGKILL)
    assert workshop.run(agent, "monitor", **settings).rc == 7
    assert workshop.run(agent, "start", **settings).ok and workshop.run(agent, "stop", **settings).ok
    assert workshop.run(agent, "monitor", **settings).rc == 7


@pytest.mark.needs("ps")
def test_a_service_with_leftover_processes_is_not_stopped(workshop: Workshop) -> None:
    """The kernel may kill only the main process for lack of memory. Its workers go on writing."""
    agent, settings = "ocf:vigil:Process", {"command": "sleep 1000 & sleep 2000"}
    assert workshop.run(agent, "start", **settings).ok
    pid = int((workshop.folder / "rsctmp" / "Process-r.pid").read_text().split()[0])
    await_session(pid, lambda states: len(states) == 3)
    os.kill(pid, signal.SIGKILL)
    await_session(pid, lambda states: sum(state[0] != "Z" for state in states) == 2)
    left = workshop.run(agent, "monitor", **settings)
    assert left.rc == OcfCode.UNKNOWN_ERROR
    assert "2 of its processes still run" in left.exit_reason
    assert workshop.run(agent, "stop", **settings).ok
    assert not [state for state in states_in(pid) if state[0] != "Z"], "a process of its session still runs"
    assert workshop.run(agent, "monitor", **settings).rc == OcfCode.NOT_RUNNING


@pytest.mark.needs("ps")
def test_a_program_runs_on_after_the_end_of_its_main_thread(workshop: Workshop) -> None:
    program = "import ctypes, signal, threading as t; t.Thread(target=signal.pause).start(); ctypes.CDLL(None).pthread_exit(0)"
    agent, settings = "ocf:vigil:Process", {"command": f"exec {sys.executable} -c '{program}'"}
    assert workshop.run(agent, "start", **settings).ok
    pid = int((workshop.folder / "rsctmp" / "Process-r.pid").read_text().split()[0])
    await_session(pid, lambda states: states[0][0] == "Z")
    assert workshop.run(agent, "monitor", **settings).ok
    assert workshop.run(agent, "stop", **settings).ok
    assert not any("l" in state for state in states_in(pid)), "a thread still runs"


def states_in(session: int) -> list[str]:
    command = ["ps", "-o", "stat=", "--sid", str(session)]
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout.split()


def await_session(session: int, is_ready) -> None:
    assert any(is_ready(states_in(session)) for _ in range(3000)), states_in(session)


def test_a_program_is_not_started_if_its_pid_file_cannot_be_written(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The disk is full. Without its pid file, the program would count as stopped."""
    write = os.write

    def full(file: int, data: bytes) -> int:
        if ".pid" in Path(f"/proc/self/fd/{file}").readlink().name:
            raise OSError(errno.ENOSPC, "No space left on device")
        return write(file, data)

    monkeypatch.setenv("HA_RSCTMP", str(tmp_path))
    monkeypatch.setattr(os, "write", full)
    with pytest.raises(AgentFailure, match=r"cannot write .*\.pid"):
        Daemon(Agent()).start(["/bin/sh", "-c", f"touch {tmp_path}/mark; sleep 1000"])
    assert not (tmp_path / "mark").exists()


def test_process_says_why_a_command_does_not_run(workshop: Workshop) -> None:
    log = workshop.folder / "log"
    # The check never succeeds. So the start keeps checking until the command has ended, however busy the machine is.
    doomed = {"command": "echo no port left; exit 3", "check": "false"}
    ended = workshop.run("ocf:vigil:Process", "start", output=str(log), **doomed)
    assert ended.exit_reason == "echo no port left; exit 3 ended with exit code 3: no port left"
    silent = workshop.run("ocf:vigil:Process", "start", **doomed)
    assert silent.exit_reason.endswith("exit code 3; output=FILE keeps what it says")
    for action in ("monitor", "start"):
        missing = workshop.run("ocf:vigil:Process", action, command="/usr/sbin/nothere -x")
        assert missing.rc == OcfCode.NOT_INSTALLED and "/usr/sbin/nothere" in missing.exit_reason
    assert workshop.run("ocf:vigil:Process", "stop", command="/usr/sbin/nothere -x").ok
    assert workshop.run("ocf:vigil:Process", "start", command="x", stop_signal="NO").rc == OcfCode.NOT_CONFIGURED


def test_process_kills_a_command_that_does_not_stop(workshop: Workshop) -> None:
    stubborn = {"command": "trap '' TERM; while :; do sleep 0.1; done"}
    assert workshop.run("ocf:vigil:Process", "start", **stubborn).ok
    stopped = workshop.run("ocf:vigil:Process", "stop", 3_000, **stubborn)
    assert stopped.ok and "is killed" in stopped.stderr


# --- Template ---------------------------------------------------------------------------------------------------------

CLUSTER = """<pacemaker-result><nodes><node name="n1" online="true"/><node name="n2" online="true" standby="true"/></nodes>
<resources><resource id="ip" role="Stopped" active="false"/><clone id="web-clone">
<resource id="web" role="Started" active="true"><node name="n2"/></resource>{more}</clone></resources>
<node_attributes><node name="n2"><attribute name="rack" value="7"/></node></node_attributes></pacemaker-result>"""
MORE = '<resource id="web" role="Promoted" active="true"><node name="n1"/></resource>'


def test_a_template_follows_the_cluster(workshop: Workshop) -> None:
    folder = workshop.folder
    tool, state = folder / "tools" / "crm_mon", folder / "cluster.xml"
    tool.parent.mkdir()
    tool.write_text(f"#!/bin/sh\ncat {state}\n")
    tool.chmod(0o755)
    state.write_text(CLUSTER.format(more=""))
    (folder / "source").write_text(
        "{% for node in running('web') %}\nserver {{ node }} {{ node.attributes.rack | default('-') }}\n{% endfor %}\n"
    )
    workshop.paths = AgentPaths(rsctmp=folder / "rsctmp", tools=tool.parent)
    settings = {"source": str(folder / "source"), "target": str(folder / "target")}
    settings |= {"check": "grep -q server", "reload": f"echo again >> {folder}/reloads"}
    agent = "ocf:vigil:Template"
    assert workshop.run(agent, "monitor", **settings).rc == 7
    assert workshop.run(agent, "start", **settings).ok, "it writes the file"
    assert (folder / "target").read_text() == "server n2 7\n"
    state.write_text(CLUSTER.format(more=MORE))
    assert workshop.run(agent, "monitor", **settings).ok
    assert (folder / "target").read_text() == "server n2 7\nserver n1 -\n"
    assert workshop.run(agent, "monitor", **settings).ok
    assert (folder / "reloads").read_text() == "again\nagain\n", "once for each change"
    (folder / "source").write_text("server {{ running('wbe') }}")
    old = workshop.run(agent, "monitor", **settings)
    assert old.rc == OcfCode.DEGRADED and "there is no resource wbe; there are ip, web, web-clone" in old.stderr
    assert (folder / "target").read_text().startswith("server n2"), "an old file is better than none"
    assert workshop.run(agent, "stop", **settings).ok and workshop.run(agent, "monitor", **settings).rc == 7


def test_running_resources_are_known_by_resource_group_and_clone() -> None:
    found = cluster.read(CLUSTER.format(more=MORE))
    assert [node.name for node in found.running("web-clone")] == ["n2", "n1"]
    assert [node.name for node in found.promoted("web")] == ["n1"]
    assert found.running("ip") == [] and found.nodes[1].standby
    with pytest.raises(ValueError, match="no XML"):
        cluster.read("crm_mon: no cluster")
