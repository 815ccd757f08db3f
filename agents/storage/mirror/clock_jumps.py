"""Measures how far the clock has jumped ahead, because that time must not age the files in the bin.

The time in which no keeper ran counts as a jump, too. A node that boots cannot tell whether its clock is right.
"""

import json
from contextlib import suppress
from pathlib import Path
from typing import Final

from agents.storage.mirror.trash import MASS_S

MIN_JUMP_S: Final = 60.0
SAVE_S: Final = 3600.0
MAX_JUMPS: Final = 1000


class ClockJumps:
    """A jump counts until all that the bin had before it has had its time. The file keeps that over a restart."""

    def __init__(self, file: Path, now_s: float, steady_s: float) -> None:
        self._file, self._now_s, self._steady_s, self._save_at = file, now_s, steady_s, steady_s
        self._jumps: list[tuple[float, float]] = []
        """The size of each, and the time for which it still counts."""
        with suppress(OSError, ValueError, TypeError):
            last_s, jumps = json.loads(file.read_bytes())
            self._now_s, self._jumps = float(last_s), [(float(size), float(left)) for size, left in jumps]

    def skipped_s(self, now_s: float, steady_s: float) -> float:
        """Return the sum of the jumps. `steady_s` comes from the monotonic clock."""
        passed_s = steady_s - self._steady_s
        self._jumps = [(size, left - passed_s) for size, left in self._jumps if left > passed_s]
        if (jump_s := now_s - self._now_s - passed_s) > MIN_JUMP_S:
            self._jumps, self._save_at = sorted([*self._jumps, (jump_s, MASS_S)])[-MAX_JUMPS:], steady_s
        self._now_s, self._steady_s = now_s, steady_s
        if steady_s >= self._save_at:
            self._save_at, draft = steady_s + SAVE_S, self._file.with_suffix(".new")
            with suppress(OSError):
                draft.write_text(json.dumps([now_s, self._jumps]), encoding="utf-8")
                draft.replace(self._file)
        return sum(size for size, _ in self._jumps)
