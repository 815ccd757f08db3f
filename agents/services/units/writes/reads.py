"""Sees which files in /etc the observed units read. An application may read a key only once, at its start.

Each file has a mark of its own, so the kernel reports no other reads. The files that all programs read get none.
"""

import os
from collections.abc import Iterator
from contextlib import suppress
from itertools import islice
from typing import Final

from agents.common.linux import fanotify
from agents.services.units.node_files import is_of_the_node
from agents.services.units.writes.writers import Writers

MAX_MARKS: Final = 4000
"""Half of what the kernel allows by default."""
_NOT_READ: Final = ("/etc/systemd/", "/etc/ssl/certs/", "/etc/init.d/", "/etc/fonts/", "/etc/python")
"""systemd reads the first for a unit. The others belong to the system, and are read often."""


class Reads:
    """Raises OSError if the kernel reports nothing to this process."""

    def __init__(self, top: str = "/etc") -> None:
        self.events, self._top = fanotify.create(), top

    def watch(self) -> None:
        """Mark the present files. A mark ends with its file."""
        for path in islice(self._files(), MAX_MARKS):
            with suppress(OSError):
                fanotify.watch_reads(self.events, path)

    def take(self, writers: Writers) -> Iterator[tuple[str, str]]:
        """Yield the unit and the path of each waiting event of an observed unit."""
        for _ in range(fanotify.QUEUE_EVENTS // fanotify.READ_EVENTS + 1):
            try:
                descriptors, pids = fanotify.read(self.events)
            except BlockingIOError:
                return
            except OSError:
                continue
            for descriptor, pid in zip(descriptors, pids, strict=True):
                if descriptor != fanotify.OVERFLOW:
                    path = os.readlink(f"/proc/self/fd/{descriptor}")
                    os.close(descriptor)
                    if (writer := writers.of(pid)) and path.startswith(f"{self._top}/") and os.path.isfile(path):
                        yield writer.unit, path

    def _files(self) -> Iterator[str]:
        for folder, folders, names in os.walk(self._top):
            # A folder such as /etc/ssl is the node's, and has files of applications.
            folders[:] = [each for each in folders if _counts(f"{folder}/{each}/")]
            paths = (f"{folder}/{each}" for each in names)
            yield from (each for each in paths if _counts(each) and not os.path.islink(each))


def _counts(path: str) -> bool:
    return not (path.startswith(_NOT_READ) or is_of_the_node(path) or "vigil" in path)
