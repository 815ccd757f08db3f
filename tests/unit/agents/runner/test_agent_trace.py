"""Traced runs of real agents."""

import asyncio
import stat
from pathlib import Path

from agents.common.formats import monitor_result
from agents.runner import trace
from agents.runner.core import Runner
from agents.runner.paths import AgentPaths
from agents.runner.running import RunningAgents
from agents.types import AgentId, ExecStatus, Operation, OperationResult

DUMMY = AgentId("ocf", "vigil", "Dummy")


def _run(tmp_path: Path, action: str, agent: AgentId = DUMMY, **parameters: str) -> OperationResult:
    paths = AgentPaths(run_dir=tmp_path / "run", rsctmp=tmp_path, ocf_search=(tmp_path / "ocf",))
    runner = Runner(paths, RunningAgents(tmp_path / "ledger"))
    return asyncio.run(runner.run(Operation(agent, action, "web", parameters)))


def test_tracing_writes_a_file_and_does_not_change_the_result(tmp_path: Path) -> None:
    assert _run(tmp_path, "monitor", trace_ra="1").rc == 7
    (file,) = (tmp_path / "run/trace_ra/Dummy").iterdir()
    assert file.name.startswith("web.monitor.20")
    assert "+ OK=0" in file.read_text()


def test_a_traced_failure_keeps_its_exit_reason(tmp_path: Path) -> None:
    plain = _run(tmp_path, "start", fail_on="start")
    traced = _run(tmp_path, "start", fail_on="start", trace_ra="true", trace_dir=str(tmp_path / "traces"))
    assert plain.exit_reason and (traced.rc, traced.exit_reason) == (plain.rc, plain.exit_reason)
    assert traced.stderr == plain.stderr, "the trace is not mixed into the agent's output"
    assert len(list((tmp_path / "traces/Dummy").iterdir())) == 1


def test_without_the_parameter_nothing_is_written(tmp_path: Path) -> None:
    _run(tmp_path, "monitor")
    _run(tmp_path, "monitor", trace_ra="0")
    assert not (tmp_path / "run/trace_ra").exists()


def test_an_agent_that_is_no_shell_script_runs_as_always(tmp_path: Path) -> None:
    folder = tmp_path / "ocf" / "test"
    folder.mkdir(parents=True)
    program = folder / "Python"
    program.write_text("#!/usr/bin/env python3\nraise SystemExit(8)\n")
    program.chmod(program.stat().st_mode | stat.S_IXUSR)
    result = _run(tmp_path, "monitor", AgentId("ocf", "test", "Python"), trace_ra="1")
    assert (result.rc, result.status) == (8, ExecStatus.DONE)


def test_a_folder_that_cannot_be_written_never_stops_an_agent(tmp_path: Path) -> None:
    (tmp_path / "file").write_text("")
    assert _run(tmp_path, "monitor", trace_ra="1", trace_dir=str(tmp_path / "file")).rc == 7


def test_a_trace_that_cannot_be_opened_never_stops_an_agent(tmp_path: Path) -> None:
    paths = AgentPaths(run_dir=tmp_path / "run", rsctmp=tmp_path)
    too_long = Operation(DUMMY, "stop", "w" * 240, {"trace_ra": "1", "state": str(tmp_path / "state")})
    assert asyncio.run(Runner(paths).run(too_long)).ok


def test_the_trace_of_a_database_has_no_password(tmp_path: Path) -> None:
    monitor_result.write(tmp_path / "PostgreSQL-web.verdict", monitor_result.MonitorResult(0), 1000)
    (tmp_path / "PostgreSQL-web.password").write_text("open-sesame\n")
    _run(tmp_path, "monitor", AgentId("ocf", "vigil", "PostgreSQL"), trace_ra="1", password="open-sesame")
    (file,) = (tmp_path / "run/trace_ra/PostgreSQL").iterdir()
    assert "open-sesame" not in file.read_text() and "password=******" in file.read_text()


def test_old_traces_are_deleted(tmp_path: Path) -> None:
    folder = tmp_path / "run/trace_ra/Dummy"
    folder.mkdir(parents=True)
    for number in range(trace.KEEP + 10):
        (folder / f"old.{number}").write_text("")
    _run(tmp_path, "monitor", trace_ra="1")
    assert len(list(folder.iterdir())) == trace.KEEP
