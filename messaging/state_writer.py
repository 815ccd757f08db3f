"""Writes a running node's state to its disk, and lets the node continue if the disk is full or read-only."""

from __future__ import annotations

import logging
import os
from collections.abc import Callable, Iterator
from pathlib import Path

from messaging.effects import Durable
from messaging.persist import StateStore
from messaging.types import READ_ONLY

LEAST_BYTES = 1 << 20
"""Free space of the state folder below which its disk counts as full."""

log = logging.getLogger("messaging")


class StateWriter:
    """Performs `Persist`. `disk_has` gets the stored state after a failed write, and None when writing works again."""

    def __init__(self, store: StateStore, folder: Path, disk_has: Callable[[Durable | None], None]) -> None:
        self._store = store
        self._folder = folder
        self._disk_has = disk_has
        self._unsaved: Durable | None = None
        """State that could not be written to disk yet."""

    def save(self, durable: Durable) -> None:
        """Write the state that must survive a restart to disk. If this fails, keep it for `retry`."""
        try:
            self._store.save(durable)
        except OSError as error:
            if self._unsaved is None:
                log.error("cannot write %s: %s; this node goes on", self._folder, error.strerror)
            self._unsaved = durable
            self._disk_has(self._store.durable)
        else:
            if self._unsaved is not None:
                log.warning("%s can be written again", self._folder)
                self._unsaved = None
                self._disk_has(None)

    def retry(self) -> None:
        """Repeat the last write if it failed."""
        if self._unsaved is not None:
            self.save(self._unsaved)

    def trouble(self) -> Iterator[str]:
        """Yield a sentence if this node's state folder is full or read-only.

        The node continues: on a full disk it reuses the space of old files.
        """
        folder = self._folder
        try:
            room = os.statvfs(folder)
        except OSError as error:
            yield f"the state folder {folder} of this node cannot be read: {error.strerror}"
            return
        if room.f_flag & os.ST_RDONLY:  # the kernel does this after an error of the disk
            yield f"the state folder {folder} {READ_ONLY}: dmesg shows why"
        elif room.f_bfree * room.f_frsize < LEAST_BYTES:
            yield f"the disk of this node is full: df -h {folder}"
