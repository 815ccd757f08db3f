"""Computes how long each service was available, from the records of the event log. No I/O here.

This serves copied logs, and the time before a cluster had an availability record (`crm.health.availability`).

Theory of operation. Each record of an operation shows the new state of a resource on one node. `_Instance` has these
states for one resource on one node. `_Ledger.spans` merges the instances into spans: a service is up while one instance
runs, or is promoted if the resource was ever promoted. Spans follow each other without a gap, so they add up to the
period.

The log does not record everything. These rules apply to the rest:

- A node that dies writes no last record. Its resources count as down since its last heartbeat, but only if the death is
  certain: the node was fenced, or it started again without them. A node that was only cut off has records of its own,
  and these count.
- If all nodes lose power, no record has the time. The time from a node's last record to its next start is `UNKNOWN`,
  unless the services continued to run.
- A member whose log is missing, or begins later, may have run the service. Downtime is `UNKNOWN` from then on.
- A service counts from its first start. After it was deleted, it is `ABSENT`.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import StrEnum
from itertools import groupby
from typing import Any, Final

from crm.core.events import follow, words

Record = Mapping[str, Any]

KINDS: Final = (
    *("action_result", "view", "peer_late", "remote_lost", "crm_started", "leaving", "fenced", "confirmed_off"),
    *("cib_changed", "change", "shutdown_requested", "fence_requested"),
)
"""Kinds of records from which a report is made."""

MAX_SILENCE_MS: Final = 120_000
"""Maximum time between a missed heartbeat and the loss of the node. Older missed heartbeats had another reason."""
REFRESH_MS: Final = 60_000
"""If a resource is found again within this time after its history was deleted, it was refreshed, not removed."""

LEAST_RANGE_MS: Final = 2000
"""A smaller doubt about the beginning of an outage is not worth a range."""

MAX_ROOTS: Final = 1000
"""Number of recent causes whose words are kept."""

_RUNNING: Final = frozenset((0, 190))
_PROMOTED: Final = frozenset((8, 191))
_CANCELLED: Final = 1


class State(StrEnum):
    """State of a service."""

    UP = "up"
    DOWN = "down"
    UNKNOWN = "unknown"
    ABSENT = "absent"


class Kind(StrEnum):
    """Kind of event that ended a service."""

    NODE = "node"
    FAILURE = "failure"
    CHANGE = "change"
    OTHER = "other"


@dataclass(frozen=True, slots=True)
class Why:
    """A reason in words. `cause` is the id for `crm events --cause`; it may be empty."""

    kind: Kind
    text: str
    cause: str = ""


@dataclass(frozen=True, slots=True)
class Period:
    """A time to report on, from `begin_ms` to just before `end_ms`, in milliseconds since the epoch."""

    name: str
    begin_ms: int
    end_ms: int


@dataclass(frozen=True, slots=True)
class Span:
    """A time during which a service was in one state."""

    begin_ms: int
    end_ms: int
    state: State
    why: Why
    sure_ms: int = 0
    """The latest moment at which an outage may have begun, if that is uncertain."""

    @property
    def length_ms(self) -> int:
        return self.end_ms - self.begin_ms

    @property
    def shortest_ms(self) -> int:
        """The length, if the service has worked for as long as it may have."""
        return max(0, self.end_ms - max(self.begin_ms, self.sure_ms))


@dataclass(frozen=True, slots=True)
class Row:
    """One service in one period. The spans follow each other and fill the period."""

    service: str
    period: Period
    spans: tuple[Span, ...]

    def total_ms(self, state: State) -> int:
        """Return how long the service was in this state."""
        return sum(span.length_ms for span in self.spans if span.state is state)

    def of_state(self, state: State) -> list[Span]:
        """Return the spans in this state, in order."""
        return [span for span in self.spans if span.state is state]

    @property
    def percent(self) -> float | None:
        """Part of the known time that the service was up, in percent, rounded down to thousandths; None without known
        time.
        """
        up, down = self.total_ms(State.UP), self.total_ms(State.DOWN)
        return up * 100_000 // (up + down) / 1000 if up + down else None


def report(records: Iterable[Record], periods: Sequence[Period]) -> tuple[Row, ...]:
    """Return a row for each period and each service that existed in this period, sorted by period and name."""
    return rows(logged(records), periods)


def logged(records: Iterable[Record]) -> dict[str, list[Span]]:
    """Return the spans of each service that event logs know."""
    ledger = _Ledger()
    last = None
    for record in sorted(records, key=follow.place):
        # The same file may have been given twice.
        if (place := (follow.place(record), record["event"])) != last:
            ledger.on_record(record)
        last = place
    ledger.finish()
    return {name: list(ledger.without_guesses(ledger.spans(name))) for name in ledger.begun}


def rows(services: Mapping[str, Sequence[Span]], periods: Sequence[Period]) -> tuple[Row, ...]:
    """Return the rows of a report for the spans of each service."""
    found = (Row(name, each, tuple(_within(services[name], each))) for each in periods for name in sorted(services))
    return tuple(row for row in found if any(span.state is not State.ABSENT for span in row.spans))


class Reasons:
    """Says why the cluster has stopped a resource, from the records that have begun recent causes."""

    def __init__(self) -> None:
        self._roots: dict[str, Why] = {}
        self._failed: dict[str, str] = {}
        """By cause: the resource whose failure has begun it."""

    def on_record(self, record: Record) -> None:
        cause = _cause(record)
        if cause and cause not in self._roots and (why := _root(record)):
            self._roots[cause] = why
            if why.kind is Kind.FAILURE:
                self._failed[cause] = str(record.get("resource", ""))
            if len(self._roots) > MAX_ROOTS:
                self._failed.pop(next(iter(self._roots)), None)
                del self._roots[next(iter(self._roots))]

    def failed_resource(self, cause: str) -> str:
        """Return the resource whose failure has begun a cause; "" for other causes."""
        return self._failed.get(cause, "")

    def of_stop(self, node: str, cause: str) -> Why:
        """Return the reason of a stop or demotion. Without a record of its cause, the id tells the kind."""
        root, sort = self._roots.get(cause), cause.partition("-")[0]
        if root is not None and sort != "change":
            return root
        kind, text = (root.kind, f": {root.text}") if root else _SORTS.get(sort, (Kind.OTHER, ""))
        return Why(kind, f"the cluster stopped it on {node}{text}", cause)


_SORTS: Final = {
    "op": (Kind.FAILURE, ", after the failure of another resource"),
    "cib": (Kind.CHANGE, ", after a change of the configuration"),
    "change": (Kind.CHANGE, ", after a clean-up or a change of a node attribute"),
    "shutdown": (Kind.CHANGE, ", because a node was shut down"),
    "view": (Kind.NODE, ", after a node had joined or left"),
    "time": (Kind.CHANGE, ", because a rule or a time limit became due"),
}


def _root(record: Record) -> Why | None:
    match record["event"]:
        case "cib_changed" | "change" | "shutdown_requested" | "fence_requested":
            return Why(Kind.CHANGE, words.sentence(record), _cause(record))
        case "action_result" if not record.get("ok"):
            return Why(Kind.FAILURE, words.sentence(record), _cause(record))
        case "view" if record.get("left") or record.get("joined"):
            parts = (f"{', '.join(map(str, record[verb]))} {verb}" for verb in ("left", "joined") if record.get(verb))
            return Why(Kind.NODE, " and ".join(parts), _cause(record))
    return None


def _within(spans: Sequence[Span], period: Period) -> Iterator[Span]:
    """Cut the spans at the ends of the period."""
    for span in spans:
        begin, end = max(span.begin_ms, period.begin_ms), min(span.end_ms, period.end_ms)
        if begin < end:
            yield replace(span, begin_ms=begin, end_ms=end)


class _Presence(StrEnum):
    """State of a resource on one node."""

    PROMOTED = "promoted"
    RUNNING = "running"
    STOPPED = "stopped"
    UNKNOWN = "unknown"
    DELETED = "deleted"


_ACTIVE: Final = frozenset((_Presence.RUNNING, _Presence.PROMOTED))


@dataclass(frozen=True, slots=True)
class _Moment:
    at_ms: int
    presence: _Presence
    why: Why


@dataclass(slots=True)
class _Instance:
    """The history of one resource on one node.

    `doubt` is a possible change, such as the end of the resource in a reboot. The next check confirms or refutes it.
    """

    moments: list[_Moment] = field(default_factory=list)
    doubt: _Moment | None = None

    @property
    def active(self) -> bool:
        return bool(self.moments) and self.moments[-1].presence in _ACTIVE

    def add(self, moment: _Moment) -> None:
        """Append a change of state. Its time is never before the previous one, even if a clock was set back."""
        if self.moments and self.moments[-1].at_ms > moment.at_ms:
            moment = _Moment(self.moments[-1].at_ms, moment.presence, moment.why)
        self.moments.append(moment)

    def settle(self) -> None:
        """Accept the possible change as a fact."""
        if self.doubt is not None:
            self.add(self.doubt)
            self.doubt = None

    def on_check(self, found: _Presence, at_ms: int) -> None:
        """Drop the possible change if a check finds the resource as it was before. Accept it otherwise."""
        if self.doubt is not None and self.moments:
            deleted = self.doubt.presence is _Presence.DELETED
            same = (found in _ACTIVE) == self.active
            if same and not (deleted and at_ms - self.doubt.at_ms > REFRESH_MS):
                self.doubt = None
        self.settle()


@dataclass(frozen=True, slots=True)
class _Loss:
    """The loss of a node. Its last heartbeat came at `since_ms`, and the other nodes noticed the loss at `told_ms`."""

    since_ms: int
    told_ms: int
    quorate: bool


class _Ledger:
    """Collects the states of all resources from records, which it gets in their order."""

    def __init__(self) -> None:
        self.begun: set[str] = set()
        self._promotable: set[str] = set()
        self._instances: dict[str, dict[str, _Instance]] = {}
        self._silent_ms: dict[str, int] = {}
        self._lost: dict[str, _Loss] = {}
        self._left: set[str] = set()
        self._first_ms: dict[str, int] = {}
        self._seen_ms: dict[str, int] = {}
        self._reasons = Reasons()
        self._unlogged: list[tuple[int, int, str]] = []
        """Beginning and end of the times in which a member had no log, with its name."""
        self._unlogged_since: dict[str, int] = {}

    def on_record(self, record: Record) -> None:
        """Process the next record."""
        node, at_ms = str(record["node"]), int(record["time_ms"])
        if node not in self._first_ms:
            self._on_first(record, node, at_ms)
        self._reasons.on_record(record)
        match record["event"]:
            case "action_result":
                self._on_result(record, str(record.get("on") or node), at_ms)
            case "peer_late":
                self._silent_ms[str(record.get("peer"))] = at_ms - int(record.get("silent_ms") or 0)
            case "remote_lost":
                self._lost[str(record.get("remote"))] = _Loss(at_ms, at_ms, quorate=True)
            case "view":
                self._on_view(record, node, at_ms)
            case "leaving":
                self._on_leaving(record, node, at_ms)
            case "crm_started" if not record.get("predecessor"):
                self._on_start(node, at_ms)
            case "fenced" | "confirmed_off" if record.get("action") != "on":
                self._on_fenced(str(record.get("target")), at_ms, _cause(record), by_hand=words.is_confirmation(record))
        self._seen_ms[node] = at_ms

    def finish(self) -> None:
        """Handle the end of the records. Possible changes that no record has refuted count as facts."""
        for name, loss in self._lost.items():
            # A node that has written records since then was only cut off.
            if self._seen_ms.get(name, 0) <= loss.told_ms:
                # Nodes without quorum cannot know what the others do.
                presence = _Presence.STOPPED if loss.quorate else _Presence.UNKNOWN
                self._end(name, _Moment(loss.since_ms, presence, Why(Kind.NODE, f"{name} was lost")))
        for places in self._instances.values():
            for instance in places.values():
                instance.settle()

    def without_guesses(self, spans: Iterable[Span]) -> Iterator[Span]:
        """Yield the spans. An outage is unknown from the moment when a member without a log may have ended it."""
        gaps = [*self._unlogged, *((since_ms, FOREVER_MS, name) for name, since_ms in self._unlogged_since.items())]
        parts = (part for span in spans for part in _doubted(span, gaps))
        for _, same in groupby(parts, lambda each: each.state):
            run = list(same)
            yield replace(run[0], end_ms=run[-1].end_ms)

    def _on_first(self, record: Record, node: str, at_ms: int) -> None:
        self._first_ms[node] = at_ms
        rotated = record["event"] != "crm_started" and record.get("seq", 1) != 1
        since_ms = self._unlogged_since.pop(node, at_ms)
        self._unlogged.append((0 if rotated else since_ms, at_ms, node))

    def _on_view(self, record: Record, node: str, at_ms: int) -> None:
        left, joined, members = ([str(name) for name in record.get(key) or ()] for key in ("left", "joined", "members"))
        for name in {*members, *left} - self._first_ms.keys():
            self._unlogged_since.setdefault(name, at_ms if name in joined or self._was_unlogged(name) else 0)
            if name not in members:
                self._unlogged.append((self._unlogged_since.pop(name), at_ms, name))
        for name in left:
            silent_ms = self._silent_ms.get(name, 0)
            since_ms = silent_ms if 0 <= at_ms - silent_ms <= MAX_SILENCE_MS else at_ms
            if name not in self._left:
                self._lost[name] = _Loss(since_ms, at_ms, bool(record.get("quorate")))
        for name in joined:
            if name != node:
                self._lost.pop(name, None)

    def _was_unlogged(self, node: str) -> bool:
        return any(name == node for _, _, name in self._unlogged)

    def _on_leaving(self, record: Record, node: str, at_ms: int) -> None:
        """Mark the resources that a node leaves running as uncertain.

        They are in maintenance mode, and not checked until the node is back.
        """
        self._left.add(node)
        why = Why(Kind.NODE, f"{node} left the cluster and did not stop it", _cause(record))
        for instance in self._active_on(node):
            instance.doubt = _Moment(at_ms, _Presence.UNKNOWN, why)

    def _on_start(self, node: str, at_ms: int) -> None:
        """Mark the resources on a started node as uncertain. The machine may have been off, or only the daemon."""
        self._left.discard(node)
        loss = self._lost.pop(node, None)
        seen_ms = self._seen_ms.get(node, at_ms)
        for instance in self._active_on(node):
            if instance.doubt is not None:
                continue
            if loss is not None:
                since_ms = max(loss.since_ms, seen_ms)
                instance.doubt = _Moment(since_ms, _Presence.STOPPED, Why(Kind.NODE, f"{node} was lost"))
            else:
                text = f"{node} ended without a record, at an unknown time"
                instance.doubt = _Moment(seen_ms, _Presence.UNKNOWN, Why(Kind.NODE, text))

    def _on_fenced(self, target: str, at_ms: int, cause: str, *, by_hand: bool) -> None:
        loss = self._lost.pop(target, None)
        since_ms = max(loss.since_ms, self._seen_ms.get(target, 0)) if loss else at_ms
        text = ended_by(target, lost=loss is not None, by_hand=by_hand)
        self._end(target, _Moment(since_ms, _Presence.STOPPED, Why(Kind.NODE, text, cause)))

    def _end(self, node: str, moment: _Moment) -> None:
        for instance in self._active_on(node):
            instance.doubt = None
            instance.add(moment)

    def _active_on(self, node: str) -> list[_Instance]:
        found = (places.get(node) for places in self._instances.values())
        return [instance for instance in found if instance is not None and instance.active]

    def _on_result(self, record: Record, node: str, at_ms: int) -> None:
        name = str(record.get("resource") or "").partition(":")[0]
        presence = _presence(record)
        if not name or presence is None:
            return
        instance = self._instances.setdefault(name, {}).setdefault(node, _Instance())
        if presence is _Presence.DELETED:
            why = Why(Kind.CHANGE, "it was removed from the configuration", _cause(record))
            instance.doubt = _Moment(at_ms, presence, why)
            return
        probe = record["operation"] == "monitor" and not record.get("interval_ms")
        if presence is _Presence.PROMOTED:
            self._promotable.add(name)
        if not probe or presence in _ACTIVE:
            self.begun.add(name)
        if record["operation"] == "monitor":
            instance.on_check(presence, at_ms)
        else:
            instance.settle()
        if record["operation"] in ("stop", "demote"):
            # Clients lose the service when the operation begins.
            at_ms -= int(record.get("exec_ms") or 0)
        if (
            not instance.moments
            and not probe
            and record["operation"] in ("stop", "monitor")
            and presence not in _ACTIVE
        ):
            # Only a running resource is stopped or monitored, so it has run since before the log begins.
            begun_ms = self._first_ms.get(str(record["node"]), at_ms)
            instance.add(_Moment(min(begun_ms, at_ms), _Presence.RUNNING, Why(Kind.OTHER, "")))
        instance.add(_Moment(at_ms, presence, self._why(record)))

    def _why(self, record: Record) -> Why:
        cause = _cause(record)
        if not record.get("ok"):
            return Why(Kind.FAILURE, words.sentence(record), cause)
        if record["operation"] == "monitor":
            return Why(Kind.NODE, f"it did not run when {record['node']} was back", cause)
        return self._reasons.of_stop(str(record.get("on") or record["node"]), cause)

    def spans(self, name: str) -> list[Span]:
        """Return the spans of a service in order. The first one begins at time 0, and the last one has no end."""
        wanted = frozenset((_Presence.PROMOTED,)) if name in self._promotable else _ACTIVE
        moments = sorted(
            ((moment.at_ms, node, moment) for node, each in self._instances[name].items() for moment in each.moments),
            key=lambda each: each[0],
        )
        places: dict[str, _Presence] = {}
        spans = [Span(0, FOREVER_MS, State.ABSENT, Why(Kind.OTHER, "no record of it is older"))]
        for at_ms, node, moment in moments:
            places[node] = moment.presence
            state = _state(places.values(), wanted)
            if spans[-1].state is State.ABSENT and state is State.DOWN and moment.why.kind is not Kind.FAILURE:
                continue  # not started yet
            if state is not spans[-1].state:
                before = spans.pop()
                if before.begin_ms < at_ms:
                    spans.append(Span(before.begin_ms, at_ms, before.state, before.why))
                if spans and spans[-1].state is state:
                    # The state between the two spans lasted no time.
                    before = spans.pop()
                    spans.append(Span(before.begin_ms, FOREVER_MS, state, before.why))
                else:
                    spans.append(Span(at_ms, FOREVER_MS, state, moment.why))
        return spans


FOREVER_MS: Final = 2**62
"""End of a span that still lasts."""


def _doubted(span: Span, gaps: Iterable[tuple[int, int, str]]) -> Iterator[Span]:
    """Yield a span, or the parts of an outage before and after the beginning of the first gap in it."""
    within = ((max(begin_ms, span.begin_ms), min(end_ms, span.end_ms), name) for begin_ms, end_ms, name in gaps)
    first = min((each for each in within if each[0] < each[1]), default=None) if span.state is State.DOWN else None
    if first is None:
        yield span
        return
    if span.begin_ms < first[0]:
        yield replace(span, end_ms=first[0])
    yield Span(first[0], span.end_ms, State.UNKNOWN, Why(Kind.NODE, f"the records of {first[2]} are missing"))


def _state(places: Iterable[_Presence], wanted: frozenset[_Presence]) -> State:
    """Return the state of a service from that of its instances."""
    found = frozenset(places)
    if found & wanted:
        return State.UP
    if _Presence.UNKNOWN in found:
        return State.UNKNOWN
    return State.ABSENT if _Presence.DELETED in found else State.DOWN


def _presence(record: Record) -> _Presence | None:
    """Return the state of a resource after the result of an operation. None if the result does not show it."""
    ok, rc = bool(record.get("ok")), record.get("rc")
    match record.get("operation"):
        case "monitor":
            if record.get("status") == _CANCELLED:
                return None
            if record.get("status") or rc not in _RUNNING | _PROMOTED:
                return _Presence.STOPPED
            return _Presence.PROMOTED if rc in _PROMOTED else _Presence.RUNNING
        case "start" | "migrate_from" | "demote":
            return _Presence.RUNNING if ok else _Presence.STOPPED
        case "promote":
            return _Presence.PROMOTED if ok else _Presence.RUNNING
        case "stop":
            return _Presence.STOPPED
        case "delete" if ok:
            return _Presence.DELETED
    return None


def _cause(record: Record) -> str:
    return str(record.get("cause") or "")


def ended_by(node: str, *, lost: bool, by_hand: bool) -> str:
    """Return the reason of an outage that a fencing explains. `by_hand`: a person has confirmed it."""
    how = "confirmed to be off" if by_hand else "fenced"
    return f"{node} was lost and {how}" if lost else f"{node} was {how}"
