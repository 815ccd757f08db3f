"""Writes a running node's state to its disk, and lets the node continue if the disk is full, read-only or hangs."""

import logging
import os
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from functools import partial
from pathlib import Path

from agents.common.foreign_text import command_line
from agents.common.linux import writability
from agents.common.process.disk_thread import DiskThread, when_done
from messaging.daemon.persist import LastQuorumFile, StateStore
from messaging.effects import Durable
from messaging.quorum.last_quorum import Record
from messaging.quorum.risk import Risk
from messaging.types import READ_ONLY

LEAST_BYTES = 1 << 20
"""Free space of the state folder below which its disk counts as full."""
HANGS_MS = 5000
"""Duration of one write after which the administrator is told that the disk does not answer."""

log = logging.getLogger("messaging")


class StateWriter:
    """Performs `Persist`, and writes the record of the last quorate view.

    A write that takes longer than `limit_ms` goes on in the background, and counts as failed until it has ended.
    `disk_has` gets the stored state after a failed write, and None when the newest state is on the disk again.
    """

    def __init__(
        self, store: StateStore, folder: Path, thread: DiskThread, disk_has: Callable[[Durable | None], None]
    ) -> None:
        self._store = store
        self._folder = folder
        self._thread = thread
        self._disk_has = disk_has
        self._unsaved: Durable | None = None
        """The newest state, if it is not on the disk yet."""
        self._writing: Future[None] | None = None
        """The write of the newest state, while it is in progress."""
        self._failing = False
        self.read_only_risk = f"the state folder {folder} {READ_ONLY}: dmesg shows why"

    def save(self, durable: Durable, limit_ms: int) -> None:
        """Write the state that must survive a restart. If this fails, keep it for `retry`."""
        try:
            self._store.save_boot(durable)  # not behind a write that hangs: the run folder is in memory
        except OSError as error:
            self._writing = None
            self._failed(durable, error)
            return
        write = self._writing = self._thread.call(partial(self._store.save_lasting, durable))
        if limit_ms and self._thread.wait(limit_ms):
            self._written(durable, write)
            return
        self._unsaved = durable
        self._disk_has(self._store.durable)
        when_done(write, partial(self._written, durable))

    def retry(self) -> None:
        """Repeat the last write if it failed."""
        if self._unsaved is not None and self._writing is None:
            self.save(self._unsaved, 0)

    def save_record(self, record: Record, limit_ms: int) -> None:
        """Write the record of the last quorate view. If the node cannot write it, it continues without."""
        when_done(self._thread.call(partial(LastQuorumFile(self._folder).write, record)), _record_written)
        if limit_ms:
            self._thread.wait(limit_ms)

    def trouble(self) -> Iterator[Risk]:
        """Yield a sentence if this node's state folder is full or read-only, or if its disk hangs.

        The node continues: on a full disk it reuses the space of old files.
        """
        folder = self._folder
        if self._thread.busy_ms >= HANGS_MS:
            yield Risk(
                f"the disk of this node does not answer, so {folder} cannot be written: dmesg may show why", "disk"
            )
            return
        try:
            room, is_read_only = os.statvfs(folder), writability.is_read_only(folder, patience_s=0)
        except OSError as error:
            yield Risk(f"the state folder {folder} of this node cannot be read: {error.strerror}", "disk")
            return
        if is_read_only:  # the kernel does this after an error of the disk
            yield Risk(self.read_only_risk, "disk")
        elif room.f_bfree * room.f_frsize < LEAST_BYTES:
            yield Risk(f"the disk of this node is full: {command_line(('df', '-h', folder))}", "disk")

    def _written(self, durable: Durable, write: Future[None]) -> None:
        if write is not self._writing:
            return  # a newer state follows
        self._writing = None
        try:
            write.result()
        except OSError as error:
            self._failed(durable, error)
            return
        if self._failing:
            log.warning("%s can be written again", self._folder)
        if self._unsaved is not None:
            self._unsaved, self._failing = None, False
            self._disk_has(None)

    def _failed(self, durable: Durable, error: OSError) -> None:
        if not self._failing:
            log.error("cannot write %s: %s; this node goes on", self._folder, error.strerror)
        self._unsaved, self._failing = durable, True
        self._disk_has(self._store.durable)


def _record_written(write: Future[None]) -> None:
    try:
        write.result()
    except OSError as error:
        log.warning("cannot write who was together with quorum: %s", error.strerror)
