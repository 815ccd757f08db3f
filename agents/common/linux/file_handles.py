"""Calls open_by_handle_at(2), which Python's standard library lacks. It needs CAP_DAC_READ_SEARCH.

`tests/contracts/test_write_events.py` asks the kernel.
"""

import ctypes
import os
import struct
from pathlib import Path
from typing import Final

from agents.common.linux.syscalls import by_library

_MAX_HANDLE_BYTES, _HEAD_BYTES = 128, 8
_AT_EMPTY_PATH: Final = 0x1000


def path_in(point: str, descriptor: int) -> str:
    """Return the path that an open file has in a mount of its file system, whichever mount it was opened through.

    Raise OSError if the file system has no handles. The path is wrong if the mount does not show the file.
    """
    handle = ctypes.create_string_buffer(struct.pack("I", _MAX_HANDLE_BYTES), _HEAD_BYTES + _MAX_HANDLE_BYTES)
    by_library("name_to_handle_at", descriptor, b"", handle, ctypes.byref(ctypes.c_int()), _AT_EMPTY_PATH)
    mount = os.open(point, os.O_RDONLY | os.O_DIRECTORY)
    try:
        again = by_library("open_by_handle_at", mount, handle, os.O_PATH | os.O_CLOEXEC)
    finally:
        os.close(mount)
    try:
        return str(Path(f"/proc/self/fd/{again}").readlink())
    finally:
        os.close(again)
