"""Finds the place for data that are set aside, and the room for their replacement.

Theory of operation. Data stay on their own file system, so setting them aside needs no room and no time. They go to a
folder beside their own. If their own is a mount point, they go to a hidden folder inside it.
"""

import errno
import os
import shutil
from collections.abc import Iterable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Final

from agents.common.linux import presence, writability
from agents.keeper.files import entries

INSIDE: Final = ".vigil-aside"
FULL_BYTES: Final = 1 << 20
RESERVE_BYTES: Final = 32 << 20
RESERVE_SHARE: Final = 0.05
"""A copy needs both besides its own size, for the logs that arrive meanwhile."""
_LABEL: Final = "README"
_STAYING: Final = (INSIDE, "lost+found")


def content(place: Path) -> list[Path]:
    """Return what belongs to the present data of a folder."""
    return [each for each in entries(place) if each.name not in _STAYING]


def holds_former_data(place: Path) -> bool:
    return any(each.name != _LABEL for each in entries(place / INSIDE))


def label(target: Path) -> None:
    """Put a file into the hidden folder, if that holds this new one.

    mariadb-backup would take a folder without files for an empty database, and mbstream would refuse its name.
    """
    if target.parent.name == INSIDE:
        # The disk may be full. The name of the file is what counts.
        with suppress(OSError), (target.parent / _LABEL).open("x", encoding="utf-8") as file:
            file.write("The cluster has set former data aside here. Delete this file only with its folder.\n")


def remove_if_unused(place: Path) -> None:
    """Remove the hidden folder of a place, unless it holds something."""
    if presence.exists(place / INSIDE) and not holds_former_data(place):
        shutil.rmtree(place / INSIDE)


def is_same_mount(one: Path, other: Path) -> bool:
    """Return whether files can move between two folders without being copied."""
    if one.stat().st_dev != other.stat().st_dev:
        return False
    # A bind mount has the same device. Linux compares the mounts before it looks for the file (rename(2): EXDEV).
    try:
        (one / f"{INSIDE}.none").rename(other / f"{INSIDE}.none")
    except OSError as error:
        return error.errno != errno.EXDEV
    return True


def is_mount_point(place: Path) -> bool:
    return presence.is_dir(place) and not presence.is_symlink(place) and not is_same_mount(place, place.parent)


def folder_for(place: Path, name: str, prefix: str = "") -> Path:
    """Return the path with this name for the data of a place. Inside the place, its name begins with `prefix`."""
    return place / INSIDE / f"{prefix}{name}" if is_mount_point(place) else Path(f"{place}.{name}")


def new_folder(place: Path, name: str, prefix: str = "") -> Path:
    """Return an unused path like that of `folder_for`."""
    first = folder_for(place, name, prefix)
    found, number = first, 2
    while presence.exists(found):
        found, number = Path(f"{first}-{number}"), number + 1
    return found


def used_bytes(paths: Iterable[Path]) -> int:
    """Return the room that files and folders take on the disk. Links are not followed."""
    total = 0
    for each in paths:
        with suppress(OSError):  # A running server removes files.
            total += each.lstat().st_blocks * 512
            if presence.is_dir(each) and not presence.is_symlink(each):
                total += used_bytes(each.iterdir())
    return total


def free_bytes(place: Path) -> int:
    return shutil.disk_usage(_existing(place)).free


def disk_problem(place: Path) -> str:
    """Return why the file system of a folder takes no writes; empty if it does."""
    place = _existing(place)
    if writability.is_read_only(place):
        return os.strerror(errno.EROFS)
    return os.strerror(errno.ENOSPC) if is_full(place) else ""


def is_full(place: Path, room_bytes: int = FULL_BYTES) -> bool:
    """Return whether the file system of a folder lacks this room, or inodes. False if it cannot be asked."""
    try:
        disk = os.statvfs(place)
    except OSError:
        return False
    return disk.f_bavail * disk.f_frsize < room_bytes or disk.f_favail == 0 < disk.f_files


def with_reserve(size_bytes: int) -> int:
    return int(size_bytes * (1 + RESERVE_SHARE)) + RESERVE_BYTES


def lack_of_room(sizes: Mapping[Path, int], disposable: Iterable[Path] = ()) -> str:
    """Return why new data of these sizes do not fit; empty if they do. `disposable` may be deleted for them."""
    disks: dict[int, list[Path]] = {}
    for place in sizes:
        disks.setdefault(_device(place), []).append(place)
    disposable = list(disposable)
    for device, places in disks.items():
        needed = with_reserve(sum(sizes[each] for each in places))
        if (free := free_bytes(places[0])) < needed:
            free += used_bytes(each for each in disposable if _device(each.parent) == device)
        if free < needed:
            return f"a new copy needs {needed / 1e6:,.0f} MB on the disk of {places[0]}, which has {free / 1e6:,.0f} MB"
    return ""


def _device(place: Path) -> int:
    return _existing(place).stat().st_dev


def _existing(place: Path) -> Path:
    return place if presence.exists(place) else next(each for each in place.parents if presence.exists(each))
