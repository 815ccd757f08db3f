"""Lets the last run of each persistent timer follow its service, so that a job is neither repeated nor skipped.

Theory of operation. The last run only grows, so two members can exchange theirs at any time and keep the later one. A
member does that with all others when it sees a new run, which prepares for a failover. It does so again before it
starts a timer, which covers a move right after a run, and the time in which it was off. A clone has a timer of its own
on each node, and is left out.
"""

import asyncio
import logging
from collections.abc import Mapping
from contextlib import suppress
from functools import partial
from typing import Any, Final

from agents.common.process.daemon_thread import in_loose_thread
from agents.runner.systemd import timer_stamps
from agents.types import Operation
from crm.cib import connections
from crm.daemon.base.tasks import Tasks
from crm.daemon.node.assembly import Node

LOOK_S: Final = 1.0
"""A job is repeated if its node dies within this time after its beginning."""
LIMIT_S: Final = 2.0
"""Time for the other members and the disk. A start waits no longer."""
_EXCHANGE: Final = "timers.runs"

_log = logging.getLogger("vigil.executor")


class TimerRuns:
    """One member's part. `on_record` is a listener of the journal."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._tasks = Tasks(lambda error: _log.error("internal error about timers: %r", error, exc_info=error))
        self._watching: asyncio.Task[None] | None = None
        self._listed: tuple[object, frozenset[str]] = (), frozenset()
        node.peers.handler(_EXCHANGE, self._on_exchange)

    def on_record(self, record: Mapping[str, Any]) -> None:
        is_idle = self._watching is None or self._watching.done()
        if is_idle and record["event"] in ("cib_changed", "dc", "action") and self._timers():
            self._watching = self._tasks.start(self._watch())

    async def before_start(self, operation: Operation) -> None:
        if operation.agent.type in self._timers():
            await self._exchange()

    async def close(self) -> None:
        await self._tasks.cancel()

    def _timers(self) -> frozenset[str]:
        """Return the timers that run on one node at a time. Only their names become paths."""
        document = self._node.cib.document
        version = document.get("admin_epoch"), document.get("epoch")
        if version != self._listed[0] and self._node.executing.runner.has_systemd:
            names = (
                kind
                for primitive, (standard, _, kind) in connections.agents(document)
                if standard in ("systemd", "service") and kind.endswith(".timer") and "/" not in kind
                if next(primitive.iterancestors("clone", "master", "bundle"), None) is None
            )
            self._listed = version, frozenset(names)
        return self._listed[1]

    async def _watch(self) -> None:
        shared: tuple[object, ...] = ()
        while self._timers():
            present = self._node.controller.view, await self._read()
            if present != shared and await self._exchange():
                shared = present
            await asyncio.sleep(LOOK_S)

    async def _read(self) -> dict[str, int]:
        return await in_loose_thread(partial(timer_stamps.read, self._timers()))

    async def _exchange(self) -> bool:
        """Exchange the last runs with all members. Return whether they have answered in time."""
        view, me = self._node.controller.view, self._node.settings.node_id
        with suppress(TimeoutError):
            async with asyncio.timeout(LIMIT_S):
                own = {"runs": await self._read()}
                others = [each for each in (view.group if view else ()) if each != me]
                await self._node.peers.ask_all(others, _EXCHANGE, own, None, take=lambda _, runs: self._take(runs))
                return True
        return False

    async def _on_exchange(self, params: dict[str, Any]) -> dict[str, int]:
        await self._take(params["runs"])
        return await self._read()

    async def _take(self, runs: Mapping[str, int]) -> None:
        try:
            await in_loose_thread(
                partial(timer_stamps.advance, {each: runs[each] for each in self._timers() & {*runs}})
            )
        except OSError as error:
            _log.warning("a timer may repeat its job on this node, because its last run cannot be saved: %s", error)
