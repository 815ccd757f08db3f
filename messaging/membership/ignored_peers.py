"""Lists the peers that this node ignores for a while, because they have prevented an agreement on a view. No I/O.

The time doubles with each repetition, until the peer has been a member again. So a faulty node cannot delay the others
for long.
"""

from collections.abc import Collection

MAX_PENALTY_MS = 60_000


class IgnoredPeers:
    """The peers that are ignored, and for how long."""

    def __init__(self) -> None:
        self._last: dict[int, tuple[int, int]] = {}
        """Per peer: the end of its last penalty, and how long that was."""
        self._ignored: set[int] = set()

    @property
    def any(self) -> bool:
        """True while a peer is ignored."""
        return bool(self._ignored)

    def ignored(self, now_ms: int) -> set[int]:
        """Return the peers that this node ignores for now."""
        self._ignored = {peer for peer in self._ignored if now_ms < self._last[peer][0]}
        return self._ignored

    def ends_ms(self) -> list[int]:
        """Return when the present penalties end."""
        return [self._last[peer][0] for peer in self._ignored]

    def add(self, peer: int, now_ms: int, least_ms: int) -> int:
        """Ignore a peer for at least `least_ms`, and for twice as long as the last time. Return for how long."""
        _, last_ms = self._last.get(peer, (0, 0))
        for_ms = min(MAX_PENALTY_MS, max(2 * last_ms, least_ms))
        self._last[peer] = (now_ms + for_ms, for_ms)
        self._ignored.add(peer)
        return for_ms

    def forgive(self, peer: int) -> None:
        """Make the next penalty of a peer short again, because it has been a member since the last one."""
        if peer not in self._ignored:
            self._last.pop(peer, None)

    def relist(self, known: Collection[int]) -> None:
        """Forget the nodes that do not belong to the cluster any more."""
        for gone in self._last.keys() - set(known):
            del self._last[gone]
            self._ignored.discard(gone)
