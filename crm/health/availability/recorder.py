"""Turns what one member sees, moment by moment, into pieces of the availability record.

Theory of operation. A sighting lasts until the next one, but only while the member itself is awake. The loss of a node
is noticed late, so its doubt begins at the node's last heartbeat. If the service then turns out to be down, it has
been down since that heartbeat. Other faults are noticed late, too. Their onset corrects the time before the outage, but
no further back than the service's arrival on its nodes.
"""

from collections.abc import Callable, Iterable
from typing import Final, NamedTuple

from crm.health.availability.from_events import Kind, State, Why
from crm.health.availability.record import NO_REASON, Evidence, Piece

MAX_PAUSE_MS: Final = 8000
"""A longer time between two ticks has no evidence: the process stood still, or the clock was set."""


class Loss(NamedTuple):
    """A lost node, the time of its last heartbeat, and the id for `crm events --cause`."""

    node: str
    since_ms: int
    cause: str = ""
    doubt_ms: int = 0
    """For so long before its last heartbeat it has received nothing from this member, and perhaps from nobody."""


class Onset(NamedTuple):
    """The beginning of an outage: the service was last known to work at `worked_ms`, and has not since `down_ms`."""

    worked_ms: int
    down_ms: int

    def earliest(self, other: Onset | None) -> Onset:
        return self if other is None else Onset(*map(min, self, other, strict=False))

    def not_before(self, at_ms: int) -> Onset:
        return Onset(max(at_ms, self.worked_ms), max(at_ms, self.down_ms))


class Sighting(NamedTuple):
    """What a member knows about a service now. `loss`: that of the node on which it ran."""

    evidence: Evidence
    why: Why = NO_REASON
    loss: Loss | None = None
    onset: Onset | None = None
    """When it has stopped working, if that was before anybody noticed."""
    unfit: bool = False
    """Whether a fault of its node's disk or network has ended it."""
    stalled: bool = False
    """Whether it passes its monitors, but serves nobody (`crm.policy.history.stalls`)."""
    unconfirmed: bool = False
    """Whether it only counts as down because its node is lost. Without fencing, it may still run there."""


Listener = Callable[[str, Sighting], None]
"""Callback for each new sighting of a service."""


def before_notice(service: str, onset: Onset, now_ms: int, why: Why) -> list[Piece]:
    """Return the pieces for the time since an onset. They outrank what the service's own node has seen."""
    down_ms = min(onset.down_ms, now_ms)
    found = (
        Piece(service, onset.worked_ms, down_ms, Evidence.SUSPECTED_DOWN, why),
        Piece(service, down_ms, now_ms, Evidence.SEEN_DOWN, why),
    )
    return [each for each in found if each.begin_ms < each.end_ms]


class PieceRecorder:
    """Collects the pieces of one member. `tick` tells it the time, before each group of other calls."""

    def __init__(self, now_ms: int, seen: Listener | None = None) -> None:
        self._seen = seen
        self._now_ms = now_ms
        self._open: dict[str, tuple[int, Sighting]] = {}
        self._losses: dict[str, Loss] = {}
        self._serving_ms: dict[str, int] = {}
        """Since when each service that is not known to be down has been on its present nodes."""
        self._closed: list[Piece] = []

    def tick(self, now_ms: int) -> None:
        if not 0 <= now_ms - self._now_ms <= MAX_PAUSE_MS:
            self._close_all(now_ms)
            self._losses.clear()
            self._serving_ms = dict.fromkeys(self._serving_ms, now_ms)
        self._now_ms = now_ms

    def see(self, service: str, sighting: Sighting) -> bool:
        """Take note of a sighting. Return whether it is news."""
        if service in self._open and self._open[service][1] == sighting:
            return False
        onset = self._follow(service, sighting)
        if self._seen is not None:
            self._seen(service, sighting._replace(onset=onset))
        self._close(service)
        self._open[service] = self._now_ms, sighting
        evidence, why, loss = sighting.evidence, sighting.why, sighting.loss
        if onset is not None:
            self.add(before_notice(service, onset, self._now_ms, why))
        if loss is not None:
            self._add(service, loss.since_ms, Evidence.UNWATCHED, why)
            self._losses[service] = loss
        if evidence is not Evidence.UNWATCHED:
            loss = self._losses.pop(service, None)
            if loss is not None and evidence.state is State.DOWN:
                text = why.text if why.kind is Kind.NODE else f"{loss.node} was lost"
                self._add(service, loss.since_ms, Evidence.INFERRED_DOWN, Why(Kind.NODE, text, loss.cause))
        return True

    def _follow(self, service: str, sighting: Sighting) -> Onset | None:
        """Note since when a service serves. Return the onset of an outage that begins with this sighting."""
        if sighting.evidence.state is State.UP:
            self._serving_ms[service] = self._now_ms
        elif sighting.evidence.state is State.DOWN and service in self._serving_ms:
            since_ms = self._serving_ms.pop(service)
            return sighting.onset and sighting.onset.not_before(since_ms)
        return None

    def delete(self, service: str) -> None:
        """End the record of a service that is not configured any more."""
        self._close(service)
        self._losses.pop(service, None)
        self._serving_ms.pop(service, None)
        if self._seen is not None:
            self._seen(service, Sighting(Evidence.DELETED))
        self._closed.append(Piece(service, self._now_ms, self._now_ms + 1, Evidence.DELETED))

    def add(self, pieces: Iterable[Piece]) -> None:
        """Take pieces about the time before this member began to look."""
        self._closed.extend(pieces)

    def down(self) -> list[str]:
        """Return the services that are down now."""
        return [name for name, (_, sighting) in self._open.items() if sighting.evidence.state is State.DOWN]

    def take(self) -> list[Piece]:
        """Return the pieces since the last call."""
        self._close_all(self._now_ms)
        found, self._closed = self._closed, []
        return found

    def _close_all(self, again_ms: int) -> None:
        for service, (_, sighting) in list(self._open.items()):
            self._close(service)
            self._open[service] = again_ms, sighting

    def _close(self, service: str) -> None:
        if service in self._open:
            begin_ms, sighting = self._open.pop(service)
            self._add(service, begin_ms, sighting.evidence, sighting.why)

    def _add(self, service: str, begin_ms: int, evidence: Evidence, why: Why) -> None:
        if begin_ms < self._now_ms:
            self._closed.append(Piece(service, begin_ms, self._now_ms, evidence, why))
