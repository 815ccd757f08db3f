"""Finds out what is behind a path, so that hosts can compare it. Equal names do not prove equal data."""

import os
from contextlib import suppress
from pathlib import Path
from typing import Final

from agents.common.linux import mount_table, presence
from agents.services.guests.facts import LOCAL, MISSING

_LOCAL_TYPES: Final = frozenset(("ext2", "ext3", "ext4", "xfs", "btrfs", "zfs", "f2fs", "tmpfs", "overlay", "vfat"))
_IDENTITIES: Final = ("dm/uuid", "wwid", "device/wwid", "serial", "loop/backing_file")
"""Files of a block device in sysfs. A partition has those of its disk."""


def behind(name: str) -> str:
    path = Path(name)
    if not presence.exists(path):
        return MISSING
    if path.is_block_device():
        number = path.stat().st_rdev
        return _device(Path(f"/sys/dev/block/{os.major(number)}:{os.minor(number)}").resolve())
    kind = mount_table.kind_of(path)
    if kind in _LOCAL_TYPES:
        return LOCAL
    # Hosts may use different names for one server or disk, but they see the same inodes.
    return f"inode {path.stat().st_ino} of {'nfs' if kind == 'nfs4' else kind}"


def _device(folder: Path) -> str:
    disk = folder.parent if presence.exists(folder / "partition") else folder
    if disk.name.startswith(("drbd", "rbd", "nbd")):
        return f"a device of {disk.name.rstrip('0123456789')}"
    for name in _IDENTITIES:
        with suppress(OSError):
            if identity := " ".join((disk / name).read_text(encoding="utf-8", errors="replace").split()):
                return f"the device {identity}"
    return LOCAL
