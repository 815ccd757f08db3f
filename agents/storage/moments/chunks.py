"""Reads large files in pieces, without their holes."""

import errno
import os
from collections.abc import Iterator
from typing import Final

CHUNK: Final = 1 << 18
"""Two such pieces fit into a processor's cache, which makes their comparison fast."""
BLOCK: Final = 1 << 13
"""The unit in which changes are counted."""


def with_data(descriptor: int, size: int) -> Iterator[int]:
    """Yield the offsets of the chunks that are not all in a hole."""
    offset = 0
    while offset < size:
        try:
            start = os.lseek(descriptor, offset, os.SEEK_DATA)
            end = min(size, os.lseek(descriptor, start, os.SEEK_HOLE))
        except OSError as error:
            if error.errno == errno.ENXIO:  # The rest is a hole.
                return
            raise
        yield from range(start // CHUNK * CHUNK, end, CHUNK)
        offset = -(-max(end, start + 1) // CHUNK) * CHUNK


def read(descriptor: int, offset: int, size: int, length: int = CHUNK) -> bytes:
    """Return a piece of a file as if that had this size. Zeros stand for what it lacks."""
    length = max(0, min(length, size - offset))
    return os.pread(descriptor, length, offset).ljust(length, b"\0")


def write(descriptor: int, offset: int, data: bytes) -> None:
    while data:
        count = os.pwrite(descriptor, data, offset)
        offset, data = offset + count, data[count:]
