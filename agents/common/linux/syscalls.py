"""Provides system calls that Python, or some of its builds, do not have.

conda-forge builds Python with the headers of an old Linux. Then `os.pidfd_open`, `os.memfd_create` and
`signal.pidfd_send_signal` are missing, although the kernel has them. This module calls them through the C library.
"""

import contextlib
import errno
import functools
import os
import signal
import sys
lazy import ctypes
lazy import struct

TYPE_CHECKING = False  # vigild does without the module typing, which takes half a MiB
if TYPE_CHECKING:
    from typing import Any, Final

_PIDFD_SEND_SIGNAL: Final = 424
_PIDFD_OPEN: Final = 434
_SCHED_SETATTR: Final = {"x86_64": 314, "aarch64": 274}
"""The other two calls have the same number on all processors."""
_SCHED_ATTR: Final = "=IIQiIQQQ"
_FLAG_RESET_ON_FORK: Final = 1
_CLOSE_ON_EXEC: Final = 1
_AT_FDCWD: Final = -100
_RENAME_EXCHANGE: Final = 2


def pidfd_open(pid: int) -> int:
    """Open a file descriptor that becomes readable when the process ends. Raise OSError if there is no such process."""
    return os.pidfd_open(pid) if hasattr(os, "pidfd_open") else by_library("syscall", _PIDFD_OPEN, pid, 0)


def pidfd_send_signal(descriptor: int, number: int) -> None:
    """Send a signal to the process of a file descriptor. Raise ProcessLookupError if it has ended."""
    if hasattr(signal, "pidfd_send_signal"):
        signal.pidfd_send_signal(descriptor, number)
    else:
        by_library("syscall", _PIDFD_SEND_SIGNAL, descriptor, number, None, 0)


def memory_file(name: str) -> int:
    """Open an anonymous file in memory. Child processes do not inherit it."""
    if hasattr(os, "memfd_create"):
        return os.memfd_create(name)
    return by_library("memfd_create", name.encode(), _CLOSE_ON_EXEC)


def exchange(one: str, other: str) -> None:
    """Let two files swap their names in one step (rename(2), RENAME_EXCHANGE).

    Raise OSError if one is missing, or if the file system or the C library cannot do that.
    """
    by_library("renameat2", _AT_FDCWD, os.fsencode(one), _AT_FDCWD, os.fsencode(other), _RENAME_EXCHANGE)


def schedule(pid: int, nice: int, slice_ns: int) -> None:
    """Set the nice value and the time slice of a normal process, but not of its children (sched_setattr(2)).

    Linux before 6.12 ignores the slice, and so does this function on other processors. Raise OSError if it is refused.
    """
    number = _SCHED_SETATTR.get(os.uname().machine)
    if number and sys.maxsize > 2**32:  # A 32-bit program has other numbers.
        values = (struct.calcsize(_SCHED_ATTR), os.SCHED_OTHER, _FLAG_RESET_ON_FORK, nice, 0, slice_ns, 0, 0)
        by_library("syscall", number, pid, struct.pack(_SCHED_ATTR, *values), 0)
    else:
        os.sched_setscheduler(pid, os.SCHED_OTHER | os.SCHED_RESET_ON_FORK, os.sched_param(0))
        os.setpriority(os.PRIO_PROCESS, pid, nice)


def release_free_memory() -> None:
    """Return the free pages of the heap to the kernel (malloc_trim(3)). Only glibc keeps them, and has this call."""
    with contextlib.suppress(OSError):
        by_library("malloc_trim", 0)


def by_library(function: str, *arguments: Any) -> int:
    """Call a function of the C library. Raise OSError with the kernel's reason if it fails."""
    call = getattr(_library(), function, None)
    if call is None:
        raise OSError(errno.ENOSYS, f"the C library has no {function}")
    result = int(call(*arguments))
    if result < 0:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number))
    return result


@functools.cache
def _library() -> Any:
    return ctypes.CDLL(None, use_errno=True)
