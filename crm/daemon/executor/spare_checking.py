"""Connects the checks of spare nodes (`crm.core.controller.spare_checks`) with their timer, the policy worker and the
executors.

Each member asks its own worker for the list of checks: once in each round, and again when the list may be outdated.
That costs as much as a decision. So the loss of another member alone does not outdate the list.
Neither does a new round if the CIB is the same, so an idle member starts no worker.
"""

import asyncio
import hashlib
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Final

from lxml.etree import _Element

from crm.cib import xml
from crm.core.controller import spare_checks
from crm.core.controller.effects import Effect, Execute
from crm.core.controller.messages import Changes
from crm.core.controller.transitions.graph import Graph
from crm.core.controller.types import OperationReport
from crm.daemon.base.clock import epoch_s, now_ms
from crm.daemon.base.tasks import Tasks
from messaging.types import View
lazy from crm.core.controller.core import Controller
lazy from crm.daemon.cib.replication import Replication
lazy from crm.daemon.scheduler.client import PolicyClient

LIST_ATTEMPTS: Final = 10
"""Attempts to get the list for an urgent check, one in each second. After them, the round finds the copy."""


@dataclass(frozen=True, slots=True)
class _Basis:
    """What a list was made from. Old parameters could mean another service.

    `document` is another object after a join has replaced the CIB, whose version alone does not prove equality.
    """

    document: _Element
    version: tuple[str | None, str | None]
    view: View | None

    def has_only_lost_members(self, before: _Basis) -> bool:
        """Return whether nothing else has changed since `before`."""
        old, new = before.view, self.view
        if old is None or new is None or replace(self, view=old) != before:
            return False
        return new.quorate == old.quorate and new.group < old.group and set(new.members) <= set(old.members)


class SpareChecking:
    """Runs the checks of one member. `is_connected` says whether a remote node is connected to it."""

    def __init__(
        self,
        controller: Controller,
        cib: Replication,
        policy: PolicyClient,
        tasks: Tasks,
        perform: Callable[[list[Effect]], None],
        is_connected: Callable[[str], bool],
    ) -> None:
        self._core = spare_checks.SpareChecks(cib, controller.me.crm_id)
        self._controller = controller
        self._cib = cib
        self._policy = policy
        self._tasks = tasks
        self._perform = perform
        self._is_connected = is_connected
        self._timer: asyncio.TimerHandle | None = None
        self._due_ms = 0
        self._checks = Graph(())
        self._listed_for: _Basis | None = None
        self._listed_until_s: int | None = None
        self._listed_digest = b""
        self._is_busy = False
        self._is_closed = False

    def on_configuration(self) -> None:
        """Begin the checks, or bring the next one forward, because the interval or the resources may have changed."""
        wait_ms = spare_checks.interval_ms(self._cib.document) // spare_checks.BEGINNING
        if not wait_ms and self._controller.synced:
            self._use(Graph(()))
            self._listed_digest = b""
        if not self._is_busy and (self._timer is None or not wait_ms or now_ms() + wait_ms < self._due_ms):
            self._wait(wait_ms)

    def on_report(self, report: OperationReport) -> bool:
        """Handle the result of a check. Return False if the report is that of another operation."""
        if not spare_checks.is_check(report):
            return False
        if news := self._core.on_report(report):
            self._perform(self._controller.report(*news))
        return True

    def check_now(self, resource: str) -> None:
        """Check a resource on this member out of turn, because somebody has started its unit or added its address."""
        if spare_checks.interval_ms(self._cib.document):
            self._tasks.start(self._check_out_of_turn(resource))

    async def _check_out_of_turn(self, resource: str) -> None:
        for _ in range(LIST_ATTEMPTS):
            if self._may_check:
                await self._list()
            if self._may_check and self._is_listed:
                local = (each for each in self._checks.synapses if each.action.router is None)
                wanted = (each for each in local if each.action.resource and each.action.resource.id == resource)
                self._core.use(Graph(tuple(wanted)))
                order = self._core.next(now_ms())
                self._core.use(self._checks)
                self._perform([] if order is None else [Execute(order)])
                return
            await asyncio.sleep(1)

    def close(self) -> None:
        self._is_closed = True
        self._wait(0)

    def _wait(self, wait_ms: int) -> None:
        """Set the timer. 0: no further check."""
        if self._timer is not None:
            self._timer.cancel()
        self._timer, self._due_ms = None, now_ms() + wait_ms
        if wait_ms and not self._is_closed:
            self._timer = asyncio.get_running_loop().call_later(wait_ms / 1000, self._on_timer)

    def _on_timer(self) -> None:
        self._timer, self._is_busy = None, True
        self._tasks.start(self._check())

    async def _check(self) -> None:
        if self._may_check and (self._core.is_over or not self._is_listed):
            await self._list()
        ready = self._may_check and self._is_listed
        order = self._core.next(now_ms()) if ready else None
        if order is not None and (order.action.router is None or self._is_connected(order.action.node or "")):
            self._perform([Execute(order)])
        self._is_busy = False
        round_ms = spare_checks.interval_ms(self._cib.document)
        gap_ms = self._core.gap_ms(round_ms)
        self._wait(round_ms and (gap_ms if ready else min(gap_ms, round_ms // spare_checks.BEGINNING)))

    async def _list(self) -> None:
        basis = self._basis
        document = await self._cib.reader.read(xml.to_bytes)
        digest = hashlib.sha256(document).digest()
        if digest == self._listed_digest and self._is_listed:
            checks: Graph | None = self._checks
        else:
            checks = await self._policy.list_checks(document, self._controller.me.name, epoch_s())
        if checks is not None and basis == self._basis:
            self._use(checks)
            self._listed_for, self._listed_until_s = basis, checks.recheck_by
            self._listed_digest = digest

    def _use(self, checks: Graph) -> None:
        self._checks = checks
        self._core.use(checks)
        me = self._controller.me.name
        if updates := self._core.unlisted(lambda node: node == me or self._is_connected(node)):
            self._perform(self._controller.publish(Changes(tuple(updates), reason="some checks have ended")))

    @property
    def _may_check(self) -> bool:
        controller = self._controller
        return controller.synced and not (controller.shutting_down or controller.unsent or self._is_closed)

    @property
    def _basis(self) -> _Basis:
        document = self._cib.document
        return _Basis(document, (document.get("admin_epoch"), document.get("epoch")), self._controller.view)

    @property
    def _is_listed(self) -> bool:
        basis, listed_for = self._basis, self._listed_for
        if listed_for is None or (self._listed_until_s is not None and self._listed_until_s <= epoch_s()):
            return False
        # This member may get the remote nodes of a lost one, and then has to check them.
        return basis == listed_for or (basis.has_only_lost_members(listed_for) and not self._cib.inventory.remote_nodes)
