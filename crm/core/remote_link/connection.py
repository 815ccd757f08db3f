"""The state of one member's connection to one remote machine (sans-I/O).

Theory of operation. `Connection.handle` turns an event into effects. `_TRANSITIONS` lists what may happen in each
state. Any other pair is a fault of this program: the executor runs one operation of a resource at a time, and a stream
causes no events after `Close`.

A start takes the machine over from the member that held it before. The machine then tells its whole history. A stop
releases the machine, unless the connection only restarts while resources run there. If the connection is no longer
wanted and nothing runs on the machine, a start that is still trying gives up.

A broken connection is resumed if possible: the machine keeps its results, and orders that never reached it are sent
again. The machine gets the time-out of the connection's monitor for that, because it may only be paused, or its
vigil-remote may be starting. Then that monitor runs at once and fails, and the policy engine decides what follows. The
attempts end sooner if a stop waits, or if the machine has closed the stream and vanished, like a killed container.

An order that a restart of vigil-remote has interrupted is not sent again, because it may have had its effect. A second
live migration, for example, would fail. The machine probes the resource, and the DC decides again.
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace
from enum import StrEnum
from typing import Any, ClassVar, Final

from agents.types import ExecStatus, Lapse, OcfCode, OperationResult
from crm.core.controller.messages import Order
from crm.core.controller.types import OperationReport
from crm.core.remote_link.effects import (
    AwaitJoin,
    Close,
    Connect,
    Effect,
    Finish,
    Gone,
    Interrupted,
    Leave,
    Lost,
    Publish,
    Send,
    Up,
)
from crm.core.remote_link.events import (
    AttemptFailed,
    Closed,
    ConnectFailure,
    Event,
    Joined,
    Monitor,
    Ordered,
    Probe,
    Reported,
    Start,
    Stop,
    StopOrdered,
    TakenOver,
    Told,
)
from crm.core.remote_link.frames import SILENCE_S
from messaging.errors import invariant

TRY_MS: Final = 2_000
"""Time for one attempt to connect."""
PAUSE_MS: Final = 300
"""Pause between two attempts."""
MARGIN_MS: Final = 500
"""How long before its time-out an operation ends, so that its result has the reason of the failure."""
SILENT_MS: Final = TRY_MS
"""Time without any answer to attempts to connect, after which a machine counts as lost unless it may be paused.

One attempt to a machine without power takes that long.
"""
PATIENCE_MS: Final = 20_000
"""How long a broken connection is tried again. After its first monitor, that monitor's time-out is used instead."""
ACTIVATING: Final = frozenset(("start", "promote", "migrate_to", "migrate_from"))

_OK: Final = Finish(OperationResult(OcfCode.OK))
_NOT_RUNNING: Final = Finish(OperationResult(OcfCode.NOT_RUNNING))


class State(StrEnum):
    """The states of a connection."""

    STOPPED = "stopped"
    """This member does not speak for the machine."""
    STARTING = "starting"
    """A start tries to take the machine over."""
    CONNECTED = "connected"
    INHERITED = "inherited"
    """An earlier crm held the connection. This one has to join first, to compare the histories with the cluster's."""
    RESUMING = "resuming"
    """The connection has broken. The member tries to get it back, unless another one has held it since."""
    LOST = "lost"
    """The attempts have ended. Resources may still run on the machine."""
    LEAVING = "leaving"
    """A stop waits for the last message of the machine."""


class Connection:
    """The connection of `member` to the remote node `name`."""

    def __init__(self, name: str, member: str) -> None:
        self.name = name
        self.state = State.STOPPED
        self._member = member
        self._orders: dict[str, Order] = {}
        """Orders without a result, sent or not yet sent."""
        self._sent: set[str] = set()
        """Transition keys of the orders that may have reached the machine."""
        self._check: Monitor | Probe | None = None
        """The operation that waits until it is certain whether the machine is connected."""
        self._problem = ""
        """Why the last attempt has failed."""
        self._patience_ms = PATIENCE_MS
        self._until_ms = 0
        """When the attempts end."""
        self._heard_ms = 0
        """When the machine has last answered an attempt."""
        self._worked_ms = 0
        """When the last message has come, before the connection broke."""
        self._answered_ms = 0
        """The same, or the machine's last answer after vigil-remote has ended. Its services may have run until then."""
        self._may_be_paused = False
        self._stop_waits = False

    def handle(self, event: Event, now_ms: int) -> list[Effect]:
        """Return the effects of an event, in order. Raise InvariantBroken, and change nothing, if it is illegal."""
        legal, kind = self._TRANSITIONS[self.state], type(event)
        invariant(kind in legal, f"{kind.__name__} while the connection to {self.name} is {self.state}")
        invariant(
            self._check is None or not isinstance(event, Start | Stop | Monitor | Probe),
            f"two operations of {self.name} run at once",
        )
        effects = legal[kind](self, event, now_ms)
        at_rest = self.state in (State.STOPPED, State.LOST)
        invariant(not (at_rest and (self._orders or self._sent or self._check)), f"{self.name} owes a result")
        return effects

    def is_starting(self, resource: str) -> bool:
        """Return whether the machine has the order to start this resource."""
        actions = (order.action for order in self._orders.values())
        return any(each.task == "start" and each.resource and each.resource.id == resource for each in actions)

    # --- connecting ---------------------------------------------------------------------------------------------------

    def _start(self, event: Start, now_ms: int) -> list[Effect]:
        self.state, self._stop_waits, self._patience_ms = State.STARTING, False, PATIENCE_MS
        self._until_ms = now_ms + event.timeout_ms - MARGIN_MS
        self._worked_ms = self._answered_ms = now_ms
        return [Connect(resume=False)]

    def _note_stop(self, event: StopOrdered, now_ms: int) -> list[Effect]:
        self._stop_waits = True
        return []

    def _retry_start(self, event: AttemptFailed, now_ms: int) -> list[Effect]:
        # While resources may run on the machine, a connection is needed to stop them.
        unwanted = (self._stop_waits or not event.configured) and not event.in_use
        if not unwanted and now_ms + PAUSE_MS + TRY_MS <= self._until_ms:
            return [Connect(resume=False, after_ms=PAUSE_MS)]
        return [*self._lose(event.problem), self._failure(ExecStatus.CANCELLED if unwanted else ExecStatus.ERROR)]

    def _inherit(self, event: Monitor, now_ms: int) -> list[Effect]:
        """Get the connection of an earlier crm back. Only connections that this member has started are monitored."""
        self.state = State.INHERITED
        return [*self._look(event, now_ms), AwaitJoin(self._patience_ms)]

    def _interrupt(self, event: Closed, now_ms: int) -> list[Effect]:
        return [Interrupted(event.problem), *self._resume(event, now_ms)]

    def _resume(self, event: Joined | Closed, now_ms: int) -> list[Effect]:
        self.state, self._heard_ms, self._until_ms = State.RESUMING, now_ms, now_ms + self._patience_ms
        self._may_be_paused = isinstance(event, Closed) and event.silent
        self._worked_ms = self._answered_ms = now_ms - (round(SILENCE_S * 1000) if self._may_be_paused else 0)
        return [Connect(resume=True)]

    def _retry_resume(self, event: AttemptFailed, now_ms: int) -> list[Effect]:
        if event.obstacle is ConnectFailure.NOT_SERVING or (self._may_be_paused and not self._stop_waits):
            self._heard_ms = now_ms
        if event.obstacle is not ConnectFailure.SILENT and not self._may_be_paused:  # A frozen one may accept, too.
            self._answered_ms = now_ms
        if event.obstacle is not ConnectFailure.REFUSED and now_ms < min(self._until_ms, self._heard_ms + SILENT_MS):
            return [Connect(resume=True, after_ms=PAUSE_MS)]
        return [*self._lose(event.problem), *self._answer_check(now_ms), Lost(event.problem)]

    def _lose(self, problem: str) -> list[Effect]:
        self.state, self._problem = State.LOST, problem
        return [Close(), *self._give_up(self._orders.values())]

    def _connect(self, event: Told, now_ms: int) -> list[Effect]:
        """Publish the history of the machine, and send the orders that never reached it."""
        started = [_OK] if self.state is State.STARTING else []
        self.state = State.CONNECTED
        effects = self._learn(event, now_ms)
        for key, order in list(self._orders.items()):
            if key not in event.received:
                effects += self._send(Ordered(order), now_ms)
            elif key not in event.running:
                self._forget(key)  # It has ended, and its result is in the history.
        return [*effects, *started, *self._answer_check(now_ms)]

    def _learn(self, event: Told, now_ms: int) -> list[Effect]:
        interrupted = [order for key, order in self._orders.items() if key in event.interrupted]
        for order in interrupted:
            self._forget(order.transition_key)
        on_their_way = tuple(order for key, order in self._orders.items() if key not in event.received)
        reports = (_cancelled(order, f"vigil-remote on {self.name} has restarted") for order in interrupted)
        return [Up(event.history, event.fresh, on_their_way), *map(Publish, reports)]

    # --- monitors and probes ------------------------------------------------------------------------------------------

    def _look(self, event: Monitor | Probe, now_ms: int) -> list[Effect]:
        self._check = event
        if isinstance(event, Monitor):
            self._patience_ms = event.timeout_ms - MARGIN_MS
        return [] if self.state in (State.INHERITED, State.RESUMING) else self._answer_check(now_ms)

    def _answer_check(self, now_ms: int) -> list[Effect]:
        check, self._check = self._check, None
        if check is None:
            return []
        if self.state is State.CONNECTED:
            return [_OK]
        if isinstance(check, Probe):  # It reports only that there is no connection. The machine's history has the rest.
            return [_NOT_RUNNING]
        lapse = Lapse(now_ms - self._answered_ms, self._answered_ms - self._worked_ms)
        return [self._failure(ExecStatus.ERROR, lapse)]

    def _failure(self, status: ExecStatus, lapse: Lapse | None = None) -> Finish:
        return Finish(OperationResult(OcfCode.UNKNOWN_ERROR, status, self._problem, lapse=lapse))

    def _succeed(self, event: Start | Stop, now_ms: int) -> list[Effect]:
        return [_OK]

    # --- ending -------------------------------------------------------------------------------------------------------

    def _leave(self, event: Stop, now_ms: int) -> list[Effect]:
        if event.reconnects:
            return self._stop(left=False)
        self.state = State.LEAVING
        return [Leave()]

    def _release(self, event: Closed, now_ms: int) -> list[Effect]:
        return self._stop(left=True)

    def _abandon(self, event: Stop, now_ms: int) -> list[Effect]:
        """Stop without a word from the machine. It may still run resources until it is fenced."""
        return self._stop(left=not event.fencing_enabled)

    def _stop(self, *, left: bool) -> list[Effect]:
        # No history has the result of a notification, and the stop does not wait for it.
        reports = self._give_up(order for order in self._orders.values() if order.action.task == "notify")
        return [*reports, *self._end(Gone(left)), _OK]

    def _hand_over(self, event: TakenOver, now_ms: int) -> list[Effect]:
        """End the orders that reached the machine after another member had taken over. That one reports the others."""
        ignored = [each for key, each in self._orders.items() if key not in event.taken]
        self._sent.difference_update(order.transition_key for order in ignored)
        stopped = [_OK] if self.state is State.LEAVING else []
        return [*self._give_up(ignored), *self._end(Gone(left=False, taken_over=not stopped)), *stopped]

    def _end(self, gone: Gone) -> list[Effect]:
        self.state = State.STOPPED
        self._orders.clear()
        self._sent.clear()
        return [Close(), gone]

    # --- orders -------------------------------------------------------------------------------------------------------

    def _keep(self, event: Ordered, now_ms: int) -> list[Effect]:
        self._orders[event.order.transition_key] = event.order
        return []

    def _send(self, event: Ordered, now_ms: int) -> list[Effect]:
        self._sent.add(event.order.transition_key)
        return [*self._keep(event, now_ms), Send(event.order)]

    def _refuse(self, event: Ordered, now_ms: int) -> list[Effect]:
        return self._give_up([event.order])

    def _report(self, event: Reported, now_ms: int) -> list[Effect]:
        self._forget(event.report.transition_key)
        return [Publish(event.report)]

    def _forget(self, key: str) -> None:
        self._orders.pop(key, None)
        self._sent.discard(key)

    def _give_up(self, orders: Iterable[Order]) -> list[Effect]:
        """Report orders as failed because they were never sent, or because their results can no longer arrive.

        A resource that may have started on the machine must not start elsewhere until the machine is fenced or tells
        its history.
        """
        effects: list[Effect] = []
        for order in list(orders):
            action, sent = order.action, order.transition_key in self._sent
            self._forget(order.transition_key)
            report = _cancelled(order, f"{self.name} is not connected to {self._member}")
            report = replace(report, sent=sent, unheard=sent and action.task in ACTIVATING)
            if action.task == "notify":
                # Nothing may depend on a notification. A move of the connection does not wait for it.
                report = replace(report, rc=action.target_rc, op_status=int(ExecStatus.DONE))
            effects.append(Publish(report))
        return effects

    _TRANSITIONS: ClassVar[Mapping[State, Mapping[type, Callable[[Connection, Any, int], list[Effect]]]]] = {
        State.STOPPED: {
            Start: _start,
            Stop: _succeed,
            Monitor: _inherit,
            Probe: _look,
            Ordered: _refuse,
            StopOrdered: _note_stop,
        },
        State.STARTING: {Told: _connect, AttemptFailed: _retry_start, Ordered: _keep, StopOrdered: _note_stop},
        State.CONNECTED: {
            Start: _succeed,
            Stop: _leave,
            Monitor: _look,
            Probe: _look,
            Told: _learn,
            Reported: _report,
            TakenOver: _hand_over,
            Closed: _interrupt,
            Ordered: _send,
            StopOrdered: _note_stop,
        },
        State.INHERITED: {Joined: _resume, Ordered: _keep, StopOrdered: _note_stop},
        State.RESUMING: {
            Start: _start,
            Stop: _abandon,
            Monitor: _look,
            Probe: _look,
            Told: _connect,
            AttemptFailed: _retry_resume,
            Ordered: _keep,
            StopOrdered: _note_stop,
        },
        State.LOST: {
            Start: _start,
            Stop: _abandon,
            Monitor: _look,
            Probe: _look,
            Ordered: _refuse,
            StopOrdered: _note_stop,
        },
        State.LEAVING: {
            Told: _learn,
            Reported: _report,
            TakenOver: _hand_over,
            Closed: _release,
            Ordered: _refuse,
            StopOrdered: _note_stop,
        },
    }


def _cancelled(order: Order, text: str) -> OperationReport:
    """Return the report that an order will have no result."""
    action = order.action
    return OperationReport(
        action.task,
        action.resource,
        action.interval_ms,
        int(OcfCode.UNKNOWN_ERROR),
        action.target_rc,
        int(ExecStatus.CANCELLED),
        order.transition_key,
        text=text,
    )
