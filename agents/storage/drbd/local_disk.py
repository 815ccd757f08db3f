"""Probes the disk below DRBD on this node.

A write to the volume also waits for the link and for the peer's disk, and a spare cannot write at all. So both nodes
read from their own disk, and watch the writes that DRBD has sent to it. No pause of DRBD delays this probe.
"""

import mmap
import os
import time
from contextlib import suppress
from pathlib import Path
from typing import Final

from agents.storage.drbd import records

LOOK_AGAIN_S: Final = 0.2
_WRITES: Final = 4
"""The field with the completed writes in a block device's `stat` (Linux's Documentation/block/stat.rst)."""


def find(volume: str) -> str | None:
    """Return the device below a volume; None if this node has no part of it."""
    with suppress(OSError, ValueError, KeyError):
        if (record := records.find(volume)) and record.stage == records.Stage.MADE:
            return record.volume.disk
    return None


def statistics(disk: str) -> Path:
    return Path("/sys/class/block", Path(disk).resolve().name, "stat")


def probe(disk: str) -> None:
    """Return when the disk has answered a read, and has completed a write if any waits. Raise OSError."""
    descriptor = os.open(disk, os.O_RDONLY | os.O_DIRECT)
    try:
        with mmap.mmap(-1, mmap.PAGESIZE) as aligned:
            os.readv(descriptor, [aligned])
    finally:
        os.close(descriptor)
    counters = statistics(disk)

    def completed() -> str:
        return counters.read_text(encoding="ascii").split()[_WRITES]

    before = completed()
    while int(counters.with_name("inflight").read_text(encoding="ascii").split()[1]) and completed() == before:
        time.sleep(LOOK_AGAIN_S)
