"""Finds the processes that can write to some files."""

import math
import os
import stat
import time
from collections.abc import Mapping
from contextlib import suppress
from typing import Final

from agents.common.linux.open_files import inode_of, open_files

SEARCH_S: Final = 5.0
"""All processes are searched so often. In between, only the young ones and the known writers are."""


class Writers:
    """`written`: the files that are open for writing. `mapped`: those that can change without a system call."""

    def __init__(self) -> None:
        self.pids: set[int] = set()
        self.written: set[str] = set()
        self.mapped: set[str] = set()
        self._others: set[str] = set()
        self._searched = -math.inf
        self._met: dict[str, float] = {}
        """When each process was first seen."""

    def search(self, inodes: Mapping[str, int], *, fully: bool = False) -> None:
        """Identify the files by last name and inode, because a container has other paths."""
        if fully or time.monotonic() - self._searched > SEARCH_S:
            self._others, self._searched = set(), time.monotonic()
        names = {(os.path.basename(name), inode): name for name, inode in inodes.items()}
        endings, present = {ending for ending, _ in names}, set(filter(str.isdecimal, os.listdir("/proc")))
        self.pids, self.written, self.mapped = set(), set(), set()
        for link, path in open_files(present - self._others):
            if (ending := os.path.basename(path)) in endings:
                with suppress(OSError):
                    if name := names.get((ending, inode_of(link, path))):
                        self._note(link, name)
        now = time.monotonic()
        self._met = {pid: self._met.get(pid, now) for pid in present}
        self._others = {pid for pid, met in self._met.items() if now - met > SEARCH_S and int(pid) not in self.pids}

    def _note(self, link: str, name: str) -> None:
        if "/fd/" not in link:
            self.mapped.add(name)
        elif not os.lstat(link).st_mode & stat.S_IWUSR:  # The link shows how the file is open (proc_pid_fd(5)).
            return
        self.pids.add(int(link.split("/")[2]))
        self.written.add(name)
