"""Watches the node's own disks, and finds a written file among the node's mounts.

A waiting event keeps its mount busy. A stop that cannot unmount gets the node fenced, so no mount is watched that the
cluster may have made: only the root, what fstab(5) mounts at boot, and what stands in for these.
"""

import os
import re
from collections.abc import Collection, Iterator
from contextlib import suppress
from itertools import chain
from pathlib import Path
from typing import Final

from agents.common.linux import fanotify, file_handles, mount_table
from agents.common.linux.mount_table import Mount
from agents.storage.mirror.scope import is_within, parent_of

_DISKS: Final = re.compile(r"ext[234]|xfs|btrfs|zfs|f2fs|jfs|bcachefs|reiserfs|overlay")


def own(mounts: Collection[Mount], at_boot: Collection[str], followed: Collection[str]) -> list[Mount]:
    """Return the mounts whose files stay on this node.

    The overlays of a live system are in no fstab, and neither are the datasets of ZFS. An agent may export a pool, but
    not that of the root.
    """
    pools = {each.source.partition("/")[0] for each in mounts if (each.point, each.kind) == ("/", "zfs")}

    def is_lasting(mount: Mount) -> bool:
        is_top = mount.kind == "overlay" and parent_of(mount.point) == "/"
        is_in_pool = mount.kind == "zfs" and mount.source.partition("/")[0] in pools
        return mount.point in at_boot or mount.point == "/" or is_top or is_in_pool

    local = (each for each in mounts if each.point == "/" or _DISKS.fullmatch(each.kind))
    return [each for each in local if is_lasting(each) and not any(is_within(each.point, one) for one in followed)]


class Disks:
    def __init__(self, group: int) -> None:
        self._group = group
        self._basis: object = None
        self._watched: list[Mount] = []
        self.problem = ""

    def watch(self, mounted: Collection[str]) -> None:
        """Adapt the marks to the present mounts. `mounted`: the mount points that the cluster has claimed."""
        mounts = mount_table.read()
        if (mounts, mounted) == self._basis:
            return
        at_boot = {each.point for each in mount_table.read_fstab() if "noauto" not in each.options}
        before, self._watched = self._watched, own(mounts.values(), at_boot, mounted)
        self._basis, self.problem, devices = (mounts, mounted), "", {each.device for each in self._watched}
        for each in (each for each in before if each.device not in devices and mounts.get(each.point) == each):
            with suppress(OSError):
                fanotify.forget_file_system(self._group, each.point)
        fanotify.forget_ignored_mounts(self._group)
        for each in mounts.values():
            try:
                if each in self._watched:
                    fanotify.watch_file_system(self._group, each.point)
                elif each.device in devices and any(is_within(each.point, one) for one in mounted):
                    fanotify.ignore_mount(self._group, each.point)
            except OSError as error:
                self._basis, self.problem = None, f"the kernel refuses to watch {each.point}: {error.strerror}"

    def locate(self, descriptor: int, name: str, pid: int) -> str:
        """Return the node's real path of an open file that a process knows by this name; "" if it has none.

        A container or a unit with BindPaths= has other mounts than the node.
        """
        file = os.fstat(descriptor)
        for path in chain([name], self._by_handle(descriptor, file.st_dev), _by_mounts(name, pid)):
            with suppress(OSError):
                if os.path.samestat(file, os.lstat(real := os.path.realpath(path))):
                    return real
        return ""

    def _by_handle(self, descriptor: int, device: int) -> Iterator[str]:
        """Ask the file system. That works after the end of a container, but not on an overlay."""
        for each in self._watched:
            with suppress(OSError):
                # Each subvolume of btrfs has a device of its own.
                if each.kind == "btrfs" or os.stat(each.point).st_dev == device:
                    yield file_handles.path_in(each.point, descriptor)


def _by_mounts(name: str, pid: int) -> Iterator[str]:
    with suppress(OSError):
        if theirs := mount_table.of(mount_table.read(Path(f"/proc/{pid}/mountinfo")), name):
            inner = os.path.normpath(os.path.join(theirs.root, os.path.relpath(name, theirs.point)))
            for each in mount_table.read().values():
                if each.device == theirs.device and is_within(inner, each.root):
                    yield os.path.join(each.point, os.path.relpath(inner, each.root))
