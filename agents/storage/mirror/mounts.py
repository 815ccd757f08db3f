"""Knows the file systems of the folders. An unmounted one looks as if all its files were deleted.

A mount is needed if fstab(5) names it, or if the service has used it and files are missing without it. One that appears
beside a running keeper is a visitor, such as a backup that somebody looks into. It counts as used when a file is
written to it, or after `VISIT_S`.
"""

from __future__ import annotations

import os
import re
import stat
from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from functools import cached_property, lru_cache
from itertools import chain
from pathlib import Path
from typing import Final, NamedTuple

from agents.storage.mirror import tree
from agents.storage.mirror.ledger import Ledger
from agents.storage.mirror.scope import Scope, is_within, parent_of

VISIT_S: Final = 3600
FSTAB: Final = "/etc/fstab"
_MOUNTINFO: Final = Path("/proc/self/mountinfo")
_REMOTE: Final = re.compile(r"nfs|cifs|smb|fuse|autofs|ceph|9p|virtiofs|gfs2|ocfs2")


class Ground(NamedTuple):
    """What the folders stand on: the mounts above and in them, and the inodes at which their watches begin."""

    points: Mapping[str, str]
    """The identity of the uppermost mount at each point."""
    inodes: tuple[int, ...]


def mounted() -> dict[str, str]:
    """Return the type of the file system at each mount point."""
    return {point: kind for point, kind, _ in _table("/proc/self/mounts")}


def ground_of(scope: Scope) -> Ground:
    inodes = tuple(_folder_inode(name) for root in scope.roots for name in (parent_of(root), root))
    return Ground(_points(scope, _MOUNTINFO.read_bytes()), inodes)


def _folder_inode(name: str) -> int:
    with suppress(*tree.ABSENT), tree.reach(name) as path:
        found = os.lstat(path)
        return found.st_ino if stat.S_ISDIR(found.st_mode) else 0
    return 0


@lru_cache(maxsize=1)
def _points(scope: Scope, mountinfo: bytes) -> Mapping[str, str]:
    """Parse the kernel's table only when it has changed. It is read for each message to a spare."""
    lines = map(bytes.split, mountinfo.splitlines())
    points = {_unescaped(words[4]): b" ".join((words[0], *words[2:4])).decode(errors="replace") for words in lines}
    return {point: identity for point, identity in points.items() if matters(scope, point)}


def needed(scope: Scope, used: Collection[str], ledger: Ledger) -> list[str]:
    """Return the mount points that are needed, and have no file system now."""
    return missing(scope, [point for point in {*used} - mounted().keys() if lacks_files(scope, point, ledger)])


def lacks_files(scope: Scope, point: str, ledger: Ledger) -> bool:
    """Return whether one of the ledger's files at a mount point is missing or older."""
    for name in filter(scope.has, chain([point], ledger.names(point.rstrip("/")))):
        row, entry = ledger.row(name), tree.look(name)
        if row and row.mtime is not None and (entry is None or entry.mtime_ns / 1e9 < row.mtime):
            return True
    return False


def missing(scope: Scope, known: Collection[str] = ()) -> list[str]:
    """Return the mount points of the folders that are `known` or in fstab(5), and have no file system now."""
    listed = (point.rstrip("/") for point, _, options in _table(FSTAB) if "noauto" not in options.split(","))
    return sorted(point for point in {*known, *listed} - mounted().keys() if point and matters(scope, point))


class Disks:
    """The file systems at one moment. They are read when they are first needed."""

    def is_own(self, name: str, *, beside: str) -> bool:
        """Return whether a name is on a disk of this node: on that of another name, or on one that it mounts itself.

        The cluster may mount any other file system, and a look at a remote one can hang.
        """
        return (point := self._point_of(name)) in self._own or point == self._point_of(beside)

    @cached_property
    def _kinds(self) -> dict[str, str]:
        return mounted()

    @cached_property
    def _own(self) -> set[str]:
        listed = {point for point, _, options in _table(FSTAB) if "noauto" not in options.split(",")}
        local = {point: kind for point, kind in self._kinds.items() if not _REMOTE.match(kind)}
        return {"/", *(point for point, kind in local.items() if point in listed or kind == "zfs")}

    def _point_of(self, name: str) -> str:
        while name != "/" and name not in self._kinds:
            name = parent_of(name)
        return name


def matters(scope: Scope, point: str) -> bool:
    return scope.has(point) or any(is_within(root, point) for root in scope.roots)


def top_of(name: str, points: Collection[str]) -> str:
    """Return the highest folder from which a file can be renamed into this one. Each subvolume of btrfs is a device."""
    while not os.path.isdir(name) or os.path.realpath(name) != name:
        name = parent_of(name)
    while name != "/" and name not in points and os.stat(name).st_dev == os.stat(parent_of(name)).st_dev:
        name = parent_of(name)
    return name


def _table(path: str) -> Iterator[tuple[str, str, str]]:
    with suppress(FileNotFoundError):
        yield from _rows(Path(path).read_bytes())


@lru_cache(maxsize=2)
def _rows(table: bytes) -> tuple[tuple[str, str, str], ...]:
    # In fstab, the options may be missing.
    lines = ([*words, b""] for words in map(bytes.split, table.splitlines()) if len(words) > 2 and words[0][:1] != b"#")
    return tuple((_unescaped(words[1]), os.fsdecode(words[2]), os.fsdecode(words[3])) for words in lines)


def _unescaped(point: bytes) -> str:
    return os.fsdecode(re.sub(rb"\\([0-3][0-7]{2})", lambda found: bytes([int(found[1], 8)]), point))
