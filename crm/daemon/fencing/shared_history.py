"""Shares the fencing history between all members: at every event, and when a node joins.

Theory of operation. The fencer of one member handles a request, and sends its beginning and its end to all others. A
node that joins asks all members for their whole history, so a fenced node finds out why. An `on` that is still due
(`fencing.pending_on`) travels with the entries, so no member knows a reboot without it.

The exchange also detects false reports. Each success has the incarnation of the target that it ended (messaging assigns
incarnations). If a node is a member with an incarnation that a device has ended, it was never off: either it was only
cut off from its storage, or the device does not work. This is recorded, and the node is informed. It then leaves the
cluster, or its watchdog resets it (`fencing-reaction`).
"""

import asyncio
import contextlib
import logging
from collections.abc import Callable, Coroutine, Iterable
from dataclasses import asdict, fields
from typing import Any, Final

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.cib.settings import default_of
from crm.core.controller.status import NodeState, Update
from crm.daemon.base.clock import epoch_s, now_ms
from crm.daemon.base.peers import Peers
from crm.daemon.fencing.evidence import Evidence
from crm.daemon.fencing.host import FencingHost, rest_of_group
from fencing import failures
from fencing.budget import Budget
from fencing.history import LOST, History
from fencing.pending_on import PendingOn, PendingOns
from fencing.types import Event, FenceAction, Outcome
from messaging.types import View

DOUBTED: Final = "it was cut off from its storage, and may have let itself in again"
EXCHANGE_LIMIT_S: Final = 0.5
"""Time that a request waits for the others' histories after the view has changed."""

_log = logging.getLogger("vigil.fencing")


class FenceNews:
    """Shares the fencing history between this node and the other members.

    `members()` returns the group's other members: id by name. `spawn` runs a task in the background.
    `changed(target)` is called after news that may concern the node's record in `due`.
    """

    def __init__(
        self,
        host: FencingHost,
        evidence: Evidence,
        past: History,
        peers: Peers,
        members: Callable[[], dict[str, int]],
        spawn: Callable[[Coroutine[Any, Any, None]], asyncio.Task[Any]],
        due: PendingOns | None = None,
        changed: Callable[[str], None] = lambda _: None,
    ) -> None:
        self.budget = Budget(default_of("fencing-budget").number, default_of("fencing-budget-window").ms)
        self.reconsider = changed
        self._due = due or PendingOns(past)
        self.panics = False
        """Whether this node resets itself when it learns that it was fenced. Otherwise it leaves the cluster."""
        self.lives: dict[str, tuple[int, int]] = {}
        """Last seen incarnation of each node, and the time at which it was first seen."""
        self._departures: dict[str, tuple[int, int]] = {}
        """Incarnation with which each node last left the view, and the time."""
        self.storage_devices: frozenset[str] = frozenset()
        """The names of the devices that only cut nodes off from their storage."""
        self._host = host
        self._evidence = evidence
        self._past = past
        self._peers = peers
        self._members = members
        self._spawn = spawn
        self._exchange: asyncio.Task[Any] | None = None
        self._met: frozenset[int] = frozenset()
        self._group: frozenset[tuple[str, int]] = frozenset()
        """Names and incarnations of the group in the last view."""
        self._reacted: object = None
        """Last view in which this node learned that it was fenced but is still running. It reacts once in each view."""
        peers.handler("fence_told", self._hear)
        peers.handler("fence_due", self._hear_due)
        peers.handler("fence_survived", self._survived)
        peers.handler("fence_history", self._tell_all)
        peers.handler("fence_forget", self._forget)
        peers.handler("fence_doubted", self._doubt)

    # --- who is there ------------------------------------------------------------------------------------------------

    def see(self, view: View) -> None:
        """Note the members of a view.

        Every incarnation counts, even a short one, since an earlier fencing proves nothing about it.
        """
        for member in view.members:
            if self.lives.get(member.name, (None, 0))[0] != member.incarnation:
                self.lives[member.name] = (member.incarnation, now_ms())
        group = frozenset((each.name, each.incarnation) for each in view.members if each.node_id in view.group)
        for name, _ in group - self._group:
            self._past.returned(name, now_ms())
            self._past.note_back(name, now_ms())
        self._group = group
        self._see_returns(view)

    def on_status(self, updates: Iterable[Update]) -> None:
        """Note the remote nodes that are connected again. They are in no view."""
        for update in updates:
            if isinstance(update, NodeState) and update.remote and update.in_ccm:
                self._past.note_back(update.uname, now_ms())

    def is_outdated(self, event: Event) -> bool:
        """Return whether the target has been back since this request."""
        return self._past.is_outdated(event, self.lives.get(event.target, (0, 0))[0])

    def _see_returns(self, view: View | None) -> None:
        waiting = self._due.open()
        if waiting and view is not None:
            self._due.on_members({member.name: member.incarnation for member in view.members})
        for record in waiting:
            self.reconsider(record.target)

    def see_departures(self, view: View) -> None:
        """Note who has left. Call this once for each view."""
        self._departures |= {member.name: (member.incarnation, now_ms()) for member in view.left}

    def has_driven_out(self, event: Event, since_ms: int) -> bool:
        """Return whether this fencing has ended an incarnation that left the view at `since_ms` or later."""
        incarnation, left_ms = self._departures.get(event.target, (None, 0))
        return event.final and event.life == incarnation and left_ms >= since_ms

    def answer_to_failure(self, target: str, failed_ms: int) -> Event | None:
        """Return the fencing that answers a failure which another program has seen, or None."""
        return failures.answer(self._past, target, failed_ms, self.lives.get(target), self._departures.get(target))

    def meet(self) -> bool:
        """Note the members of a synchronised view, and ask new ones for their history. Return whether there are any."""
        view = self._host.view
        joined = () if view is None else view.joined
        if view is not None:
            self.see(view)
        for member in joined:
            self._check_life(member.name, member.incarnation)
        others = frozenset(rest_of_group(self._host))
        new = (others - self._met) | (others & {member.node_id for member in joined})
        self._met = others
        self._past.give_up([self._host.name, *self._members()], epoch_s(), now_ms())
        if new:
            self._exchange = self._spawn(self._ask(new))
        return bool(new)

    async def exchanged(self) -> None:
        """Wait a short time for the others' histories."""
        if self._exchange is not None and not self._exchange.done():
            await asyncio.wait((self._exchange,), timeout=EXCHANGE_LIMIT_S)

    async def _ask(self, members: frozenset[int]) -> None:
        # A question to a departed member would be answered only at the next view.
        here = sorted(members & set(rest_of_group(self._host)))
        for answer in (await self._peers.ask_all(here, "fence_history", {}, None)).values():
            # A node that has just started has not seen the lost nodes, and may have to fence them.
            for name, incarnation in answer.get("lives", {}).items():
                self.lives.setdefault(name, (incarnation, now_ms()))
            await self._hear_all(answer)

    async def catch_up(self, target: str) -> bool:
        """Ask all members what they know about a node. Return whether each one has answered."""
        answers = await self.call_all("fence_history", {"target": target})
        for answer in answers:
            if isinstance(answer, dict):
                await self._hear_all(answer)
        return not any(isinstance(each, ApiError) and each.code == errors.UNAVAILABLE for each in answers)

    async def call_all(self, name: str, params: dict[str, Any]) -> list[Any]:
        """Call all other members. Return their answers and errors."""
        calls = (self._peers.call(member, name, params) for member in rest_of_group(self._host))
        return await asyncio.gather(*calls, return_exceptions=True)

    async def _hear_all(self, answer: dict[str, Any]) -> None:
        for name, ago_ms in answer["back"].items():
            self._past.note_back(name, now_ms() - max(0, int(ago_ms)))
        for entry in answer["events"]:
            await self._hear(entry)
        await self._hear_due(answer)

    async def _tell_all(self, params: dict[str, Any]) -> dict[str, Any]:
        target = params.get("target")
        return {
            "events": [self._told_of(event) for event in [*self._past.finished(target), *self._past.pending(target)]],
            "lives": {name: incarnation for name, (incarnation, _) in self.lives.items()},
            "back": self._past.ages_of_returns(now_ms()),
            **self._due_of(target),
        }

    # --- what happens ------------------------------------------------------------------------------------------------

    def spread(self, event: Event) -> None:
        """Send the beginning or the end of a fencing on this node to all members."""
        self._count(event, now_ms())
        for member in rest_of_group(self._host):
            self._spawn(self._tell(member, "fence_told", self._told_of(event) | self._due_of(event.target)))
        self._check_myself(event)

    def spread_due(self, target: str) -> None:
        """Send the state of a node's `on` to all members."""
        for member in rest_of_group(self._host):
            self._spawn(self._tell(member, "fence_due", self._due_of(target)))

    def _due_of(self, target: str | None) -> dict[str, Any]:
        return {"due": [record.to_json(now_ms()) for record in self._due.all() if target in (None, record.target)]}

    async def _hear_due(self, params: dict[str, Any]) -> dict[str, Any]:
        """Merge another member's records. An entry of the history may come without any."""
        records = [PendingOn.from_json(told, now_ms()) for told in params.get("due", ())]
        for record in records:
            self._due.take(record)
        if records:
            self._see_returns(self._host.view)
        for record in records:
            self.reconsider(record.target)
        return {}

    async def forget(self, target: str | None) -> None:
        """Clear the history at all members. The entries stay which say that an absent node may still run."""
        await self._forget({"target": target})
        await self.call_all("fence_forget", {"target": target})

    async def _forget(self, params: dict[str, Any]) -> dict[str, Any]:
        self._past.forget(params.get("target"), now_ms(), keep=self._last_cuts())
        for record in self._due.open():
            if params.get("target") in (None, record.target) and not record.is_repeated(now_ms()):
                self._due.end(record.target)
        return {}

    def _told_of(self, event: Event) -> dict[str, Any]:
        """Return an entry for other members. It has an age instead of a time, since the clocks differ."""
        return {**asdict(event), "ago_ms": now_ms() - self._past.when(event)}

    async def _tell(self, member: int, name: str, params: dict[str, Any]) -> None:
        # the member has left; a joining node asks for everything
        with contextlib.suppress(ApiError):
            await self._peers.call(member, name, params)

    async def _hear(self, params: dict[str, Any]) -> dict[str, Any]:
        """Store the beginning or the end of another member's fencing."""
        names = {each.name for each in fields(Event)}
        values = {name: value for name, value in params.items() if name in names}
        values |= {"action": FenceAction(values["action"]), "outcome": Outcome(values["outcome"])}
        event = Event(**values)
        own = (each.key for each in self._past.pending() if each.origin == self._host.name)
        if event.text == LOST and event.key in own:
            return {}  # The sender gave it up in a split, but this node's fencer is still at work.
        at_ms = now_ms() - max(0, int(params["ago_ms"]))
        if self._past.note(event, at_ms):
            doubtful = event.outcome is Outcome.DONE and not event.final
            if doubtful and event.target in {name for name, _ in self._group}:
                # This node cannot know whether the target joined the group before or after the fencing. If necessary,
                # it is fenced again.
                self._past.returned(event.target, now_ms())
            self._count(event, at_ms)
            self._check_myself(event)
        await self._hear_due(params)
        self.reconsider(event.target)
        return {}

    def _count(self, event: Event, at_ms: int) -> None:
        """Charge the fencing of a living node to the fencing budget, unless an operator has requested it."""
        if event.outcome is Outcome.DONE and event.alive and not event.asked:
            self.budget.spend(event.target, at_ms)

    # --- false reports -----------------------------------------------------------------------------------------------

    def _check_myself(self, event: Event) -> None:
        """React to a report that this node was fenced. That fencing has failed, since the node is still running."""
        me = self._evidence.member(self._host.name)
        if me is not None and event.target == self._host.name:
            self._check_life(me.name, me.incarnation)

    def _check_life(self, name: str, incarnation: int) -> None:
        """Mark successes as false if they claim to have ended the incarnation in which the node is present now."""
        for event in self._past.finished(name):
            if event.life != incarnation or event.outcome is not Outcome.DONE or event.action is FenceAction.ON:
                continue
            text = f"{event.device} said that {name} is off, and it is there in the same life"
            self._host.record("fencing_disproved", {"target": name, "device": event.device, "text": text}, "")
            self._past.disprove(event, text)
            member = self._members().get(name)
            if name == self._host.name:
                self._react(text)
            elif member is not None:
                self._spawn(self._tell(member, "fence_survived", {"life": incarnation, "text": text}))

    async def _survived(self, params: dict[str, Any]) -> dict[str, Any]:
        """React to another member's report that this node was fenced in its present incarnation."""
        me = self._evidence.member(self._host.name)
        if me is not None and me.incarnation == params["life"]:
            self._react(str(params["text"]))
        return {}

    def _react(self, why: str) -> None:
        view = self._host.view
        if view is not None and view.view_id != self._reacted:
            self._reacted = view.view_id
            self._spawn(self._end_myself(why))

    async def _end_myself(self, why: str) -> None:
        _log.critical("this node was fenced and lives: %s", why)
        if not (self.panics and await self._evidence.reset(why)):
            self._host.leave(why)

    def leaves_running(self, event: Event) -> bool:
        """Return whether a fencing has used none but storage devices. A level of the topology may have several."""
        return all(name in self.storage_devices for name in event.device.split(", "))

    def cut_off_only(self) -> list[str]:
        """Return the absent nodes that were only cut off from their storage, and so may still run."""
        return sorted(event.target for event in self._last_cuts())

    def _last_cuts(self) -> list[Event]:
        """Return the last fencing of each absent node, if it only cut the node off from its storage."""
        last = {
            event.target: event
            for event in self._past.finished()
            if event.outcome is Outcome.DONE or event.text == DOUBTED
        }
        absent = (event for target, event in last.items() if self._evidence.member(target) is None)
        return [event for event in absent if event.action is not FenceAction.ON and self.leaves_running(event)]

    async def doubt(self, target: str) -> None:
        """Mark all successes for the target as doubtful at all members, so that they answer no further request."""
        await self._doubt({"target": target})
        await self.call_all("fence_doubted", {"target": target})

    async def _doubt(self, params: dict[str, Any]) -> dict[str, Any]:
        for event in self._past.finished(params["target"]):
            if event.outcome is Outcome.DONE and event.action is not FenceAction.ON:
                self._past.disprove(event, DOUBTED)
        return {}
