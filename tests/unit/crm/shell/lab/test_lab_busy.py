"""The load of the benchmarks competes with a lab, and never outlives its benchmark."""

import argparse
import os
import signal
import subprocess
import sys

import pytest

from crm.shell.lab import cpu_load
from crm.shell.lab.layout import LabError

KILLED = """
import os
from crm.shell.lab import cpu_load
with cpu_load.loops(1, limit_s=120):
    os.kill(os.getpid(), 9)
"""


def test_a_loop_has_its_own_session_and_ends_with_the_block():
    with cpu_load.loops(1) as (loop,):
        assert os.getsid(loop.pid) == loop.pid
    assert loop.returncode == -signal.SIGKILL


def test_a_measurement_that_outlasts_its_load_fails():
    with pytest.raises(LabError, match="the load has ended"), cpu_load.loops(1, limit_s=0) as (loop,):
        assert loop.wait() == 0


def test_a_loop_ends_when_its_benchmark_is_killed():
    # The loop has inherited the pipes, so `run` waits for it, too.
    ended = subprocess.run([sys.executable, "-c", KILLED], capture_output=True, timeout=60, check=False)
    assert (ended.returncode, ended.stderr) == (-signal.SIGKILL, b"")


@pytest.mark.parametrize("text", ["-1", "many", "1.5"])
def test_the_option_takes_only_a_count(text):
    parser = argparse.ArgumentParser(exit_on_error=False)
    cpu_load.add_option(parser)
    with pytest.raises(argparse.ArgumentError, match="expected a number of processes"):
        parser.parse_args(["--load", text])
