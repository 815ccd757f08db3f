"""The two clocks of the crm daemon: monotonic milliseconds for all timers, and seconds since the epoch for records.

Monotonic time comes from the event loop, so that everything in the daemon uses the same time. A loop with its own time,
such as the simulator's, then controls the whole daemon. `wall` can be replaced for the same reason.
"""

import asyncio
import time
from collections.abc import Callable

from agents.common.ticks import Ticks

wall: Callable[[], float] = time.time
"""Seconds since the epoch."""

ticks = Ticks()
"""The daemon replaces these by the ticks that it shares with messaging."""
PULSE_MS = 2000
"""The period of all that an idle crm does regularly, besides vouching. Longer periods are multiples of it."""

_EXACT = 1e-6
"""Tolerance in milliseconds, because a float may be slightly less than the whole number that is meant."""


def now_ms() -> int:
    return int(asyncio.get_running_loop().time() * 1000 + _EXACT)


def next_tick_ms(period_ms: int = PULSE_MS) -> int:
    return ticks.after(now_ms(), period_ms)


def at_tick(call: Callable[[], object], period_ms: int = PULSE_MS) -> asyncio.TimerHandle:
    """Call a function at the next tick of a period (`agents.common.ticks`)."""
    return asyncio.get_running_loop().call_at(next_tick_ms(period_ms) / 1000, call)


async def until_tick(period_ms: int = PULSE_MS) -> None:
    """Wait for the next tick of a period."""
    await asyncio.sleep(next_tick_ms(period_ms) / 1000 - asyncio.get_running_loop().time())


def epoch_s() -> int:
    return int(wall())


def epoch_ms() -> int:
    """Return milliseconds since 1970. Use them where whole seconds are too coarse, such as for the time of a planned
    action.
    """
    return int(wall() * 1000 + _EXACT)
