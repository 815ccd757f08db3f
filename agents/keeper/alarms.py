"""Wakes a resting keeper when a process ends, or when something is written in a folder."""

import os
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from typing import Final

from agents.common.linux import inotify
from agents.common.linux.syscalls import pidfd_open

_CHANGES: Final = (
    inotify.MODIFY
    | inotify.ATTRIB
    | inotify.CREATE
    | inotify.DELETE
    | inotify.MOVED_FROM
    | inotify.MOVED_TO
    | inotify.MOVE_SELF
)


class Alarms:
    """One of the `descriptors` has input after an alarm, until `clear`."""

    def __init__(self) -> None:
        # It stays open, because closing it waits for the kernel, and a failover would wait with it.
        self._inotify: int | None = None
        self._watches: set[int] = set()
        self._processes: list[int] = []

    @property
    def descriptors(self) -> list[int]:
        return [*self._processes, *([] if self._inotify is None else [self._inotify])]

    def set(self, folders: Iterable[Path], pids: Iterable[int]) -> None:
        """Raise OSError if one of them cannot be watched. A missing folder is left to the watch of its parent."""
        if self._inotify is None:
            self._inotify = inotify.create()
        for folder in folders:
            with suppress(FileNotFoundError):
                self._watches.add(inotify.watch(self._inotify, folder, _CHANGES))
        for pid in pids:
            self._processes.append(pidfd_open(pid))

    def clear(self) -> None:
        while self._processes:
            os.close(self._processes.pop())
        if self._inotify is None:
            return
        while self._watches:
            with suppress(OSError):  # The kernel has removed the watch of a folder that is gone.
                inotify.forget(self._inotify, self._watches.pop())
        with suppress(BlockingIOError):
            while list(inotify.read(self._inotify)):
                pass
