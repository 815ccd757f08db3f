"""Run a command with the processor time that all other processes leave:  python tests/spare_time.py COMMAND ...

Linux divides the processors among sessions first (man 7 sched, "The autogroup feature"). A nice value alone counts only
within its session, and each node of a test's lab has sessions of its own. So the command gets a session of its own, and
the whole session is nice. Where the kernel has no autogroups, the nice value of the processes has the same effect.
"""

import contextlib
import os
import signal
import subprocess
import sys
from pathlib import Path
from types import FrameType

LOWEST = 19


def yield_to_all_others() -> None:
    """Give this process, which leads a session, the lowest priority. Its children inherit it."""
    os.nice(LOWEST)
    with contextlib.suppress(OSError):  # a kernel without autogroups
        Path("/proc/self/autogroup").write_text(str(LOWEST), encoding="ascii")


def run(command: list[str]) -> int:
    """Run the command to its end and return its exit code. Signals that end this process end the whole session."""
    process = subprocess.Popen(command, start_new_session=True, preexec_fn=yield_to_all_others)

    def pass_on(number: int, _: FrameType | None) -> None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, number)

    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, pass_on)
    code = process.wait()
    return code if code >= 0 else 128 - code


if __name__ == "__main__":
    sys.exit(run(sys.argv[1:]))
