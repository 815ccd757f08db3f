"""Tells a process that hangs from one that is slow. This is the one rule for all of Vigil's own processes.

Theory of operation. A process shows progress while one of its threads uses the processor or waits for it. Reading pages
from the disk uses the processor, too. So a busy machine replaces no healthy process. Looks are counted, and not
seconds, because a machine that was frozen has stopped the watcher, too. vigild loads this module, so it avoids pathlib.
"""

import os
import time
from contextlib import suppress

from agents.common.linux.process_start import fields_of

LOOK_S = 0.5
STILL_LOOKS = 6
GLANCE_S = 2.0
"""Time between two looks at a process that nobody waits for, as long as it shows progress."""
NO_PROGRESS = f"it has shown no progress for {LOOK_S * STILL_LOOKS:g} s"


class Stillness:
    """`looks`: how many in a row have seen no progress. After the first of them, they have to be `LOOK_S` apart."""

    def __init__(self, pid: int) -> None:
        self.pid, self.looks = pid, 0
        self._used_ns, self._switches = _used_ns(pid), 0

    @property
    def hangs(self) -> bool:
        return self.looks >= STILL_LOOKS

    def look(self) -> bool:
        """Return whether the process has been still since the last look. One that is gone has not."""
        before, self._used_ns = self._used_ns, _used_ns(self.pid)
        # A thread may get the processor just before its state is read, so the time is read again.
        is_still = before is not None and before == self._used_ns and "R" not in states_of(self.pid)
        is_still = is_still and before == _used_ns(self.pid)
        if is_still:  # A kernel with a coarse clock, such as User-mode Linux, counts no time for a short wake-up.
            switches, self._switches = self._switches, _count_switches(self.pid)
            is_still = not self.looks or switches == self._switches
        self.looks = self.looks + 1 if is_still else 0
        return is_still


def states_of(pid: int) -> set[str]:
    """Return the states of a process's threads. R waits for the processor, and D for a disk (proc_pid_stat(5))."""
    return {state for each in _list_threads(pid) for state in fields_of(int(each))[:1]}


def _count_switches(pid: int) -> int:
    """Return how often the threads of a process have left the processor (proc_pid_status(5))."""
    count = 0
    for each in _list_threads(pid):
        with suppress(OSError), open(f"/proc/{pid}/task/{each}/status", "rb") as file:  # noqa: PTH123
            count += sum(int(line.split()[1]) for line in file if b"voluntary_ctxt_switches:\t" in line)
    return count


def _list_threads(pid: int) -> list[str]:
    try:
        return os.listdir(f"/proc/{pid}/task")  # noqa: PTH208
    except OSError:
        return []


def _used_ns(pid: int) -> int | None:
    """Return the processor time of all threads of a process; None if it is gone."""
    try:
        return time.clock_gettime_ns(~pid << 3 | 2)  # This is the clock that clock_getcpuclockid(3) returns on Linux.
    except OSError:
        return None
