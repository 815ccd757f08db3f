"""Repeats the `on` that is due after a reboot (`fencing.pending_on`), on one member.

Theory of operation. The member that has confirmed the `off` makes the first attempt at once. After that, each member
that knows of the `on` looks at it every `PAUSE_S`. It first asks all others what they know about the node, since one of
them may have heard of a later `off`. Their answers also say who is responsible: a member whose attempt is still
running, or else the DC, or else the first by name. The DC is preferred because it fences, and so can interrupt the `on`
when it needs the device.

Absent members may have been asked to keep the node off. So an `on` is only repeated with quorum, or while all members
are present that saw the `off`.
"""

import asyncio
from collections.abc import Callable, Collection
from dataclasses import replace
from typing import Any, Final

from lxml import etree

from crm.core.controller import remote
from crm.daemon.base.clock import now_ms
from crm.daemon.base.peers import Peers
from crm.daemon.base.tasks import Tasks
from crm.daemon.fencing.host import FencingHost
from crm.daemon.fencing.shared_history import FenceNews
from fencing.core import Fencer
from fencing.pending_on import PendingOn
from fencing.types import Event

PAUSE_S: Final = 10.0
"""Time between two looks at an `on` that is due."""
_AT_WORK, _DC, _MEMBER = range(3)


class SwitchingOn:
    """The repetition of due `on`s. `send(target)` begins an attempt, and `members()` names the other members."""

    def __init__(
        self,
        host: FencingHost,
        core: Fencer,
        news: FenceNews,
        peers: Peers,
        tasks: Tasks,
        members: Callable[[], Collection[str]],
        send: Callable[[str], None],
    ) -> None:
        self.document: etree._Element | None = None
        """The current CIB."""
        self._host = host
        self._core = core
        self._news = news
        self._tasks = tasks
        self._members = members
        self._send = send
        self._watched: set[str] = set()
        peers.handler("fence_rank", self._tell_rank)

    def described(self) -> list[dict[str, Any]]:
        """Return the due `on`s for the status."""
        return [_described(record) for record in self._core.due.open()]

    def about(self, event: Event) -> dict[str, Any]:
        """Return the fields that an entry of the history gets while its `on` is due."""
        record = self._open(event.target)
        return {"on_due": _described(record)} if record is not None and record.key == event.key else {}

    def note_life(self, event: Event) -> None:
        """Note which incarnation this node's fencer has ended. Only a later one means that the target is back."""
        record = self._core.due.of(event.target)
        if record is not None and record.key == event.key:
            self._core.due.take(replace(record, life=event.life))

    def watch(self, target: str) -> None:
        """Begin to look after the node's `on`, if one is due."""
        if target not in self._watched and self._open(target) is not None:
            self._watched.add(target)
            self._tasks.start(self._repeat(target))

    def _open(self, target: str) -> PendingOn | None:
        record = self._core.due.of(target)
        return record if record is not None and record.limits_ms else None

    async def _repeat(self, target: str) -> None:
        while self._open(target) is not None:
            await asyncio.sleep(PAUSE_S)
            self._see_remote(target)
            self._news.reconsider(target)
            if self._may_send(target) and await self._is_responsible(target) and self._may_send(target):
                self._send(target)
        self._watched.remove(target)

    def _see_remote(self, target: str) -> None:
        """Note the return of a remote node. It is in no view, and the CIB needs a moment to learn of the `off`."""
        record = self._open(target)
        if record is None or self.document is None or now_ms() - record.off_ms < PAUSE_S * 1000:
            return
        if remote.is_up(self.document, target) and not (record.several and record.is_repeated(now_ms())):
            self._core.due.end(target)

    def _may_send(self, target: str) -> bool:
        record, view = self._open(target), self._host.view
        if record is None or not record.is_repeated(now_ms()) or view is None or self._host.node_id not in view.group:
            return False
        return view.quorate or record.witnesses <= {self._host.name, *self._members()}

    async def _is_responsible(self, target: str) -> bool:
        view = self._host.view
        if not await self._news.catch_up(target):
            return False
        answers = await self._news.call_all("fence_rank", {"target": target})
        others = [tuple(answer) for answer in answers if isinstance(answer, list)]
        own = self._rank(target)
        return view is self._host.view and own is not None and all(own < other for other in others)

    def _rank(self, target: str) -> tuple[int, str] | None:
        """Return this member's place among those that could send the `on`, lowest first; None if it could not."""
        if not self._may_send(target):
            return None
        return _AT_WORK if self._core.switches_on(target) else _DC if self._host.is_dc else _MEMBER, self._host.name

    async def _tell_rank(self, params: dict[str, Any]) -> tuple[int, str] | None:
        return self._rank(str(params["target"]))


def _described(record: PendingOn) -> dict[str, Any]:
    return {
        "target": record.target,
        "devices": sorted(record.limits_ms),
        "repeated": record.is_repeated(now_ms()),
        "back": record.back,
        "failure": record.failure,
    }
