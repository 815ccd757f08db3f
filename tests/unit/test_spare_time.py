"""tests/spare_time.py runs CPU-bound tests beside the tests that use lab machines."""

import signal
import subprocess
import sys
from pathlib import Path

TOOL = Path(__file__).parents[1] / "spare_time.py"


def start(code: str) -> subprocess.Popen[str]:
    command = [sys.executable, str(TOOL), sys.executable, "-c", code]
    return subprocess.Popen(command, stdout=subprocess.PIPE, text=True)


def test_the_command_leads_a_low_priority_session_and_its_exit_code_is_passed_on() -> None:
    with start("import os; print(os.nice(0), os.getsid(0) == os.getpid()); raise SystemExit(3)") as process:
        said, _ = process.communicate()
    assert said.split() == ["19", "True"]
    assert process.returncode == 3


def test_ending_the_tool_ends_the_command() -> None:
    with start("import time; print('here', flush=True); time.sleep(600)") as process:
        assert process.stdout is not None
        assert process.stdout.readline() == "here\n"
        process.send_signal(signal.SIGTERM)
        assert process.wait() == 128 + signal.SIGTERM
