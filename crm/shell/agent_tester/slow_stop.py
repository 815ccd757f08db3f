"""Lets any service take its time to end, as it would under load.

A traced process stops when a signal arrives, and handles it only after its tracer has gone (ptrace(2),
"Signal-delivery-stop"). Unlike after SIGSTOP, it works until then, and SIGCONT does not wake it. SIGKILL still ends it.
"""

import contextlib
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from agents.common.linux.syscalls import by_library

DELAY_S: Final = 2.0
LOOK_S: Final = 0.05
_PTRACE_SEIZE: Final = 0x4206


@contextlib.contextmanager
def delayed_signals(pids: frozenset[int]) -> Iterator[None]:
    """Delay the first signal to these processes by `DELAY_S`. Where tracing is forbidden, they keep their own speed."""
    ready, done = threading.Event(), threading.Event()

    def hold() -> None:
        for pid in pids:
            with contextlib.suppress(OSError):
                by_library("ptrace", _PTRACE_SEIZE, pid, None, None)
        ready.set()
        while not done.wait(LOOK_S) and not any(map(is_held, pids)):
            pass
        done.wait(DELAY_S)

    tracer = threading.Thread(target=hold)
    tracer.start()
    ready.wait()
    try:
        yield
    finally:
        done.set()
        tracer.join()


def is_held(pid: int) -> bool:
    """Return whether a process has not even begun to handle its signal."""
    try:
        return b"(tracing stop)" in Path(f"/proc/{pid}/status").read_bytes()
    except OSError:
        return False
