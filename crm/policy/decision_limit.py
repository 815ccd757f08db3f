"""Limits the decisions that follow each other without a new event.

Theory of operation. The policy engine can find more to do in the state that its own plan has left. For example, a stop
may end a ban, and a deleted history needs a probe. So a new decision follows each plan, until one is empty. Some
configurations never get there, such as colocations that form a circle. Each of their rounds interrupts a service. So
the rounds end as soon as a plan comes a second time, and at the latest after `MAX_ROUNDS` plans.
"""

from collections.abc import Hashable
from typing import Final

MAX_ROUNDS: Final = 8


class DecisionLimit:
    """The plans that one event has caused."""

    def __init__(self) -> None:
        self._plans: set[Hashable] = set()

    def admit(self, plan: Hashable) -> bool:
        """Count a plan, and return whether it may be carried out. `plan`: its real actions, with their nodes."""
        if plan in self._plans or len(self._plans) >= MAX_ROUNDS:
            return False
        self._plans.add(plan)
        return True
