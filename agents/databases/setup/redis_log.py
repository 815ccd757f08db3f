"""Removes the zeros that a power cut leaves at the end of Redis's append-only file.

Theory of operation. A file system can store the new size of a file before its content. Redis loads a log that ends
early, but refuses to start with one that ends in zeros (Redis issue 5177). A complete command ends with a line break,
so zeros at the end belong to none, and their removal loses nothing. All other damage is left to a person, because
`redis-check-aof --fix` also deletes the good commands after it.
"""

import os
import re
from collections.abc import Mapping
from pathlib import Path
from typing import BinaryIO, Final

from agents.common.linux import presence

BLOCK_BYTES: Final = 1 << 16
CHECKSUM_BYTES: Final = 8


def newest(folder: Path, settings: Mapping[str, str]) -> Path:
    """Return the file to which the server appends. Before Redis 7 there is only one."""
    name = settings.get("appendfilename", "appendonly.aof")
    parts = {
        int(found[1]): each
        for each in presence.glob(folder / settings.get("appenddirname", "appendonlydir"), "*")
        if (found := re.fullmatch(rf"{re.escape(name)}\.([0-9]+)\.incr\.aof", each.name))
    }
    return parts[max(parts)] if parts else folder / name


def trim(log: Path) -> int:
    """Remove the zeros at the end of a log that no server writes, and return their number."""
    # The folder belongs to the server's user, and root must not follow that user's link.
    with os.fdopen(os.open(log, os.O_RDWR | os.O_NOFOLLOW), "r+b") as file:
        size = file.seek(0, os.SEEK_END)
        end = _end_of_content(file, size)
        if end == size or _may_be_checksum(file, end):
            return 0
        file.truncate(end)
        os.fsync(file)
    return size - end


def _end_of_content(file: BinaryIO, end: int) -> int:
    while end:
        start = file.seek(max(0, end - BLOCK_BYTES))
        if content := file.read(end - start).rstrip(b"\0"):
            return start + len(content)
        end = start
    return 0


def _may_be_checksum(file: BinaryIO, end: int) -> bool:
    """Before Redis 7, the log begins with a snapshot. That ends with the byte 255 and a checksum of any bytes."""
    file.seek(0)
    if file.read(5) != b"REDIS":
        return False
    start = file.seek(max(0, end - CHECKSUM_BYTES))
    return b"\xff" in file.read(end - start)
