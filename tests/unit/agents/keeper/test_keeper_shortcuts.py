"""The shell agents change a role without Python while the keeper's verdict is good."""

import os
import socket
import subprocess
import time
from pathlib import Path

import pytest

from agents.common.formats import monitor_result
from agents.common.formats.monitor_result import MonitorResult
from agents.keeper.actions import SHARE
from agents.runner.paths import AGENTS_DIR, SHIPPED_OCF

pytestmark = pytest.mark.needs("cc")

BY_PYTHON = 99
TIMEOUT_S = 1000


@pytest.fixture(scope="module")
def python(tmp_path_factory: pytest.TempPathFactory) -> Path:
    path = tmp_path_factory.mktemp("bin") / "python"
    path.write_text(f"#!/bin/sh\nexit {BY_PYTHON}\n")
    path.chmod(0o755)
    subprocess.run(["cc", "-o", path.with_name("vigil-ask"), AGENTS_DIR / "common/ipc/ask.c"], check=True)
    return path


@pytest.fixture(autouse=True)
def short_paths(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def begin(python: Path, product: str, action: str) -> subprocess.Popen[str]:
    given = {"HA_RSCTMP": ".", "OCF_RESOURCE_INSTANCE": "db:1", "OCF_RESKEY_CRM_meta_timeout": f"{TIMEOUT_S}000"}
    given |= {"PATH": os.environ["PATH"], "VIGIL_PYTHON": str(python)}
    return subprocess.Popen([SHIPPED_OCF / product, action], env=given, stderr=subprocess.PIPE, text=True)


@pytest.mark.parametrize("product", ["PostgreSQL", "MariaDB", "Folders"])
@pytest.mark.parametrize(
    ("action", "answer", "after", "code", "reason"),
    [
        ("promote", "\n", MonitorResult(8), 0, ""),
        ("demote", "\n", MonitorResult(0), 0, ""),
        ("promote", "it lacks\n100%s of \\n $(data) *\n", MonitorResult(0), 1, "it lacks 100%s of \\n $(data) *"),
        ("demote", "it hangs\n", MonitorResult(0), 1, "it hangs"),
        ("promote", "", MonitorResult(8), 1, "the keeper has ended during the promote"),
        ("promote", "\n", MonitorResult(9, "it has crashed"), 9, "it has crashed"),
        ("demote", "\n", MonitorResult(8), BY_PYTHON, ""),
    ],
)
def test_a_role_has_changed_only_if_answer_and_verdict_say_so(python, product, action, answer, after, code, reason):
    file = Path(f"{product}-db.verdict")
    monitor_result.write(file, MonitorResult(0 if action == "promote" else 8), TIMEOUT_S)
    with socket.create_server(f"{product}-db.socket", family=socket.AF_UNIX) as keeper:
        began = time.monotonic()
        agent = begin(python, product, action)
        with keeper.accept()[0] as request:
            asked, deadline = request.recv(256).decode().split()
            monitor_result.write(file, after, TIMEOUT_S)
            request.sendall(answer.encode())
    assert agent.communicate()[1] == (reason and f"ocf-exit-reason:{reason}\n")
    assert (asked, agent.returncode) == (action, code)
    assert began <= float(deadline) - SHARE * TIMEOUT_S <= time.monotonic()


@pytest.mark.parametrize("reads", [False, True])
def test_an_expired_verdict_ends_the_wait_unless_the_keeper_has_begun(python, reads):
    file = Path("Folders-db.verdict")
    monitor_result.write(file, MonitorResult(0), TIMEOUT_S)
    with socket.create_server("Folders-db.socket", family=socket.AF_UNIX) as keeper:
        agent = begin(python, "Folders", "promote")
        with keeper.accept()[0] as request:
            assert request.recv(256, 0 if reads else socket.MSG_PEEK)
            monitor_result.write(file, MonitorResult(0), -1)
            if reads:
                with pytest.raises(subprocess.TimeoutExpired):
                    agent.wait(2)
                monitor_result.write(file, MonitorResult(8), TIMEOUT_S)
                request.sendall(b"\n")
            assert (agent.communicate()[1], agent.returncode) == ("", 0 if reads else BY_PYTHON)


def test_a_keeper_that_ends_before_it_reads_a_request_fails_no_action(python):
    monitor_result.write(Path("Folders-db.verdict"), MonitorResult(0), TIMEOUT_S)
    with socket.create_server("Folders-db.socket", family=socket.AF_UNIX) as keeper:
        agent = begin(python, "Folders", "promote")
        with keeper.accept()[0] as request:
            assert request.recv(256, socket.MSG_PEEK)
    assert (agent.communicate()[1], agent.returncode) == ("", BY_PYTHON)


@pytest.mark.parametrize(
    ("action", "found", "valid_s"),
    [
        ("promote", MonitorResult(0), TIMEOUT_S),  # Nobody listens.
        ("promote", MonitorResult(1, "it has crashed"), TIMEOUT_S),
        ("demote", MonitorResult(9, "it has crashed"), TIMEOUT_S),
        ("monitor", MonitorResult(8), -1),
        ("stop", MonitorResult(0), TIMEOUT_S),
    ],
)
def test_python_gets_everything_else(python, action, found, valid_s):
    monitor_result.write(Path("PostgreSQL-db.verdict"), found, valid_s)
    agent = begin(python, "PostgreSQL", action)
    assert (agent.communicate()[1], agent.returncode) == ("", BY_PYTHON)
