"""Let a node's disk forget, at a power cut, all that was not synced.

The disk is ext4 on a loop device. EXT4_IOC_SHUTDOWN with NOLOGFLUSH ends all writing to it, also that of the journal.
The next mount replays the journal, as after a real power cut.

The same call on a file system of the host would take the host down. So `shut_down` is the only function that makes it,
and it first proves that its descriptor is on a loop device whose backing file is the node's image. An open descriptor
keeps its file system mounted, and the kernel does not detach a mounted device. So the proof still holds at the call.
"""

from __future__ import annotations

import fcntl
import os
import stat
import struct
from dataclasses import dataclass
from pathlib import Path

from crm.lab import disk
from crm.lab.layout import LabError

LOOP_MAJOR = 7
# From linux/loop.h and linux/ext4.h. `struct loop_info64` begins with device, inode, rdevice and offset.
_LOOP_GET_STATUS64 = 0x4C05
_LOOP_INFO = struct.Struct("4Q200x")
_EXT4_IOC_SHUTDOWN = 0x8004587D
_NOLOGFLUSH = struct.pack("I", 2)


@dataclass(frozen=True, slots=True)
class FileId:
    """Names a file on this host. A path would not do, because each mount namespace has its own."""

    device: int
    inode: int


def image_id(image: Path) -> FileId | None:
    """Return the identity of an image. None if it is missing or no regular file; a link is not followed."""
    try:
        status = image.lstat()
    except OSError:
        return None
    return FileId(status.st_dev, status.st_ino) if stat.S_ISREG(status.st_mode) else None


def backing_file(device: int) -> FileId | None:
    """Return the file that a loop device shows from its first byte. None for any other device, and in doubt."""
    if os.major(device) != LOOP_MAJOR:
        return None
    try:
        name = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}").readlink().name
        with Path("/dev", name).open("rb", buffering=0) as node:
            status = os.fstat(node.fileno())
            if not stat.S_ISBLK(status.st_mode) or status.st_rdev != device:
                return None
            on, inode, _, offset = _LOOP_INFO.unpack(fcntl.ioctl(node, _LOOP_GET_STATUS64, bytes(_LOOP_INFO.size)))
    except OSError:
        return None
    return None if offset else FileId(on, inode)


def objection(mode: int, device: int, backing: FileId | None, image: FileId | None) -> str:
    """Return why a descriptor with this mode and device is not proven to be on the image. Empty if it is."""
    name = f"device {os.major(device)}:{os.minor(device)}"
    if not stat.S_ISDIR(mode):  # A file in an overlay can have the device of one of its layers.
        return "it is no folder"
    if os.major(device) != LOOP_MAJOR:
        return f"{name} is no loop device"
    if image is None:
        return "the image is missing, or no regular file"
    return "" if backing == image else f"{name} does not show the image"


def shut_down(folder: int, image: Path) -> None:
    """End all writing to the file system of an open folder. Raise LabError unless it is the one in `image`."""
    status = os.fstat(folder)
    if why := objection(status.st_mode, status.st_dev, backing_file(status.st_dev), image_id(image)):
        raise LabError(f"expected a folder on {image}, but {why}")
    fcntl.ioctl(folder, _EXT4_IOC_SHUTDOWN, _NOLOGFLUSH)


class Disk:
    """The disk of one node, from one boot until the kernel has released it."""

    def __init__(self, image: Path, init_pid: int) -> None:
        self._image, self._process = image, Path(f"/proc/{init_pid}")
        self._top = self._process / "root" / disk.TOP.relative_to("/")
        self._device = self._top.stat().st_dev
        self._held: list[int] = []

    def hold(self) -> None:
        """Keep the node's mounts beyond the end of its processes, because an unmount would sync the disk.

        So no process ever sees an error of the disk, as in a real power cut.
        """
        try:
            self._held.append(os.open(self._process / "ns/mnt", os.O_RDONLY))
            self._held.append(os.open(self._top, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW))
        except OSError:
            self._release()

    def forget(self) -> None:
        """Drop what was not synced, and release the mounts. Raise LabError or OSError if nothing was dropped."""
        try:
            if not self._held:
                raise LabError(f"it is not mounted on {disk.TOP}")
            shut_down(self._held[-1], self._image)
        finally:
            self._release()

    def _release(self) -> None:
        while self._held:
            os.close(self._held.pop())

    def in_use(self) -> bool:
        """Return whether the image is still attached. A new mount would then get the old file system again."""
        backing = backing_file(self._device)
        return backing is not None and backing == image_id(self._image)
