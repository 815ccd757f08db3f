"""Keeps the promotion score of an instance.

The cluster forgets the score when Vigil restarts, although the service runs on. So the last score is also in a file.
Each monitor that finds the service running sets it again, and a stop removes it.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from pathlib import Path


class Score:
    """The score during one action. `send` gives it to the cluster; None removes it there."""

    def __init__(self, file: Path, send: Callable[[int | None], None]) -> None:
        self._file, self._send = file, send
        self._sent: list[int | None] = []

    def set(self, score: int | None) -> None:
        if self._sent == [score]:  # An action calls the author's monitor many times.
            return
        with suppress(OSError):
            self._file.unlink(missing_ok=True)
            if score is not None:
                self._file.write_text(f"{score}\n", encoding="ascii")
        self._send(score)
        self._sent = [score]

    def renew(self) -> None:
        with suppress(OSError, ValueError):
            if not self._sent:
                self._send(int(self._file.read_text(encoding="ascii")))

    def remove(self) -> None:
        with suppress(OSError):
            if self._file.exists():
                self.set(None)
