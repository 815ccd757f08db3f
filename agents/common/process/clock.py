"""The monotonic clock of the daemons, in milliseconds. Modules without I/O get the time from their callers."""

import time
from functools import cache

from agents.common.ticks import Ticks


def now_ms() -> int:
    return time.monotonic_ns() // 1_000_000


def wall_ms() -> int:
    """Return the time since 1970. It can jump, so it is only for people and for other nodes."""
    return time.time_ns() // 1_000_000


@cache
def shared_ticks() -> Ticks:
    """Return the ticks that this process shares with the other daemons."""
    return Ticks((time.time_ns() - time.monotonic_ns()) // 1_000_000)
