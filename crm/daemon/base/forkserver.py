"""Starts the node's warm process (`crm.shell.forkserver`) when the first command asks for it.

Theory of operation. This daemon listens on RUN_DIR/warm.sock until a client connects, and passes the socket to a
process that answers from then on. That process ends soon after the last command, or when its files have changed (an
upgrade); then this daemon listens again. An idle node has no such process. Commands work without it, only slower: after
several failures this daemon stops listening for a while. A process that shows no progress while a client waits is
replaced.
"""

import asyncio
import contextlib
import logging
import os
import socket
import sys
from pathlib import Path
from typing import Final

from agents.common.ipc.socket_names import FORKSERVER_SOCKET
from agents.common.process import cpu_weight
from agents.common.process.input_wait import readable
from agents.common.process.stillness import NO_PROGRESS
from crm.daemon.base import clock, progress

QUICK_S: Final = 2.0
"""Time in seconds; a process that ends sooner has failed."""
FAILURES: Final = 5
"""Number of consecutive failures after which there is no attempt for `RETRY_S`."""
RETRY_S: Final = 60.0
BACKLOG: Final = 64

_log = logging.getLogger("vigil.warm")


async def serve(run_dir: Path, on_replaced: progress.Replaced) -> None:
    """Start a process for commands whenever a client connects."""
    path = run_dir / FORKSERVER_SOCKET
    while True:
        try:
            listener = _listen(path)
        except OSError as error:
            _log.warning("commands start slowly, since %s cannot be made: %s", path, error)
            return
        await _serve_until_it_fails(listener, on_replaced)
        path.unlink(missing_ok=True)
        _log.warning("commands start slowly: the process that starts them has failed %d times", FAILURES)
        await asyncio.sleep(RETRY_S)


async def _serve_until_it_fails(listener: socket.socket, on_replaced: progress.Replaced) -> None:
    loop = asyncio.get_running_loop()
    failures = 0
    with listener:
        while failures < FAILURES:
            await _readable(listener.fileno())
            began = loop.time()
            code = await _run(listener, on_replaced)  # On a busy machine, even a failed import is not quick.
            failures = failures + 1 if code > 0 or loop.time() - began < QUICK_S else 0


def _listen(path: Path) -> socket.socket:
    """Return a socket to which only the user of this daemon may connect."""
    path.unlink(missing_ok=True)
    listener = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    before = os.umask(0o177)
    try:
        listener.bind(str(path))
    finally:
        os.umask(before)
    listener.listen(BACKLOG)
    return listener


async def _run(listener: socket.socket, on_replaced: progress.Replaced) -> int:
    """Start the process, and return its exit code when it has ended."""
    alive, theirs = os.pipe()  # the process holds the other end, so its end can be noticed without a timer
    try:
        command = (sys.executable, "-m", "crm.shell.forkserver.process", str(listener.fileno()), str(theirs))
        process = await asyncio.create_subprocess_exec(*command, pass_fds=(listener.fileno(), theirs))
        cpu_weight.pass_on(process.pid)  # An agent may be waiting. Each command gets the weight of its caller.
    except BaseException:
        os.close(alive)
        raise
    finally:
        os.close(theirs)
    watch = asyncio.create_task(_end_if_it_hangs(process, listener, on_replaced))
    try:
        await _readable(alive)
    finally:
        watch.cancel()
        os.close(alive)
        with contextlib.suppress(ProcessLookupError):
            process.kill()
        code = await process.wait()
    return code


async def _end_if_it_hangs(
    process: asyncio.subprocess.Process, listener: socket.socket, on_replaced: progress.Replaced
) -> None:
    """Kill a process that leaves a client waiting. One that has given up is still in the listener's queue."""
    while not (readable([listener.fileno()], 0) and await progress.hangs(process.pid)):
        await clock.until_tick(progress.WATCH_MS)
    with contextlib.suppress(ProcessLookupError):
        process.kill()
        on_replaced("the warm process", NO_PROGRESS)


async def _readable(descriptor: int) -> None:
    loop = asyncio.get_running_loop()
    ready = asyncio.Event()
    loop.add_reader(descriptor, ready.set)
    try:
        await ready.wait()
    finally:
        loop.remove_reader(descriptor)
