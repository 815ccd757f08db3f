"""Read all event records of the given kinds that the nodes still have.

One answer of the cluster has a limited size, so this module asks repeatedly for older records.
"""

from collections.abc import Callable, Iterable
from typing import Any, Final

PAGE: Final = 5000
"""Maximum number of records in one answer."""
MAX_PAGES: Final = 100
OVERLAP_MS: Final = 60_000
"""Overlap of two successive answers in milliseconds, because the clocks of the nodes may differ."""


def gather(
    query: Callable[..., dict[str, Any]], kinds: Iterable[str], until_ms: int = 0
) -> tuple[list[dict[str, Any]], set[str], bool]:
    """Return the records, the nodes that did not answer, and whether the records are complete.

    `query` sends `events.query`. `until_ms` 0: up to now.
    """
    wanted = sorted(kinds)
    found: dict[tuple[Any, Any], dict[str, Any]] = {}
    missing: set[str] = set()
    for _ in range(MAX_PAGES):
        answer = query(kinds=wanted, until_ms=until_ms, limit=PAGE)
        missing |= set(answer["missing"])
        page = answer["events"]
        found |= {(record["node"], record["order"]): record for record in page}
        if len(page) < PAGE:
            return list(found.values()), missing, True
        oldest_ms = min(int(record["time_ms"]) for record in page)
        overlap_ms = oldest_ms + OVERLAP_MS
        # An answer that lies completely within the overlap would repeat forever.
        until_ms = overlap_ms if not until_ms or overlap_ms < until_ms else oldest_ms - 1
    return list(found.values()), missing, False
