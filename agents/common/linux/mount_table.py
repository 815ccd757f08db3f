"""Reads the kernel's table of mounts, and /etc/fstab. That never waits for a disk or a server."""

import os
import re
import select
from collections.abc import Mapping
from functools import lru_cache
from pathlib import Path, PurePath
from typing import Final, NamedTuple

MOUNTINFO: Final = Path("/proc/self/mountinfo")
FSTAB: Final = Path("/etc/fstab")


class Mount(NamedTuple):
    """`device`: MAJOR:MINOR. `writable`: it was mounted for writing, whatever the kernel has made of it since.

    `id` is unique among the present mounts. `root` is the folder of the file system that appears at `point`.
    """

    point: str
    device: str
    kind: str
    source: str
    writable: bool
    id: int = 0
    root: str = "/"


class Listed(NamedTuple):
    """A line of fstab(5)."""

    point: str
    kind: str
    options: tuple[str, ...]


class Changes:
    """Tells whether something was mounted or unmounted. The kernel does not tell of a renamed mount point."""

    def __init__(self) -> None:
        self._descriptor = os.open(MOUNTINFO, os.O_RDONLY)
        self._poll = select.poll()
        self._poll.register(self._descriptor, select.POLLPRI)

    def have_come(self) -> bool:
        """Return whether the table has changed since the last call."""
        return bool(self._poll.poll(0))

    def close(self) -> None:
        os.close(self._descriptor)


def read_all(table: Path = MOUNTINFO) -> tuple[Mount, ...]:
    """Return each mount, also those that a later one covers."""
    return _parse(table.read_bytes())


def read(table: Path = MOUNTINFO) -> dict[str, Mount]:
    """Return the uppermost file system at each mount point."""
    return {each.point: each for each in read_all(table)}


def of(mounts: Mapping[str, Mount], path: str) -> Mount | None:
    """Return the file system that has a path without symbolic links, or would get it."""
    return next((mounts[each] for each in (path, *map(str, PurePath(path).parents)) if each in mounts), None)


def kind_of(path: Path) -> str:
    """Return the type of the file system that has a path, such as `ext4`. This looks at the path's disk."""
    found = of(read(), str(path.resolve()))
    return found.kind if found else "an unknown file system"


def read_fstab(table: Path = FSTAB) -> list[Listed]:
    """Return the file systems that a machine is set up to mount. A line may lack its options."""
    try:
        lines = table.read_bytes().splitlines()
    except FileNotFoundError:
        return []
    rows = ([*words, b""] for words in map(bytes.split, lines) if len(words) > 2 and not words[0].startswith(b"#"))
    return [Listed(unescaped(row[1]), os.fsdecode(row[2]), tuple(os.fsdecode(row[3]).split(","))) for row in rows]


def unescaped(word: bytes) -> str:
    """Return a path of these tables, which write a blank and some other characters in octal."""
    return os.fsdecode(re.sub(rb"\\([0-3][0-7]{2})", lambda found: bytes([int(found[1], 8)]), word))


@lru_cache(maxsize=1)
def _parse(mountinfo: bytes) -> tuple[Mount, ...]:
    """Parse the table (proc_pid_mountinfo(5)) only when it has changed. A mirror reads it for each message."""
    found = []
    for words in (line.split(b" ") for line in mountinfo.splitlines()):
        kind, source = words[words.index(b"-", 6) + 1 :][:2]
        mount = Mount(
            point=unescaped(words[4]),
            device=words[2].decode(),
            kind=os.fsdecode(kind),
            source=unescaped(source),
            writable=words[5].startswith(b"rw"),
            id=int(words[0]),
            root=unescaped(words[3]),
        )
        found.append(mount)
    return tuple(found)
