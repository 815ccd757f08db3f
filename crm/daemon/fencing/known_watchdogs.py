"""Keeps on the disk which other nodes have a watchdog that the cluster can rely on.

Theory of operation. Messaging knows this only of nodes that it has heard since it started. After a restart of the whole
cluster, a node that stays off was heard by nobody. So each member stores what the heartbeats of the others say. The
entry outlasts a clean stop of the node: it then runs nothing, and has its watchdog again when it starts.

A node that starts may have a new vigil.toml. So its entry is deleted, until its heartbeats speak of a watchdog again.
All entries are deleted while this node does not rely on watchdogs, because nothing keeps them current then. A missing
entry is always safe: the cluster waits for a person.
"""

import asyncio
import json
import logging
from collections.abc import Collection, Mapping
from functools import partial
from typing import Final

from agents.common.ipc.errors import ApiError
from agents.common.linux.durable import write_atomically
from crm.daemon.base.tasks import Tasks
from crm.daemon.fencing.host import FencingHost
from messaging.types import View

LOOK_S: Final = 1.0
LOOKS: Final = 30
"""How often a member's heartbeats are checked after a change. It announces its watchdog only after a feeding."""

_log = logging.getLogger("vigil.fencing")


class KnownWatchdogs:
    """The file `watchdogs`: by node, the milliseconds in which its watchdog resets it. A thread writes it."""

    def __init__(self, host: FencingHost, tasks: Tasks) -> None:
        self._host = host
        self._tasks = tasks
        self._path = host.state_dir / "watchdogs"
        self._writing = asyncio.Lock()
        self._learning: asyncio.Task[None] | None = None
        self.times_ms = self._written = self._load()

    def _load(self) -> Mapping[str, int]:
        try:
            found = json.loads(self._path.read_bytes())
        except FileNotFoundError:
            return {}
        except (OSError, ValueError) as error:
            _log.warning("%s cannot be read, so the watchdogs of absent nodes are unknown: %s", self._path, error)
            return {}
        return {name: ms for name, ms in found.items() if type(ms) is int and ms > 0} if isinstance(found, dict) else {}

    def on_view(self, view: View | None, *, relied_on: bool) -> None:
        """Bring the entries up to date. `relied_on`: the configuration permits fencing by watchdogs."""
        if self._learning is not None:
            self._learning.cancel()
        if not relied_on:
            self._store({})
        elif view is not None:
            others = [each.name for each in view.members if each.node_id in view.group - {self._host.node_id}]
            self._learning = self._tasks.start(self._learn(others))

    def forget(self, names: Collection[str]) -> None:
        """Delete the entries of nodes that have started, or that were removed."""
        self._store({name: ms for name, ms in self.times_ms.items() if name not in names})

    async def _learn(self, members: Collection[str]) -> None:
        """Store the watchdogs of these members. One that is silent about it to the end has none; it may be leaving."""
        silent = set(members)
        for _ in range(LOOKS):
            try:
                known = await self._host.ask_messaging("watchdog")
            except ApiError:
                return
            if not known["own"].get("presumed_ms"):
                self._store({})
                return
            heard = {name: int(ms) for name in members if (ms := known["peers"].get(name))}
            self._store({**self.times_ms, **heard})
            if not (silent := set(members) - heard.keys()):
                return
            await asyncio.sleep(LOOK_S)
        self.forget(silent)

    def _store(self, times_ms: Mapping[str, int]) -> None:
        self.times_ms = times_ms
        if times_ms != self._written or self._writing.locked():
            self._tasks.start(self._write())

    async def _write(self) -> None:
        async with self._writing:
            if (times_ms := self.times_ms) == self._written:
                return
            write = partial(write_atomically, self._path, json.dumps(times_ms, sort_keys=True).encode())
            try:
                await asyncio.get_running_loop().run_in_executor(None, write)
            except OSError as error:
                _log.warning("%s cannot be written: %s", self._path, error)
            else:
                self._written = times_ms
