"""Records what happens on this node, in order: in the log for people, as events for programs, and in the event log on
disk.

Theory of operation. Each event, decision, action and result is one flat record: `seq` (counts from 1 in each process),
`event` (its name), `time_ms` (wall clock), `mono_ms`, `order` (`crm.core.events.clock`: sorts the records of all
nodes), `node` (which recorded it), `cause` (`crm.core.events.causes`: the id that all consequences of one cause share),
and its own fields. The last `RING` records stay in memory for later questions, with long lists shortened. Listeners
(subscribers, the event log on disk, alerts, metrics) get each record at once. The log line is the same record in words.
Details appear in the log only at level `debug`.

`stamp` and `hear` put the order of records into messages between nodes, so that a consequence on one node sorts after
its cause on another.
"""

import logging
import time
from collections import deque
from collections.abc import Callable, Mapping
from typing import Any, Final

from crm.core.events import given_reasons, words
from crm.core.events.bounds import shortened
from crm.core.events.clock import STAMP_BYTES, HybridClock
from crm.daemon.base import clock

RING: Final = 1000
"""Number of records kept in memory; the event log on disk has more."""

_log = logging.getLogger("vigil")
_LEVELS: Final = {words.ERROR: logging.ERROR, words.WARNING: logging.WARNING, words.INFO: logging.INFO}


def _mono_ms() -> int:
    return time.monotonic_ns() // 1_000_000


class Journal:
    """The event log of one daemon.

    `listeners` are called with every record. `mono_ms` is the daemon's monotonic clock.
    """

    def __init__(self, node: str, mono_ms: Callable[[], int] = _mono_ms) -> None:
        self.node = node
        self.listeners: list[Callable[[dict[str, Any]], None]] = []
        self.given = given_reasons.Recent()
        self._mono_ms = mono_ms
        self._clock = HybridClock()
        self._ring: deque[dict[str, Any]] = deque(maxlen=RING)
        self._last = 0

    def record(self, name: str, fields: Mapping[str, Any] | None = None, cause: str = "") -> dict[str, Any]:
        self._last += 1
        wall_us = _wall_us()
        event: dict[str, Any] = {
            "seq": self._last,
            "event": name,
            "time_ms": wall_us // 1000,
            "mono_ms": self._mono_ms(),
            "order": self._clock.tell(wall_us),
            "node": self.node,
            "cause": cause,
        }
        for key, value in (fields or {}).items():
            event[f"{key}_" if key in words.RESERVED else key] = value
        self._ring.append(shortened(event))
        self.given.on_record(self._ring[-1])
        level = logging.DEBUG if words.is_detail(event) else _LEVELS[words.level(event)]
        if _log.isEnabledFor(level):
            _log.log(level, "%s", words.line(event))
        for listener in tuple(self.listeners):
            listener(event)
        return event

    def recent(self, *, since_seq: int = 0, since_ms: int = 0, limit: int = RING) -> list[dict[str, Any]]:
        """Return the events after a sequence number and since a wall-clock time, oldest first; at most the last
        `limit`.
        """
        found = [event for event in self._ring if event["seq"] > since_seq and event["time_ms"] >= since_ms]
        return found[-limit:]

    def stamp(self) -> bytes:
        """Return the time stamp for a message that is sent now."""
        return self._clock.tell(_wall_us()).to_bytes(STAMP_BYTES)

    def hear(self, stamp: bytes) -> None:
        """Advance the clock to the time stamp of a received message."""
        self._clock.hear(int.from_bytes(stamp), _wall_us())


def _wall_us() -> int:
    return int(clock.wall() * 1_000_000)
