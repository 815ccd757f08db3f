"""Agents and units that cannot run on this node, and scripts that were saved wrongly."""

import asyncio
from pathlib import Path

import pytest

from agents.runner.core import Runner
from agents.runner.metadata import MetadataError, load
from agents.runner.paths import AgentPaths
from agents.runner.standards import stonith
from agents.runner.standards.ocf import FUNCTIONS, PARTS
from agents.runner.systemd import units
from agents.types import AgentId, ExecStatus, OcfCode, Operation, OperationResult

WEB = AgentId.parse("systemd:web")


def run(paths: AgentPaths, agent: AgentId, action: str) -> OperationResult:
    async def scene() -> OperationResult:
        return await Runner(paths).run(Operation(agent, action, "r"))

    return asyncio.run(scene())


def script(path: Path, text: str) -> str:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(text.encode())
    path.chmod(0o755)
    return str(path)


@pytest.fixture(params=["refuses", "missing"])
def no_systemd(request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AgentPaths:
    monkeypatch.setattr(units, "BOOTED", tmp_path / "no")
    command = str(tmp_path / "systemctl")
    if request.param == "refuses":
        script(tmp_path / "systemctl", '#!/bin/sh\necho "Can\'t operate." >&2\nexit 1\n')
    return AgentPaths(systemctl=command, rsctmp=tmp_path / "rsctmp")


def test_where_systemd_does_not_run_no_unit_is_installed_and_every_unit_is_stopped(no_systemd: AgentPaths) -> None:
    for action in ("monitor", "start"):
        result = run(no_systemd, WEB, action)
        assert (result.rc, result.status) == (OcfCode.NOT_INSTALLED, ExecStatus.NOT_INSTALLED)
        assert result.exit_reason.startswith("web.service cannot run: system")
    assert run(no_systemd, WEB, "stop").ok


def test_a_unit_may_still_run_where_only_systemctl_is_missing(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(units, "BOOTED", tmp_path)
    paths = AgentPaths(systemctl=str(tmp_path / "systemctl"), rsctmp=tmp_path / "rsctmp")
    assert run(paths, WEB, "stop").status is ExecStatus.NOT_INSTALLED


@pytest.mark.parametrize("action", ["start", "monitor", "stop"])
def test_fence_watchdog_starts_without_a_program(tmp_path: Path, action: str) -> None:
    paths = AgentPaths(fence_search=(), rsctmp=tmp_path / "rsctmp")
    assert run(paths, AgentId.parse("stonith:fence_watchdog"), action).ok


def test_a_systemctl_that_fails_where_systemd_runs_is_an_error(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(units, "BOOTED", tmp_path)
    paths = AgentPaths(systemctl=script(tmp_path / "systemctl", "#!/bin/sh\nexit 1\n"), rsctmp=tmp_path / "rsctmp")
    for action in ("monitor", "stop"):
        assert run(paths, WEB, action).rc == OcfCode.UNKNOWN_ERROR


def test_a_script_without_a_shebang_is_run_by_the_shell(tmp_path: Path) -> None:
    script(tmp_path / "init.d/web", '[ "$1" = status ] && exit 3\n')
    result = run(AgentPaths(lsb=tmp_path / "init.d", rsctmp=tmp_path / "rsctmp"), AgentId.parse("lsb:web"), "monitor")
    assert (result.rc, result.status) == (OcfCode.NOT_RUNNING, ExecStatus.DONE)


def test_a_script_saved_on_windows_is_named_as_such(tmp_path: Path) -> None:
    script(tmp_path / "init.d/web", "#!/bin/sh\r\nexit 0\r\n")
    result = run(AgentPaths(lsb=tmp_path / "init.d", rsctmp=tmp_path / "rsctmp"), AgentId.parse("lsb:web"), "start")
    assert result.rc == OcfCode.NOT_INSTALLED
    assert "end as on Windows" in result.exit_reason


@pytest.mark.parametrize("left", [b"", b"\n", bytes(4096)])
@pytest.mark.parametrize(("agent", "action"), [("ocf:own:db", "stop"), ("lsb:db", "stop"), ("stonith:db", "off")])
def test_an_agent_emptied_by_a_crash_never_reports_success(
    tmp_path: Path, agent: str, action: str, left: bytes
) -> None:
    """Otherwise a lost node would count as fenced, and a service as stopped."""
    path = tmp_path / "own" / "db"
    script(path, left.decode())
    folders = {"ocf_search": (tmp_path,), "fence_search": (path.parent,)}
    paths = AgentPaths(lsb=path.parent, rsctmp=tmp_path / "rsctmp", **folders)
    result = run(paths, AgentId.parse(agent), action)
    assert (result.rc, result.status) == (OcfCode.NOT_INSTALLED, ExecStatus.NOT_INSTALLED)
    assert "damaged or empty" in result.exit_reason


@pytest.mark.parametrize("agent", ["ocf:heartbeat:", "lsb:", "service:", "systemd:", "heartbeat:", "stonith:"])
def test_an_agent_whose_file_cannot_be_looked_at_is_not_installed(tmp_path: Path, agent: str) -> None:
    """An exception would end crm on every node. A broken disk raises one, and so does a name that is too long."""
    paths, unusable = AgentPaths(rsctmp=tmp_path / "rsctmp"), AgentId.parse(agent + 300 * "x")
    assert run(paths, unusable, "monitor").rc == OcfCode.NOT_INSTALLED
    if agent in ("ocf:heartbeat:", "stonith:"):
        with pytest.raises(MetadataError):
            load(unusable, paths)


def test_an_empty_fence_agent_of_ours_fences_nobody(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Python runs the agent, and exits with 0 on an empty file."""
    monkeypatch.setattr(stonith, "SHIPPED_FENCE", tmp_path)
    script(tmp_path / "fence_x", "")
    paths = AgentPaths(fence_search=(tmp_path,), rsctmp=tmp_path / "rsctmp")
    assert run(paths, AgentId.parse("stonith:fence_x"), "off").status is ExecStatus.NOT_INSTALLED


@pytest.mark.parametrize("shell", ["sh", "bash"])
@pytest.mark.parametrize("place", FUNCTIONS)
def test_an_agent_without_its_shell_functions_is_not_run(tmp_path: Path, shell: str, place: str) -> None:
    """bash goes on without them, and the stop would succeed although the service runs."""
    folder, name = place.rsplit("/", 1)
    text = f'#!/bin/{shell}\n: ${{FUNCTIONS=${{OCF_ROOT}}/{folder}}}\n. $FUNCTIONS/{name}\nocf_log info "$1"\nexit $OCF_SUCCESS\n'
    script(tmp_path / "resource.d" / "own" / "db", text)
    paths, agent = AgentPaths(ocf_root=tmp_path, rsctmp=tmp_path / "rsctmp"), AgentId.parse("ocf:own:db")
    stopped = run(paths, agent, "stop")
    assert (stopped.rc, stopped.status) == (OcfCode.NOT_INSTALLED, ExecStatus.NOT_INSTALLED)
    assert "ocf-shellfuncs" in stopped.exit_reason
    script(tmp_path / place, "ocf_log() { :; }\nOCF_SUCCESS=0\n")
    assert run(paths, agent, "stop").ok


@pytest.mark.parametrize("lost", PARTS)
def test_shell_functions_without_one_of_their_files_count_as_missing(tmp_path: Path, lost: str) -> None:
    """A crash may leave a file empty. Without the return codes, `exit $OCF_ERR_GENERIC` is a success."""
    script(
        tmp_path / "resource.d/own/db", "#!/bin/bash\n. ${OCF_ROOT}/lib/heartbeat/ocf-shellfuncs\nexit $OCF_SUCCESS\n"
    )
    for name in ("ocf-shellfuncs", *PARTS):
        script(tmp_path / "lib/heartbeat" / name, "" if name == lost else "OCF_SUCCESS=0\n")
    stopped = run(AgentPaths(ocf_root=tmp_path, rsctmp=tmp_path / "s"), AgentId.parse("ocf:own:db"), "stop")
    assert stopped.status is ExecStatus.NOT_INSTALLED
    assert lost in stopped.exit_reason


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("#!/usr/bin/python3\nfrom no_such_library import *\n", "No module named 'no_such_library'"),
        ("#!/usr/bin/python3\nif True:\nprint()\n", "expected an indented block"),
        ("#!/usr/bin/perl\nuse No::Such;\n", "Can't locate No/Such.pm"),
        ("#!/usr/bin/perl\nmy $x = ;\n", "aborted due to compilation errors"),
        ("#!/bin/sh\n. /no/such/functions\nexit 0\n", "cannot open /no/such/functions"),
        ("#!/bin/sh\nset $1 'if then'\neval \"$2\"\nexit 0\n", "yntax error"),
        ("#!/bin/sh\ncase $1 in stop) exit 0;\n", "yntax error"),
        ("#!/bin/bash\nif then\nexit 0\n", "syntax error near"),
    ],
)
@pytest.mark.parametrize("agent", ["ocf:own:web", "lsb:web", "heartbeat:web"])
def test_a_script_that_its_interpreter_cannot_load_says_nothing_about_the_service(
    tmp_path: Path, agent: str, text: str, words: str
) -> None:
    """The interpreter exits with 1 or 2. From an init script, 2 would mean that the service is dead."""
    script(tmp_path / ("own/web" if agent.startswith("ocf") else "web"), text)
    paths = AgentPaths(ocf_search=(tmp_path,), lsb=tmp_path, heartbeat=tmp_path, rsctmp=tmp_path / "s")
    for action in ("monitor", "stop"):
        found = run(paths, AgentId.parse(agent), action)
        assert (found.rc, found.status) == (OcfCode.NOT_INSTALLED, ExecStatus.NOT_INSTALLED)
        assert words in found.exit_reason


@pytest.mark.parametrize(
    ("text", "action", "rc"),
    [
        ("#!/bin/sh\npython3 -c 'import no_such_library'\nexit 3\n", "monitor", OcfCode.NOT_RUNNING),
        ("#!/bin/sh\npython3 -c 'import no_such_library'\n", "stop", OcfCode.UNKNOWN_ERROR),
        ("#!/bin/bash\n. $0.conf\nexit 3\n", "monitor", OcfCode.NOT_RUNNING),
        ("#!/usr/bin/python3\ndef stop():\n import no_such_library\nstop()\n", "stop", OcfCode.UNKNOWN_ERROR),
        ("#!/usr/bin/perl\nsub stop { require No::Such }\nstop();\n", "stop", OcfCode.INVALID_PARAM),
        ("#!/bin/sh\nsleep 0 &\nfi\n", "start", OcfCode.INVALID_PARAM),
    ],
)
def test_the_exit_code_of_a_script_that_has_run_is_kept(tmp_path: Path, text: str, action: str, rc: OcfCode) -> None:
    """A tool that the script calls may fail like a script that cannot be loaded. After a start, the service may run."""
    script(tmp_path / "web", text)
    script(tmp_path / "web.conf", "if then\n")
    found = run(AgentPaths(lsb=tmp_path, rsctmp=tmp_path / "s"), AgentId.parse("lsb:web"), action)
    assert (found.rc, found.status) == (rc, ExecStatus.DONE)


@pytest.mark.parametrize("agent", ["ocf:own:web", "lsb:web", "heartbeat:web"])
def test_a_missing_program_is_reported_to_the_executor(tmp_path: Path, agent: str) -> None:
    """The executor knows whether the service may run.

    A script can start a service, and then exit with 127 because of another command.
    """
    script(tmp_path / ("own/web" if agent.startswith("ocf") else "web"), "#!/bin/sh\nno-such-program $1\n")
    paths = AgentPaths(ocf_search=(tmp_path,), lsb=tmp_path, heartbeat=tmp_path, rsctmp=tmp_path / "s")
    for action in ("start", "stop"):
        assert run(paths, AgentId.parse(agent), action).rc == 127
    assert run(paths, AgentId.parse(agent), "monitor").rc != OcfCode.OK
