"""Writes a daemon's log to a file. Neither logrotate nor a disk that is full or hangs stops the daemon."""

import contextlib
import logging
import os
from functools import partial
from pathlib import Path

from agents.common.process.disk_thread import DiskThread

LINE_WAIT_MS = 10
"""Time for which a daemon waits until a line is written. So a daemon that is killed has usually lost no line."""
LAST_WAIT_MS = 1000
"""Time for which a daemon that ends waits for its last lines."""
MAX_WAITING_LINES = 10_000
"""Number of lines that wait for a disk which hangs. Further lines are dropped, and counted in the log."""


class LogFile(logging.Handler):
    """A log file that is created again after it was moved or removed. If this fails, the old file stays in use.

    The constructor raises OSError if the file cannot be written.
    """

    def __init__(self, path: Path, *, realtime: bool) -> None:
        self._path = path.absolute()
        self._descriptor = self._open()
        self._thread = DiskThread("log", realtime=realtime)
        self._dropped = 0
        super().__init__()

    def emit(self, record: logging.LogRecord) -> None:
        if self._thread.waiting >= MAX_WAITING_LINES:
            self._dropped += 1
            return
        try:
            text = f"{self.format(record)}\n"
        except Exception:  # the rule of the logging module: a wrong call never raises
            self.handleError(record)
            return
        if self._dropped:
            text = f"{self._dropped} lines are missing here, because the disk did not answer\n{text}"
            self._dropped = 0
        self._thread.call(partial(self._write, text.encode(errors="backslashreplace")))
        self._thread.wait(LINE_WAIT_MS)

    def close(self) -> None:
        self._thread.call(self._close_file)
        self._thread.end(LAST_WAIT_MS)
        super().close()

    def _open(self) -> int:
        return os.open(self._path, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o666)

    def _close_file(self) -> None:
        os.close(self._descriptor)

    def _write(self, data: bytes) -> None:
        with contextlib.suppress(OSError):
            if self._is_elsewhere():
                fresh = self._open()
                self._close_file()
                self._descriptor = fresh
        with contextlib.suppress(OSError):
            os.write(self._descriptor, data)

    def _is_elsewhere(self) -> bool:
        try:
            return not os.path.samestat(self._path.stat(), os.fstat(self._descriptor))
        except OSError:
            return True
