"""Judges the standbys of a primary by their reports and by its commits (sans-I/O).

Theory of operation. The primary does not know how far its standbys are. Their keepers report that, and a report can be
seconds old. So a standby also reports its aim: the primary's position that it had read before it looked at its server.
The distance to that aim is its lag, however late the report arrives. That credit ends if the report stays the same for
long, or if commits wait in vain.
"""

from collections.abc import Collection, Mapping
from typing import Final, NamedTuple

from agents.databases.mariadb.facts import Pulse
from agents.keeper.standby_lag import StandbyLag

REPORT_TIMEOUTS: Final = 3
"""A report counts for this many times `standby_timeout`."""


class Commits(NamedTuple):
    """The primary at one moment.

    `end`: its position. `confirmed`: a counter of confirmations. `waiting`: commits wait for one. `writing`: some
    session is within its commit.
    """

    end: int
    confirmed: str = ""
    waiting: bool = False
    writing: bool = False


class StandbyAcks:
    """`is_stuck`: an invited standby has received a commit, and does not confirm it.

    `is_jammed`: commits have not ended for a long time, although none waits for a standby.
    """

    def __init__(self, timeout_s: float) -> None:
        self.is_stuck = self.is_jammed = False
        self._timeout_s = timeout_s
        self._pace = StandbyLag(timeout_s, None)
        self._last: Commits | None = None
        self._reports: dict[str, tuple[Pulse, float]] = {}
        self._confirmed_s = self._unarrived_s = self._written_s = 0.0

    @property
    def has_waiting(self) -> bool:
        """Whether a commit was under way at the last look."""
        return self._last is None or self._last.waiting or self._last.writing

    def note_rest(self, now_s: float) -> None:
        """Note that no commit has been under way until now."""
        self._confirmed_s = self._unarrived_s = self._written_s = now_s

    def fit(
        self,
        now_s: float,
        commits: Commits,
        following: Mapping[str, Pulse],
        counted: Collection[str],
        invited: Collection[str],
    ) -> set[str]:
        """Return the standbys that keep up. `counted`: those that the primary relies on now."""
        last, self._last = self._last, commits
        if last is None or commits.confirmed != last.confirmed or not commits.waiting:
            self._confirmed_s = now_s
        # The position has a commit before the binary log offers it. A slow disk is no fault of the standbys.
        unwritten = last is not None and commits.writing and not commits.waiting and commits.end == last.end
        if not unwritten:
            self._written_s = now_s
        self._reports = {
            node: known if (known := self._reports.get(node)) and known[0] == pulse else (pulse, now_s)
            for node, pulse in following.items()
        }
        reached = {node: self._reached(now_s, commits.end, *report) for node, report in self._reports.items()}
        if unwritten:
            reached |= {node: commits.end for node in reached if node in counted}
        fit = self._pace.fit(now_s, commits.end, reached, counted)
        if not any(following[node].received >= commits.end for node in fit.intersection(invited)):
            self._unarrived_s = now_s
        self.is_stuck = now_s > max(self._confirmed_s, self._unarrived_s) + self._timeout_s
        self.is_jammed = now_s > self._written_s + self._timeout_s
        return set() if self.is_stuck else fit

    def _reached(self, now_s: float, end: int, pulse: Pulse, since_s: float) -> int:
        """Return the position that a standby is taken to have now. One that knows no source tells no aim."""
        in_vain = now_s > self._confirmed_s + self._timeout_s
        if pulse.aim is None or in_vain or now_s > since_s + REPORT_TIMEOUTS * self._timeout_s:
            return pulse.received
        return max(pulse.received, end - max(0, pulse.aim - pulse.received))
