"""Checks the paths of shared disks: whether a disk may be made there, and whether it is still the open one."""

import errno
import os
import stat


def leads_elsewhere(path: str, descriptor: int) -> bool:
    """Return whether the path leads to another device or file than the open one. False if the path does not exist."""
    try:
        there, here = os.stat(path), os.fstat(descriptor)  # noqa: PTH116 - starts with every fence action
    except OSError:
        return False
    if stat.S_ISBLK(here.st_mode):
        return there.st_rdev != here.st_rdev
    return (there.st_dev, there.st_ino) != (here.st_dev, here.st_ino)


def why_unfit(path: str) -> str:
    """Return why no shared disk may be made at this path, whatever is on it. Empty if there is no such reason."""
    try:
        # Linux lets nobody open a used block device exclusively (open(2), O_EXCL without O_CREAT).
        os.close(os.open(path, os.O_RDONLY | os.O_EXCL | os.O_NONBLOCK))
    except OSError as error:
        if error.errno == errno.EBUSY:
            return (
                f"{path} is in use on this machine: mounted, or part of a volume group or RAID. Is it the right device?"
            )
        # A file there would be in this machine's memory. /dev/shm is meant for files.
        place = os.path.realpath(path)
        if error.errno == errno.ENOENT and place.startswith("/dev/") and not place.startswith("/dev/shm/"):
            return f"there is no device {path}; lsblk lists the devices of this machine"
    return ""
