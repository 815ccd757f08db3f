"""Provide a watchdog for each node of a lab. A node that does not feed its watchdog is reset, as by hardware.

A watchdog is a named pipe in the node's folder. A line with a number feeds it: the number of milliseconds until the
next line must come. A line `V` stops it. It is off until it is fed for the first time, and while the node has no power.
With the lines `reset`, `crashdump` and `off`, a node resets itself, as a real machine does through its kernel. It ends
at once, and after `off` it stays off.
"""

import asyncio
import os
from collections.abc import Callable
from pathlib import Path

STOP = b"V"
CHUNK = 4096


class Watchdog:
    """Watchdog of one node. `reset` is called each time the node does not feed it in time, or resets itself.

    `cut` is called when the node switches itself off. Default: `reset`.
    """

    def __init__(self, path: Path, reset: Callable[[], None], cut: Callable[[], None] | None = None) -> None:
        self._reset = reset
        self._orders = {b"reset": reset, b"crashdump": reset, b"off": cut or reset}
        self._timer: asyncio.TimerHandle | None = None
        self._rest = b""
        path.unlink(missing_ok=True)
        os.mkfifo(path, 0o600)
        # The pipe is open for reading and writing, so that it stays open when a node closes its end.
        self._pipe = os.open(path, os.O_RDWR | os.O_NONBLOCK | os.O_CLOEXEC)
        asyncio.get_running_loop().add_reader(self._pipe, self._readable)

    def _readable(self) -> None:
        *lines, self._rest = (self._rest + os.read(self._pipe, CHUNK)).split(b"\n")
        for line in lines:
            if line == STOP:
                self.off()
            elif line.isdigit():
                self._fed(int(line))
            elif line in self._orders:
                self.off()
                self._orders[line]()

    def _fed(self, timeout_ms: int) -> None:
        self.off()
        self._timer = asyncio.get_running_loop().call_later(timeout_ms / 1000, self._expired)

    def _expired(self) -> None:
        self._timer = None
        self._reset()

    def off(self) -> None:
        """Stop the watchdog."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def close(self) -> None:
        """Stop the watchdog and close its pipe."""
        self.off()
        asyncio.get_running_loop().remove_reader(self._pipe)
        os.close(self._pipe)

    def drain(self) -> None:
        """Discard what a dead node has written, so that it does not start the watchdog."""
        try:
            while os.read(self._pipe, CHUNK):
                pass
        except BlockingIOError:
            self._rest = b""
        self.off()
