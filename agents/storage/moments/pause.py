"""Holds all threads of some processes for a short time, as a debugger does (ptrace(2)).

The kernel lets them go when this process ends, however it ends. So no crash can leave an application frozen, as it
could with SIGSTOP or with the freezer of a control group. A timer uses that: it kills this process at the limit. Only
a process that does nothing but take moments may call this, from its main thread.
"""

import math
import os
import signal
import time
from collections.abc import Collection, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

from agents.common.linux.syscalls import by_library
from agents.storage.moments.image import TooSlow

WORK_S: Final = 0.07
"""By default, the work in a pause ends after this time."""
OVERRUN_S: Final = 0.03
"""If it hangs, the kernel ends the pause so much later."""
ARRIVAL_S: Final = 1.0
"""Time for the first thread to end its system call, such as a flush. Until then, nothing is held."""
FAREWELL_S: Final = 10.0
"""Time for the last threads to arrive after a pause. Then this process ends, so that none of them stays traced."""
POLL_S: Final = 0.0002
_DETACH, _SEIZE, _INTERRUPT = 17, 0x4206, 0x4207
_ALL_THREADS: Final = 0x40000000  # __WALL


class Pause:
    """`taken_s`: for how long the threads were held."""

    def __init__(self, pids: Collection[int], work_s: float = WORK_S) -> None:
        self.taken_s = 0.0
        self._pids, self._work_s = pids, work_s
        self._began = math.inf
        self._seen: set[int] = set()
        self._awaited: set[int] = set()
        self._held: dict[int, int] = {}
        """Each thread with the signal that it was about to get, or 0."""

    @contextmanager
    def holding(self) -> Iterator[float]:
        """Yield the time at which the work has to end. Raise TooSlow, or OSError if the kernel refuses."""
        with _urgently():
            try:
                self._stop_all()
                yield min(self._began, time.monotonic()) + self._work_s
            finally:
                self._let_go()
                signal.setitimer(signal.ITIMER_REAL, FAREWELL_S)
                self.taken_s = max(0, time.monotonic() - self._began)
                while self._awaited:  # Only a thread that has stopped can be let go.
                    time.sleep(POLL_S)
                    self._collect()
                    self._let_go()
                signal.setitimer(signal.ITIMER_REAL, 0)

    def _stop_all(self) -> None:
        asked = time.monotonic()
        while new := self._threads() - self._seen:  # A thread can start another one until it has stopped.
            self._seen |= new
            for thread in new:
                self._interrupt(thread)
            while self._awaited:
                self._collect()
                if self._held and self._began == math.inf:
                    self._began = time.monotonic()
                    signal.setitimer(signal.ITIMER_REAL, self._work_s + OVERRUN_S)
                if time.monotonic() > min(self._began + self._work_s, asked + ARRIVAL_S):
                    raise TooSlow
                if self._awaited:
                    time.sleep(POLL_S)

    def _threads(self) -> set[int]:
        found: set[int] = set()
        for pid in self._pids:
            with suppress(FileNotFoundError, ProcessLookupError):
                found.update(map(int, os.listdir(f"/proc/{pid}/task")))
        return found

    def _interrupt(self, thread: int) -> None:
        try:
            by_library("ptrace", _SEIZE, thread, None, None)
            self._awaited.add(thread)
            by_library("ptrace", _INTERRUPT, thread, None, None)
        except OSError as error:
            if not _has_ended(thread):
                raise OSError(error.errno, f"the process {thread} cannot be paused: {error.strerror}") from None

    def _collect(self) -> None:
        for thread in list(self._awaited):
            try:
                found, status = os.waitpid(thread, os.WNOHANG | _ALL_THREADS)
            except ChildProcessError:
                found, status = thread, 0
            if found and os.WIFSTOPPED(status):
                is_signal = not status >> 16
                self._held[thread] = os.WSTOPSIG(status) if is_signal else 0
            if found:
                self._awaited.remove(thread)

    def _let_go(self) -> None:
        while self._held:
            thread, number = self._held.popitem()
            try:
                by_library("ptrace", _DETACH, thread, None, number or None)
            except ProcessLookupError:  # It was killed. Its parent hears of that only after this process has.
                self._awaited.add(thread)


def _has_ended(thread: int) -> bool:
    try:
        return Path(f"/proc/{thread}/stat").read_bytes().rpartition(b")")[2].split()[0] in (b"Z", b"X")
    except FileNotFoundError, ProcessLookupError:
        return True


@contextmanager
def _urgently() -> Iterator[None]:
    """Keep other work from prolonging a pause, as far as the kernel permits that."""
    niceness = os.getpriority(os.PRIO_PROCESS, 0)
    with suppress(OSError):
        os.setpriority(os.PRIO_PROCESS, 0, -20)
    with suppress(OSError):
        os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(1))
    try:
        yield
    finally:
        with suppress(OSError):
            os.sched_setscheduler(0, os.SCHED_OTHER, os.sched_param(0))
        os.setpriority(os.PRIO_PROCESS, 0, niceness)
