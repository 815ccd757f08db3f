"""Limits how many operations of a transition each node runs at a time.

Theory of operation. An operation needs a place in one or two *pools*, such as the probes of a node, or its live
migrations. If one of them is full, the operation waits in the queue of that pool.

`node-action-limit` counts all operations for the member that gets the order, as Pacemaker does. Without that option,
two kinds of operations have larger pools of their own, because they cost the member little: probes, and operations that
the member only passes on to a remote machine. Each remote machine runs no more at a time than its member would. Guests
and containers use the processors of their member, so they count for it.
"""

import heapq
from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final, Literal

from crm.core.controller.transitions.graph import Action, ActionKind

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


_Pool = tuple[str, Literal["operations", "probes", "passed on", "migrations"]]
"""A node, and the kind of its operations that the pool counts."""


class Pools:
    """The operations in flight on each node, and those that wait for a place."""

    def __init__(self, limits: Limits, node_limits: Mapping[str, int]) -> None:
        self.node_limits = dict(node_limits)
        """By member: its limit, if it differs from `limits.node_actions`. It may change during the transition."""
        self._limits = limits
        self._taken: dict[_Pool, int] = defaultdict(int)
        self._queues: dict[_Pool, list[Waiting]] = {}

    @property
    def anything_waits(self) -> bool:
        return any(self._queues.values())

    def enter(self, action: Action, waiting: Waiting) -> tuple[bool, list[Waiting]]:
        """Take the places for an action. If one of its pools is full, queue the action there instead.

        Return whether it has got its places, and the actions that may try again because their pool still has room.
        """
        pools = self._pools_of(action)
        for pool in pools:
            if not self._has_room(pool, action):
                heapq.heappush(self._queues.setdefault(pool, []), waiting)
                return False, self._next_in(pools, action) if len(pools) > 1 else []
        for pool in pools:
            self._taken[pool] += 1
        return True, self._next_in(pools, action)

    def occupy(self, action: Action) -> None:
        """Take the places for an action that runs already, even if a pool is full."""
        for pool in self._pools_of(action):
            self._taken[pool] += 1

    def leave(self, action: Action) -> list[Waiting]:
        """Free the places of an action that has ended. Return the actions that may try again."""
        pools = self._pools_of(action)
        for pool in pools:
            self._taken[pool] -= 1
        return self._next_in(pools, action)

    def release_all(self) -> list[Waiting]:
        """Remove and return all waiting actions."""
        queues, self._queues = self._queues, {}
        return [waiting for queue in queues.values() for waiting in queue]

    def _next_in(self, pools: tuple[_Pool, ...], action: Action) -> list[Waiting]:
        """Remove and return the first waiting action of each pool that has room."""
        queues = (self._queues.get(pool) for pool in pools if self._has_room(pool, action))
        return [heapq.heappop(queue) for queue in queues if queue]

    def _pools_of(self, action: Action) -> tuple[_Pool, ...]:
        if action.kind is not ActionKind.RESOURCE:
            return ()
        member, limits = action.executed_on or "", self._limits
        pools: tuple[_Pool, ...] = ((member, "operations"),)
        if limits.light_factor > 1 and (action.is_probe or action.connects):  # a connection starts no program
            pools = ((member, "probes"),)
        elif limits.light_factor > 1 and action.node in limits.remote_machines:
            pools = ((action.node, "operations"), (member, "passed on"))
        return (*pools, (member, "migrations")) if action.task in MIGRATIONS else pools

    def _has_room(self, pool: _Pool, action: Action) -> bool:
        limits, kind = self._limits, pool[1]
        if kind == "migrations":
            return limits.migration < 0 or self._taken[pool] < limits.migration
        size = self.node_limits.get(action.executed_on or "", limits.node_actions)
        return not size or self._taken[pool] < size * (1 if kind == "operations" else limits.light_factor)
