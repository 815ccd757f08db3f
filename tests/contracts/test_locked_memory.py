"""Vigil's assumptions about locked memory. Source: mlockall(2)."""

import subprocess
import sys

import pytest

pytestmark = pytest.mark.needs("root")

LIMIT = 1 << 20
DAEMON = """
import threading
from agents.common.process.realtime import harden

print(*(line for line in harden() if "memory" in line))
thread = threading.Thread(target=bytes, args=(64 << 20,))
thread.start()
thread.join()
print(next(line.split()[1] for line in open("/proc/self/status") if line.startswith("VmLck")))
"""


def harden(*prefix: str) -> list[str]:
    command = ["prlimit", f"--memlock={LIMIT}", *prefix, sys.executable, "-c", DAEMON]
    done = subprocess.run(command, capture_output=True, text=True, check=True)
    assert not done.stderr
    return done.stdout.splitlines()


def test_root_locks_its_memory_beyond_the_limit() -> None:
    said, locked_kib = harden()
    assert not said
    assert int(locked_kib) * 1024 > LIMIT


def test_root_in_a_container_locks_nothing_and_can_still_allocate() -> None:
    said = f"memory is not locked (RLIMIT_MEMLOCK is {LIMIT})"
    assert harden("setpriv", "--bounding-set", "-ipc_lock") == [said, "0"]
