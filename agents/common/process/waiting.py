"""Waits for a condition in blocking code. A keeper waits with its own clock instead, which its simulation replaces."""

import time
lazy from collections.abc import Callable, Iterator


def poll(limit_s: float, pause_s: float | Callable[[float, float], float]) -> Iterator[float]:
    """Yield the seconds that are left: at once, after each pause, and for the last time at the limit.

    The body of the caller's loop is one look. A function as `pause_s` gets the time so far and that of the last look.
    """
    began = looked = time.monotonic()
    yield limit_s
    while (left_s := began + limit_s - (now := time.monotonic())) > 0:
        next_s = pause_s(now - began, now - looked) if callable(pause_s) else pause_s
        time.sleep(min(next_s, left_s))
        looked = time.monotonic()
        yield max(0.0, began + limit_s - looked)
        if left_s <= next_s:  # A clock that rounds may never reach the limit.
            return


def wait_until(condition: Callable[[], object], limit_s: float, pause_s: float) -> bool:
    """Return whether the condition holds within the limit. Look at least once."""
    return any(condition() for _ in poll(limit_s, pause_s))
