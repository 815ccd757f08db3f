"""Returns free memory to the kernel.

Theory of operation. A large configuration or status needs many MiB for a moment. glibc keeps such memory, because small
pieces in use lie between the free ones. So a daemon asks glibc to release the memory, once after each burst of work.
"""

import asyncio
import contextlib
import gc
import time
from typing import Final

from agents.common.linux.syscalls import by_library, release_free_memory

REST_S: Final = 1.0
"""Time in seconds from the first work of a burst to the release of memory."""
COLLECTING_SHARE: Final = 0.01
"""The search for garbage takes at most this part of the time, so a large cluster searches less often."""
M_ARENA_MAX: Final = -8
"""Parameter of mallopt(3) for the number of heaps. By default, each thread has its own."""


class Heap:
    """Returns free memory of this process to the system. This needs glibc; with other C libraries, nothing happens.

    `collects`: free the cycles of garbage first. Python counts objects, and does not know that a few of them keep whole
    XML trees alive.
    """

    def __init__(self, *, collects: bool = False) -> None:
        self._collects, self._collect_at_s = collects, 0.0
        self._timer: asyncio.TimerHandle | None = None
        with contextlib.suppress(OSError):
            by_library("mallopt", M_ARENA_MAX, 1)

    def worked(self) -> None:
        """Schedule the release of free memory."""
        if self._timer is None:
            self._timer = asyncio.get_running_loop().call_later(REST_S, self._give_back)

    def _give_back(self) -> None:
        self._timer = None
        if self._collects and (began_s := time.monotonic()) >= self._collect_at_s:
            gc.collect()
            self._collect_at_s = began_s + (time.monotonic() - began_s) / COLLECTING_SHARE
        elif self._collects:  # Otherwise the garbage of the last burst would stay as long as the cluster is idle.
            self.worked()
        release_free_memory()
