"""Runs one child process, and makes sure that it ends.

Theory of operation. A child gets its own session, and so its own process group. Everything that it starts in that group
can be ended together with it. Its output is read while it runs and limited in size, so that an agent with much output
neither blocks nor fills our memory. A pidfd signals the end, without a SIGCHLD handler or a thread for each child. Only
the end of the child counts, not the end of its output, because a daemon that the agent started keeps those pipes open.

After the timeout, the whole group gets SIGTERM, and SIGKILL after `TERM_GRACE_MS`. A child that cannot even be killed
(because it waits for a dead disk) is given up after `KILL_PATIENCE_MS` and reported.

The daemon may be protected from the kernel's out-of-memory killer. Its children are not. A service with a memory leak
must be killed before the sshd that an administrator needs to log in (`unprotected`).

Ending a group is safe although process ids are used again. The kernel does not reuse an id while a group or session
with that number exists, and we reap the child only afterwards.
"""

import asyncio
import contextlib
import os
import resource
import signal
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from agents.common.linux.syscalls import memory_file, pidfd_open
lazy from agents.runner.priority import Priority

TERM_GRACE_MS: Final = 500
"""Milliseconds between SIGTERM and SIGKILL. This is enough for a handler that removes a temporary file."""
KILL_PATIENCE_MS: Final = 5_000
"""Milliseconds that we wait for a killed process to disappear."""
STDOUT_LIMIT: Final = 1 << 20
"""Maximum number of bytes of standard output, from the beginning. The longest known meta-data have about 60 KiB."""
STDERR_LIMIT: Final = 1 << 16
"""Maximum number of bytes of standard error, from the end, where the exit reason is."""
UMASK: Final = 0o026
"""File mode mask of agents, as in Pacemaker."""
LISTEN_AFTER_S: Final = 0.1
"""Seconds after which the event loop begins to read a child's output.

Most agents end earlier and write little, so the pipe holds their output until then. This saves four calls of the kernel
for each agent. A child that fills its pipe earlier has to wait for so long.
"""
_CHUNK: Final = 1 << 16
_STARTED: Final = 19
"""Index of the start time in /proc/PID/stat, if the state has index 0."""
OOM_SCORE_ADJ: Final = Path("/proc/self/oom_score_adj")
_SCORE_BYTES: Final = 16
_RLIMIT_LOCKS: Final = 10
_RESULT_BY_POLL_MS: Final = 10


@dataclass(frozen=True, slots=True)
class Ended:
    """Result of a child process.

    `code` is None if a signal ended the child (`signal`), or if it could not be killed (`undead`). `busy_with`: the
    command that the child was waiting for at its time limit, "" if there was none.
    """

    code: int | None
    signal: int
    stdout: bytes
    stderr: bytes
    timed_out: bool
    undead: bool
    run_ms: int
    busy_with: str = ""


class _Output:
    """One output stream of limited size. `tail` keeps the last `limit` bytes, otherwise the first.

    `write_end` is the file descriptor for the child. Its creator closes it.
    """

    def __init__(self, limit: int, tail: bool) -> None:
        self._fd, self.write_end = os.pipe()
        self._limit = limit
        self._tail = tail
        self._data = bytearray()
        self._open = True
        self._listening = False
        os.set_blocking(self._fd, False)

    def listen(self) -> None:
        """Let the event loop read the output as soon as there is any."""
        if self._open:
            self._listening = True
            asyncio.get_running_loop().add_reader(self._fd, self.drain)

    def drain(self) -> None:
        """Read the available output, but only a few chunks, so that an endless writer cannot block the event loop."""
        for _ in range(4):
            if not self._open:
                return
            try:
                chunk = os.read(self._fd, _CHUNK)
            except BlockingIOError:
                return
            if not chunk:
                self.close()
                return
            room = self._limit - len(self._data)
            if self._tail:
                self._data += chunk
                del self._data[: max(0, len(self._data) - self._limit)]
            elif room > 0:
                self._data += chunk[:room]

    def close(self) -> None:
        if self._open:
            self._open = False
            if self._listening:
                asyncio.get_running_loop().remove_reader(self._fd)
            os.close(self._fd)

    def take(self) -> bytes:
        self.drain()
        self.close()
        return bytes(self._data)


class Child:
    """Running child process. `pid` is also the id of its process group and session."""

    def __init__(
        self,
        argv: Sequence[str],
        environment: Mapping[str, str],
        stdin: bytes | None,
        cwd: str,
        mark: int = 0,
        umask: int = UMASK,
    ) -> None:
        """Start the program. Raise OSError if it cannot be executed."""
        self._began = time.monotonic()
        with contextlib.ExitStack() as of_the_child, contextlib.ExitStack() as after_error:
            source = _stdin(stdin)
            of_the_child.callback(os.close, source)
            outputs = []
            for limit, tail in ((STDOUT_LIMIT, False), (STDERR_LIMIT, True)):
                outputs.append(output := _Output(limit, tail))
                of_the_child.callback(os.close, output.write_end)
                after_error.callback(output.close)
            self._out, self._err = outputs
            with unprotected(), marked(mark):
                self._process = subprocess.Popen(
                    argv,
                    stdin=source,
                    stdout=self._out.write_end,
                    stderr=self._err.write_end,
                    env=environment,
                    cwd=cwd,
                    umask=umask,
                    start_new_session=True,
                )
            after_error.pop_all()
        self.pid = self._process.pid
        self._reading = asyncio.get_running_loop().call_later(LISTEN_AFTER_S, self._listen)
        self._timed_out = False
        self._busy_with = ""
        self._favour: Priority | None = None

    def give(self, favour: Priority) -> None:
        """Give the child a higher weight."""
        self._favour = favour
        favour.begin(self.pid)

    async def wait(self, timeout_ms: int) -> Ended:
        """Wait for the end of the child.

        `timeout_ms` 0 means no limit. If this call is cancelled, the child is ended first.
        """
        gone = _exit_of(self.pid)
        try:
            ended = await _within(gone, timeout_ms)
            if not ended:
                self._timed_out = True
                self._busy_with = youngest_command(self.pid)
                ended = await self._end(gone)
        except asyncio.CancelledError:
            # After a cancellation, the agent must not run any longer.
            await asyncio.shield(self._end(gone))
            self._reap()
            raise
        finally:
            self._reading.cancel()
            stdout, stderr = self._out.take(), self._err.take()
        status = self._reap() if ended else None
        return Ended(
            code=None if status is None or status < 0 else status,
            signal=-status if status is not None and status < 0 else 0,
            stdout=stdout,
            stderr=stderr,
            timed_out=self._timed_out,
            undead=status is None,
            run_ms=round((time.monotonic() - self._began) * 1000),
            busy_with=self._busy_with,
        )

    def _listen(self) -> None:
        self._out.listen()
        self._err.listen()

    async def _end(self, gone: asyncio.Future[None]) -> bool:
        signal_group(self.pid, signal.SIGTERM)
        ended = await _within(gone, TERM_GRACE_MS)
        # The leader may have ended while its children ignore SIGTERM, so the group is killed in any case. The leader
        # has not been reaped yet, so its number still belongs to this group.
        signal_group(self.pid, signal.SIGKILL)
        return ended or await _within(gone, KILL_PATIENCE_MS)

    def _reap(self) -> int | None:
        if self._favour is not None:
            self._favour.end()
        return self._process.poll()


async def run_process(
    argv: Sequence[str],
    environment: Mapping[str, str],
    timeout_ms: int,
    *,
    stdin: bytes | None = None,
    cwd: str = "/",
    started: Callable[[int], None] | None = None,
    mark: int = 0,
    favour: Priority | None = None,
    umask: int = UMASK,
) -> Ended:
    """Run a program until it ends. Raise OSError if it cannot be executed. `started` gets the process id."""
    child = Child(argv, environment, stdin, cwd, mark, umask)
    if favour is not None:
        child.give(favour)
    if started is not None:
        started(child.pid)
    return await child.wait(timeout_ms)


@contextlib.contextmanager
def unprotected() -> Iterator[None]:
    """Suspend this process's protection from the out-of-memory killer while it starts a child.

    The child would otherwise inherit the protection.
    """
    try:
        fd = os.open(
            OOM_SCORE_ADJ, os.O_RDONLY | os.O_CLOEXEC
        )  # for each agent: a file object costs five times as much
        try:
            protection = os.read(fd, _SCORE_BYTES).decode("ascii").strip()
        finally:
            os.close(fd)
        if protection.startswith("-"):
            OOM_SCORE_ADJ.write_text("0", encoding="ascii")
    except OSError:
        protection = "0"
    try:
        yield
    finally:
        if protection.startswith("-"):
            with contextlib.suppress(OSError):
                OOM_SCORE_ADJ.write_text(protection, encoding="ascii")


@contextlib.contextmanager
def marked(mark: int) -> Iterator[None]:
    """Give a mark to the children that start meanwhile, and to all their descendants. 0 is no mark.

    The mark is the value of RLIMIT_LOCKS, which has had no effect since Linux 2.4.25 (getrlimit(2)). A variable would
    not do: nginx and PostgreSQL overwrite their environment with the text that `ps` shows.
    """
    with contextlib.ExitStack() as restore:
        if mark:
            with contextlib.suppress(OSError, ValueError):  # The administrator has set a hard limit.
                before = resource.getrlimit(_RLIMIT_LOCKS)
                resource.setrlimit(_RLIMIT_LOCKS, (mark, before[1]))
                restore.callback(resource.setrlimit, _RLIMIT_LOCKS, before)
        yield


def mark_of(pid: int) -> int:
    """Return the mark of a process. It is 0 if the process has none, or has ended."""
    try:
        limits = Path(f"/proc/{pid}/limits").read_text(encoding="ascii")
    except OSError:
        return 0
    value = limits.partition("Max file locks")[2].split()[:1]
    return int(value[0]) if value and value[0].isdecimal() else 0


def signal_group(pgid: int, number: signal.Signals) -> bool:
    """Send a signal to a process group. Return False if the group has ended, or belongs to another user."""
    try:
        os.killpg(pgid, number)
    except ProcessLookupError, PermissionError:
        return False
    return True


async def end_group(pgid: int) -> None:
    """End a process group that is not a child of this process, and wait until it has ended."""
    if not signal_group(pgid, signal.SIGTERM):
        return
    if not await _group_gone(pgid, TERM_GRACE_MS):
        signal_group(pgid, signal.SIGKILL)
        await _group_gone(pgid, KILL_PATIENCE_MS)


async def _group_gone(pgid: int, patience_ms: int) -> bool:
    deadline = time.monotonic() + patience_ms / 1000
    while _group_alive(pgid):
        if time.monotonic() >= deadline:
            return False
        await asyncio.sleep(_RESULT_BY_POLL_MS / 1000)
    return True


def _group_alive(pgid: int) -> bool:
    """Return whether the process group has a running member. Zombies do not count."""
    try:
        os.killpg(pgid, 0)
    except OSError:
        return False
    return group_of(pgid) == pgid or any(group_of(pid) == pgid for pid in processes() if _is_in(pid, pgid))


def _is_in(pid: int, pgid: int) -> bool:
    """Return whether a process or a zombie is in a group. This is much faster than reading a file of /proc."""
    try:
        return os.getpgid(pid) == pgid
    except OSError:
        return False


def group_of(pid: int) -> int | None:
    """Return the group of a process, or None if the process has ended."""
    try:
        fields = Path(f"/proc/{pid}/stat").read_text(errors="replace").rpartition(")")[2].split()
    except OSError:
        return None
    return None if fields[0] in "ZX" else int(fields[2])


def processes() -> Iterator[int]:
    for name in os.listdir("/proc"):  # noqa: PTH208 - pathlib costs ten times as much here
        if name.isdigit():
            yield int(name)


def _descendants(pid: int) -> Iterator[int]:
    """Yield the children of a process's main thread, their children, and so on (proc_tid_children(5)).

    A dead disk lets all monitors time out at once. On a server with thousands of processes, a search through all of
    them for each monitor would block the event loop for seconds.
    """
    parents = [pid]
    for parent in parents:
        with contextlib.suppress(OSError):
            children = [int(word) for word in Path(f"/proc/{parent}/task/{parent}/children").read_bytes().split()]
            parents += children
            yield from children


_HELPERS: Final = frozenset(("sleep", "date", "logger", "ha_logger"))


def youngest_command(pgid: int) -> str:
    """Return the command line of the process that a group started last; "" if only its leader is left.

    Commands such as `sleep` and `date` are ignored, because an agent does not hang in them. In a pipeline, the first
    command counts, because the others only wait for its output.
    """
    found: list[tuple[bool, int, str]] = []
    leader = _command_line(Path(f"/proc/{pgid}"))
    for pid in _descendants(pgid):
        folder = Path(f"/proc/{pid}")
        try:
            # The name in parentheses may have blanks. After it come the state, the parent and the group.
            fields = (folder / "stat").read_text(errors="replace").rpartition(")")[2].split()
            if int(fields[2]) != pgid:
                continue
            words = _command_line(folder)
            first = not str((folder / "fd/0").readlink()).startswith("pipe:")
        except OSError, ValueError, IndexError:
            continue
        # A subshell has the agent's own command line.
        if words and words != leader and words.partition(" ")[0].rpartition("/")[2] not in _HELPERS:
            found.append((first, int(fields[_STARTED]), words))
    return max(found, default=(False, 0, ""))[2]


def _command_line(folder: Path) -> str:
    """Return the command line of a process from its folder in /proc, or "" if the process has ended."""
    try:
        return (folder / "cmdline").read_bytes().replace(b"\0", b" ").decode(errors="replace").strip()
    except OSError:
        return ""


def _stdin(data: bytes | None) -> int:
    """Open a file descriptor that yields `data`.

    A file in memory needs no writer and has no size limit, unlike a pipe.
    """
    if data is None:
        return os.open(os.devnull, os.O_RDONLY | os.O_CLOEXEC)
    fd = memory_file("options")
    with open(fd, "wb", closefd=False) as file:
        file.write(data)
    os.lseek(fd, 0, os.SEEK_SET)
    return fd


def _exit_of(pid: int) -> asyncio.Future[None]:
    """Return a future that is done when the child has ended. The child stays a zombie until it is reaped."""
    loop = asyncio.get_running_loop()
    future: asyncio.Future[None] = loop.create_future()
    try:
        fd = pidfd_open(pid)
    except OSError:
        # Without pidfd (an old kernel or a sandbox), the process is checked at intervals.
        _poll_exit(pid, future, loop)
        return future

    def ended() -> None:
        loop.remove_reader(fd)
        os.close(fd)
        if not future.done():
            future.set_result(None)

    loop.add_reader(fd, ended)
    return future


def _poll_exit(pid: int, future: asyncio.Future[None], loop: asyncio.AbstractEventLoop) -> None:
    gone = True
    with contextlib.suppress(ChildProcessError):
        gone = os.waitid(os.P_PID, pid, os.WEXITED | os.WNOHANG | os.WNOWAIT) is not None
    if not gone:
        loop.call_later(_RESULT_BY_POLL_MS / 1000, _poll_exit, pid, future, loop)
    elif not future.done():
        future.set_result(None)


async def _within(future: asyncio.Future[None], timeout_ms: int) -> bool:
    if timeout_ms <= 0:
        await asyncio.shield(future)
        return True
    done, _ = await asyncio.wait((future,), timeout=timeout_ms / 1000)
    return bool(done)
