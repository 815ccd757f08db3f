"""Estimates how far the first copy of a spare is (sans-I/O)."""

import math
from typing import Final, NamedTuple

from agents.common.formats.replication_lag import FirstCopy

FILE_BYTES: Final = 50_000
"""A file takes about as long as so many bytes of content."""
MIN_S: Final = 2.0
"""The speed is not judged earlier."""


class Amount(NamedTuple):
    files: int
    size: int

    @property
    def work(self) -> int:
        return self.files * FILE_BYTES + self.size


def estimate(whole: Amount, at_first: Amount, placed: Amount, received: int, taken_s: float) -> FirstCopy:
    """`at_first`: what the spare had before this connection. `received` also counts a large file that is on its way."""
    done = Amount(min(whole.files, placed.files), min(whole.size, max(placed.size, at_first.size + received)))
    gained = done.work - at_first.work
    left_s = math.ceil((whole.work - done.work) * taken_s / gained) if gained > 0 and taken_s >= MIN_S else -1
    return FirstCopy(done.files, whole.files, done.size, whole.size, left_s)
