"""Sets real-time priority and locks the memory, so that heartbeats are sent in time on a busy machine.

The daemon also works without them. The log has a line for what is not permitted. Memory is locked when it is first used
(MCL_ONFAULT), so unused memory is not resident.
"""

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
    missing = [f"memory is not locked ({why})"] if (why := _lock_memory()) else []
    try:
        raise_priority(0)
    except OSError as error:
        missing.append(f"no real-time priority ({error.strerror})")
    return missing


def _lock_memory() -> str:
    """Lock the present and the future memory. Return the reason if that is not possible.

    If RLIMIT_MEMLOCK applies, a later allocation or a new thread could fail (mlockall(2)). It applies to root, too, in
    a container without CAP_IPC_LOCK. So an allocation beyond the limit is tried first.
    """
    import mmap  # vigild imports this module, too

    libc = ctypes.CDLL(None, use_errno=True)
    limit, _ = resource.getrlimit(resource.RLIMIT_MEMLOCK)
    if limit != resource.RLIM_INFINITY and libc.mlockall(_MCL_FUTURE | _MCL_ONFAULT) == 0:
        try:
            mmap.mmap(-1, limit + mmap.PAGESIZE, mmap.MAP_PRIVATE, prot=0).close()
        except OSError:
            return f"RLIMIT_MEMLOCK is {limit}"
        finally:
            libc.munlockall()
    if libc.mlockall(_MCL_CURRENT | _MCL_FUTURE | _MCL_ONFAULT) != 0:
        return os.strerror(ctypes.get_errno())
    return ""
