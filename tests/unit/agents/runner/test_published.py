"""Agents that are run by hand get the same environment as in the cluster."""

import asyncio
import stat
from pathlib import Path

import pytest

from agents.runner import process
from agents.runner.core import Runner
from agents.runner.paths import AgentPaths
from agents.runner.running import RunningAgents
from agents.types import AgentId, Operation

TELLS = '#!/bin/sh\necho "$http_proxy|$OCF_RESKEY_CRM_meta_on_node|$LANG|$HA_SBIN_DIR"\n'


def published(folder: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Set up the files of a daemon that has run with a custom agent and a proxy."""
    run_dir, agent = folder / "run", folder / "ocf" / "own" / "it"
    for path in (run_dir, agent.parent):
        path.mkdir(parents=True)
    agent.write_text(TELLS)
    agent.chmod(0o755)
    with monkeypatch.context() as daemon:
        daemon.setenv("http_proxy", "http://proxy:3128")
        daemon.setenv("LANG", "C.UTF-8")
        values = {"VIGIL_RUN_DIR": str(run_dir), "VIGIL_OCF_PATH": str(folder / "ocf"), "HA_SBIN_DIR": "/tools"}
        Runner(AgentPaths.from_environment(values), RunningAgents(run_dir / "operations")).publish()
    return run_dir


def test_tools_know_the_agents_and_the_environment_of_the_daemon(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    run_dir = published(tmp_path, monkeypatch)
    monkeypatch.setenv("VIGIL_RUN_DIR", str(run_dir))
    monkeypatch.setenv("VIGIL_OCF_PATH", "/mine")
    monkeypatch.setenv("LANG", "de_DE.UTF-8")
    monkeypatch.delenv("http_proxy", raising=False)
    paths = AgentPaths.from_environment()
    assert paths.ocf_search == (Path("/mine"), tmp_path / "ocf")
    result = asyncio.run(Runner(paths).run(Operation(AgentId.parse("ocf:own:it"), "start", "r", node="n1")))
    assert result.stdout.splitlines()[0] == "http://proxy:3128|n1|C.UTF-8|/tools"


def test_credentials_in_the_environment_are_for_root_alone(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    run_dir = published(tmp_path, monkeypatch)
    assert stat.S_IMODE((run_dir / "agents.env").stat().st_mode) == 0o600
    assert "proxy" not in (run_dir / "agents.json").read_text()


def test_a_daemon_does_not_keep_the_folders_of_its_predecessor(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    run_dir = published(tmp_path, monkeypatch)
    assert AgentPaths.from_environment({"VIGIL_RUN_DIR": str(run_dir)}).ocf_search == ()


def test_the_oom_protection_of_the_daemon_is_not_inherited(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A plain file stands in for oom_score_adj, because not every machine lets a test lower its score."""
    score = tmp_path / "oom_score_adj"
    score.write_text("-900\n")
    monkeypatch.setattr(process, "OOM_SCORE_ADJ", score)
    with process.unprotected():
        assert score.read_text() == "0"
    assert score.read_text() == "-900"
    score.write_text("300\n")
    with process.unprotected():
        assert score.read_text() == "300\n", "a positive score is left alone"
