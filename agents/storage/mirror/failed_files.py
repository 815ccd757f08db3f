"""Lists the files that a spare cannot get, and says when to try them again (sans-I/O). All other files go on."""

from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple

FIRST_REST_S, MAX_REST_S = 1.0, 15.0
REST: Final = 4
"""A failed file also rests for so many times as long as the attempt took. That spares the source."""
MAX_LACKING: Final = 100
"""A spare that lacks more files does not count as following, so its lag grows."""
MAX_NAMED: Final = 3
REWRITTEN: Final = "it is rewritten all the time"
NO_MOMENT: Final = "the primary cannot take a moment of it"
OF_RUNNING_SERVICE: Final = (REWRITTEN, NO_MOMENT)
"""The causes that end when the service stops."""


class Failure(NamedTuple):
    """`since`: the spare had this file's changes up to that time. `due`: the time of the next attempt."""

    cause: str
    since: float
    due: float
    rest_s: float


class Failures:
    """One thread changes it. Others may read a copy of `files`."""

    def __init__(self) -> None:
        self.files: dict[str, Failure] = {}

    def add(self, name: str, cause: str, since: float, now: float, took_s: float = 0) -> None:
        last = self.files.get(name)
        rest_s = min(MAX_REST_S, 2 * last.rest_s) if last else FIRST_REST_S
        self.files[name] = Failure(cause, last.since if last else since, now + rest_s + REST * took_s, rest_s)

    def forget(self, names: Iterable[str]) -> None:
        for name in names if self.files else ():
            self.files.pop(name, None)

    def due(self, now: float) -> set[str]:
        return {name for name, each in self.files.items() if each.due <= now}


def listed(texts: Iterable[str]) -> str:
    """Return the first texts, and the number of the others."""
    found = sorted(texts)
    return ", ".join(found[:MAX_NAMED]) + (f" and {len(found) - MAX_NAMED} more" if found[MAX_NAMED:] else "")


def with_causes(causes: Mapping[str, str]) -> str:
    return listed(f"{name} ({cause})" for name, cause in causes.items())
