"""Sets real-time priority and locks the memory, so that heartbeats are sent in time on a busy machine.

The daemon also works without them. The log has a line for what is not permitted. Memory is locked when it is first used
(MCL_ONFAULT), so unused memory is not resident.
"""

from __future__ import annotations

import ctypes
import os
import resource

_MCL_CURRENT, _MCL_FUTURE, _MCL_ONFAULT = 1, 2, 4
PRIORITY = 2
"""A low real-time priority: higher than all normal processes, but lower than kernel threads and watchdogs."""
RESTART_PRIORITY = 1
"""The priority of a crm while it restarts. It is lower, so that heartbeats come first."""

_REAL_TIME = os.SCHED_RR | os.SCHED_RESET_ON_FORK


def raise_priority(pid: int, priority: int = PRIORITY) -> None:
    """Give a process real-time priority, but not its children. Raise OSError if that is not permitted."""
    os.sched_setscheduler(pid, _REAL_TIME, os.sched_param(priority))


def end_restart_priority() -> None:
    """Return to normal scheduling if this process has the priority of a restart."""
    if (os.sched_getscheduler(0), os.sched_getparam(0).sched_priority) == (_REAL_TIME, RESTART_PRIORITY):
        # Only a privileged process may clear the flag: sched(7), "Resetting scheduling policy for child processes".
        os.sched_setscheduler(0, os.SCHED_OTHER | os.SCHED_RESET_ON_FORK, os.sched_param(0))


def harden() -> list[str]:
    """Set real-time scheduling and lock the memory, if permitted. Return what is not permitted, for the log."""
    missing = []
    libc = ctypes.CDLL(None, use_errno=True)
    limit, _ = resource.getrlimit(resource.RLIMIT_MEMLOCK)
    if os.geteuid() != 0 and limit != resource.RLIM_INFINITY:
        # With a limit, MCL_FUTURE would make a later allocation fail.
        missing.append(f"memory is not locked (RLIMIT_MEMLOCK is {limit})")
    elif libc.mlockall(_MCL_CURRENT | _MCL_FUTURE | _MCL_ONFAULT) != 0:
        missing.append(f"memory is not locked ({os.strerror(ctypes.get_errno())})")
    try:
        raise_priority(0)
    except OSError as error:
        missing.append(f"no real-time priority ({error.strerror})")
    return missing
