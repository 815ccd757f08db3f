"""Calls inotify(7), which Python's standard library lacks."""

import os
import struct
from collections.abc import Iterator
from typing import Final

from agents.common.linux.syscalls import by_library

MODIFY, ATTRIB, CLOSE_WRITE, MOVED_FROM, MOVED_TO, CREATE, DELETE = 0x2, 0x4, 0x8, 0x40, 0x80, 0x100, 0x200
UNMOUNT, OVERFLOW, IGNORED, EXCLUDE_UNLINKED, IS_FOLDER = 0x2000, 0x4000, 0x8000, 0x4000000, 0x40000000
MOVE_SELF = 0x800
_EVENT: Final = struct.Struct("iIII")
_READ_BYTES: Final = 65536


def create() -> int:
    return by_library("inotify_init1", os.O_NONBLOCK | os.O_CLOEXEC)


def watch(descriptor: int, path: str | os.PathLike[str], mask: int) -> int:
    return by_library("inotify_add_watch", descriptor, os.fsencode(path), mask)


def forget(descriptor: int, number: int) -> None:
    by_library("inotify_rm_watch", descriptor, number)


def read(descriptor: int, size: int = _READ_BYTES) -> Iterator[tuple[int, str, int]]:
    """Yield the watch, the file name and the mask of waiting events. Raise BlockingIOError if there is none."""
    return (event[:3] for event in read_with_cookies(descriptor, size))


def read_with_cookies(descriptor: int, size: int = _READ_BYTES) -> Iterator[tuple[int, str, int, int]]:
    """Do the same as `read`, and add the number that the two events of one rename share."""
    events, end = os.read(descriptor, size), 0
    while end < len(events):
        begin = end + _EVENT.size
        number, mask, cookie, length = _EVENT.unpack_from(events, end)
        end = begin + length
        yield number, os.fsdecode(events[begin:end].rstrip(b"\0")), mask, cookie
