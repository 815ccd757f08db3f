"""Finds out what a server has said before it failed. An error that it has outlived does not explain its end."""

import signal
from contextlib import suppress
from pathlib import Path

from agents.keeper import files


class LastWords:
    def __init__(self, log: Path) -> None:
        self._log = log
        self._mark = 0, 0
        """The inode and the length of the log when the server was last known to work, or was started."""

    def place(self) -> tuple[int, int]:
        """Return the present end of the log."""
        with suppress(OSError):
            found = self._log.stat()
            return found.st_ino, found.st_size
        return 0, 0

    def forget(self, place: tuple[int, int]) -> None:
        """Leave out the lines before a place, because the server has worked after them."""
        self._mark = place

    def lines(self) -> list[str]:
        """Return the last lines since the mark. A log that was rotated meanwhile has only such lines."""
        (inode, size), (marked_inode, marked_size) = self.place(), self._mark
        with suppress(OSError):
            return files.last_lines(
                self._log, since=marked_size if inode == marked_inode and marked_size <= size else 0
            )
        return []


def explain(error: str, exit_code: int | None) -> str:
    """Return the end of a sentence about a server that has failed. `error`: the telling one of its last words."""
    if exit_code == -signal.SIGKILL:  # It comes from outside. A server that aborts by itself has logged the reason.
        return ": it was killed with SIGKILL"
    return f": {error}" if error else ""
