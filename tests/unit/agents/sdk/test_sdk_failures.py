"""What agents.sdk does when an author's code raises, a score is lost, a library is missing, or a trace is wanted."""

import ast
import asyncio
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import pytest
from test_sdk import Workshop
from test_sdk_hung_service import lives

from agents.runner.core import Runner
from agents.runner.paths import AGENTS_DIR
from agents.sdk.tracing import MAX_LINES
from agents.types import AgentId, Operation
from crm.shell.agent_tester.new import Language, Wishes, make

pytestmark = pytest.mark.long

READER = '''
class Reader(Agent):
    """Its monitor reads a file."""
    def validate(self): {validate}
    def start(self): self.file("role").write_text("1"); Daemon(self).start(["sleep", "600"])
    def stop(self): {stop}
    def monitor(self):
        {guard}
        self.file("role").read_text()
        return State.RUNNING
'''
USUAL = {"validate": "pass", "stop": "Daemon(self).stop()", "guard": "if not Daemon(self).pid: return State.STOPPED"}


@pytest.fixture
def workshop(tmp_path):
    """Return a workshop whose crm_master notes its last call in `score`, and fails while `busy` exists."""
    made, tool = Workshop(tmp_path), tmp_path / "crm_master"
    tool.write_text(f'#!/bin/sh\n[ ! -e {tmp_path}/busy ] && echo "$3$4" > {tmp_path}/score\n')
    tool.chmod(0o755)
    made.paths = replace(made.paths, tools=tmp_path)
    return made


def generated(workshop, language=Language.PYTHON, **wishes):
    make(Wishes("it", language=language, **wishes), workshop.folder / "ocf")
    return lambda action, timeout_ms=30_000: workshop.run("ocf:own:it", action, timeout_ms)


@pytest.mark.parametrize(
    "parts",
    [
        {},
        {"guard": ""},
        {"stop": "raise ConnectionRefusedError"},
        {"validate": "assert self.ocf_action != 'stop'"},
        {"validate": "\n        if self.ocf_action == 'stop': raise NotInstalled('gone')"},
    ],
)
def test_a_monitor_that_raises_names_the_authors_line_and_prevents_no_stop(workshop, parts):
    agent = workshop.write("Reader", READER.format(**USUAL | parts))
    assert workshop.run(agent, "start").ok
    pid = (workshop.paths.rsctmp / "Reader-r.pid").read_text().split()[0]
    (workshop.paths.rsctmp / "Reader-r.role").unlink()
    failed, stopped = workshop.run(agent, "monitor"), workshop.run(agent, "stop")
    line = len((workshop.folder / "ocf/own/Reader").read_text().splitlines()) - 1
    assert failed.rc == 1 and f"(Reader, line {line})" in failed.exit_reason
    assert stopped.ok and not lives(pid)


@pytest.mark.parametrize("parts", [{"guard": "", "stop": "pass"}, {"guard": "raise AgentFailure('still mounted')"}])
def test_a_stop_that_nothing_confirms_fails(workshop, parts):
    assert not workshop.run(workshop.write("Reader", READER.format(**USUAL | parts)), "stop", 1500).ok


@pytest.mark.parametrize("code", ["0", "1", "5", "'no answer'"])
def test_a_monitor_that_exits_prevents_no_stop(workshop, code):
    guard = f"raise SystemExit(7 if not Daemon(self).pid else 0 if self.begun else {code})"
    agent = workshop.write("Reader", READER.format(**USUAL | {"guard": guard}))
    assert workshop.run(agent, "start").ok
    pid = (workshop.paths.rsctmp / "Reader-r.pid").read_text().split()[0]
    assert workshop.run(agent, "stop").ok and not lives(pid)


@pytest.mark.parametrize(
    "parts",
    [
        {"guard": f"{USUAL['guard']}\n        if not self.begun: raise __import__('asyncio').CancelledError"},
        {"guard": f"{USUAL['guard']}\n        if not self.begun: __import__('signal').pause()"},
        {"validate": "\n        if self.ocf_action == 'stop': raise SystemExit(0)"},
        {"validate": "\n        if self.ocf_action == 'stop': raise SystemExit(6)"},
    ],
    ids=["cancelled", "hangs", "validate exits with 0", "validate exits with 6"],
)
def test_nothing_before_a_stop_prevents_it(workshop, parts):
    agent = workshop.write("Reader", READER.format(**USUAL | parts))
    assert workshop.run(agent, "start").ok
    pid = (workshop.paths.rsctmp / "Reader-r.pid").read_text().split()[0]
    assert workshop.run(agent, "stop", 15_000).ok and not lives(pid)


def test_an_exit_with_0_is_no_proof_of_a_stop(workshop):
    parts = {"guard": "return State.RUNNING", "stop": "raise SystemExit(0)"}
    assert not workshop.run(workshop.write("Reader", READER.format(**USUAL | parts)), "stop", 1500).ok


@pytest.mark.parametrize("answer", ["False", "True", "None", "'running'"])
def test_a_monitor_that_returns_no_state_has_failed(workshop, answer):
    result = workshop.run(workshop.write("Reader", READER.format(**USUAL | {"guard": f"return {answer}"})), "monitor")
    assert result.rc == 1 and f"monitor has returned {answer}; expected a State" in result.exit_reason


@pytest.mark.parametrize("language", Language)
@pytest.mark.parametrize("lose", [Path.unlink, lambda file: file.write_text("")], ids=["deleted", "emptied"])
def test_a_service_without_its_pid_file_has_failed_and_is_stopped(workshop, language, lose):
    run, file = generated(workshop, language), workshop.paths.rsctmp / "it-r.pid"
    assert run("start").ok
    pid = file.read_text().split()[0]
    lose(file)
    assert [run(action).rc for action in ("monitor", "stop", "monitor")] == [1, 0, 7]
    assert not lives(pid)


@pytest.mark.parametrize("language", Language)
def test_no_service_starts_without_a_pid_file(workshop, tmp_path, language):
    run = generated(workshop, language, program=f"/usr/bin/touch {tmp_path}/started")
    (workshop.paths.rsctmp / "it-r.pid").mkdir(parents=True)
    assert "cannot write" in run("start").exit_reason
    assert not (tmp_path / "started").exists()


def test_a_start_waits_while_the_service_refuses_connections(workshop):
    guard = "if self.begun and next(REFUSES, False): raise ConnectionRefusedError"
    text = READER.format(**USUAL | {"guard": f"{USUAL['guard']}\n        {guard}"})
    agent = workshop.write("Reader", f"REFUSES = iter([True] * 3){text}")
    assert [workshop.run(agent, action).rc for action in ("start", "stop")] == [0, 0]


@pytest.mark.parametrize("language", Language)
def test_a_monitor_renews_the_score_and_a_busy_cluster_fails_no_monitor_or_stop(workshop, language):
    run, score = generated(workshop, language, promotable=True), workshop.folder / "score"
    for action, code, expected in (("start", 0, "-v10\n"), ("promote", 8, "-v1000\n"), ("demote", 0, "-v10\n")):
        assert run(action).ok
        score.unlink()
        assert (run("monitor").rc, score.read_text()) == (code, expected)
    (workshop.folder / "busy").touch()
    assert [run(action).rc for action in ("monitor", "stop")] == [0, 0]
    (workshop.folder / "busy").unlink()
    assert run("demote").rc == 7


@pytest.mark.parametrize("language", Language)
@pytest.mark.parametrize("launcher", ["", "setsid --wait", "timeout 600"])
def test_a_stop_lets_the_worker_of_a_start_script_finish(workshop, tmp_path, language, launcher):
    subprocess.run(["mkfifo", tmp_path / "ready"], check=True)
    worker = "trap 'echo > saved; exit' TERM; echo $$ > ready; while :; do sleep 0.1; done"
    (tmp_path / "worker").write_text(worker)
    (tmp_path / "run.sh").write_text(f"cd {tmp_path}\n{launcher} sh worker\nexit\n")
    run = generated(workshop, language, program=f"/bin/sh {tmp_path}/run.sh")
    assert run("start").ok
    pid = int((tmp_path / "ready").read_text())
    assert run("stop").ok
    assert not lives(pid) and (tmp_path / "saved").exists()


@pytest.mark.parametrize("language", Language)
@pytest.mark.parametrize("then", ["exit", "sleep 600"])
def test_a_stop_ends_a_process_that_has_daemonized_and_no_other_resource(workshop, tmp_path, language, then):
    subprocess.run(["mkfifo", tmp_path / "ready"], check=True)
    daemon = f"env -i setsid --fork sh -c 'echo $$ > {tmp_path}/ready; exec sleep 600'"
    (tmp_path / "run.sh").write_text(f"{daemon}\n{then}\n")
    run = generated(workshop, language, program=f"/bin/sh {tmp_path}/run.sh")
    make(Wishes("other", language=language), workshop.folder / "ocf")
    assert workshop.run("ocf:own:other", "start").ok
    run("start")
    pid = int((tmp_path / "ready").read_text())
    assert run("monitor").rc != 7
    assert run("stop").ok and not lives(pid)
    assert [workshop.run("ocf:own:other", action).rc for action in ("monitor", "stop")] == [0, 0]


def test_an_agent_uses_the_libraries_of_another_python_and_none_of_vigil(workshop, tmp_path):
    run = generated(workshop, python=f"{tmp_path}/venv/bin/python3")
    with (tmp_path / "ocf/own/it").open("a") as file:
        file.write("import shop_client, importlib.util\nassert not importlib.util.find_spec('crm')\n")
    assert run("monitor").rc == 5
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", tmp_path / "venv"], check=True)
    missing = run("monitor")
    assert missing.rc == 5 and "No module named 'shop_client' (it, line" in missing.exit_reason
    library = next(tmp_path.glob("venv/lib/*/site-packages")) / "shop_client.py"
    library.touch()
    assert run("start").ok
    library.unlink()
    assert run("monitor").rc == 1, "after 5 from a probe, the cluster would start a second copy"
    library.touch()
    assert run("stop").ok


def test_the_sdk_has_the_syntax_of_the_oldest_python_that_it_promises():
    used = ("__init__", "common/secrecy", "common/durations", "common/process/__init__", "common/process/programs")
    for file in (*AGENTS_DIR.glob("sdk/*.py"), *(AGENTS_DIR / f"{each}.py" for each in used)):
        assert ast.parse(file.read_text(), feature_version=(3, 9)).body


TRACED = '''
class Traced(Agent):
    """Handles secrets carelessly."""
    pin: str = parameter("Private", private=True)
    password: str = parameter("Secret by its name")
    code: str = parameter("Kept outside the CIB")
    url: str = parameter("Has a secret inside")
    def start(self):
        self.run("false", self.pin[::-1], check=False)
        for _ in range({rounds}):
            pass
        raise ValueError([self.pin, self.password, self.code, self.url])
    def monitor(self):
        return State.STOPPED
'''


def trace_of(workshop, rounds):
    agent = AgentId.parse(workshop.write("Traced", TRACED.format(rounds=rounds)))
    given = {"pin": "1\\xyzzyx", "password": "2 xyzzyx", "code": "3xyzzyx", "url": "db://me:4xyzzyx@host/shop"}
    operation = Operation(agent, "start", "r", given | {"trace_ra": "1"}, secret=frozenset({"code"}))
    assert asyncio.run(Runner(workshop.paths).run(operation)).rc == 1
    (file,) = Path(workshop.folder / "run/trace_ra/Traced").iterdir()
    return file.read_text()


def test_a_trace_has_the_authors_lines_and_no_secret(workshop):
    text = trace_of(workshop, 1)
    assert "xyzzyx" not in text and "@host/shop" in text
    assert 'Traced:14 start: self.run("false"' in text and "the program ended with exit code 1" in text
    assert "monitor returns STOPPED" in text and "exit code 1: ValueError" in text


def test_a_long_trace_is_cut_and_keeps_the_result(workshop):
    lines = trace_of(workshop, MAX_LINES).splitlines()
    assert len(lines) < MAX_LINES + 10 and "exit code 1" in lines[-1]
