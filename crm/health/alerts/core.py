"""Schedules alerts, with a queue for each recipient.

Theory of operation. A record becomes events for alerts (`crm.health.alerts.alert_events`), and each event becomes a job
for every recipient that wants it. A recipient's jobs run one after the other, in the order of the events. Recipients do
not wait for one another, but at most `MAX_RUNNING` agents run at a time. A recipient with a slow agent may have
`MAX_WAITING` jobs. Further jobs are dropped and counted. A record reports the first dropped one as soon as the
recipient's agent ends, and the others when the queue is empty again, or in hundreds. An agent that fails repeatedly for
the same reason is reported once. The cluster never waits for an alert.

Events about nodes are held back until this node has joined, since its configuration may be outdated before.

This class starts no process and reads no clock. Its effects are in order.
"""

from collections import deque
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from crm.health.alerts.alert_events import AlertEvent, environment, of_record
from crm.health.alerts.configuration import Call, Configuration, Kind

MAX_RUNNING: Final = 8
"""Maximum number of agents that run at a time."""
MAX_WAITING: Final = 500
"""Maximum number of alerts that wait for one recipient."""
MAX_HELD: Final = 100
"""Maximum number of events about nodes that are held back until this node has joined."""
FAILURES: Final = "#alert-failures"
"""Private node attribute with the result of `Alerts.failures`, as JSON."""


@dataclass(frozen=True, slots=True)
class Run:
    """Effect: run an agent, and report its result with `token`."""

    token: int
    call: Call
    environment: Mapping[str, str]


@dataclass(frozen=True, slots=True)
class Tell:
    """Effect: write a record to the event log."""

    name: str
    fields: Mapping[str, Any]
    cause: str = ""


@dataclass(frozen=True, slots=True)
class Answer:
    """Effect: the agent for an event of `Alerts.send` has ended. `error` is empty after a success."""

    event: AlertEvent
    error: str


Effect = Run | Tell | Answer


@dataclass(slots=True)
class _Queue:
    """The alerts of one recipient. `running` is the token of its running agent."""

    waiting: deque[tuple[Call, AlertEvent, int, int]] = field(default_factory=deque)
    running: int | None = None
    dropped: int = 0
    """Number of dropped alerts that no record has reported yet."""
    told: bool = False
    """Whether a record has reported dropped alerts since the queue was last empty."""


class Alerts:
    """The queues of all recipients. Agents get `version` in their environment."""

    def __init__(self, version: str) -> None:
        self.sent = {True: 0, False: 0}
        self.dropped = 0
        self._version = version
        self._configuration: Configuration | None = None
        self._queues: dict[tuple[str, str], _Queue] = {}
        self._running: dict[int, tuple[Call, AlertEvent]] = {}
        self._failing: dict[tuple[str, str], tuple[Call, str]] = {}
        """Reason why a recipient's last alert failed. The same reason is reported once until an alert succeeds."""
        self._held: list[tuple[AlertEvent, int]] | None = []
        self._states: dict[str, str] = {}
        """Last known state of each resource on this node. A probe that finds the same state causes no alert."""
        self._sequence = 0
        self._tokens = 0

    @property
    def waiting(self) -> int:
        return sum(len(queue.waiting) for queue in self._queues.values())

    @property
    def idle(self) -> bool:
        return not self._running and not self.waiting

    def configure(self, configuration: Configuration) -> None:
        """Use the alerts of the current CIB. Alerts that already wait keep their configuration."""
        self._configuration = configuration

    def joined(self, at_us: int) -> list[Effect]:
        """Send the events that were held back, now that this node has the cluster's configuration."""
        held, self._held = self._held, None
        effects: list[Effect] = []
        for event, then_us in held or ():
            effects += self._tell(event, then_us)
        return effects

    def on_record(self, record: Mapping[str, Any], node_ids: Mapping[str, str], at_us: int) -> list[Effect]:
        """Turn a record into alerts. `at_us`: time of the event in microseconds since the epoch."""
        effects: list[Effect] = []
        for event in of_record(record, node_ids):
            if not self._is_news(event):
                continue
            if self._held is not None and event.kind is Kind.NODE:
                if len(self._held) < MAX_HELD:
                    self._held.append((event, at_us))
            else:
                effects += self._tell(event, at_us)
        return effects

    def send(self, call: Call, event: AlertEvent, at_us: int) -> list[Effect]:
        """Send a message about the health to one recipient. It is never dropped, and an `Answer` follows."""
        self._sequence += 1
        self._queues.setdefault(call.key, _Queue()).waiting.append((call, event, at_us, self._sequence))
        return self._next()

    def failures(self, epoch_s: int) -> dict[str, str]:
        """Return the reason for each alert whose last run has failed, unless it was changed or deleted since."""
        calls = self._configuration.calls(epoch_s) if self._configuration and self._failing else ()
        return {call.alert: text for _, (call, text) in sorted(self._failing.items()) if call in calls}

    def on_ended(self, token: int, ok: bool, text: str) -> list[Effect]:
        """Handle the end of an agent, or a failed attempt to run it. `text` is the reason of a failure."""
        call, event = self._running.pop(token)
        queue = self._queues[call.key]
        queue.running = None
        self.sent[ok] += 1
        effects: list[Effect] = [Answer(event, "" if ok else text)] if event.kind is Kind.HEALTH else []
        before = self._failing.pop(call.key, None)
        if not ok:
            self._failing[call.key] = call, text
        if not ok and (call, text) != before:
            # The recipient's id, not its value: a URL may be a secret.
            failed = {"alert": call.alert, "path": call.path, "recipient": call.key[1], "text": text}
            effects.append(Tell("alert_failed", failed, event.cause))
        # Report the first dropped alert at once and the others as a sum, so that many alerts do not cause many records.
        if queue.dropped and (not queue.told or not queue.waiting or queue.dropped >= MAX_WAITING):
            dropped = {"alert": call.alert, "recipient": call.key[1], "count": queue.dropped}
            effects.append(Tell("alerts_dropped", dropped))
            queue.dropped = 0
            queue.told = True
        return effects + self._next()

    def _is_news(self, event: AlertEvent) -> bool:
        """Return whether an event is worth an alert. A probe that found the last known state is not."""
        if event.state is None:
            return True
        resource, state = event.state
        before, self._states[resource] = self._states.get(resource), state
        return not event.probe or state != before

    # --- inside ------------------------------------------------------------------------------------------------------

    def _tell(self, event: AlertEvent, at_us: int) -> list[Effect]:
        if self._configuration is None or self._is_muted(self._configuration, event, at_us // 1_000_000):
            return []
        calls = self._configuration.calls(at_us // 1_000_000)
        wanted = [call for call in calls if call.wants(event.kind, event.attribute, probe=event.probe)]
        if not wanted:
            return []
        self._sequence += 1
        for call in wanted:
            queue = self._queues.setdefault(call.key, _Queue())
            if len(queue.waiting) >= MAX_WAITING:
                queue.dropped += 1
                self.dropped += 1
            else:
                queue.waiting.append((call, event, at_us, self._sequence))
        return self._next()

    def _is_muted(self, configuration: Configuration, event: AlertEvent, epoch_s: int) -> bool:
        values = dict(event.variables)
        return not event.urgent and configuration.mutes(values.get("node", ""), values.get("rsc", ""), epoch_s)

    def _next(self) -> list[Effect]:
        """Start the agents that may run now, oldest alert first."""
        effects: list[Effect] = []
        while len(self._running) < MAX_RUNNING:
            ready = [queue for queue in self._queues.values() if queue.running is None and queue.waiting]
            if not ready:
                break
            queue = min(ready, key=lambda each: each.waiting[0][3])
            call, event, at_us, sequence = queue.waiting.popleft()
            self._tokens += 1
            queue.running = self._tokens
            self._running[self._tokens] = (call, event)
            ours = environment(event, call.recipient, call.timestamp_format, at_us, sequence, self._version)
            effects.append(Run(self._tokens, call, dict(call.environment) | ours))
        for key in [key for key, queue in self._queues.items() if queue.running is None and not queue.waiting]:
            del self._queues[key]
        return effects
