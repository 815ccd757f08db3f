"""Decides when a member completes its availability record from the others.

Theory of operation. A change of a service is a reason to fetch, but a failover needs the processor more. So the fetch
waits until the services have been calm for a while. A member that has joined may bring or lack a part of the record,
which is fetched at once. A member that has left brings nothing.
"""

from typing import Final

CALM_MS: Final = 6000
"""Time without a change after which a failover counts as ended."""
PAUSE_MS: Final = 30_000
"""Least time between two fetches for changes. Changes that never end delay a fetch by no more than that."""
HOUR_MS: Final = 3_600_000


class FetchTimes:
    """The reasons of one member to fetch. All times are monotonic."""

    def __init__(self, now_ms: int) -> None:
        self._fetched_ms = self._reason_ms = now_ms
        self._first_change_ms: int | None = None
        self._has_joined = False

    def on_join(self, now_ms: int) -> None:
        self._has_joined, self._reason_ms = True, now_ms

    def on_change(self, now_ms: int) -> None:
        """Note a change of a service, or a fetch that has failed."""
        self._reason_ms = now_ms
        if self._first_change_ms is None:
            self._first_change_ms = now_ms

    def take(self, now_ms: int) -> int | None:
        """Return how old the fetched record may be, so that it covers all reasons. None: no fetch is due."""
        if not self._is_due(now_ms):
            return None
        self._fetched_ms, self._first_change_ms, self._has_joined = now_ms, None, False
        return min(now_ms - self._reason_ms, PAUSE_MS)

    def _is_due(self, now_ms: int) -> bool:
        if self._has_joined:
            return True
        if self._first_change_ms is None:
            return now_ms - self._fetched_ms >= HOUR_MS
        is_calm = now_ms - self._reason_ms >= CALM_MS or now_ms - self._first_change_ms >= PAUSE_MS
        return is_calm and now_ms - self._fetched_ms >= PAUSE_MS
