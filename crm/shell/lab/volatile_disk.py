"""Let a node's disk forget, at a power cut, all that was not synced. Also let it fail, hang or turn read-only.

The disk is ext4 on a loop device. EXT4_IOC_SHUTDOWN with NOLOGFLUSH ends all writing to it, also that of the journal.
The next mount replays the journal, as after a real power cut.

The same call on a file system of the host would take the host down, and so would the other faults. So each of them
first proves that its descriptor is on a loop device whose backing file is the node's image. An open descriptor keeps
its file system mounted, and the kernel does not detach a mounted device. So the proof still holds at the call.
"""

import fcntl
import os
import stat
import struct
from contextlib import suppress
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path

from crm.shell.lab import disk
from crm.shell.lab.layout import LabError

LOOP_MAJOR = 7
# From linux/loop.h and linux/ext4.h. `struct loop_info64` begins with device, inode, rdevice and offset.
_LOOP_GET_STATUS64 = 0x4C05
_LOOP_INFO = struct.Struct("4Q200x")
_EXT4_IOC_SHUTDOWN = 0x8004587D
_NOLOGFLUSH = struct.pack("I", 2)
_FIFREEZE, _FITHAW = 0xC0045877, 0xC0045878


class DiskFault(StrEnum):
    FAIL = "fail"
    HANG = "hang"
    READ_ONLY = "read-only"
    RESUME = "resume"
    """The end of a hang. The other faults last until the next boot."""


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


def _prove(folder: int, image: Path) -> int:
    """Return the device of an open folder. Raise LabError unless its file system is the one in `image`."""
    status = os.fstat(folder)
    if why := objection(status.st_mode, status.st_dev, backing_file(status.st_dev), image_id(image)):
        raise LabError(f"expected a folder on {image}, but {why}")
    return status.st_dev


def shut_down(folder: int, image: Path) -> None:
    """End all writing to the file system of an open folder. Raise LabError unless it is the one in `image`."""
    _prove(folder, image)
    fcntl.ioctl(folder, _EXT4_IOC_SHUTDOWN, _NOLOGFLUSH)


def freeze(folder: int, image: Path) -> None:
    """Let each write to the file system of an open folder wait. Raise LabError unless it is the one in `image`."""
    _prove(folder, image)
    fcntl.ioctl(folder, _FIFREEZE, 0)


def make_read_only(folder: int, image: Path) -> None:
    """Let ext4 find an error in the file system of an open folder. Raise LabError unless it is the one in `image`."""
    device = _prove(folder, image)
    name = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}").readlink().name
    if "errors=remount-ro" not in Path("/proc/fs/ext4", name, "options").read_text(encoding="ascii").split():
        raise LabError("the disk lacks the option errors=remount-ro")  # With errors=panic, the host would end.
    Path("/sys/fs/ext4", name, "trigger_fs_error").write_text("crm lab disk\n", encoding="ascii")


class Disk:
    """The disk of one node, from one boot until the kernel has released it."""

    def __init__(self, image: Path, init_pid: int) -> None:
        self._image, self._process = image, Path(f"/proc/{init_pid}")
        self._top = self._process / "root" / disk.TOP.relative_to("/")
        self._device = self._top.stat().st_dev
        self._held: list[int] = []
        self._frozen: int | None = None

    def suffer(self, fault: DiskFault) -> None:
        """Give the disk a fault. Each one ends a hang first. Raise LabError or OSError if that is not possible."""
        self.thaw()
        if fault is DiskFault.RESUME:
            return
        folder = os.open(self._top, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
        try:
            {DiskFault.FAIL: shut_down, DiskFault.HANG: freeze, DiskFault.READ_ONLY: make_read_only}[fault](
                folder, self._image
            )
            self._frozen = os.dup(folder) if fault is DiskFault.HANG else None
        finally:
            os.close(folder)

    def thaw(self) -> None:
        """End a hang. A process that waits for the disk cannot be killed before that."""
        frozen, self._frozen = self._frozen, None
        if frozen is not None:
            with suppress(OSError):  # A person has thawed it.
                fcntl.ioctl(frozen, _FITHAW, 0)
            os.close(frozen)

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
