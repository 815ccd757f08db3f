"""Makes and removes this node's half of a volume. Each function can be repeated after a power cut.

A file or a logical volume has the volume's random id in its name, so it is certainly ours. A device of the user is
looked at again right before the first write, and is never written while it has a signature.
"""

import errno
import fcntl
import os
import re
import shutil
import stat
import struct
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Final

from agents.common.linux import durable, presence
from agents.common.process import programs
from agents.common.process.waiting import poll
from agents.runner.host import StepError, run
from agents.storage.drbd import mounts, records, settings, tunnel
from agents.storage.drbd.facts import MIB, Room, Volume, clearing
from agents.storage.drbd.jobs import Tell
from agents.storage.drbd.records import Record, Stage

CONNECT_S: Final = 120
_ZERO_OUT: Final = 0x127F
"""BLKZEROOUT of linux/fs.h."""
_STEP_BYTES: Final = 64 * MIB
_FEATURES: Final = (
    "none,has_journal,ext_attr,resize_inode,dir_index,filetype,extent,64bit,flex_bg,sparse_super,large_file,huge_file,"
    "dir_nlink,extra_isize,metadata_csum"
)
"""The other node may have an older kernel and older tools. mke2fs.conf can add features that these lack."""
_UNFIT: Final = {7: "a loop device, which is gone after a boot", 147: "a device of DRBD"}


def module_version(*options: str) -> int | None:
    """Return the major version of the module drbd. `options`: those of modinfo, for another kernel."""
    with suppress(OSError):
        if not options and (loaded := re.match(r"version: (\d+)", Path("/proc/drbd").read_text(encoding="ascii"))):
            return int(loaded[1])
    with suppress(OSError, StepError, ValueError):
        return int(run("modinfo", *options, "-F", "version", "drbd").partition(".")[0])
    return None


def is_version_9() -> bool:
    return (module_version() or 8) >= 9


def is_up(resource: str) -> bool:
    """Return whether the kernel has the resource. The drbdsetup of version 9 puts its name in quotes."""
    return bool(re.search(rf'(?m)^resource "?{re.escape(resource)}"? ', run("drbdsetup", "show", "all")))


def signatures(device: str) -> list[str]:
    return sorted(set(run("wipefs", "--no-act", "--noheadings", "--output", "TYPE", "--", device).split()))


def device_problem(device: str) -> str:
    """Return why a device may not be formatted; "" if it is empty and unused."""
    try:
        found = Path(device).stat()
        if not stat.S_ISBLK(found.st_mode):
            return f"{device} is no block device"
        if kind := _UNFIT.get(os.major(found.st_rdev)):
            return f"{device} is {kind}"
        with os.fdopen(os.open(device, os.O_RDWR | os.O_EXCL), "rb") as file:
            start = file.read(MIB)
    except OSError as error:
        return f"{device} is in use" if error.errno == errno.EBUSY else f"{device}: {error.strerror}"
    remedy = f"if nothing needs its content:  {clearing(device)}"
    if kinds := signatures(device):
        return f"{device} has a signature ({', '.join(kinds)}); {remedy}"
    # libblkid does not know the disks of sbd and of quorum daemons.
    return f"{device} has data at its start; {remedy}" if any(start) else ""


def announce(volume: Volume) -> Record:
    """Return the record of a volume, which is new if this node has none."""
    record = records.find(volume.name) or Record(volume)
    if record.volume.id != volume.id:
        raise StepError(f"it has another volume with the name {volume.name}")
    records.save(record)
    return record


def create(volume: Volume, secret: str, commands: str, tell: Tell) -> None:
    """Make the disk with DRBD's metadata, and bring DRBD up."""
    record = announce(volume)
    if record.volume != volume:
        raise StepError(f"it has another volume with the name {volume.name}")
    run("modprobe", "drbd")
    _configure(volume, secret, commands)
    if record.stage == Stage.BEGUN:
        _allocate(volume, volume.size_bytes)
    provide(volume)
    if record.stage == Stage.BEGUN:
        _zero(volume, tell)
        records.save(record := replace(record, stage=Stage.ZEROED))
    if record.stage == Stage.ZEROED:
        if not (kinds := signatures(volume.disk)):
            _need_empty(volume)
            run("drbdadm", "create-md", "--force", volume.resource)
            durable.flush(Path(volume.disk))
        elif kinds != ["drbd"]:
            raise StepError(f"{volume.disk} has got a signature ({', '.join(kinds)})")
        records.save(replace(record, stage=Stage.MADE))
    run("drbdadm", "adjust", volume.resource)
    note_size(volume)


def pair(volume: Volume, secret: str, commands: str) -> None:
    """Give a volume that exists a new peer, or a new way to its peer. The record says that it is done."""
    record = records.need(volume.name)
    if replace(record.volume, addresses=volume.addresses, first=volume.first).with_way_of(volume) != volume:
        raise StepError(f"it has another volume with the name {volume.name}")
    _configure(volume, secret, commands)
    run("drbdadm", "adjust", volume.resource)
    tunnel.drop_unused(volume)
    records.save(replace(record, volume=volume))


def size_of(disk: str) -> int:
    with suppress(OSError), Path(disk).open("rb") as file:
        return file.seek(0, os.SEEK_END)
    return 0


def note_size(volume: Volume) -> None:
    """Let DRBD remember where its metadata are. It finds them by that if the disk is larger after a boot."""
    run("drbdadm", "check-resize", volume.resource)
    run("sync", "--file-system", "/var/lib/drbd")


def enlarge(volume: Volume, size_bytes: int) -> None:
    if size_of(volume.disk) >= size_bytes:
        return
    if volume.room == Room.LVM:
        run("lvextend", "--size", f"{size_bytes}b", volume.store)
    elif volume.room == Room.FILE:
        _allocate(volume, size_bytes)
        run("losetup", "--set-capacity", Path(volume.disk).resolve())
    else:
        raise StepError(f"{volume.disk} is too small")


def join(volume: Volume) -> None:
    """Wait for the peer. Two new disks are full of zeros, so they need no first synchronisation."""
    for _ in poll(CONNECT_S, 0.5):
        if (states := run("drbdadm", "dstate", volume.resource)) == "UpToDate/UpToDate":
            return
        link = run("drbdadm", "cstate", volume.resource)
        if (link, states) == ("Connected", "Inconsistent/Inconsistent"):
            run("drbdadm", "new-current-uuid", "--clear-bitmap", f"{volume.resource}/0")
    raise StepError(f"DRBD does not get ready ({link}, {states}); dmesg says why")


def make_file_system(volume: Volume) -> None:
    """Format the promoted device, unless it has its file system. mke2fs writes the superblock last."""
    if mounts.is_held(volume.device):
        return
    os.close(os.open(volume.device, os.O_RDWR))  # Only a primary shows its signatures.
    if not (kinds := signatures(volume.device)):
        # The disks are full of zeros. A later initialisation by the kernel would punch holes into a file.
        options = "nodiscard,lazy_itable_init=0,lazy_journal_init=1"
        run(
            "mkfs.ext4", "-q", "-b", 4096, "-i", 8192, "-I", 256, "-m", 0, "-O", _FEATURES, "-E", options, volume.device
        )
    elif kinds != ["ext4"]:
        raise StepError(f"{volume.device} has a signature ({', '.join(kinds)})")


def remove(record: Record, *, with_disk: bool) -> None:
    """Take DRBD down, and remove all settings. The record goes last."""
    volume = record.volume
    if presence.exists(Path(volume.device)) and is_up(volume.resource):
        run("drbdsetup", "down", volume.resource)
    durable.delete(records.resource_file(volume))
    tunnel.drop_unused(volume)
    if volume.room != Room.DEVICE:
        programs.run(("systemctl", "stop", _unit(volume).name))
        durable.delete(_wanted(volume))
        durable.delete(_unit(volume))
    if volume.room == Room.FILE:
        for loop in run("losetup", "--noheadings", "--output", "NAME", "--associated", volume.store).split():
            run("losetup", "--detach", loop)
        Path(volume.disk).unlink(missing_ok=True)
    if with_disk:
        _free(record)
    records.drop(volume.name)


def _free(record: Record) -> None:
    volume = record.volume
    if volume.room == Room.FILE:
        durable.delete(Path(volume.store))
    elif volume.room == Room.LVM and _has_logical_volume(volume):
        run("lvremove", "--yes", volume.store)
    elif volume.room == Room.DEVICE and record.stage != Stage.BEGUN and signatures(volume.disk) in (["drbd"],):
        run("wipefs", "--all", "--types", "drbd", "--", volume.disk)


def _configure(volume: Volume, secret: str, commands: str) -> None:
    durable.write(records.resource_file(volume), settings.drbd(volume, secret, module_version() or 8, commands), 0o600)


def _allocate(volume: Volume, size_bytes: int) -> None:
    if volume.room == Room.FILE:
        with os.fdopen(os.open(volume.store, os.O_WRONLY | os.O_CREAT, 0o600), "wb") as file:
            os.posix_fallocate(file.fileno(), 0, size_bytes)
            os.fsync(file.fileno())
        durable.flush(Path(volume.store).parent)
    elif volume.room == Room.LVM and not _has_logical_volume(volume):
        run("lvcreate", "--yes", "--size", f"{size_bytes}b", "--name", Path(volume.store).name, volume.place)


def _has_logical_volume(volume: Volume) -> bool:
    return Path(volume.store).name in run("lvs", "--noheadings", "--options", "lv_name", volume.place).split()


def provide(volume: Volume) -> None:
    """Let the disk be there, now and after each boot."""
    if volume.room == Room.FILE and shutil.which("restorecon"):
        # A new file has the label of its folder. Under SELinux, the unit's losetup needs the one of vigil.cil.
        programs.run(("restorecon", volume.store))
    if text := settings.boot_unit(volume):
        durable.write(_unit(volume), text)
        if not presence.is_symlink(_wanted(volume)):
            _wanted(volume).parent.mkdir(exist_ok=True)
            _wanted(volume).symlink_to(_unit(volume))
        run("sync", "--file-system", records.SYSTEMD)
        run("systemctl", "daemon-reload")
        run("systemctl", "restart", _unit(volume).name)
    if (
        volume.room == Room.FILE
        and run("losetup", "--noheadings", "--output", "DIO", Path(volume.disk).resolve()) != "1"
    ):
        raise StepError(f"the disk of {volume.store} permits no direct I/O; expected LVM or --data-device")


def _zero(volume: Volume, tell: Tell) -> None:
    """Make both disks equal, so that DRBD can compare them later. A new file reads as zeros already."""
    if volume.room == Room.FILE:
        return
    _need_empty(volume)
    with os.fdopen(os.open(volume.disk, os.O_WRONLY | os.O_EXCL), "wb") as disk:
        size = disk.seek(0, os.SEEK_END)
        for start in range(0, size, _STEP_BYTES):
            tell("cleared", start)
            fcntl.ioctl(disk, _ZERO_OUT, struct.pack("=2Q", start, min(_STEP_BYTES, size - start)))
        os.fsync(disk.fileno())


def _need_empty(volume: Volume) -> None:
    if volume.room == Room.DEVICE and (problem := device_problem(volume.disk)):
        raise StepError(problem)


def _unit(volume: Volume) -> Path:
    return records.SYSTEMD / f"vigil-volume-{volume.name}.service"


def _wanted(volume: Volume) -> Path:
    return records.SYSTEMD / "vigild.service.wants" / _unit(volume).name
