"""Compares the wall clocks of the nodes. No I/O.

Each daemon tells the others its time every `INTERVAL_MS`. Time constraints, failure timeouts and the times in logs are
wrong when the clocks differ. Heartbeats are not affected, since they use a monotonic clock.

A message can be late on a busy machine. So a difference counts only if two consecutive messages of a node show it.
"""

from collections.abc import Collection, Mapping

from messaging.quorum.risk import Risk

INTERVAL_MS = 30_000
TOLERATED_MS = 3000
"""Difference in milliseconds that is not reported. Clocks that a time server sets differ by much less."""


class ClockOffsets:
    """The difference between this node's clock and that of each other node. Positive: the other clock is behind."""

    def __init__(self) -> None:
        self._last: dict[int, tuple[int, int]] = {}

    def told(self, peer: int, theirs_ms: int, own_ms: int) -> None:
        """Store the time of another node. Both times are in milliseconds since 1970."""
        offset = own_ms - theirs_ms
        _, before = self._last.get(peer, (0, 0))
        self._last[peer] = before, offset

    def describe(self, members: Collection[int], names: Mapping[int, str]) -> list[Risk]:
        """Return a sentence for each difference, with the members whose clocks differ so much from this node's."""
        found: dict[str, list[str]] = {}
        for peer, offsets in sorted(self._last.items()):
            offset = min(offsets, key=abs)
            if peer in members and abs(offset) > TOLERATED_MS:
                difference = f"{_span(abs(offset))} {'behind' if offset > 0 else 'ahead of'} this node's"
                found.setdefault(difference, []).append(names.get(peer, str(peer)))
        return [
            Risk(
                f"the clock{'s' if len(who) > 1 else ''} of {', '.join(who)} "
                f"{'are' if len(who) > 1 else 'is'} {difference}: time "
                "constraints, failure timeouts and logs are wrong. Compare date on all nodes. "
                "On the one with the wrong time: chronyc makestep",
                "clock",
                who,
            )
            for difference, who in found.items()
        ]


def _span(ms: int) -> str:
    """Return a duration in the largest unit of which there are at least two."""
    seconds = round(ms / 1000)
    for unit, length in (("days", 86400), ("h", 3600), ("min", 60)):
        if seconds >= 2 * length:
            return f"{seconds // length} {unit}"
    return f"{seconds} s"
