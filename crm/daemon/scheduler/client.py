"""Sends questions to the policy worker, one at a time, and replaces a worker that is lost.

Theory of operation. `ask` sends the document and returns at once. The callback gets exactly one answer for each
question: a graph, or the reason why there is none. If a worker ends or exceeds its time, the answer reports this, and
the next question starts another worker. One that hangs is replaced at once, and the new one gets the same question.

A worker that is not needed ends some time after its last question. Now and then one is started, only to prove that this
member could become the DC. If none gets as far as loading the engine, the daemon answers all questions itself. It also
judges the health itself if the worker keeps giving no such answer, so that an alert about an outage needs no worker.
"""

import asyncio
import contextlib
import logging
import os
import signal
import socket
import sys
import time
from collections.abc import Callable
from functools import partial
from typing import Any, Final

from agents.common.process import cpu_weight
from crm.core.controller.transitions.graph import Graph
from crm.daemon.base.own_thread import in_own_thread
from crm.daemon.base.progress import HangError, unless_it_hangs
from crm.daemon.scheduler import graph_pieces
from crm.daemon.scheduler.worker import (
    ANSWER,
    CHECKS,
    DECISION_LIMIT_S,
    HEALTH,
    METRICS,
    OK,
    QUESTION,
    READY,
    answer_once,
)

IDLE_S: Final = 90.0
"""A worker that is not needed ends after this time. It outlasts the usual pause between two scrapes of metrics."""

PROOF_S: Final = 300.0
"""Time without a worker after which one is started on trial. A failed trial is repeated after `IDLE_S`."""
ATTEMPTS: Final = 2
SURVEYS: Final = 4
"""Of so many questions about the health in a row, at least one gets an answer."""

Answered = Callable[[int, Graph | None, str], None]
"""Callback with the number of the question, the graph or None, and the error."""

_log = logging.getLogger("vigil.policy")


class PolicyClient:
    """The daemon's connection to the policy worker.

    `pid` and `channel` come from `worker.fork()`, called before the event loop ran.
    """

    def __init__(self, answered: Answered, pid: int, channel: socket.socket) -> None:
        self._answered = answered
        self._pid = pid
        self._channel: socket.socket | None = channel
        self._spawned: asyncio.subprocess.Process | None = None
        self._task: asyncio.Task[Any] | None = None
        self._last_description = 0
        self._idle: asyncio.TimerHandle | None = None
        self._is_needed: Callable[[], bool] = lambda: True
        self._idle_s = IDLE_S
        self._is_ready = False
        self._missed_surveys = 0
        self.cannot_start = False
        """Whether the last workers have ended or hung before they had loaded the engine."""
        self.on_replaced: Callable[[str], object] = lambda why: None
        self.decisions = 0
        self.decision_s = 0.0
        """Number of answered questions, and the total time of their answers."""
        self.last_decision_s = 0.0

    @property
    def pid(self) -> int:
        """0 while there is no worker."""
        return self._pid

    @property
    def busy(self) -> bool:
        return self._task is not None and not self._task.done()

    def keep_while(self, is_needed: Callable[[], bool], idle_s: float = IDLE_S) -> None:
        """Let the worker end after `idle_s` without a question, unless it is needed then."""
        self._is_needed, self._idle_s = is_needed, idle_s
        self._on_use()

    def prepare(self) -> None:
        """Start a worker if one is needed, so that the next question does not wait for it."""
        if self._channel is None and self._is_needed():
            self._task = asyncio.create_task(self._start_ahead(self._task))

    async def _start_ahead(self, before: asyncio.Task[Any] | None) -> None:
        if before is not None and not before.done():
            await before
        await self._ready_worker()

    def _on_use(self, wait_s: float | None = None) -> None:
        if self._idle is not None:
            self._idle.cancel()
        self._idle = asyncio.get_running_loop().call_later(self._idle_s if wait_s is None else wait_s, self._on_idle)

    def _on_idle(self) -> None:
        if self.busy or (self._is_needed() and self._pid):
            self._on_use()
        else:
            self._task = asyncio.create_task(self._rest())

    async def _rest(self) -> None:
        """End a worker that is not needed. If there is none, first prove that one can start."""
        if not self._pid:
            await self._ready_worker()
        if not self._is_needed():
            await self._drop()
        self._on_use(IDLE_S if self.cannot_start or self._pid else PROOF_S)

    def ask(self, number: int, document: bytes, epoch_s: int) -> None:
        """Send one question. The caller waits for its answer before the next one."""
        self._task = asyncio.create_task(self._exchange(number, document, epoch_s, self._task))
        self._task.add_done_callback(_tell_what_escaped)

    async def describe(self, document: bytes, epoch_s: int) -> str | None:
        """Return the metrics of this CIB; None when the worker is busy or has failed."""
        text = await self._ask_aside(METRICS, document, epoch_s)
        return None if text is None else text.decode()

    async def survey(self, document: bytes, epoch_s: int) -> bytes | None:
        """Return the health of this CIB for alerts; None when the worker is busy or has failed."""
        text = await self._ask_aside(HEALTH, document, epoch_s)
        if text is None and self._missed_surveys + 1 >= SURVEYS:
            verdict, own = await _answer_here(HEALTH, document, epoch_s)
            text = own if verdict == OK else None
        self._missed_surveys = self._missed_surveys + 1 if text is None else 0
        return text

    async def list_checks(self, document: bytes, member: str, epoch_s: int) -> Graph | None:
        """Return a member's checks of spare nodes; None when the worker is busy or has failed."""
        text = await self._ask_aside(CHECKS, document + b"\0" + member.encode(), epoch_s)
        return None if text is None else await graph_pieces.load(text, lambda: asyncio.sleep(0))

    async def _ask_aside(self, kind: int, document: bytes, epoch_s: int) -> bytes | None:
        """Return the answer to a question that is no decision; None when the worker is busy or has failed."""
        if self.busy:
            return None
        task = asyncio.create_task(self._describe(kind, document, epoch_s))
        self._task = task
        # The caller may be cancelled. The worker's answer must still be read from the channel.
        return await asyncio.shield(task)

    async def _describe(self, kind: int, document: bytes, epoch_s: int) -> bytes | None:
        self._last_description += 1
        try:
            async with asyncio.timeout(DECISION_LIMIT_S):
                verdict, text = await self._find_answer(kind | self._last_description, document, epoch_s)
        except (OSError, EOFError, TimeoutError) as problem:
            _log.warning("the policy worker did not describe the cluster: %s", problem or "it ended")
            await self._drop()
            return None
        if verdict != OK:
            _log.warning("the policy worker could not describe the cluster: %s", text.decode(errors="replace"))
        return text if verdict == OK else None

    async def close(self) -> None:
        try:
            if self._task is not None:
                self._task.cancel()
                with contextlib.suppress(asyncio.CancelledError):
                    await self._task
        finally:
            if self._idle is not None:
                self._idle.cancel()
            await self._drop()

    async def _exchange(self, number: int, document: bytes, epoch_s: int, before: asyncio.Task[Any] | None) -> None:
        if before is not None and not before.done():
            await before
        began = time.monotonic()
        graph: Graph | None = None
        error = ""
        try:
            async with asyncio.timeout(DECISION_LIMIT_S):
                verdict, text = await self._find_answer(number, document, epoch_s)
            if verdict == OK:
                graph = await graph_pieces.load(text, lambda: asyncio.sleep(0))
            else:
                error = text.decode(errors="replace")
        except TimeoutError:
            error = f"no decision within {DECISION_LIMIT_S:.0f} s"
            await self._drop()
        except (OSError, EOFError) as problem:
            error = f"the policy worker is gone ({problem or 'it ended'})"
            await self._drop()
        self.last_decision_s = time.monotonic() - began
        self.decisions += 1
        self.decision_s += self.last_decision_s
        self._answered(number, graph, error)

    async def _find_answer(self, number: int, document: bytes, epoch_s: int) -> tuple[int, bytes]:
        """Raise OSError or EOFError if a worker ends during the question. That question could end the crm, too."""
        for _ in range(ATTEMPTS):
            if (channel := await self._ready_worker()) is None:
                break
            try:
                return await unless_it_hangs(self._pid, _ask(channel, number, document, epoch_s))
            except HangError as problem:
                self.on_replaced(str(problem))
                await self._drop()
        return await _answer_here(number, document, epoch_s)

    async def _ready_worker(self) -> socket.socket | None:
        """Return the channel of a worker that has loaded the engine; None if there can be none."""
        self._on_use()
        for _ in range(ATTEMPTS):
            try:
                channel = self._channel or await self._start()
                if not self._is_ready:
                    channel.setblocking(False)
                    await unless_it_hangs(self._pid, _receive(channel, len(READY)))
            except (OSError, EOFError, HangError) as problem:
                why = str(problem) or "it has ended"
                await self._drop()
            else:
                self._is_ready, self.cannot_start = True, False
                return channel
        if not self.cannot_start:
            _log.warning("no policy worker can start (%s), so the crm does its work", why)
        self.cannot_start = True
        return None

    async def _start(self) -> socket.socket:
        ours, theirs = socket.socketpair()
        command = (sys.executable, "-m", "crm.daemon.scheduler.worker", str(theirs.fileno()))
        try:
            self._spawned = await asyncio.create_subprocess_exec(*command, pass_fds=(theirs.fileno(),))
        except OSError:
            ours.close()
            raise
        finally:
            theirs.close()
        self._pid = self._spawned.pid
        cpu_weight.pass_on(self._pid)
        self._channel = ours
        _log.info("started a policy worker (process %d)", self._pid)
        return ours

    async def _drop(self) -> None:
        if self._channel is not None:
            self._channel.close()
            self._channel = None
        pid, self._pid, self._is_ready = self._pid, 0, False
        if not pid:
            return
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)  # a child that was not reaped yet, so its id cannot belong to another process
        if self._spawned is not None:
            await self._spawned.wait()
            self._spawned = None
        else:
            with contextlib.suppress(ChildProcessError):  # the forked worker, which was just killed
                await asyncio.to_thread(os.waitpid, pid, 0)


async def _answer_here(number: int, document: bytes, epoch_s: int) -> tuple[int, bytes]:
    answer = partial(answer_once, number, document, epoch_s)
    with contextlib.suppress(RuntimeError):  # No thread can start.
        return await in_own_thread(answer)
    # This blocks the event loop. But a new DC that waited for a worker would hold up the whole cluster.
    return answer()


def _tell_what_escaped(task: asyncio.Task[Any]) -> None:
    """Report an exception of this task to the event loop, since no caller awaits the task.

    Otherwise the DC would wait for the answer forever.
    """
    if not task.cancelled() and task.exception() is not None:
        context = {"message": "the answer of the policy worker was not taken", "exception": task.exception()}
        asyncio.get_running_loop().call_exception_handler(context)


async def _ask(channel: socket.socket, number: int, document: bytes, epoch_s: int) -> tuple[int, bytes]:
    loop = asyncio.get_running_loop()
    await loop.sock_sendall(channel, QUESTION.pack(number, epoch_s, len(document)) + document)
    while True:
        answered, verdict, length = ANSWER.unpack(await _receive(channel, ANSWER.size))
        text = await _receive(channel, length)
        if answered == number:
            return verdict, text


async def _receive(channel: socket.socket, length: int) -> bytes:
    loop = asyncio.get_running_loop()
    data = bytearray(length)
    view = memoryview(data)
    while view:
        count = await loop.sock_recv_into(channel, view)
        if count == 0:
            raise EOFError
        view = view[count:]
    return bytes(data)
