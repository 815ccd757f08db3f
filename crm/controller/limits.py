"""Limits how many operations of a transition each node runs at a time.

Theory of operation. An operation needs a place in one or two *pools*, such as the probes of a node, or its live
migrations. If one of them is full, the operation waits in the queue of that pool.

`node-action-limit` counts all operations for the member that gets the order, as Pacemaker does. Without that option,
two kinds of operations have larger pools of their own, because they cost the member little: probes, and operations that
the member only passes on to a remote machine. Each remote machine runs no more at a time than its member would. Guests
and containers use the processors of their member, so they count for it.
"""

from __future__ import annotations

import heapq
from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from enum import Enum, auto
from typing import Final

from crm.controller.graph import Action, ActionKind

MIGRATIONS: Final = frozenset(("migrate_to", "migrate_from"))

Waiting = tuple[int, int]
"""The rank of a synapse, and its index in the graph. The lowest rank goes first."""


@dataclass(frozen=True, slots=True)
class Limits:
    """Limits for parallel actions. 0 means no limit, except for `migration`, where -1 means no limit."""

    batch: int = 0
    migration: int = -1
    node_actions: int = 0
    light_factor: int = 1
    """How many times as large the pools of probes and of remote machines are. With 1, there are no such pools."""
    remote_machines: frozenset[str] = frozenset()
    """Remote nodes that are machines of their own."""


class _Kind(Enum):
    OPERATIONS = auto()
    PROBES = auto()
    PASSED_ON = auto()
    MIGRATIONS = auto()


_Pool = tuple[str, _Kind]


class Pools:
    """The operations in flight on each node, and those that wait for a place."""

    def __init__(self, limits: Limits, node_limits: Mapping[str, int]) -> None:
        self.node_limits = dict(node_limits)
        """By member: its limit, if it differs from `limits.node_actions`. It may change during the transition."""
        self._limits = limits
        self._taken: Counter[_Pool] = Counter()
        self._queues: dict[_Pool, list[Waiting]] = {}

    @property
    def anything_waits(self) -> bool:
        return any(self._queues.values())

    def enter(self, action: Action, waiting: Waiting) -> bool:
        """Take the places for an action and return True. If one of its pools is full, queue it there instead."""
        pools = self._pools_of(action)
        for pool in pools:
            if not self._has_room(pool, action):
                heapq.heappush(self._queues.setdefault(pool, []), waiting)
                return False
        for pool in pools:
            self._taken[pool] += 1
        return True

    def leave(self, action: Action) -> None:
        """Free the places of an action that has ended."""
        for pool in self._pools_of(action):
            self._taken[pool] -= 1

    def next_after(self, action: Action) -> Iterator[Waiting]:
        """Remove and yield the first waiting action of each pool of this action that has room."""
        for pool in self._pools_of(action):
            if (queue := self._queues.get(pool)) and self._has_room(pool, action):
                yield heapq.heappop(queue)

    def release_all(self) -> list[Waiting]:
        """Remove and return all waiting actions."""
        queues, self._queues = self._queues, {}
        return [waiting for queue in queues.values() for waiting in queue]

    def _pools_of(self, action: Action) -> tuple[_Pool, ...]:
        if action.kind is not ActionKind.RESOURCE:
            return ()
        member, limits = action.executed_on or "", self._limits
        pools: tuple[_Pool, ...] = ((member, _Kind.OPERATIONS),)
        if limits.light_factor > 1 and (action.is_probe or action.connects):  # a connection starts no program
            pools = ((member, _Kind.PROBES),)
        elif limits.light_factor > 1 and action.node in limits.remote_machines:
            pools = ((action.node, _Kind.OPERATIONS), (member, _Kind.PASSED_ON))
        return (*pools, (member, _Kind.MIGRATIONS)) if action.task in MIGRATIONS else pools

    def _has_room(self, pool: _Pool, action: Action) -> bool:
        limits, kind = self._limits, pool[1]
        if kind is _Kind.MIGRATIONS:
            return limits.migration < 0 or self._taken[pool] < limits.migration
        size = self.node_limits.get(action.executed_on or "", limits.node_actions)
        return not size or self._taken[pool] < size * (1 if kind is _Kind.OPERATIONS else limits.light_factor)
