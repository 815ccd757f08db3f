"""An event loop in virtual time, with processes that can be killed and stopped.

Theory of operation. The daemon's asyncio code runs on this loop unchanged. Each callback, timer and completed write is
an entry in the world's only queue (`Clock`). So everything on all nodes shares one time and one order, and the
seed determines both. There are no sockets, threads or processes. Code that asks the loop for one gets
`NotImplementedError`.

A `Process` is the target of SIGKILL and SIGSTOP. Each callback belongs to the process in whose context it was created.
Callbacks of a killed process never run again, and nothing is cleaned up, as in reality. Those of a stopped process
wait.
"""

import asyncio
import contextlib
import contextvars
import inspect
from collections import deque
from collections.abc import Callable, Coroutine
from dataclasses import dataclass, field
from functools import partial
from typing import Any, Final, cast

from crm.simulator.clock import Clock, Violation

COMPUTING_S: Final = 0.02
"""Time that a computation beside the event loop takes."""
_EXACT = 1e-6
MAX_CALLS: Final = 20_000
"""Maximum number of callbacks in one virtual millisecond. More of them mean an endless loop."""

MAX_ENDINGS: Final = 20
"""Maximum number of attempts to close a coroutine that waits again while it is closed."""


@dataclass(slots=True, eq=False)
class Process:
    """A process of a simulated machine. `held` has the callbacks that wait while it is stopped."""

    name: str
    alive: bool = True
    stopped: bool = False
    held: deque[asyncio.Handle] = field(default_factory=deque)
    tasks: list[asyncio.Task[Any]] = field(default_factory=list)

    def kill(self) -> None:
        self.alive = False
        self.held.clear()


CURRENT: contextvars.ContextVar[Process | None] = contextvars.ContextVar("process", default=None)

Execute = Callable[[Process | None, Callable[[], Any], asyncio.Future[Any]], None]
"""Function that does blocking work (a write to disk) for a process, and then resolves the future."""


class VirtualLoop(asyncio.AbstractEventLoop):
    """An event loop in virtual time for several processes.

    `failed` gets exceptions that no callback or task of a living process has caught.
    """

    def __init__(self, clock: Clock, execute: Execute, failed: Callable[[Process | None, str, object], None]) -> None:
        self._clock = clock
        self._execute = execute
        self._failed = failed
        self._ended = False
        self._moment = (0, 0)

    # --- what asyncio asks for

    def get_debug(self) -> bool:
        return False

    def is_running(self) -> bool:
        return True

    def is_closed(self) -> bool:
        return self._ended

    def time(self) -> float:
        return self._clock.now / 1000

    def create_future(self) -> asyncio.Future[Any]:
        return asyncio.Future(loop=self)

    def create_task(self, coro: Any, *, name: str | None = None, context: Any = None, **_: Any) -> asyncio.Task[Any]:
        if self._ended:
            coro.close()
            stillborn = self.create_future()
            stillborn.cancel()
            return cast("asyncio.Task[Any]", stillborn)
        task: asyncio.Task[Any] = asyncio.Task(coro, loop=self, name=name, context=context)
        process = CURRENT.get()
        if process is not None:
            process.tasks.append(task)
            task.add_done_callback(process.tasks.remove)
        return task

    def call_soon(self, callback: Any, *args: Any, context: Any = None) -> asyncio.Handle:  # type: ignore[override]
        handle = asyncio.Handle(callback, args, self, context)
        if not self._ended:
            self._clock.at(self._clock.now, self._run, handle)
        return handle

    def call_soon_threadsafe(self, callback: Any, *args: Any, context: Any = None) -> asyncio.Handle:  # type: ignore[override]
        return self.call_soon(callback, *args, context=context)

    def call_later(self, delay: float, callback: Any, *args: Any, context: Any = None) -> asyncio.TimerHandle:  # type: ignore[override]
        return self.call_at(self.time() + delay, callback, *args, context=context)

    def call_at(self, when: float, callback: Any, *args: Any, context: Any = None) -> asyncio.TimerHandle:  # type: ignore[override]
        return self._at(-int(-(when * 1000 - _EXACT) // 1), callback, args, context)

    def _timer_handle_cancelled(self, handle: asyncio.TimerHandle) -> None:
        """Do nothing: a cancelled timer stays in the queue without effect."""

    def run_in_executor(self, executor: Any, func: Any, *args: Any) -> Any:  # type: ignore[override]
        future = self.create_future()
        if executor is None:
            self._execute(CURRENT.get(), partial(func, *args), future)
        else:  # a computation in a thread of its own, which no disk delays
            self.call_later(COMPUTING_S, _compute, partial(func, *args), future)
        return future

    def call_exception_handler(self, context: dict[str, Any]) -> None:
        if not self._ended:
            self._failed(CURRENT.get(), str(context.get("message")), context.get("exception"))

    def default_exception_handler(self, context: dict[str, Any]) -> None:
        self.call_exception_handler(context)

    # --- running

    def _at(self, when_ms: int, callback: Any, args: tuple[Any, ...], context: Any) -> asyncio.TimerHandle:
        handle = asyncio.TimerHandle(when_ms / 1000, callback, args, self, context)
        if not self._ended:
            self._clock.at(when_ms, self._run, handle)
        return handle

    def _run(self, handle: asyncio.Handle) -> None:
        if handle._cancelled:
            return
        moment, count = self._moment
        self._moment = (moment, count + 1) if moment == self._clock.now else (self._clock.now, 0)
        if count > MAX_CALLS:
            raise Violation(
                f"a loop without end: more than {MAX_CALLS} callbacks in one millisecond, the last {handle}"
            )
        process: Process | None = handle._context.get(CURRENT)  # type: ignore[attr-defined]
        if process is None or (process.alive and not process.stopped):
            handle._run()
        elif process.alive:
            process.held.append(handle)

    def go_on(self, process: Process) -> None:
        """Continue the process, as SIGCONT does. The waiting callbacks run in their order."""
        process.stopped = False
        held, process.held = process.held, deque()
        for handle in held:
            self._clock.at(self._clock.now, self._run, handle)

    def start(self, process: Process, work: Callable[[], Coroutine[Any, Any, Any]]) -> asyncio.Task[Any]:
        """Run a coroutine as a part of the process."""
        context = contextvars.copy_context()
        context.run(CURRENT.set, process)
        return context.run(lambda: self.create_task(work()))

    def end(self, processes: list[Process]) -> None:
        """End all coroutines in order after the run, so that none acts later."""
        self._ended = True
        for process in processes:
            for task in list(process.tasks):
                task._log_destroy_pending = False  # type: ignore[attr-defined]
                _take_apart(task.get_coro())


def _take_apart(coro: Any) -> None:
    """Close a coroutine of a killed process, even if it waits again while it is closed.

    A coroutine that is only half closed would continue when Python frees its memory, without a loop.
    """
    for _ in range(MAX_ENDINGS):
        if coro is None or inspect.getcoroutinestate(coro) == inspect.CORO_CLOSED:
            return
        with contextlib.suppress(Exception, GeneratorExit):
            coro.close()


def _compute(work: Callable[[], Any], future: asyncio.Future[Any]) -> None:
    """Do the work of a thread, and give its result to the task that waits."""
    if future.done():
        return
    try:
        future.set_result(work())
    except Exception as error:  # as with a real thread, the waiting task gets the error
        future.set_exception(error)
