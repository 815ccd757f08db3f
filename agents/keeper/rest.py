"""Lets a keeper rest while nothing changes, and wakes it when something does.

Theory of operation. After each round the keeper describes its state. If that stays the same, the alarms are set, and
the usual rounds go on for `SETTLE_S`. So each of their inspections has run once under the alarms, and has missed
nothing. Then the keeper rests. An alarm, a change in the cluster or a request wakes it. What causes no event, such as a
server that hangs, is found by a glance. A whole round follows after `POLL_S` at the latest, in case an event was lost.

A rest decides nothing. It only ends, and the rounds judge what has happened.
"""

from collections.abc import Callable, Collection
from contextlib import suppress
from typing import Final, Protocol

from agents.common.ipc.client import Question
from agents.keeper.alarms import Alarms
from agents.keeper.clock import Clock
from agents.keeper.cluster import Cluster
from agents.sdk import AgentFailure

QUIET_S: Final = 2.0
"""Time for which the state has to stay the same before the alarms are set."""
SETTLE_S: Final = 8.0
"""Time of usual rounds under the alarms. It is longer than the period of any inspection in the rounds."""
GLANCE_S: Final = 2.5
"""The longest time between two glances."""
POLL_S: Final = 20.0
"""The longest rest. A verdict has to outlast it."""


class Lookout(Protocol):
    """Watches what one kind of keeper has in its care."""

    alarms: Alarms
    glance_s: float

    def set_alarms(self) -> None:
        """Set the alarms, and remember what a glance shows. Raise AgentFailure or OSError if that is impossible."""

    def is_unchanged(self) -> bool:
        """Take a glance."""


class Rest:
    """`obstacle`: why the last attempt to set the alarms has failed; empty if it has not."""

    def __init__(self, clock: Clock, cluster: Cluster, lookout: Lookout) -> None:
        self.obstacle = ""
        self._clock = clock
        self._cluster = cluster
        self._lookout = lookout
        self._state: object = None
        self._since_s = 0.0
        self._has_alarms = False
        self._question: Question | None = None

    def is_due(self, state: object) -> bool:
        """Take the state after a round; None while there is work to do. Return whether the keeper may rest now."""
        alarms = self._lookout.alarms
        if state is not None:
            state = self._cluster.stamp and (state, self._cluster.stamp)
        if not state or state != self._state or (self._has_alarms and self._clock.wait(alarms.descriptors, 0)):
            self.end()
            self._state = state
            return False
        lasted_s = self._clock.steady_s() - self._since_s
        try:
            if self._has_alarms and lasted_s >= SETTLE_S:
                self._question = self._question or self._cluster.await_change()
            elif not self._has_alarms and lasted_s >= QUIET_S:
                self._has_alarms, self._since_s = True, self._clock.steady_s()
                self._lookout.set_alarms()
                self.obstacle = ""
        except (AgentFailure, OSError) as error:
            self.end()
            self.obstacle, self._since_s = str(error), self._since_s + POLL_S
        return self._question is not None

    def take(self, descriptors: Collection[int], goes_on: Callable[[], bool] = lambda: True) -> set[int]:
        """Rest until a round is needed. Return the descriptors that have input. `goes_on` follows each glance."""
        assert self._question is not None
        watched = [*descriptors, self._question.fileno(), *self._lookout.alarms.descriptors]
        ready: set[int] | None = set()
        with suppress(OSError):  # The next round says what is wrong.
            ready = self._await_news(watched, goes_on)
        if ready is not None:
            self.end()
        return ready or set()

    def _await_news(self, watched: list[int], goes_on: Callable[[], bool]) -> set[int] | None:
        """Return the descriptors that have input, which are none after a glance. None: the slow poll is due."""
        clock, lookout = self._clock, self._lookout
        until_s, glance_s = clock.steady_s() + POLL_S, clock.steady_s() + lookout.glance_s
        while not (ready := clock.wait(watched, min(until_s, glance_s, self._cluster.links_due_s) - clock.steady_s())):
            if self._cluster.has_other_links():
                break
            if clock.steady_s() >= until_s:
                return None
            if clock.steady_s() >= glance_s:
                if not (lookout.is_unchanged() and goes_on()):
                    break
                glance_s = clock.steady_s() + lookout.glance_s
        return ready

    def end(self) -> None:
        """Go back to the usual rounds."""
        if self._has_alarms:
            self._lookout.alarms.clear()
        if self._question is not None:
            self._question.close()
        self._has_alarms, self._question, self._since_s = False, None, self._clock.steady_s()
