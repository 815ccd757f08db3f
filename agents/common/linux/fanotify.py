"""Calls fanotify(7), which Python's standard library lacks. It needs CAP_SYS_ADMIN.

The group only gets notifications, so no writer ever waits for it. The kernel drops the events that its queue cannot
hold. An event keeps its mount busy until it has been read and its descriptor is closed.
`tests/contracts/test_write_events.py` asks the kernel.
"""

import ctypes
import os
from collections.abc import Sequence
from typing import Final

from agents.common.linux.syscalls import by_library

QUEUE_EVENTS: Final = 16_384
"""The default length of the kernel's queue."""
READ_EVENTS: Final = 256
"""Each event that is read takes a descriptor."""
OVERFLOW: Final = -1
"""It stands in place of a descriptor where the kernel has dropped events."""
_CLOSE_ON_EXEC, _NONBLOCK = 0x1, 0x2
_ADD, _REMOVE, _MOUNT, _IGNORED, _ALSO_AFTER_MODIFY, _FLUSH, _FILE_SYSTEM = 0x1, 0x2, 0x10, 0x20, 0x40, 0x80, 0x100
_DONT_FOLLOW: Final = 0x4
_CLOSE_WRITE, _CLOSE_NOWRITE, _OPEN = 0x8, 0x10, 0x20
_AT_FDCWD: Final = -100
_EVENT_INTS, _DESCRIPTOR, _PID = 6, 4, 5
"""struct fanotify_event_metadata has the size of six ints."""


def create() -> int:
    # Without O_NONBLOCK, reading an event would wait for the holder of a lease on its file.
    return by_library("fanotify_init", _CLOSE_ON_EXEC | _NONBLOCK, os.O_RDONLY | os.O_NONBLOCK | os.O_LARGEFILE)


def watch_file_system(group: int, point: str) -> None:
    """Report each file that was open for writing when it is closed, through any mount of this file system."""
    _mark(group, _ADD | _FILE_SYSTEM, point)


def watch_opens(group: int, point: str) -> None:
    """Report each file that is opened through this one mount. Its copies in other mount namespaces do not count."""
    _mark(group, _ADD | _MOUNT, point, _OPEN)


def watch_reads(group: int, file: str) -> None:
    """Report each time that one file is closed without having been open for writing."""
    _mark(group, _ADD | _DONT_FOLLOW, file, _CLOSE_NOWRITE)


def ignore_mount(group: int, point: str) -> None:
    _mark(group, _ADD | _MOUNT | _IGNORED | _ALSO_AFTER_MODIFY, point)


def forget_ignored_mounts(group: int) -> None:
    _mark(group, _FLUSH | _MOUNT, "/")


def forget_file_system(group: int, point: str) -> None:
    _mark(group, _REMOVE | _FILE_SYSTEM, point)


def _mark(group: int, flags: int, point: str, events: int = _CLOSE_WRITE) -> None:
    by_library("fanotify_mark", group, flags, ctypes.c_uint64(events), _AT_FDCWD, os.fsencode(point))


def read(group: int) -> tuple[list[int], list[int]]:
    """Return the descriptors and the process ids of some waiting events. A process of another PID namespace has 0.

    Raise BlockingIOError if none waits, and OSError if the file of the first one cannot be opened. That event is gone.
    """
    numbers = memoryview(os.read(group, READ_EVENTS * _EVENT_INTS * 4)).cast("i")
    return numbers[_DESCRIPTOR::_EVENT_INTS].tolist(), numbers[_PID::_EVENT_INTS].tolist()


def close_all(descriptors: Sequence[int]) -> None:
    """Close the descriptors of events. They are usually consecutive, and then one system call is enough."""
    if descriptors and max(descriptors) - (first := min(descriptors)) + 1 == len(descriptors):
        os.closerange(first, first + len(descriptors))
        return
    for each in descriptors:
        os.close(each)
