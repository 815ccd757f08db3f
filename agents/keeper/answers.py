"""Remembers when a server has last answered its keeper. The outage of a server that hangs begins there.

A server can hang in parts: an open session may answer while nobody can connect. So each kind of question has its own
times, and only an answer of the same kind ends a silence.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from agents.common.formats.server_silence import ServerSilence
from agents.keeper.clock import Clock

UNWATCHED_S: Final = 45.0
"""A server that has never answered this keeper may have hung for so long before, together with the former keeper."""


class Answers:
    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._began_s = clock.steady_s()
        self._answered_s: dict[str, float] = {}
        self._unanswered_s: dict[str, float] = {}
        """By kind: when the first question that has timed out was asked."""

    @contextmanager
    def awaiting(self, kind: str) -> Iterator[None]:
        """Note whether the question in this block gets its answer in time."""
        asked_s = self._clock.steady_s()
        try:
            yield
        except TimeoutError, BlockingIOError:
            self._unanswered_s.setdefault(kind, asked_s)
            raise
        self._answered_s[kind] = self._clock.steady_s()
        self._unanswered_s.pop(kind, None)

    def silence(self) -> ServerSilence | None:
        """Return the silence until now; None if no question has timed out since its last answer."""
        if not self._unanswered_s:
            return None
        asked_s = min(self._unanswered_s.values())
        worked_s = min(self._answered_s.get(kind, self._began_s - UNWATCHED_S) for kind in self._unanswered_s)
        return ServerSilence(round((self._clock.steady_s() - asked_s) * 1000), round((asked_s - worked_s) * 1000))
