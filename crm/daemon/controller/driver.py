"""Connects the controller (`crm.core.controller.core`) with the group, its timer, its files and waiting clients.

Theory of operation. The controller's effects are performed in their order. Those for other parts of the node, such as
the executor or the fencer, go to `hand_over`. The controller has one timer, set to the time that it asks for; nothing
polls.

Attributes are written once for each round of the event loop. A change is acknowledged only after that.
"""

import asyncio
import logging
from collections.abc import Callable, Iterable
from typing import Final

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.common.linux import presence
from crm.core.controller import messages
from crm.core.controller.core import Controller
from crm.core.controller.effects import (
    Acknowledge,
    Answer,
    Effect,
    KeepAttributes,
    KeepOff,
    KeepPlaces,
    KeepTable,
    Multicast,
    Refused,
)
from crm.core.controller.types import Settings
from crm.daemon.base.clock import now_ms
from crm.daemon.base.counted_condition import CountedCondition
from crm.daemon.base.group import Group, Topic
from crm.daemon.base.saved_state import SavedState
from crm.daemon.base.settings import DaemonSettings
from crm.daemon.base.tasks import Tasks

ACTIONS_PER_CORE: Final = 2
"""Operations of one transition that this node runs at a time, for each core (node-action-limit)."""
LEAST_ACTIONS: Final = 4

_log = logging.getLogger("vigil")


def controller_settings(
    settings: DaemonSettings,
    saved: SavedState,
    cores: int,
    cib_lost: bool,
    remotes_in_use: frozenset[str] = frozenset(),
    off_on_purpose: frozenset[str] = frozenset(),
) -> Settings:
    """Return the controller's settings, from the configuration, this machine and the state of an earlier crm."""
    return Settings(
        expected_nodes=frozenset(name for _, name in settings.nodes),
        action_limit=max(LEAST_ACTIONS, ACTIONS_PER_CORE * cores),
        attributes=saved.attributes.load(),
        table=saved.table.load(),
        places={what: bool(active) for what, active in saved.places.load().items()},
        off=saved.off.load(),
        resumes=presence.exists(saved.attributes.path),
        deadtime_ms=settings.deadtime_ms,
        votes=dict(settings.votes),
        expected_votes=settings.expected_votes,
        weights=settings.weights,
        cib_lost=cib_lost,
        remotes_in_use=remotes_in_use,
        off_on_purpose=off_on_purpose,
        feature_set=settings.feature_set,
    )


class ControllerDriver:
    """Performs the effects of this node's controller. `changed` is notified after each event."""

    def __init__(
        self, controller: Controller, group: Group, saved: SavedState, tasks: Tasks, hand_over: Callable[[Effect], None]
    ) -> None:
        self.changed = CountedCondition()
        self._controller = controller
        self._group = group
        self._saved = saved
        self._tasks = tasks
        self._hand_over = hand_over
        self._promised: dict[int, asyncio.Future[None]] = {}
        self._to_acknowledge: dict[int, int] = {}
        """By member: the last number to acknowledge at the end of this round of the event loop."""
        self._attributes_changed = False
        """Whether this node's attributes have changed since they were written."""
        self._round_ends = False
        self._timer: asyncio.TimerHandle | None = None
        self._timer_ms: int | None = None
        self._notifying = False

    def perform(self, effects: Iterable[Effect]) -> None:
        """Perform the effects of an event, and finish the event."""
        self.carry_out(effects)
        self.finish_event()

    def carry_out(self, effects: Iterable[Effect]) -> None:
        """Perform effects in the middle of an event. `finish_event` must follow."""
        for effect in effects:
            match effect:
                case Multicast(message, tag):
                    self._group.multicast(Topic.CONTROLLER, messages.encode(message), tag)
                case KeepAttributes():
                    self._attributes_changed = True
                    self._at_end_of_round()
                case KeepTable(own):
                    self._saved.table.save(own)
                case KeepOff(data):
                    self._saved.off.save(data)
                case KeepPlaces(own):
                    self._saved.places.save(own)
                case Acknowledge(member, number):
                    self._to_acknowledge[member] = number
                    self._at_end_of_round()
                case Answer(ticket, problem):
                    self.answer(ticket, problem)
                case Refused(reason):
                    self._group.stay_out(reason)
                case _:
                    self._hand_over(effect)

    # --- the timer, and tasks that wait for a state ------------------------------------------------------------------

    def finish_event(self) -> None:
        """Set the controller's timer again, and wake the tasks that wait for a state."""
        wake_ms = self._controller.next_wake_ms()
        if wake_ms != self._timer_ms:
            if self._timer is not None:
                self._timer.cancel()
            self._timer, self._timer_ms = None, wake_ms
            if wake_ms is not None:
                delay_s = max(0, wake_ms - now_ms()) / 1000
                self._timer = asyncio.get_running_loop().call_later(delay_s, self._on_timer)
        if self.changed.waiting and not self._notifying:
            self._notifying = True
            self._tasks.start(self._notify())

    def _on_timer(self) -> None:
        self._timer = self._timer_ms = None
        self.perform(self._controller.on_tick(now_ms()))

    async def _notify(self) -> None:
        self._notifying = False
        async with self.changed:
            self.changed.notify_all()

    # --- changes that clients wait for -------------------------------------------------------------------------------

    async def promise(self, changes: messages.Changes) -> None:
        """Make a client's changes, and return when every member has them. Raise ApiError if that is uncertain."""
        ticket, effects = self._controller.promise(changes)
        future = self._promised[ticket] = asyncio.get_running_loop().create_future()
        try:
            self.perform(effects)
            await future
        finally:
            self._promised.pop(ticket, None)

    def answer(self, ticket: int, problem: str) -> None:
        """Let the client of a ticket continue. `problem` is empty if every member has its changes."""
        future = self._promised.get(ticket)
        if future is None or future.done():
            return
        if problem:
            future.set_exception(ApiError(errors.UNCERTAIN, problem))
        else:
            future.set_result(None)

    def on_acknowledgement(self, sender: int, body: bytes) -> None:
        """Handle a member's message about the changes of this node that it has stored."""
        view_id, _, number = body.decode(errors="replace").partition(" ")
        view = self._controller.view
        if not number.isdecimal():
            _log.warning("node %d acknowledges nonsense: %r", sender, body[:100])
        elif view is not None and str(view.view_id) == view_id:
            self.carry_out(self._controller.on_acknowledged(sender, int(number)))

    def _at_end_of_round(self) -> None:
        """Schedule `_end_round`, once for everything that one round of the event loop brings."""
        if not self._round_ends:
            self._round_ends = True
            asyncio.get_running_loop().call_soon(self._end_round)

    def _end_round(self) -> None:
        """Write the attributes first, then acknowledge changes."""
        self._round_ends = False
        if self._attributes_changed:
            self._attributes_changed = False
            self._saved.attributes.save(self._controller.own_attributes())
        numbers, self._to_acknowledge = self._to_acknowledge, {}
        view = self._controller.view
        for member, number in numbers.items():
            if view is not None and member in view.group:
                self._group.send(Topic.HAVE, member, f"{view.view_id} {number}".encode())
