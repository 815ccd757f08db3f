"""The two clocks of the crm daemon: monotonic milliseconds for all timers, and seconds since the epoch for records.

Monotonic time comes from the event loop, so that everything in the daemon uses the same time. A loop with its own time,
such as the simulator's, then controls the whole daemon. `wall` can be replaced for the same reason.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable

wall: Callable[[], float] = time.time
"""Seconds since the epoch."""

_EXACT = 1e-6
"""Tolerance in milliseconds, because a float may be slightly less than the whole number that is meant."""


def now_ms() -> int:
    return int(asyncio.get_running_loop().time() * 1000 + _EXACT)


def epoch_s() -> int:
    return int(wall())


def epoch_ms() -> int:
    """Return milliseconds since 1970. Use them where whole seconds are too coarse, such as for the time of a planned
    action.
    """
    return int(wall() * 1000 + _EXACT)
