"""Count how often a resource has failed soon after its start, and delay its next check accordingly.

Theory of operation. A resource is watched from the end of its start, or from its first check if that was postponed. A
check that fails within `SOON_MS` of that is counted. A check that finds the resource running much later ends the count.
One start counts at most once.
"""

from dataclasses import dataclass, replace
from typing import Final

from agents.runner.diagnosis.hints import SHORT_LIFE

SOON_MS: Final = 10_000
CALM_AFTER: Final = 5
"""Number of successive failures from which on checks are delayed. A service that needs a few attempts has no delay."""
FIRST_MS: Final = 1_000
LONGEST_MS: Final = 60_000


@dataclass(frozen=True, slots=True)
class Health:
    """Health of a resource. `since_ms`: when the watch began; None if the failure has already been counted."""

    failures: int = 0
    since_ms: int | None = None

    @property
    def delay_ms(self) -> int:
        """Milliseconds by which the next first check is postponed."""
        beyond = self.failures - CALM_AFTER
        return 0 if beyond < 0 else min(LONGEST_MS, FIRST_MS << min(beyond, 16))

    @property
    def short_life(self) -> str:
        """The reason to report if a check finds the resource stopped, and the agent gives no reason."""
        return SHORT_LIFE if self.failures == 1 else f"{SHORT_LIFE}, {self.failures} times in a row"

    def watched_from(self, at_ms: int) -> Health:
        return replace(self, since_ms=at_ms)

    def seen(self, now_ms: int, failed: bool) -> Health:
        """Return the health after a recurring check."""
        if self.since_ms is None:
            return self
        soon = now_ms - self.since_ms <= SOON_MS
        if failed:
            return Health(self.failures + 1 if soon else 0)
        return self if soon else Health(since_ms=self.since_ms)
