"""Runs a program in the background, and watches it by its process id.

A pid file can outlive its process, and ids are used again. So the file also has the start time of the process. A
process with another start time is not ours. The new process writes the file itself, before it becomes the program. So
no program runs without a file, even if the agent is killed or the disk is full.

The program has a session of its own. If only its main process dies, the others of the session may go on with their
work. The service has failed then, and is not stopped: otherwise it would start a second time. The kernel does not
reuse the id while the session exists.

A stop also ends the sessions that children have opened, as `su` does. A process that daemonizes leaves both its session
and its parent, and may overwrite its environment and close its files. It keeps its limits. So the program is marked
with a limit of file locks, which Linux does not enforce (getrlimit(2)). The number follows from the name of the pid
file, so it also finds a service whose file is lost. Vigil's own agents do neither, because their keepers start servers
that must outlive them.
"""

from __future__ import annotations

import os
import resource
import signal
import subprocess
import time
import zlib
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Final

from agents.sdk.errors import AgentFailure, Misconfigured, NotInstalled, NotPermitted
from agents.sdk.source import is_shipped
from agents.sdk.state import State

if TYPE_CHECKING:
    from agents.sdk.agent import Agent

DEFAULT_NAME: Final = "pid"
LOOK_S: Final = 0.05
_NOTE_BYTES: Final = 64
_RLIMIT_LOCKS: Final = 10
_PARENT, _SESSION, _THREADS, _STARTED = 1, 3, 17, 19
"""Indices in /proc/PID/stat, if the state has index 0."""
TERM_SHARE: Final = 0.6
"""Part of a stop's timeout after which a process that has not ended is killed."""


class Daemon:
    """Background process of `agent`. `name` distinguishes several processes of one agent."""

    def __init__(self, agent: Agent, name: str = DEFAULT_NAME) -> None:
        self._agent = agent
        self.path: Path = agent.file(name)

    @property
    def pid(self) -> int | None:
        """Process id, or None if it does not run."""
        return running_pid(self.path)

    @property
    def has_processes(self) -> bool:
        """True while the program, or a process that it has started, still runs."""
        return self.pid is not None or bool(self._left())

    def state(self) -> State:
        """Return whether the program runs. It has failed if only processes that it had started still run."""
        if self.pid is not None:
            return State.RUNNING
        if left := self._left():
            what = "the main process has ended" if _noted(self.path)[0] else "the pid file of the service is lost"
            self._agent.log(f"{what}, and {len(left)} of its processes still run", "ERROR")
            return State.FAILED
        return State.STOPPED

    def _left(self) -> list[int]:
        """Return the processes of the program's session, and those with its mark, that still run."""
        pid, began = _noted(self.path)
        session = str(pid) if pid and _began(pid) in (None, began) else None
        mark = self._mark()
        if not (session or mark):
            return []
        return [each for each, fields in _processes() if fields[_SESSION] == session or (mark and _has(each, mark))]

    def _mark(self) -> str:
        """Return the number of this pid file; "" for Vigil's own agents. A container may have the same file name."""
        if is_shipped(self._agent):
            return ""
        namespace = Path("/proc/self/ns/pid").stat().st_ino
        return f"1{zlib.crc32(os.fsencode(f'{self.path} {namespace}'))}"

    def start(
        self,
        command: Sequence[object],
        *,
        user: str | None = None,
        directory: str | Path = "/",
        environment: Mapping[str, str] | None = None,
        output: str | Path | None = None,
    ) -> int:
        """Start the program, which must stay in the foreground. Return its process id.

        Its output goes to `output`. By default it is discarded.
        """
        words = [str(word) for word in command]
        if self._left():
            self.stop()
        try:
            log = os.open(output or os.devnull, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, 0o640)
        except OSError as error:
            raise Misconfigured(f"cannot write {output}: {error.strerror}") from None
        note, mark = self._create(), self._mark()
        try:
            process = subprocess.Popen(
                words,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                cwd=directory,
                env={**os.environ, **(environment or {})},
                start_new_session=True,
                user=user,
                group=_group_of(user) if user else None,
                extra_groups=[] if user else None,
                preexec_fn=lambda: _note(note, mark),
            )
        except FileNotFoundError as error:
            raise NotInstalled(f"{error.filename} does not exist") from None
        except PermissionError as error:
            raise NotPermitted(f"{words[0]}: {error.strerror}") from None
        except subprocess.SubprocessError:
            raise AgentFailure(f"cannot write {self.path}") from None
        finally:
            os.close(log)
            os.close(note)
        self._agent.begun.append((words[0], process, str(output or "")))
        if _began(process.pid) is None:
            process.wait()
            self._agent.check_begun()
        return process.pid

    def _create(self) -> int:
        """Create an empty pid file, and return its descriptor."""
        try:
            self.path.parent.mkdir(parents=True, exist_ok=True)
            return os.open(self.path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_CLOEXEC, 0o644)
        except OSError as error:
            raise AgentFailure(f"cannot write {self.path}: {error.strerror}") from None

    def send(self, number: signal.Signals) -> bool:
        """Send a signal to this process only. Return False if it does not run."""
        pid = self.pid
        if pid is None:
            return False
        with suppress(ProcessLookupError):
            os.kill(pid, number)
        return True

    def stop(self, number: signal.Signals = signal.SIGTERM, *, within_s: float | None = None) -> None:
        """End the process and everything that it has started.

        SIGKILL follows after `within_s`, by default after a part of the action's timeout.
        """
        pid = self.pid
        deadline = time.monotonic() + (self._agent.timeout_s * TERM_SHARE if within_s is None else within_s)
        sessions = set() if is_shipped(self._agent) else _sessions_below(self._left())
        if pid is not None:
            with suppress(ProcessLookupError):
                os.kill(pid, number)
                os.killpg(pid, signal.SIGCONT)  # A process that was frozen handles no signal.
            while self.pid == pid and time.monotonic() < deadline:
                time.sleep(LOOK_S)
            if self.pid == pid:
                self._agent.log(f"process {pid} did not end by itself and is killed", "WARNING")
        # A start script ends without passing the signal on. Its workers get their time, too.
        _send_all(_members(sessions), number, signal.SIGCONT)
        while _members(sessions) and time.monotonic() < deadline:
            time.sleep(LOOK_S)
        while left := self._left() + _members(sessions):
            _send_all(left, signal.SIGKILL)
            time.sleep(LOOK_S)
        self.path.unlink(missing_ok=True)
        self._agent.daemon_stopped = True


def _sessions_below(pids: Sequence[int]) -> set[str]:
    """Return the sessions of these processes and of their descendants."""
    table = dict(_processes())
    found = table.keys() & pids
    while more := {pid for pid, fields in table.items() if int(fields[_PARENT]) in found} - found:
        found |= more
    return {table[pid][_SESSION] for pid in found}


def _members(sessions: set[str]) -> list[int]:
    return [pid for pid, fields in _processes() if fields[_SESSION] in sessions] if sessions else []


def _send_all(pids: Sequence[int], *numbers: signal.Signals) -> None:
    for pid in pids:
        with suppress(ProcessLookupError, PermissionError):
            for number in numbers:
                os.kill(pid, number)


def living(agent: Agent) -> list[Daemon]:
    """Return the background processes of a resource that have not ended."""
    found = [each for each in [Daemon(agent)] if each.has_processes]
    prefix = agent.file("")
    with suppress(OSError):
        for path in sorted(prefix.parent.iterdir()):
            name = path.name.removeprefix(prefix.name)
            # A name with a dot may belong to another resource, whose id continues with that dot.
            if name != path.name and name != DEFAULT_NAME and "." not in name and _is_note(path):
                found += [each for each in [Daemon(agent, name)] if each.pid]
    return found


def _is_note(path: Path) -> bool:
    with suppress(OSError):
        return path.is_file() and path.stat().st_size <= _NOTE_BYTES
    return False


def _note(file: int, mark: str) -> None:
    """Write this process to its pid file, and mark it. This runs between fork and exec."""
    os.write(file, f"{os.getpid()} {_began(os.getpid())}\n".encode())
    if mark:
        with suppress(OSError, ValueError, OverflowError):  # A hard limit can forbid the mark.
            resource.setrlimit(_RLIMIT_LOCKS, (int(mark), resource.getrlimit(_RLIMIT_LOCKS)[1]))


def _has(pid: int, mark: str) -> bool:
    with suppress(OSError):
        limits = Path(f"/proc/{pid}/limits").read_text(encoding="ascii")
        return limits.partition("Max file locks")[2].split()[:1] == [mark]
    return False


def _began(pid: int) -> str | None:
    """Return when a process began, in the kernel's unit. None if it has ended or is a zombie."""
    fields = _fields(pid)
    return fields[_STARTED] if fields else None


def _processes() -> Iterator[tuple[int, list[str]]]:
    """Yield the id and the fields of all processes, without zombies."""
    for name in os.listdir("/proc"):  # noqa: PTH208 - pathlib costs ten times as much here
        if name.isdecimal() and (fields := _fields(int(name))):
            yield int(name), fields


def _fields(pid: int) -> list[str]:
    """Return the fields of /proc/PID/stat after the name. Return none if the process has ended or is a zombie."""
    try:
        fields = Path(f"/proc/{pid}/stat").read_text(encoding="utf-8", errors="replace").rpartition(")")[2].split()
    except OSError:
        return []
    # A process whose main thread has ended looks like a zombie, while its other threads go on.
    return [] if fields[0] in "ZX" and int(fields[_THREADS]) <= 1 else fields


def _group_of(user: str) -> int:
    import pwd

    try:
        return pwd.getpwnam(user).pw_gid
    except KeyError:
        raise NotInstalled(f"there is no user {user} on this node") from None


def running_pid(path: Path) -> int | None:
    """Return the process id in the file of a `Daemon`, or None if that process has ended."""
    pid, began = _noted(path)
    return pid if pid and _began(pid) == began else None


def _noted(path: Path) -> tuple[int, str]:
    """Return the process id and the start time in a file; 0 without a valid file."""
    try:
        pid, began = path.read_text(encoding="ascii").split()
    except (OSError, ValueError):
        return 0, ""
    return (int(pid), began) if pid.isdecimal() else (0, "")
