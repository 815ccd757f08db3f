"""Knows the file systems of the folders. An unmounted one looks as if all its files were deleted.

A mount is needed if fstab(5) names it, or if the service has used it and files are missing without it. One that appears
beside a running keeper is a visitor, such as a backup that somebody looks into. It counts as used when a file is
written to it, or after `VISIT_S`.
"""

import os
import re
import stat
import threading
from collections.abc import Collection, Mapping
from contextlib import suppress
from functools import cached_property, lru_cache
from itertools import chain
from pathlib import Path
from typing import Final, NamedTuple

from agents.common.linux import mount_table
from agents.keeper.clock import Clock
from agents.storage.mirror import tree
from agents.storage.mirror.ledger import Ledger
from agents.storage.mirror.scope import Scope, is_within, parent_of

VISIT_S: Final = 3600
POLL_S: Final = 20.0
"""The mounts are read so often even without a sign of a change, in case that was lost."""
FSTAB: Final = "/etc/fstab"
_REMOTE: Final = re.compile(r"nfs|cifs|smb|fuse|autofs|ceph|9p|virtiofs|gfs2|ocfs2")


class Ground(NamedTuple):
    """What the folders stand on: the mounts above and in them, and the inodes at which their watches begin."""

    points: Mapping[str, str]
    """The identity of the uppermost mount at each point."""
    inodes: tuple[int, ...]


def mounted() -> dict[str, str]:
    """Return the type of the file system at each mount point."""
    return {each.point: each.kind for each in mount_table.read_all()}


class GroundWatch:
    """Finds the ground for any thread. It reads the mounts only if they can have changed. `readings` counts that."""

    def __init__(self, scope: Scope, clock: Clock) -> None:
        self.readings = 0
        self._scope, self._clock = scope, clock
        self._changes, self._lock = mount_table.Changes(), threading.Lock()
        self._occasion: object = None
        self._points: Mapping[str, str] = {}

    def close(self) -> None:
        self._changes.close()

    def look(self, tick: int) -> Ground:
        """`tick`: that of the journal. The rename of a folder can move a mount point."""
        inodes = tuple(_folder_inode(name) for root in self._scope.roots for name in (parent_of(root), root))
        occasion = inodes, tick, self._clock.steady_s() // POLL_S
        with self._lock:
            if self._changes.have_come() or occasion != self._occasion:
                self._occasion = None  # The sign is used up, even if the reading fails.
                self._points = _points(self._scope, mount_table.read_all())
                self._occasion, self.readings = occasion, self.readings + 1
            return Ground(self._points, inodes)


def _folder_inode(name: str) -> int:
    with suppress(*tree.ABSENT), tree.reach(name) as path:
        found = os.lstat(path)
        return found.st_ino if stat.S_ISDIR(found.st_mode) else 0
    return 0


@lru_cache(maxsize=1)
def _points(scope: Scope, mounts: tuple[mount_table.Mount, ...]) -> Mapping[str, str]:
    """Search the mounts only when they have changed. While files change, they are read for each message."""
    return {each.point: f"{each.id} {each.device} {each.root}" for each in mounts if matters(scope, each.point)}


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
    listed = (point.rstrip("/") for point in _mounted_at_boot())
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
        listed = _mounted_at_boot()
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


def _mounted_at_boot() -> set[str]:
    return {each.point for each in mount_table.read_fstab(Path(FSTAB)) if "noauto" not in each.options}
