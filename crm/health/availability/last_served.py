"""Sums up the availability record by node: when each primitive has last served there.

Theory of operation. A piece that says "up" names the nodes in its text. The summary only keeps latest and earliest
times, so the order and the repetition of pieces do not matter. Pieces from before 0.5.0 name no nodes. So "never" is
only said of a service whose whole record names them.
"""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import asdict, dataclass, field
from typing import Any, Final, NamedTuple

from crm.health.availability.from_events import Kind, State, Why
from crm.health.availability.record import LATEST_MS, NO_REASON, Evidence, Piece

MAX_NAMED: Final = 2
"""What serves on more nodes at once has no spares. A live migration has two."""


def on(nodes: Collection[str]) -> Why:
    """Return the words of a piece about a service that is up on these nodes."""
    return Why(Kind.OTHER, " ".join(sorted(nodes))) if len(nodes) <= MAX_NAMED else NO_REASON


@dataclass(slots=True)
class History:
    """The times of one primitive, in milliseconds since the epoch. `unnamed_ms`: its last time on unknown nodes."""

    first_ms: int = LATEST_MS
    deleted_ms: int = 0
    unnamed_ms: int = 0
    last_ms: dict[str, int] = field(default_factory=dict)

    @property
    def begin_ms(self) -> int:
        """An earlier resource of the same name does not count."""
        return max(self.first_ms, self.deleted_ms)

    def on(self, node: str) -> int:
        at_ms = self.last_ms.get(node, 0)
        return at_ms if at_ms > self.deleted_ms else 0

    def merge(self, other: History) -> None:
        self.first_ms = min(self.first_ms, other.first_ms)
        self.deleted_ms = max(self.deleted_ms, other.deleted_ms)
        self.unnamed_ms = max(self.unnamed_ms, other.unnamed_ms)
        for node, at_ms in other.last_ms.items():
            self.last_ms[node] = max(at_ms, self.last_ms.get(node, 0))


class Last(NamedTuple):
    """When a service last served on a node. If `at_ms` is 0, it has not since `since_ms`; or never, if that is 0."""

    at_ms: int
    since_ms: int = 0


class LastServed:
    """The histories of all primitives."""

    def __init__(self, pieces: Iterable[Piece] = ()) -> None:
        self._histories: dict[str, History] = {}
        self.add(pieces)

    @classmethod
    def of_json(cls, sent: Mapping[str, Mapping[str, Any]]) -> LastServed:
        made = cls()
        for name, each in sent.items():
            made._histories[name] = History(each["first_ms"], each["deleted_ms"], each["unnamed_ms"], each["last_ms"])
        return made

    def to_json(self, names: Iterable[str]) -> dict[str, dict[str, Any]]:
        return {name: asdict(self._histories[name]) for name in names if name in self._histories}

    def add(self, pieces: Iterable[Piece]) -> None:
        for name, begin_ms, end_ms, evidence, why in pieces:
            if evidence is Evidence.DELETED:
                self._merge(name, History(deleted_ms=end_ms))
            elif evidence.state is State.UP:
                nodes = dict.fromkeys(why.text.split(), end_ms)
                self._merge(name, History(begin_ms, 0, 0 if nodes else end_ms, nodes))

    def merge(self, other: LastServed) -> None:
        for name, history in other._histories.items():
            self._merge(name, history)

    def _merge(self, name: str, history: History) -> None:
        self._histories.setdefault(name, History()).merge(history)

    def last(self, primitives: Iterable[str], node: str) -> Last:
        """Return when all primitives of a service have last served on a node.

        Its address starts on a broken spare, too. So the oldest time counts. A primitive that the service has only got
        since then does not.
        """
        own = [self._histories[name] for name in primitives if name in self._histories]
        at_ms = min(filter(None, (each.on(node) for each in own)), default=0)
        if at_ms and all(each.on(node) or each.begin_ms > at_ms for each in own):
            return Last(at_ms)
        return Last(0, max((each.unnamed_ms for each in own if each.unnamed_ms > each.deleted_ms), default=0))
