"""Watches the keeper's own threads while it rests (`agents.keeper.rest`).

The threads hear of each write, and go on with the rounds between source and spare. So a glance only reads what they
have left in memory. It comes as often as a round would, because a peer that falls silent causes no event.
"""

from collections.abc import Callable

from agents.keeper.alarms import Alarms
from agents.keeper.loop import CALM_S


class MirrorLookout:
    """`state` returns all that a round would learn from the threads; None while there is work to do."""

    def __init__(self, state: Callable[[], object]) -> None:
        self.alarms, self.glance_s = Alarms(), CALM_S
        self._state = state
        self._expected: object = None

    def remember(self) -> object:
        """Return the state after a round. The glances are compared with it."""
        self._expected = self._state()
        return self._expected

    def set_alarms(self) -> None:
        """There is nothing to set, because the journal watches the folders all the time."""

    def is_unchanged(self) -> bool:
        return self._state() == self._expected
