"""Gives the work of the cluster a larger share of a busy processor (decision 0080).

Theory of operation. Linux has two weights (sched(7)). With autogroups it divides the processors among sessions, and the
nice value counts only within a session. Without them, only the nice value counts. So both are raised.

A raised process has SCHED_RESET_ON_FORK, so the kernel gives its children and threads the normal nice value. A new
session has the normal weight. So one rule remains for a raised process: it starts a service, a copy or a user's script
only in a new session.

Without CAP_SYS_NICE nothing is raised. Neither is a process that the administrator has given another priority.
"""

import contextlib
import os

from agents.common.linux.syscalls import schedule

TYPE_CHECKING = False  # vigild does without the module typing, which takes half a MiB
if TYPE_CHECKING:
    from typing import Final

NICE: Final = -10
"""The weight of nine normal processes. A normal process on the same processor still gets a tenth of it."""
SLICE_NS: Final = 300_000
"""With a time slice below the usual one, a process that wakes need not wait for the end of another one's slice."""


def raise_process(pid: int) -> bool:
    """Raise a process, but not its children. 0 is the calling thread. Return whether it has been raised."""
    try:
        policy = os.sched_getscheduler(pid) & ~os.SCHED_RESET_ON_FORK
        if policy != os.SCHED_OTHER or os.getpriority(os.PRIO_PROCESS, pid):
            return False
        schedule(pid, NICE, SLICE_NS)
    except OSError:
        return False
    return True


def raise_daemon() -> bool:
    """Raise this process, and its session unless others share it. Return whether the process has been raised."""
    raised = raise_process(0)
    if raised and is_alone_in_session():
        set_session(os.getpid(), NICE)
    return raised


def lower_daemon() -> None:
    """Undo `raise_daemon`."""
    if is_raised():
        if os.getsid(0) == os.getpid():
            set_session(os.getpid(), 0)
        schedule(0, nice=0, slice_ns=0)


def is_raised() -> bool:
    """Return whether this module has raised the main thread of this process."""
    pid = os.getpid()
    return os.getpriority(os.PRIO_PROCESS, pid) == NICE and bool(os.sched_getscheduler(pid) & os.SCHED_RESET_ON_FORK)


def pass_on(pid: int = 0) -> None:
    """Raise a child if this process is raised. Without an argument, raise the calling thread."""
    if is_raised():
        raise_process(pid)


def is_alone_in_session() -> bool:
    """Return whether this process leads a session that has no other process."""
    own = os.getpid()
    if os.getsid(0) != own:
        return False
    for name in os.listdir("/proc"):  # noqa: PTH208 (pathlib costs vigild memory)
        with contextlib.suppress(OSError):
            if name.isdecimal() and int(name) != own and os.getsid(int(name)) == own:
                return False
    return True


def set_session(pid: int, nice: int) -> None:
    """Set the weight of a process's session, if the kernel has autogroups.

    This needs CAP_SYS_ADMIN. Without it the kernel refuses a change within 100 ms after another one, so a raised
    session might not be lowered in time. The first write lets such a process fail before it raises anything.
    """
    with contextlib.suppress(OSError), open(f"/proc/{pid}/autogroup", "wb", buffering=0) as file:  # noqa: PTH123
        file.write(b"0")
        file.write(b"%d" % nice)
