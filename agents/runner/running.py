"""Records which agents are running, so that the next daemon finds them.

Theory of operation. If the daemon is killed, its agents continue to run. A new start while an old one is still running
could start the service twice. So the next daemon must not run anything on a resource until the old agents have ended.
Each run has one file in `RUN_DIR/operations`. The file is written with a random token before the program starts. The
program's environment has the same token. When the program has started, its process id is added. The file is removed
when the program has ended. `end_orphans` reads the remaining files, and ends those agents with their process groups.

A process id alone proves nothing after a while, because it may be in use again. A process is the agent if it has the
id, and the token in its environment. It may have become another program, as all agents in Python do. If the daemon died
before it could write the id, all processes are searched for the token and the program. A group whose leader has ended
by itself is left alone. The agent has finished its work, and the rest of the group is the service.

The folder is on a file system that does not survive a reboot, so nothing is synced.

If that file system is full or read-only, a start is refused. The next daemon would not know about it, and could start
the resource a second time. All other operations run without a file. Above all, a stop must be tried, because a failed
stop gets the node fenced.
"""

import asyncio
import contextlib
import json
import logging
import os
import secrets
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from agents.runner.process import end_group, processes
from agents.types import Operation, Standard

_log = logging.getLogger(__name__)
TOKEN: Final = "VIGIL_OPERATION"
"""Environment variable that marks the processes of one run."""
_ACTIVATING: Final = frozenset(("start", "promote", "migrate_to", "migrate_from"))
"""Actions that make a resource active somewhere."""


class UnwritableLedgerError(Exception):
    """Raised when an operation must be recorded in a file, but the file cannot be written.

    The message has the reason.
    """


@dataclass(frozen=True, slots=True)
class Orphan:
    """Operation that the previous daemon started, and whose end it did not record.

    `ended`: True if the agent was still running, and this daemon ended it.
    """

    resource: str
    action: str
    interval_ms: int
    pid: int
    ended: bool


class Entry:
    """File that records one running agent.

    It stays open while the agent runs, because opening it again would take time.

    Only the constructor raises OSError. Later errors are ignored, because the agent already runs and its result counts.
    """

    def __init__(self, path: str, text: str, token: str) -> None:
        self.token = token
        self._path = path
        self._fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600)
        try:
            os.write(self._fd, text.encode())
        except OSError:
            self.done()
            raise

    def started(self, pid: int) -> None:
        """Write the process id to the file. Without it, the next daemon finds the agent by its token."""
        with contextlib.suppress(OSError):
            os.write(self._fd, b"%d\n" % pid)

    def done(self) -> None:
        self.leave()
        with contextlib.suppress(OSError):
            os.unlink(self._path)  # noqa: PTH108 - as above

    def leave(self) -> None:
        """Close the file, but keep it for the next daemon. This is for a process that could not be killed."""
        with contextlib.suppress(OSError):
            os.close(self._fd)


class RunningAgents:
    """Folder with a file for each agent that the daemon is running.

    The constructor creates the folder if it is missing.
    """

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        folder.mkdir(parents=True, exist_ok=True, mode=0o700)

    def open(self, operation: Operation, program: str) -> Entry | None:
        """Create the file of an operation, before its program starts.

        If the file cannot be written, operations that could activate a resource raise UnwritableLedgerError. For
        others, the result is None, and they run without a file.
        """
        token = secrets.token_hex(8)
        record = {
            "resource": operation.resource,
            "action": operation.action,
            "interval_ms": operation.interval_ms,
            "program": program,
            "token": token,
        }
        try:
            return Entry(f"{self._folder}/{token}", json.dumps(record) + "\n", token)
        except OSError as error:
            problem = f"{self._folder} cannot be written to: {error.strerror}"
        if operation.action in _ACTIVATING and operation.agent.standard != Standard.STONITH:
            raise UnwritableLedgerError(problem)
        _log.warning("%s of %s runs without an entry: %s", operation.action, operation.resource, problem)
        return None

    async def end_orphans(self) -> list[Orphan]:
        """End all agents that the previous daemon left running, and return them. Call this once, before the first run.

        Files that cannot be read are ignored. They were incomplete when the daemon died, so their programs never
        started.
        """
        found = [self._read(path) for path in sorted(self._folder.iterdir())]
        entries = [entry for entry in found if entry is not None]
        by_token = _pids_by_token() if any(entry.pid == 0 for entry in entries) else {}
        return list(await asyncio.gather(*(_end(entry, by_token) for entry in entries)))

    def _read(self, path: Path) -> _Record | None:
        try:
            head, _, tail = path.read_text().partition("\n")
            record = json.loads(head)
            return _Record(
                path=path,
                resource=str(record["resource"]),
                action=str(record["action"]),
                interval_ms=int(record["interval_ms"]),
                program=str(record["program"]),
                token=str(record["token"]),
                pid=int(tail.strip() or 0),
            )
        except OSError, ValueError, KeyError, TypeError:
            path.unlink(missing_ok=True)
            return None


@dataclass(frozen=True, slots=True)
class _Record:
    path: Path
    resource: str
    action: str
    interval_ms: int
    program: str
    token: str
    pid: int


async def _end(record: _Record, by_token: dict[str, list[int]]) -> Orphan:
    searched = [pid for pid in by_token.get(record.token, []) if _runs(pid, record.program)]
    candidates = [record.pid] if record.pid else searched
    found = [pid for pid in candidates if _token_of(pid) == record.token]
    pid, alive = (found[0], True) if found else (record.pid, False)
    if alive:
        await end_group(pid)
    record.path.unlink(missing_ok=True)
    return Orphan(record.resource, record.action, record.interval_ms, pid, alive)


def _pids_by_token() -> dict[str, list[int]]:
    """Return the ids of running agents by their token. Only processes that lead a session count."""
    found: dict[str, list[int]] = {}
    for pid in processes():
        token = _token_of(pid)
        if token is not None:
            found.setdefault(token, []).append(pid)
    return found


def _token_of(pid: int) -> str | None:
    """Return the token in a process's environment, or None if it has none or has ended.

    Only leaders of sessions count.
    """
    wanted = TOKEN.encode() + b"="
    try:
        environment = Path(f"/proc/{pid}/environ").read_bytes()
        if wanted not in environment or os.getsid(pid) != pid:
            return None
    except OSError:
        return None
    entry = next((entry for entry in environment.split(b"\0") if entry.startswith(wanted)), wanted)
    return entry[len(wanted) :].decode("ascii", "replace")


def _runs(pid: int, program: str) -> bool:
    """Return whether the process is the agent itself, not a service that inherited its environment."""
    try:
        return program.encode() in Path(f"/proc/{pid}/cmdline").read_bytes().split(b"\0")
    except OSError:
        return False
