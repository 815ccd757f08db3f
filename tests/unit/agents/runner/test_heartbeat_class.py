"""Scripts of Heartbeat's resource.d, as haresources called them."""

import asyncio
from pathlib import Path

import pytest

from agents.runner.core import Runner
from agents.runner.metadata import check_parameters, load
from agents.runner.paths import AgentPaths
from agents.runner.standards.heartbeat import status_of
from agents.types import AgentId, OcfCode, Operation, OperationResult

SCRIPT = """#!/bin/sh
# usage: drives DEVICE MOUNTPOINT {start|stop|status}
state=%s
case "$3" in
start) echo "$1 $2" > $state ;;
stop) rm -f $state ;;
status) if [ -e $state ]; then echo "$1 is running"; else echo "$1 is stopped"; fi ;;
*) exit 1 ;;
esac
"""


@pytest.mark.parametrize(
    ("said", "code"),
    [
        ("running\n", OcfCode.OK),
        ("OK", OcfCode.OK),
        ("eth0 ok", OcfCode.OK),
        ("not running", OcfCode.NOT_RUNNING),
        ("Service is NOT  running", OcfCode.NOT_RUNNING),
        ("stopped", OcfCode.NOT_RUNNING),
        ("down", OcfCode.NOT_RUNNING),
        ("", OcfCode.NOT_RUNNING),
        ("broken", OcfCode.NOT_RUNNING),
    ],
)
def test_the_output_of_status_decides(said: str, code: OcfCode) -> None:
    assert status_of(said) is code


def test_a_status_without_its_program_says_nothing_of_the_service(tmp_path: Path) -> None:
    """The service may run, so it must not start on another node."""
    path = tmp_path / "resource.d" / "web"
    path.parent.mkdir()
    path.write_text("#!/bin/sh\nwebctl-that-is-gone status\n")
    path.chmod(0o755)
    paths = AgentPaths(heartbeat=path.parent, rsctmp=tmp_path / "rsctmp", run_dir=tmp_path)
    result = asyncio.run(Runner(paths).run(Operation(AgentId.parse("heartbeat:web"), "monitor", "r")))
    assert (result.rc, "not found" in result.exit_reason) == (127, True)


def test_a_script_gets_its_arguments_in_every_operation(tmp_path: Path) -> None:
    path, state = tmp_path / "resource.d" / "drives", tmp_path / "state"
    path.parent.mkdir()
    path.write_text(SCRIPT % state)
    path.chmod(0o755)
    paths = AgentPaths(heartbeat=path.parent, rsctmp=tmp_path / "rsctmp", run_dir=tmp_path)

    def run(action: str) -> OperationResult:
        parameters = {"1": "/dev/sdb1", "2": "/data disk", "4": "beyond a gap"}
        return asyncio.run(Runner(paths).run(Operation(AgentId.parse("heartbeat:drives"), action, "r", parameters)))

    assert run("monitor").rc == OcfCode.NOT_RUNNING
    assert run("start").ok
    assert state.read_text() == "/dev/sdb1 /data disk\n"
    assert run("monitor").ok
    assert run("stop").ok and run("stop").ok
    assert run("promote").rc == OcfCode.UNIMPLEMENT_FEATURE


def test_its_arguments_are_its_parameters() -> None:
    known = load(AgentId.parse("heartbeat:drives"))
    assert check_parameters(known, {"1": "a", "2": "b"}) == []
    assert [problem.name for problem in check_parameters(known, {"ip": "a"})] == ["ip"]
