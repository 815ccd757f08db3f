"""Keeps a private copy of some files below a folder, and remembers which of its blocks have changed."""

import errno
import math
import os
import shutil
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Final

from agents.storage.moments import chunks
from agents.storage.moments.chunks import BLOCK, CHUNK

MAX_BLOCKS: Final = 1 << 15
"""If more blocks of a file have changed, they are not listed."""
MAX_HELD_BYTES: Final = 32 << 20
"""So much may wait in memory during a pause."""
RESERVE, MAX_RESERVE_BYTES = 0.1, 1 << 30
"""The copy leaves this part of the file system to the application, but no more than the size of the copied file.

A small database must get its moments on a disk that is filling up, because a failover is then most likely.
"""


class TooSlow(Exception):
    """A comparison does not fit into a pause."""


class Image:
    """`changed`: the numbers of the blocks that have changed, by file. None stands for any."""

    def __init__(self, top: str) -> None:
        self.changed: dict[str, set[int] | None] = {}
        self.written: set[str] = set()
        """The files in which differences were found. The user empties it."""
        self._top = top
        self._held: list[tuple[str, int, list[tuple[int, bytes]]]] = []

    def update(self, name: str, original: int, found: os.stat_result) -> None:
        """Make the copy of a file equal to an open one."""
        self._check_room(name, found)
        with self._opened(name) as own:
            self._resize(name, own, found.st_size)
            for offset, data in _differences(original, own, found.st_size, math.inf):
                self._write(name, own, offset, data)

    def hold(self, name: str, original: int, size: int, deadline: float) -> None:
        """Do the same, but leave the writes to `release`, because a write can wait for the disk. Raise TooSlow."""
        room = MAX_HELD_BYTES - sum(len(data) for _, _, each in self._held for _, data in each)
        path, pieces = self._top + name, []
        with open(path if os.path.exists(path) else os.devnull, "rb", buffering=0) as own:
            for offset, data in _differences(original, own.fileno(), size, deadline):
                pieces.append((offset, data))
                if (room := room - len(data)) < 0:
                    raise TooSlow
        self._held.append((name, size, pieces))

    def release(self) -> None:
        held, self._held = self._held, []
        for name, size, pieces in held:
            with self._opened(name) as own:
                self._resize(name, own, size)
                for offset, data in pieces:
                    self._write(name, own, offset, data)

    def remove(self, name: str) -> None:
        self.changed.pop(name, None)
        with suppress(FileNotFoundError):
            os.unlink(self._top + name)

    def _check_room(self, name: str, found: os.stat_result) -> None:
        needed = min(found.st_size, found.st_blocks * 512)
        with suppress(FileNotFoundError):
            needed -= os.stat(self._top + name).st_size
        usage = shutil.disk_usage(self._top)
        if needed > 0 and usage.free - needed < min(usage.total * RESERVE, MAX_RESERVE_BYTES, found.st_size):
            raise OSError(errno.ENOSPC, f"there is no room for a copy of {name}")

    @contextmanager
    def _opened(self, name: str) -> Iterator[int]:
        if not os.path.exists(path := self._top + name):
            os.makedirs(os.path.dirname(path), 0o700, exist_ok=True)
            self.changed[name] = None
        descriptor = os.open(path, os.O_RDWR | os.O_CREAT, 0o600)
        try:
            yield descriptor
        finally:
            os.close(descriptor)

    def _resize(self, name: str, own: int, size: int) -> None:
        if (former := os.fstat(own).st_size) != size:
            # If the file grows again, these blocks are zeros here, but not in an earlier moment.
            self._note(name, size, former)
            os.ftruncate(own, size)

    def _write(self, name: str, own: int, offset: int, data: bytes) -> None:
        self._note(name, offset, offset + len(data))
        self.written.add(name)
        chunks.write(own, offset, data)

    def _note(self, name: str, start: int, end: int) -> None:
        numbers = range(start // BLOCK, -(-end // BLOCK)) if start < end else range(0)
        if (blocks := self.changed.setdefault(name, set())) is None or len(blocks) + len(numbers) > MAX_BLOCKS:
            self.changed[name] = None
        else:
            blocks.update(numbers)


def _differences(original: int, own: int, size: int, deadline: float) -> Iterator[tuple[int, bytes]]:
    own_size = min(size, os.fstat(own).st_size)
    one, other = bytearray(CHUNK), bytearray(CHUNK)
    for offset in sorted({*chunks.with_data(original, size), *chunks.with_data(own, own_size)}):
        if time.monotonic() > deadline:
            raise TooSlow
        # Most chunks are equal. New memory for each of them would take longer than the comparison.
        if os.preadv(original, [one], offset) == os.preadv(own, [other], offset) == CHUNK and one == other:
            continue
        new, old = chunks.read(original, offset, size), chunks.read(own, offset, size)
        if new != old:
            starts = [at for at in range(0, len(new), BLOCK) if new[at : at + BLOCK] != old[at : at + BLOCK]]
            if len(starts) * BLOCK == CHUNK:
                yield offset, new
            else:
                yield from ((offset + at, new[at : at + BLOCK]) for at in starts)
