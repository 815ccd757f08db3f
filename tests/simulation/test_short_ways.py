"""The fast path of an idle node has the same effects as the slow path. Both run side by side through many faults."""

from typing import Any

import pytest

from crm.simulator import world
from crm.simulator.course import run
from messaging.effects import DatagramReceived, Durable, Effect, Event
from messaging.membership.node import Node
from messaging.tiebreak import Surroundings


class Long(Node):
    """A node without fast paths and caches: it handles each event in full."""

    def _everyday(self, event: Event, now_ms: int) -> list[Effect] | None:
        return None

    def heard_again(self, event: DatagramReceived, now_ms: int) -> bool:
        return False

    def surroundings(self, without: frozenset[int] = frozenset()) -> Surroundings:
        self._surroundings = None
        return super().surroundings(without)


class Both(Node):
    """A normal node that compares itself with a node on the slow path."""

    short = 0

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.long = Long(*arguments)

    def handle(self, event: Event, now_ms: int) -> list[Effect]:
        effects = super().handle(event, now_ms)
        assert self.long.handle(event, now_ms) == effects, (event, now_ms)
        assert self.long.due_ms is not None
        assert self.due_ms is not None
        assert self.due_ms <= self.long.due_ms, "the timer may be too early, but never too late"
        self.long.due_ms = self.due_ms  # Both nodes measure their delay from the same time.
        return effects

    def heard_again(self, event: DatagramReceived, now_ms: int) -> bool:
        again = super().heard_again(event, now_ms)
        if again and self.long.due_ms is not None:
            assert self.long.handle(event, now_ms) == []
            self.long.due_ms = self.due_ms
        return again

    def disk_has(self, stored: Durable | None) -> None:
        super().disk_has(stored)
        self.long.disk_has(stored)

    def _everyday(self, event: Event, now_ms: int) -> list[Effect] | None:
        effects = super()._everyday(event, now_ms)
        Both.short += effects is not None
        return effects

    def surroundings(self, without: frozenset[int] = frozenset()) -> Surroundings:
        around = super().surroundings(without)
        assert around == self.long.surroundings(without)
        return around


@pytest.mark.parametrize("seed", range(1, 7))
def test_the_fast_path_and_the_slow_path_agree(seed: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(world, "Node", Both)
    Both.short = 0
    assert run(seed).failure == ""
    assert Both.short > 100
