"""Reads and carries files without their holes. rsync keeps holes, but it reads and sends each of their zeros."""

import errno
import hashlib
import os
import struct
from collections.abc import Iterator
from contextlib import ExitStack
from typing import Final

from agents.storage.mirror import tree
from agents.storage.mirror.transfer.connection import Link
from agents.storage.mirror.tree import Entry

MIN_HOLES_BYTES, SPARSE_FACTOR = 64 << 20, 4
"""A sparse file has so many bytes in holes, and is so many times larger than its blocks. rsync carries the rest."""
_BLOCK: Final = 1 << 16
_OFFSET: Final = struct.Struct("!Q")


def is_sparse(entry: Entry) -> bool:
    return entry.size - entry.room > MIN_HOLES_BYTES and entry.size > SPARSE_FACTOR * entry.room


def digest(name: str, size: int, below: str = "/") -> str:
    """Return a digest of the first bytes of a file, wherever its holes are; "" if they cannot be read."""
    found = hashlib.sha256(_OFFSET.pack(size))
    try:
        for offset, block in _blocks(name, size, below):
            found.update(_OFFSET.pack(offset) + block)
    except OSError:
        return ""
    return found.hexdigest()


def send(link: Link, entry: Entry) -> None:
    blocks, cause = _blocks(entry.name, entry.size, "/"), ""
    while True:
        try:
            offset, block = next(blocks)
        except (StopIteration, OSError) as end:
            cause = tree.cause_of(end) if isinstance(end, OSError) else ""
            break
        link.send_bytes(_OFFSET.pack(offset) + block)
    link.send_bytes(b"")
    link.send(cause=cause)


def receive(link: Link, entry: Entry, staged: str) -> str:
    """Write the content of a file below a folder. Return why that has failed, if it has."""
    cause, descriptor = "", -1
    with ExitStack() as stack:
        try:
            with tree.reach(entry.name, below=staged, create=0o700) as path:
                descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
            stack.callback(os.close, descriptor)
            os.ftruncate(descriptor, entry.size)
        except OSError as error:
            cause = tree.cause_of(error)
        while frame := link.receive_bytes():
            block = frame[_OFFSET.size :]
            try:
                if not cause and os.pwrite(descriptor, block, _OFFSET.unpack_from(frame)[0]) < len(block):
                    cause = os.strerror(errno.ENOSPC)
            except OSError as error:
                cause = tree.cause_of(error)
        if not cause:  # rsync would leave a time that differs by less than a second.
            os.utime(descriptor, ns=(entry.mtime_ns, entry.mtime_ns))
    return str(link.receive()["cause"]) or cause


def _blocks(name: str, size: int, below: str) -> Iterator[tuple[int, bytes]]:
    """Yield the blocks that are not all zeros, without their last zeros, and their offsets."""
    with tree.opened(name, below) as file:
        if os.fstat(file.fileno()).st_size < size:
            raise OSError("the file has become shorter")
        offset = 0
        while offset < size:
            try:
                offset = os.lseek(file.fileno(), offset, os.SEEK_DATA) // _BLOCK * _BLOCK
            except OSError as error:
                if error.errno == errno.ENXIO:  # The rest is a hole.
                    return
                raise
            if block := os.pread(file.fileno(), max(0, min(_BLOCK, size - offset)), offset).rstrip(b"\0"):
                yield offset, block
            offset += _BLOCK
