"""Finds the standbys that keep up with their primary (sans-I/O).

A standby is compared with earlier positions of the primary, because a busy primary is always a little ahead. It is
harder to get in than to stay, so a slow standby does not stop the commits again and again.
"""

from collections import deque
from collections.abc import Collection, Mapping


class StandbyLag:
    """`timeout_s`: the time that a commit may wait. `max_lag_bytes` replaces this limit if commits do not wait."""

    def __init__(self, timeout_s: float, max_lag_bytes: int | None) -> None:
        self._timeout_s = timeout_s
        self._max_lag_bytes = max_lag_bytes
        self._recent: deque[tuple[float, int]] = deque()
        self._due = 0
        self._barred_until_s: dict[str, float] = {}

    def fit(self, now_s: float, lsn: int, flushed: Mapping[str, int], counted: Collection[str]) -> set[str]:
        """Return those of the connected standbys that keep up. `counted`: those that the primary relies on now."""
        previous = self._recent[-1][1] if self._recent else lsn
        while self._recent and self._recent[0][0] <= now_s - self._timeout_s:
            self._due = self._recent.popleft()[1]
        self._recent.append((now_s, lsn))
        if self._max_lag_bytes is None:
            to_stay, to_join = self._due, previous
        else:
            to_stay, to_join = lsn - self._max_lag_bytes, lsn - self._max_lag_bytes // 2
        found = set()
        for node, reached in flushed.items():
            if node in counted and reached < to_stay:
                self._barred_until_s[node] = now_s + self._timeout_s
            elif node in counted or (reached >= to_join and now_s >= self._barred_until_s.get(node, now_s)):
                found.add(node)
        return found
