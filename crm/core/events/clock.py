"""Orders the records of different nodes with a hybrid logical clock.

Theory of operation. A stamp is the node's own time in microseconds since the epoch. But it is always later than the
node's previous stamp and than any stamp in a received message. So a consequence on one node comes after its cause on
another, whatever their clocks say. If the clocks agree, the stamps are the real time. A stamp more than `MAX_AHEAD_US`
ahead comes from a wrong clock and is ignored, since it would spread to the whole cluster.
"""

from typing import Final

STAMP_BYTES: Final = 8
MAX_AHEAD_US: Final = 3600 * 1_000_000


class HybridClock:
    """Creates the stamps of one node. `wall_us`: the present time of the node's wall clock, in microseconds."""

    def __init__(self) -> None:
        self._last = 0

    def tell(self, wall_us: int) -> int:
        """Return a stamp for a record or for a message to send."""
        self._last = max(self._last + 1, wall_us)
        return self._last

    def hear(self, stamp: int, wall_us: int) -> None:
        """Take note of the stamp of a received message."""
        if stamp <= wall_us + MAX_AHEAD_US:
            self._last = max(self._last, stamp)
