"""Decides when this node sends a heartbeat, and what is in it. No I/O.

The node sends a heartbeat at each tick of `keepalive` (`agents.common.ticks`), so that one wake-up both sends and
receives. It sends one earlier if there is news, or if another node asks for one.
"""

from agents.common.ticks import Ticks
from messaging.config import Timers
from messaging.effects import SendDatagram
from messaging.membership.connectivity_matrix import Matrix
from messaging.membership.failure_detector import FailureDetector
from messaging.membership.ordering import Ordering
from messaging.membership.peer_streams import PeerStreams
from messaging.wire.messages import Heartbeat, Row, encode

BEAT_SPACING_MS = 5
"""Least time between two heartbeats that are sent because something has changed."""

HURRY = 8
"""A node that is asked for a heartbeat sends it within the keepalive divided by this number."""

GOODBYE_BEAT_MS = 20


class OwnHeartbeats:
    """This node's own heartbeats. `due_ms`: when to send the next one."""

    def __init__(
        self,
        timers: Timers,
        matrix: Matrix,
        detector: FailureDetector,
        ordering: Ordering,
        streams: PeerStreams,
        ticks: Ticks,
    ) -> None:
        self.due_ms = 0
        self.last_ms = 0
        self.plain = True
        """True if the last heartbeat had only this node's own row: the next one repeats it if there is no news."""
        self._ticks = ticks
        self._matrix = matrix
        self._detector = detector
        self._ordering = ordering
        self._streams = streams
        self._relay_due_ms = 0
        self._last: tuple[tuple[int, int], SendDatagram] | None = None
        self.retime(timers)

    def retime(self, timers: Timers) -> None:
        """Use other timers from now on."""
        self._keepalive_ms = timers.keepalive_ms
        self._hurry_ms = max(BEAT_SPACING_MS, timers.keepalive_ms // HURRY)

    def begin(self, now_ms: int) -> None:
        """Send the first heartbeat now."""
        self.due_ms = self.last_ms = now_ms

    def tick_after(self, now_ms: int) -> int:
        """Return the time of the next regular heartbeat."""
        return self._ticks.after(now_ms, self._keepalive_ms)

    def soon(self) -> None:
        """Send the next heartbeat at once, because it has news for the others."""
        self.due_ms = min(self.due_ms, self.last_ms + BEAT_SPACING_MS)

    def speak_up(self) -> None:
        """Send the next heartbeat earlier, because somebody has not heard this node for a while."""
        self.due_ms = min(self.due_ms, self.last_ms + self._hurry_ms)

    def repeat(self, now_ms: int, next_ms: int) -> SendDatagram | None:
        """Return the last heartbeat, to be sent again. None if there is none. `next_ms`: when the next one is due."""
        if self._last is None:
            return None
        self.last_ms, self.due_ms = now_ms, next_ms
        if now_ms >= self._relay_due_ms:
            self._relay_due_ms = next_ms
        return self._last[1]

    def take(self, now_ms: int, *, goodbye: bool) -> SendDatagram | None:
        """Return the heartbeat if one is due, else None. `goodbye`: this node is leaving."""
        if self._matrix.changed:
            self.soon()
        if now_ms < self.due_ms:
            return None
        self._matrix.changed = False
        self.last_ms = now_ms
        late = self._detector.late()
        usual_ms = now_ms + 2 * self._hurry_ms if late else self.tick_after(now_ms)
        self.due_ms = now_ms + GOODBYE_BEAT_MS if goodbye else usual_ms
        relayed: tuple[tuple[Row, int], ...] = ()
        if now_ms >= self._relay_due_ms:  # not with every beat: in a large cluster that starts, all change at once
            self._relay_due_ms = self.tick_after(now_ms)
            relayed = self._matrix.to_relay(now_ms)
        streamless = self._streams.missing(self._detector.alive)
        self.plain = not (relayed or late or streamless)
        if not self.plain:
            return SendDatagram(encode(Heartbeat(self._matrix.own, self._ordering.received, relayed, late, streamless)))
        said = (self._matrix.own.version, self._ordering.received)
        if self._last is None or self._last[0] != said:
            self._last = (said, SendDatagram(encode(Heartbeat(self._matrix.own, self._ordering.received))))
        return self._last[1]
