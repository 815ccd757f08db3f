"""Saves a disk whose file was deleted, moved or replaced. Its loop device keeps the data until the node reboots."""

import os
import time
from contextlib import suppress
from pathlib import Path
from typing import Final

from agents.common.linux import durable, presence
from agents.runner.host import StepError, run
from agents.storage.drbd import disks, records
from agents.storage.drbd.facts import MIB, Order, Room, Volume
from agents.storage.drbd.jobs import Tell

BLOCK_DEVICES = Path("/sys/class/block")
_STEP_BYTES: Final = 8 * MIB


def is_lost(volume: Volume) -> bool:
    """Return whether a volume's loop device has another file than the next boot would give it."""
    if volume.room != Room.FILE:
        return False
    try:  # The kernel names the file's present path, with "(deleted)" if it has none.
        present = (BLOCK_DEVICES / Path(volume.disk).resolve().name / "loop/backing_file").read_bytes()
    except FileNotFoundError:
        return False
    with suppress(FileNotFoundError):
        return not Path(volume.store).samefile(os.fsdecode(present.removesuffix(b"\n")))
    return True


def save(order: Order, tell: Tell) -> None:
    """Copy the loop device into a new file, and use that. The copy has DRBD's metadata, so it needs no resync."""
    records.save(record := records.need(order.name))  # Its folder may have gone with the file.
    volume = record.volume
    if not is_lost(volume):
        return
    loop, store, unfinished = Path(volume.disk).resolve(), Path(volume.store), _unfinished(order.name)
    try:
        descriptor = os.open(loop, os.O_RDONLY | os.O_EXCL)  # DRBD cannot attach it meanwhile.
    except OSError as error:
        raise StepError(f"{loop} cannot be read while the volume {order.name} uses it: {error.strerror}") from None
    try:
        _copy(descriptor, unfinished, tell)
        if presence.exists(store):
            store.rename(f"{store}.{time.strftime('%Y%m%d.%H%M%S')}")
        unfinished.rename(store)
        durable.flush(store.parent)
        disks.provide(volume)
    finally:
        os.close(descriptor)
        unfinished.unlink(missing_ok=True)
    run("losetup", "--detach", loop)


def drop_unfinished(order: Order) -> None:
    """Free the room of a copy whose job was ended."""
    _unfinished(order.name).unlink(missing_ok=True)


def _unfinished(name: str) -> Path:
    return records.HOME / f"{name}.saving"


def _copy(disk: int, target: Path, tell: Tell) -> None:
    size = os.lseek(disk, 0, os.SEEK_END)
    os.posix_fadvise(disk, 0, 0, os.POSIX_FADV_DONTNEED)  # DRBD writes past the device's page cache.
    with os.fdopen(os.open(target, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "wb") as file:
        os.posix_fallocate(file.fileno(), 0, size)
        while (done := file.tell()) < size:
            tell("saved", done)
            if not (block := os.pread(disk, _STEP_BYTES, done)):
                raise StepError(f"the disk has ended after {done} of {size} bytes")
            file.write(block)
        file.flush()
        os.fsync(file.fileno())
