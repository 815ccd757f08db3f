"""Runs background tasks that nobody awaits, and reports the error of each one that fails.

The event loop keeps only weak references to tasks, and it reports a forgotten error only when the task is freed
(Python's manual, `asyncio.create_task`). So each part of a daemon starts its tasks here.
"""

import asyncio
from collections.abc import Callable, Coroutine
from typing import Any

Broken = Callable[[BaseException], None]
"""Callback for an internal error. In a daemon it ends the process."""


class Tasks:
    """The background tasks of one part of a daemon. `broken` gets the error of a task that fails."""

    def __init__(self, broken: Broken) -> None:
        self._broken = broken
        # A dictionary keeps the order, so a simulated run cancels its tasks in the same order each time.
        self._running: dict[asyncio.Task[Any], None] = {}

    def start[T](self, work: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
        task = asyncio.create_task(work)
        self._running[task] = None
        task.add_done_callback(self._ended)
        return task

    async def wait_for_one(self) -> None:
        """Wait until one of the tasks has ended. At least one must be running."""
        await asyncio.wait(self._running, return_when=asyncio.FIRST_COMPLETED)

    async def finish(self) -> None:
        """Wait until all tasks have ended, including those that begin meanwhile."""
        while self._running:
            # Not gather(): since Python 3.12 it does not yield to the event loop for tasks that have just ended. Their
            # callbacks would never remove them.
            await asyncio.wait(self._running)

    async def cancel(self) -> None:
        """Cancel all tasks, including those that begin meanwhile, and wait until they have ended."""
        while self._running:
            for task in self._running:
                task.cancel()
            await asyncio.wait(self._running)

    def _ended(self, task: asyncio.Task[Any]) -> None:
        del self._running[task]
        if not task.cancelled() and (error := task.exception()) is not None:
            self._broken(error)
