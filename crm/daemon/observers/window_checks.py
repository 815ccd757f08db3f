"""Checks the resources before maintenance ends, and removes a window afterwards.

Theory of operation. Every member reads the windows from its CIB and checks its own resources, so it does not matter
which node is the DC or whether the DC dies. The check is `crm maintenance check`, run as a process of its own: it reads
the whole cluster, and the daemon must not wait for that. The result is one record, `maintenance_ending`. Alert agents
get this record, although the window suppresses all other alerts.

Before an administrator ends maintenance, `crm` asks all members for the same check (`maintenance.check`).
"""

import asyncio
import json
import logging
import sys
from collections.abc import Coroutine, Mapping
from pathlib import Path
from typing import Any, Final

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.common.linux import presence
from agents.runner.environment import base_environment
from agents.runner.process import run_process
from crm.api.server import Call
from crm.cib.maintenance import is_left_alone
from crm.cib.records import drills
from crm.cib.settings import Reader
from crm.cib.windows import Scope, Window, endings, windows
from crm.daemon.base import clock
from crm.daemon.cib import automatic_changes
from crm.daemon.node.assembly import Node

LEAD_S: Final = 300
"""Time between the check and the end of the window. A short window is checked in the middle of what is left of it."""
LIMIT_MS: Final = 240_000
"""How long a check may take."""
ASKED_LIMIT_S: Final = 40.0
"""How long a member may take for a check whose result an administrator is waiting for."""
_CONFIGURED_BY: Final = frozenset(("dc", "cib_changed", "cib_taken"))
_CHECK: Final = ("maintenance", "check", "--json")

_log = logging.getLogger("vigil")


class WindowChecks:
    """Checks the resources before a maintenance window ends. `on_record` is a listener of the journal."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._timers: dict[Window, asyncio.TimerHandle] = {}
        self._removal: asyncio.TimerHandle | None = None
        self._tasks: set[asyncio.Task[None]] = set()
        node.api.method("maintenance.check", self.everywhere)
        node.api.method("maintenance.holds", self.holds)
        node.peers.handler("maintenance.check", self._on_question)

    def on_record(self, record: Mapping[str, Any]) -> None:
        """Plan the checks again when the configuration has changed."""
        if record["event"] not in _CONFIGURED_BY:
            return
        now_s = clock.wall()
        current = {each for each in windows(self._node.cib.document) if each.end_s > now_s and self._is_mine(each)}
        for window in self._timers.keys() - current:
            self._timers.pop(window).cancel()
        for window in current - self._timers.keys():
            left_s = window.end_s - now_s
            delay_s = max(left_s - LEAD_S, left_s / 2)
            self._timers[window] = asyncio.get_running_loop().call_later(delay_s, self._due, window)
        self._remove_expired()

    def _remove_expired(self) -> None:
        """On the DC, remove the windows and the drills' constraints that have expired, and come back for the next."""
        if self._removal is not None:
            self._removal.cancel()
        node, now_s = self._node, clock.wall()
        view = node.controller.view
        if node.controller.dc != node.settings.node_id or view is None or not view.quorate:
            return
        ends = endings(node.cib.document) | drills.endings(node.cib.document, int(now_s))
        # One at a time: each removal is a change of the configuration, which leads here again.
        if expired := next((path for path, end_s in ends.items() if end_s <= now_s), None):
            self._start(automatic_changes.remove_ended(node.cib, expired))
        elif ends:
            self._removal = asyncio.get_running_loop().call_later(min(ends.values()) - now_s, self._remove_expired)

    async def holds(self, call: Call) -> dict[str, Any]:
        """Tell a keeper whether the cluster leaves its resource alone here."""
        call.only("resource")
        settings = Reader(self._node.cib.document, int(clock.wall()))
        return {"holds": is_left_alone(settings, call.need_text("resource"), self._node.settings.node_name)}

    async def everywhere(self, call: Call) -> dict[str, Any]:
        """Check the resources on all members. Return those that are not in the state in which the cluster left them.

        `missing` in the answer: members that did not answer.
        """
        call.only()
        settings, view = self._node.settings, self._node.controller.view
        members = sorted({settings.node_id, *(view.group if view is not None else ())})
        name_of = self._node.name_of
        answers = await self._node.peers.ask_all(members, "maintenance.check", {}, ASKED_LIMIT_S, me=settings.node_id)
        changes = [{**each, "node": name_of(number)} for number, own in answers.items() for each in own["changes"]]
        return {"changes": changes, "missing": [name_of(number) for number in members if number not in answers]}

    async def _here(self) -> dict[str, Any]:
        ended = await run_process((*_crm(), *_CHECK), base_environment(self._node.executing.runner.paths), LIMIT_MS)
        found: dict[str, Any] = json.loads(ended.stdout)
        return found

    async def _on_question(self, params: dict[str, Any]) -> dict[str, Any]:
        try:
            return {"changes": (await self._here())["changes"]}
        except (OSError, ValueError, KeyError, TypeError) as error:
            _log.info("this node did not check its resources: %s", error)
            raise ApiError(errors.FAILED, f"the check has failed: {error}") from None

    async def close(self) -> None:
        """End the checks that are planned or under way."""
        for timer in filter(None, (*self._timers.values(), self._removal)):
            timer.cancel()
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    def _is_mine(self, window: Window) -> bool:
        return window.scope is not Scope.NODE or window.name == self._node.settings.node_name

    def _due(self, window: Window) -> None:
        # The timer stays in the table, so that the next change of the configuration does not plan it again.
        self._start(self._check(window))

    def _start(self, work: Coroutine[Any, Any, None]) -> None:
        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _check(self, window: Window) -> None:
        fields: dict[str, Any] = {"what": window.name or "the cluster", "end_ms": window.end_s * 1000}
        try:
            found = await self._here()
            changes = [_result(each) for each in found["changes"] if _concerns(window, each["resource"])]
            fields |= {"checked": found["checked"], "changes": changes, "text": ""}
        except (OSError, ValueError, KeyError, TypeError) as error:
            _log.warning("the check before the end of maintenance failed: %s", error)
            fields |= {"checked": 0, "changes": [], "text": f"the check failed: {error}"}
        self._node.journal.record("maintenance_ending", fields)


def _crm() -> tuple[str, ...]:
    """Return the command `crm` of this installation, which starts quickly in the warm process."""
    installed = Path(sys.executable).with_name("crm")
    return (str(installed),) if presence.exists(installed) else (sys.executable, "-m", "crm.shell.main")


def _concerns(window: Window, resource: str) -> bool:
    return window.scope is not Scope.RESOURCE or resource in window.resources


def _result(found: Mapping[str, Any]) -> dict[str, Any]:
    """Return a change with the fields that a result of an operation has."""
    names = ("resource", "rc", "target_rc", "status", "text")
    return {name: found[name] for name in names} | {"operation": "monitor", "interval_ms": 0, "exec_ms": 0, "ok": False}
