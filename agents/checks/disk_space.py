"""Judges the room on a disk, for all workloads and roles.

A disk is low if both its free share and its free amount are small. So neither a large disk that is fairly full warns,
nor a small one that is empty. The room is that of an ordinary user, because services do not get root's reserve.
"""

import errno
import os
from collections.abc import Collection, Iterable
from pathlib import Path
from typing import Final

from agents.checks.problem import HostProblem, Unmet
from agents.common.foreign_text import command_line, unescape_path, written_path
from agents.common.linux import mount_table, presence, writability

LOW_SHARE: Final = 0.1
LOW_BYTES: Final = 2 << 30
LOW_FILES: Final = 10_000
FULL_SHARE: Final = 0.02
FULL_BYTES: Final = 16 << 20
"""Programs write in large pieces, such as a segment of a database's log."""
RELIEF: Final = 1.2
"""A warning ends only at this multiple of its limits, so that it does not come and go."""
FAILED: Final = "failed"
"""The item of a disk that is read-only or lost. That is another fault than a lack of room."""
MOUNTINFO: Final = mount_table.MOUNTINFO
LOST: Final = (errno.EIO, errno.ESTALE, errno.ENOTCONN, errno.EHOSTDOWN)
"""The errors of a disk or a file server that has gone."""
_READ_ONLY_AFTER_ERRORS: Final = ("ext2", "ext3", "ext4", "btrfs", "f2fs", "ocfs2")


def is_full(free_bytes: int, size_bytes: int) -> bool:
    return free_bytes < min(FULL_BYTES, FULL_SHARE * size_bytes)


def judge(point: str, disk: os.statvfs_result, *, warned: bool = False, refuses: bool = False) -> HostProblem | None:
    """Return the obstacle of the file system at a mount point. Some have no size, or do not count their files.

    `refuses`: it takes no writes, whatever its flags say.
    """
    free, size, slack = disk.f_bavail * disk.f_frsize, disk.f_blocks * disk.f_frsize, RELIEF if warned else 1
    if refuses or disk.f_flag & os.ST_RDONLY:
        remedy = "the kernel says why", "dmesg"
        if is_read_only_on_purpose(point, disk):
            remedy = "make it writable again", command_line(("mount", "-o", "remount,rw", point))
        return HostProblem(Unmet.DISK_FULL, f"the disk of {point} is read-only", *remedy, point, item=FAILED)
    if free < slack * min(LOW_BYTES, LOW_SHARE * size):
        full, rest, option = is_full(free, size), f"{free >> 20} MB of {size >> 20} MB are free", "-h"
    # CephFS makes inodes on demand. It reports -1 free ones, and 0 through FUSE.
    elif 0 <= disk.f_favail < slack * min(LOW_FILES, LOW_SHARE * disk.f_files) and "ceph" not in _mount(point)[0]:
        full, rest, option = not disk.f_favail, f"it can take {disk.f_favail} more files", "-i"
    else:
        return None
    cause = f"the disk of {point} is {'full' if full else 'nearly full'}: {rest}"
    volume = _volume_at(point)
    remedy = (
        ("make room, or enlarge it", f"crm data grow {volume} SIZE")
        if volume
        else ("make room", command_line(("df", option, point)))
    )
    return HostProblem(Unmet.DISK_FULL if full else Unmet.DISK_LOW, cause, *remedy, point)


def inspect(written: Iterable[str], used: Iterable[str] = (), warned: Collection[str] = ()) -> list[HostProblem]:
    """Return one obstacle for each disk of these paths that lacks room. A dead disk or server blocks the caller.

    The disks of `used` may be read-only on purpose. `warned`: the mount points that had an obstacle last time.
    """
    found: dict[str, HostProblem | None] = {}
    for given, is_written in (dict.fromkeys(used, False) | dict.fromkeys(written, True)).items():
        path = unescape_path(given)
        try:
            place, disk = Path(os.path.realpath(path)), os.statvfs(path)
            _ask_file_system(path)
            refuses = writability.is_read_only(place if presence.is_dir(place) else place.parent)
        except OSError as error:  # Other conditions say whether it has to exist.
            if error.errno in LOST:
                cause = f"the disk of {path} is lost: {error.strerror}"
                found[path] = HostProblem(Unmet.DISK_FULL, cause, "the kernel says why", "dmesg", path, item=FAILED)
            continue
        point = str(next(filter(os.path.ismount, (place, *place.parents)), "/"))
        if is_written or not is_read_only_on_purpose(point, disk):
            found[point] = judge(point, disk, warned=written_path(point) in warned, refuses=refuses)
    return list(filter(None, found.values()))


def _ask_file_system(path: str) -> None:
    """Raise OSError if ext4 or XFS has shut down after an error of its disk. statvfs(3) still answers then."""
    try:
        os.getxattr(path, "user.vigil")
    except OSError as error:
        if error.errno == errno.EIO:
            raise


def _volume_at(point: str) -> str:
    """Return the name of the volume of `crm protect --data` that is mounted there, or ""."""
    mounts = mount_table.read(MOUNTINFO)
    same = (Path(each.point) for each in mounts.values() if point in mounts and each.device == mounts[point].device)
    return next((each.name for each in same if each.match("/run/vigil-volumes/mounts/*")), "")


def is_read_only_on_purpose(point: str, disk: os.statvfs_result) -> bool:
    """Return whether a person has made a mount read-only. Unlike mount(8), the kernel leaves the mount's flag alone."""
    if not disk.f_flag & os.ST_RDONLY:
        return False
    kind, for_writing = _mount(point)
    return not (for_writing and kind in _READ_ONLY_AFTER_ERRORS)


def _mount(point: str) -> tuple[str, bool]:
    """Return the type of the uppermost file system at a mount point, and whether it was mounted for writing."""
    found = mount_table.read(MOUNTINFO).get(point)
    return (found.kind, found.writable) if found else ("", False)
