"""Runs work that may hang beside the event loop."""

import asyncio
import threading
from collections.abc import Callable
from contextlib import suppress


async def in_loose_thread[T](work: Callable[[], T]) -> T:
    """Call a function that may never return. Unlike a thread of a pool, it does not hold up the end of the process."""
    run, result = errand(work)
    threading.Thread(target=run, daemon=True).start()
    return await result


def errand[T](work: Callable[[], T]) -> tuple[Callable[[], None], asyncio.Future[T]]:
    """Return a function with which another thread does some work, and the future of its result."""
    loop = asyncio.get_running_loop()
    future: asyncio.Future[T] = loop.create_future()

    def settle(setter: Callable[..., None], value: object) -> None:
        if not future.cancelled():
            setter(value)

    def deliver(setter: Callable[..., None], value: object) -> None:
        with suppress(RuntimeError):  # The loop has ended.
            loop.call_soon_threadsafe(settle, setter, value)

    def run() -> None:
        try:
            deliver(future.set_result, work())
        except Exception as error:  # The caller gets it.
            deliver(future.set_exception, error)

    return run, future
