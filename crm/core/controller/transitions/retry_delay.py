"""Limits how soon a failed plan is tried again.

Theory of operation. After a failed action, the next decision may be the same plan again. For example, an agent may
never start, or a remote machine may be unreachable. Without a limit, the cluster would repeat such a plan as fast as
possible. So the controller remembers the plans that have failed. After `FREE` attempts, the same plan waits, each time
longer. Decisions never wait. If something else happens, the next decision is another plan, which is carried out at
once. A plan that succeeds is forgotten, and a change of the configuration ends all waiting.

Times are monotonic milliseconds.
"""

from dataclasses import dataclass, field
from typing import Final

from crm.core.controller.transitions.graph import Graph

FREE: Final = 3
"""The number of attempts without a pause."""
PAUSE_MS: Final = 500
PAUSE_LIMIT_MS: Final = 30_000
"""The longest pause. The first one is `PAUSE_MS`, and each further one is twice as long."""
FORGET_MS: Final = 120_000
"""A plan that has not been tried for so long counts as new."""
MAX_PLANS: Final = 100

_Plan = frozenset[tuple[str, str | None]]


def plan_key(graph: Graph) -> _Plan:
    """Return a key for a plan: its actions that a node or device must execute, with their nodes."""
    actions = (synapse.action for synapse in graph.synapses)
    return frozenset((action.key, action.node) for action in actions if not action.is_mark)


@dataclass(slots=True)
class RetryDelay:
    """The waiting times between attempts of a plan that fails. `failed` maps a plan to its attempts and the end of the
    last one. Usually it is empty, and then the key of a large graph need not be computed.

    `failing`: the keys of the operations that failed at their last attempt.
    """

    failed: dict[_Plan, tuple[int, int]] = field(default_factory=dict)
    failing: set[str] = field(default_factory=set)

    def waits_until_ms(self, graph: Graph, now_ms: int) -> int:
        """Return the earliest time at which this plan may be carried out. 0: now."""
        attempts, ended_ms = self.failed.get(plan_key(graph), (0, 0)) if self.failed else (0, 0)
        if attempts < FREE or now_ms - ended_ms >= FORGET_MS:
            return 0
        return ended_ms + min(PAUSE_MS << min(attempts - FREE, 10), PAUSE_LIMIT_MS)

    def ended(self, graph: Graph, now_ms: int, failures: int) -> None:
        """Note how a plan has ended.

        `failures`: 0 for success, more than 1 when the plan is not worth many more attempts.
        """
        if not (failures or self.failed):
            return
        plan = plan_key(graph)
        before, ended_ms = self.failed.pop(plan, (0, now_ms))
        if not failures:
            return
        if now_ms - ended_ms >= FORGET_MS:
            before = 0
        self.failed[plan] = (before + failures, now_ms)
        if len(self.failed) > MAX_PLANS:
            del self.failed[next(iter(self.failed))]

    def attempted(self, key: str, ok: bool) -> None:
        """Note the result of an operation."""
        if ok:
            self.failing.discard(key)
        else:
            self.failing.add(key)

    def forget(self) -> None:
        """Forget all failed plans, because the configuration has changed."""
        self.failed.clear()
        self.failing.clear()
