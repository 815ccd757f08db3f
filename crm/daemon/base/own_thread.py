"""Runs long work beside the event loop."""

import asyncio
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from agents.common.process import cpu_weight


async def in_own_thread[T](work: Callable[[], T]) -> T:
    """Call a function in a new thread, and return its result. It must not change trees of the event loop.

    All trees that lxml parses in one thread share a table of names, which has no lock. A thread of a pool would use its
    table again, while the event loop changes the tree that it has got earlier.
    """
    thread = ThreadPoolExecutor(1, "xml", cpu_weight.pass_on)
    try:
        return await asyncio.get_running_loop().run_in_executor(thread, work)
    finally:
        thread.shutdown(wait=False)
