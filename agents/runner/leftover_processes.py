"""Ends the processes that a crashed service has left behind.

Theory of operation. Many services have a main process and workers. If the main process crashes, the workers often run
on and keep the port. Most agents look only for the main process. Their stop succeeds, and every later start on this
node fails. systemd ends such workers (systemd.kill(5), KillMode=), and so does this module.

It must never end a healthy daemon that an agent has started for others, such as iscsid. So all of this must be true:

- An operation of this resource has started the process. All its descendants inherit a mark
  (`agents.runner.process.marked`).
- The leader of the process's session was alive after a successful monitor. It has ended before the stop began, and no
  monitor has succeeded without it.
- The stop has succeeded.

Nothing is stored. After a restart of the daemon, the next successful monitor finds the main processes again.
"""

import asyncio
import contextlib
import hashlib
import logging
import os
from collections.abc import Awaitable, Callable, Iterator
from typing import Final

from agents.runner.diagnosis import agent_output
from agents.runner.process import end_group, group_of, mark_of, processes
from agents.types import Operation, OperationResult, Standard

COLLECT_S: Final = 0.1
"""Seconds until the main processes are searched. One search serves all resources that have started meanwhile."""
_SCRIPTS: Final = frozenset((Standard.OCF, Standard.LSB, Standard.HEARTBEAT))
_STARTING: Final = frozenset(("start", "migrate_from", "promote", "demote", "reload", "reload-agent"))
"""Operations that may start a daemon."""

_log = logging.getLogger("vigil.executor")


def mark_for(operation: Operation) -> int:
    """Return the mark for the processes of an operation. 0: they get none."""
    return _mark(operation.resource) if operation.action in _STARTING and operation.agent.standard in _SCRIPTS else 0


def _mark(resource: str) -> int:
    digest = hashlib.sha256(resource.encode(errors="replace")).digest()
    return 1 << 56 | int.from_bytes(digest[:7])


class LeftoverProcesses:
    """Knows the main processes of the resources on this node."""

    def __init__(self) -> None:
        self._leaders: dict[str, set[int]] = {}
        """Main processes of each resource since its last successful stop."""
        self._searched: set[str] = set()
        """Resources that have started nothing since the last search."""
        self._wanted: set[str] = set()
        """Resources for the next search."""
        self._timer: asyncio.TimerHandle | None = None

    async def around(self, operation: Operation, run: Callable[[], Awaitable[OperationResult]]) -> OperationResult:
        """Run an operation. After a successful stop, end what an earlier crash of its service has left."""
        resource = operation.resource
        if operation.agent.standard not in _SCRIPTS:
            return await run()
        if operation.action == "stop" or operation.action in _STARTING:
            self._wanted.discard(resource)
            self._searched.discard(resource)
        crashed = {leader for leader in self._leaders.get(resource, ()) if group_of(leader) is None}
        result = await run()
        if operation.action == "stop" and result.ok:
            self._leaders.pop(resource, None)
            await _end(resource, crashed)
        elif operation.action == "monitor" and operation.interval_ms and not agent_output.failed(operation, result):
            self._on_healthy(resource, crashed)
        return result

    def _on_healthy(self, resource: str, ended: set[int]) -> None:
        """Note a successful monitor. Processes that had ended before it were not the main processes."""
        self._leaders.get(resource, set()).difference_update(ended)
        if resource not in self._searched:
            self._wanted.add(resource)
            self._timer = self._timer or asyncio.get_running_loop().call_later(COLLECT_S, self.search)

    def search(self) -> None:
        """Find the main processes of the resources that have had their first successful monitor."""
        wanted = {_mark(resource): self._leaders.setdefault(resource, set()) for resource in self._wanted}
        self._searched |= self._wanted
        self._wanted, self._timer = set(), None
        for pid, session in _sessions() if wanted else ():
            if pid == session and (leaders := wanted.get(mark_of(pid))) is not None:
                leaders.add(pid)


def _sessions() -> Iterator[tuple[int, int]]:
    """Yield each process with its session."""
    for pid in processes():
        with contextlib.suppress(OSError):
            yield pid, os.getsid(pid)


async def _end(resource: str, sessions: set[int]) -> None:
    """End the processes of a resource in these sessions."""
    if not sessions:
        return
    found = {pid: group_of(pid) for pid, session in _sessions() if session in sessions}
    left = {pid: group for pid, group in found.items() if group is not None and mark_of(pid) == _mark(resource)}
    if left:
        numbers = ", ".join(map(str, left))
        _log.warning("%s has crashed, and its stop has left processes. They are ended: %s", resource, numbers)
        await asyncio.gather(*map(end_group, set(left.values())))
