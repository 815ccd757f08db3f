"""Runs calls that use a disk in a thread, so that a disk which hangs cannot stop the heartbeats.

A local disk hangs while a hypervisor takes a snapshot (fsfreeze(8)), while multipath looks for another path, or while
the kernel writes a large backlog. The node is healthy then, and must not be taken for dead.
"""

import asyncio
import concurrent.futures
import contextlib
import queue
import threading
from collections.abc import Callable
from concurrent.futures import Future
from typing import Any

from agents.common.process.clock import now_ms
from agents.common.process.realtime import raise_priority


class DiskThread:
    """Executes calls one after the other. It is a daemon thread, so the process does not wait for it when it ends.

    `realtime`: give the thread the priority of messaging. A thread with less priority could lose the CPU while it holds
    the interpreter's lock, and so stop the heartbeats on a busy machine.
    """

    def __init__(self, name: str, *, realtime: bool) -> None:
        self._jobs: queue.SimpleQueue[tuple[Callable[[], Any], Future[Any]] | None] = queue.SimpleQueue()
        self._newest: Future[Any] | None = None
        self._overdue = False
        self._began_ms: int | None = None
        threading.Thread(target=self._run, args=(realtime,), name=name, daemon=True).start()

    @property
    def waiting(self) -> int:
        """The number of calls that have not begun."""
        return self._jobs.qsize()

    @property
    def busy_ms(self) -> int:
        """The time for which the present call has been running."""
        began_ms = self._began_ms
        return 0 if began_ms is None else now_ms() - began_ms

    @property
    def _hangs(self) -> bool:
        """True from the moment when a call took too long for `wait` until all calls have ended."""
        return self._overdue and self._newest is not None and not self._newest.done()

    def call[T](self, job: Callable[[], T]) -> Future[T]:
        """Execute a call after all earlier ones."""
        self._overdue = self._hangs
        future: Future[T] = Future()
        self._newest = future
        self._jobs.put((job, future))
        return future

    def wait(self, limit_ms: int) -> bool:
        """Wait until all calls have ended, and return whether they have. Do not wait for a disk that already hangs."""
        if self._newest is not None and not self._hangs:
            self._overdue = not concurrent.futures.wait([self._newest], limit_ms / 1000).done
        return not self._hangs

    def end(self, limit_ms: int | None = 0) -> None:
        """End the thread after its last call, and wait for that up to a limit. None: wait without limit."""
        self._jobs.put(None)
        if self._newest is not None:
            concurrent.futures.wait([self._newest], None if limit_ms is None else limit_ms / 1000)

    def _run(self, realtime: bool) -> None:
        if realtime:
            with contextlib.suppress(OSError):  # the daemon has logged that this is not permitted
                raise_priority(0)  # sched_setscheduler(2): 0 is the calling thread
        while (entry := self._jobs.get()) is not None:
            job, future = entry
            self._began_ms = now_ms()
            try:
                future.set_result(job())
            except Exception as error:  # the caller that reads the result handles it
                future.set_exception(error)
            self._began_ms = None


def when_done[T](future: Future[T], callback: Callable[[Future[T]], object]) -> None:
    """Call a function in the running event loop when a call of a `DiskThread` has ended."""
    loop = asyncio.get_running_loop()

    def tell(done: Future[T]) -> None:
        with contextlib.suppress(RuntimeError):  # the loop has ended
            loop.call_soon_threadsafe(callback, done)

    future.add_done_callback(tell)


async def result_of[T](future: Future[T]) -> T:
    """Wait for a call of a `DiskThread`, and return its result."""
    ended = asyncio.Event()
    when_done(future, lambda _: ended.set())
    await ended.wait()
    return future.result()
