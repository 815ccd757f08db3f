"""Reads the kernel's table of mounts. That never waits for a disk or a server."""

from __future__ import annotations

import os
from collections.abc import Mapping
from pathlib import Path, PurePath
from typing import NamedTuple


class Mount(NamedTuple):
    """`device`: MAJOR:MINOR. `writable`: it was mounted for writing, whatever the kernel has made of it since."""

    point: str
    device: str
    kind: str
    source: str
    writable: bool


def read(table: Path = Path("/proc/self/mountinfo")) -> dict[str, Mount]:
    """Return the uppermost file system at each mount point (proc_pid_mountinfo(5))."""
    found = {}
    for words in (line.split(b" ") for line in table.read_bytes().splitlines()):
        kind, source = words[words.index(b"-", 6) + 1 :][:2]
        point = unescaped(words[4])
        found[point] = Mount(point, words[2].decode(), os.fsdecode(kind), unescaped(source), words[5].startswith(b"rw"))
    return found


def of(mounts: Mapping[str, Mount], path: str) -> Mount | None:
    """Return the file system that has a path without symbolic links, or would get it."""
    return next((mounts[each] for each in (path, *map(str, PurePath(path).parents)) if each in mounts), None)


def unescaped(word: bytes) -> str:
    return os.fsdecode(word.decode("unicode_escape").encode("latin-1"))  # A blank is \040 there.
