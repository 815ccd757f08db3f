"""Reads and writes a disk for poison pills. The administrator's operations on such a disk are here, too.

The disk may be only for poison pills, with SBD's format from the first byte. Or it is shared with a quorum disk, which
ends below 2 MiB; the pills begin there. Opening the disk detects which case it is.

Reads must come from the disk and not from this machine's memory, so a block device is opened with O_DIRECT. A regular
file works for nodes that share one machine, as in a lab.

Every call may block for as long as the disk does. The classes here are not safe for threads.
"""

import array
import errno
import fcntl
import mmap
import os
import secrets
import stat
import time
from dataclasses import dataclass, replace
from types import TracebackType
from typing import Final, Self

from agents.common.linux.devices import leads_elsewhere, why_unfit
from fencing.poison import times as timing
from fencing.poison.layout import (
    MAGIC,
    SECTOR,
    FormatError,
    Header,
    Mail,
    Message,
    Slot,
    State,
    clean_name,
    mail_sector,
    pack_header,
    pack_mail,
    pack_slot,
    size,
    slot_sector,
    unpack_header,
    unpack_mail,
    unpack_slot,
)
from fencing.poison.times import Times

QUORUM_MAGIC: Final = b"VIGILQD1"
BEHIND_QUORUM: Final = 2 << 20
"""Start of the pills on a device that is a quorum disk too (messaging/tiebreak/qdisk_blocks.py: it has 511 blocks of
4096 bytes).
"""
LARGEST_SECTOR: Final = 4096
AT_ONCE: Final = 256 << 10
"""Maximum number of bytes in one system call: all slots of a disk with small sectors."""
_CARE: Final = (State.UNKNOWN, State.STOPPED, State.WATCHING)
_LOGICAL_SECTOR: Final = 0x1268  # BLKSSZGET


class DiskError(Exception):
    """Raised when a disk cannot be used for poison pills. The message has the disk and the reason."""


@dataclass(frozen=True, slots=True)
class Entry:
    """A slot in use, with the content of its mailbox."""

    index: int
    slot: Slot
    mail: Mail


class Disk:
    """An open disk for poison pills.

    The constructor raises DiskError if the disk was not created for pills. All methods raise it if the disk cannot be
    read or written.
    """

    def __init__(self, path: str) -> None:
        self.path = path
        self._device = _Device(path)
        try:
            self.offset = _offset(self._device)
            self.header = unpack_header(self._device.read(self.offset, LARGEST_SECTOR))
        except (FormatError, DiskError) as error:
            self._device.close()
            advice = f"; vigil-sbd -d {path} create makes one" if isinstance(error, FormatError) else ""
            raise DiskError(f"{path} cannot carry poison pills: {error}{advice}") from None

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, _kind: type[BaseException] | None, _error: BaseException | None, _: TracebackType | None
    ) -> None:
        self.close()

    def close(self) -> None:
        self._device.close()

    @property
    def moved(self) -> bool:
        """Whether the path leads to another device or file now."""
        return self._device.moved

    def times_of(self, slot: Slot | None) -> Times:
        """Return the time-outs for a node.

        If the disk was created again with a shorter watchdog time-out, the longer one of the node's running watchdog
        counts.
        """
        times = self.header.times
        return times if slot is None else replace(times, watchdog_s=max(times.watchdog_s, slot.sign.watchdog_s))

    @property
    def needed_s(self) -> int:
        """The least time limit of a fence action for any node on this disk, in seconds."""
        return max(self.times_of(slot).needed_s for slot in [None, *(entry.slot for entry in self.entries())])

    def entries(self) -> list[Entry]:
        """Return all slots in use."""
        sector = self.header.sector
        area = self._device.read_long(self.offset, size(sector, self.header.slots))
        found = []
        for index in range(self.header.slots):
            slot = unpack_slot(area[slot_sector(index) * sector :][:sector])
            if slot is not None:
                found.append(Entry(index, slot, unpack_mail(area[mail_sector(index) * sector :][:sector])))
        return found

    def find(self, name: str) -> Entry | None:
        """Return the slot of a node, or None if it has none.

        If a race has left the node two slots, the one with a running watcher is returned.
        """
        wanted = clean_name(name)
        own = [entry for entry in self.entries() if entry.slot.name.lower() == wanted]
        return max(own, key=lambda entry: _CARE.index(entry.slot.sign.state), default=None)

    def slot(self, index: int) -> Slot | None:
        return unpack_slot(self._read(slot_sector(index)))

    def mail(self, index: int) -> Mail:
        return unpack_mail(self._read(mail_sector(index)))

    def write_mail(self, index: int, mail: Mail) -> None:
        self._write(mail_sector(index), pack_mail(mail, self.header.sector))

    def write_slot(self, index: int, slot: Slot) -> None:
        """Write a slot. Only its owner may do this."""
        self._write(slot_sector(index), pack_slot(slot, self.header.sector))

    def allocate(self, name: str) -> int:
        """Return the number of the node's slot. Assign a free slot if the node has none.

        If two nodes take the same slot, they notice this after `allocate_s` and try again. A node that is delayed for
        longer between reading and writing can still take another's slot. So owners read their slot before they sign it.
        """
        own = clean_name(name)
        while True:
            found = self.find(own)
            if found is not None:
                return found.index
            taken = {entry.index for entry in self.entries()}
            free = next((index for index in range(self.header.slots) if index not in taken), None)
            if free is None:
                raise DiskError(f"{self.path} has no free slot: all {self.header.slots} belong to other nodes")
            self.write_mail(free, Mail())
            self.write_slot(free, Slot(own))
            time.sleep(self.header.times.allocate_s)

    def post(self, name: str, message: Message, sender: str) -> Entry:
        """Write a message for a node. Return its slot with the written message."""
        entry = self.find(name)
        if entry is None:
            known = ", ".join(each.slot.name for each in self.entries()) or "none"
            raise DiskError(f"{self.path} has no slot for {name}; it has: {known}")
        number = 0 if message is Message.CLEAR else secrets.randbits(63) | 1
        mail = Mail(message, clean_name(sender), number)
        self.write_mail(entry.index, mail)
        return replace(entry, mail=mail)

    def _read(self, sector: int) -> bytes:
        return self._device.read(self.offset + sector * self.header.sector, self.header.sector)

    def _write(self, sector: int, data: bytes) -> None:
        self._device.write(self.offset + sector * self.header.sector, data)


def create(path: str, times: Times, *, force: bool = False) -> Disk:
    """Create a disk for pills on a device or in a file. This overwrites the previous content.

    A missing file is created. Raise DiskError if this fails, if the times contradict each other, or if the disk is not
    empty (unless `force` is set). A device that this machine uses is refused in any case.
    """
    wrong = timing.problems(times)
    if wrong:
        raise DiskError("; ".join(wrong))
    if problem := why_unfit(path):
        raise DiskError(problem)
    device = _Device(path, create=True)
    try:
        offset, found = BEHIND_QUORUM, device.read(0, SECTOR)
        if not found.startswith(QUORUM_MAGIC):
            offset = 0
        header = Header(times, device.sector)
        device.make_room(offset + size(header.sector))
        # The first sector proves nothing: ext4, Btrfs, LVM, RAID and swap leave it empty (wipefs(8) shows offsets).
        if not force and any(device.read_long(offset, size(header.sector))):
            what = "carries poison pills already" if device.read(offset, SECTOR).startswith(MAGIC) else "is not empty"
            raise DiskError(f"{path} {what}: --force overwrites what is on it")
        # The header is written last, so an interrupted disk is not valid.
        device.clear(offset, size(header.sector))
        device.write(offset, pack_header(header))
    finally:
        device.close()
    return Disk(path)


def update_slot(disk: Disk, index: int, slot: Slot) -> Slot:
    """Write the slot with its counter increased by 1, and return the new slot."""
    moved = replace(slot, sign=replace(slot.sign, counter=slot.sign.counter + 1))
    disk.write_slot(index, moved)
    return moved


class _Device:
    """The bytes of a device or file, in multiples of its sectors."""

    def __init__(self, path: str, *, create: bool = False) -> None:
        flags = os.O_RDWR | os.O_DSYNC | os.O_CLOEXEC
        try:
            block = os.path.exists(path) and stat.S_ISBLK(os.stat(path).st_mode)  # noqa: PTH110, PTH116 - starts with every fence action
            if create and not block:
                flags |= os.O_CREAT
            self._descriptor = os.open(path, flags | (os.O_DIRECT if block else 0), 0o600)
        except OSError as error:
            raise DiskError(f"{path} cannot be opened: {error.strerror}") from None
        self._path = path
        self._regular = not block
        self.sector = SECTOR
        if block:
            answer = array.array("i", [0])
            fcntl.ioctl(self._descriptor, _LOGICAL_SECTOR, answer, True)
            self.sector = answer[0]
        self._buffer = mmap.mmap(-1, AT_ONCE)  # anonymous memory begins at a page, as O_DIRECT requires

    @property
    def moved(self) -> bool:
        return leads_elsewhere(self._path, self._descriptor)

    def read(self, offset: int, length: int) -> bytes:
        """Read from the disk. Bytes beyond the end of a file are zeros; a block device must be large enough."""
        length = max(length, self.sector)
        try:
            with memoryview(self._buffer) as whole, whole[:length] as part:
                got = os.preadv(self._descriptor, [part], offset)
                if got < length and not self._regular:
                    raise OSError(errno.EIO, f"it ends before byte {offset + length}")
                return bytes(part[:got]).ljust(length, b"\0")
        except OSError as error:
            raise DiskError(f"{self._path} cannot be read: {error.strerror}") from None

    def read_long(self, offset: int, length: int) -> bytes:
        return b"".join(self.read(offset + at, min(AT_ONCE, length - at)) for at in range(0, length, AT_ONCE))

    def clear(self, offset: int, length: int) -> None:
        for at in range(0, length, AT_ONCE):
            self.write(offset + at, bytes(min(AT_ONCE, length - at)))

    def write(self, offset: int, data: bytes) -> None:
        """Write, and return when the data are on the disk."""
        try:
            self._buffer[: len(data)] = data
            with memoryview(self._buffer) as whole, whole[: len(data)] as part:
                if os.pwritev(self._descriptor, [part], offset) != len(data):
                    raise OSError(errno.EIO, "it took a part of it only")
        except OSError as error:
            raise DiskError(f"{self._path} cannot be written: {error.strerror}") from None

    def make_room(self, needed: int) -> None:
        """Enlarge a file as needed. Raise DiskError for a device that is too small."""
        have = os.lseek(self._descriptor, 0, os.SEEK_END)
        if have >= needed:
            return
        if not self._regular:
            raise DiskError(f"{self._path} has {have} bytes, and {needed} are needed")
        os.truncate(self._descriptor, needed)

    def close(self) -> None:
        os.close(self._descriptor)
        self._buffer.close()


def _offset(device: _Device) -> int:
    return BEHIND_QUORUM if device.read(0, SECTOR).startswith(QUORUM_MAGIC) else 0
