"""The members that the DC waits for before it treats them as lost.

Theory of operation. While the crm of a member restarts, the member keeps its state for a grace time. It gets no orders,
and its resources do not start elsewhere. Everything else continues. If that state may be outdated, the member counts as
lost during its grace time (`crm.core.controller.election.may_be_outdated`). After a cold start the DC waits for all
nodes, and decides nothing until they are there or their time is over. A crm that keeps crashing gets no grace time
(`crm.core.controller.crashes`).
"""

from collections.abc import Collection
from dataclasses import dataclass, field

from lxml import etree

from crm.core.controller import membership, properties, status
from crm.core.controller.retained_state import RetainedState
from messaging.types import View


@dataclass(slots=True)
class ExpectedMembers:
    """The members that the DC of one view waits for. The object is true while there are any."""

    grace_ms: int = 0
    restarting: dict[int, int] = field(default_factory=dict)
    """By node id: until when its crm may return."""
    cold_start_until_ms: int | None = None
    _starting: frozenset[int] = frozenset()
    """Members whose crm is still expected at a cold start."""

    @classmethod
    def of(
        cls,
        document: etree._Element,
        view: View,
        died: frozenset[int],
        memory: RetainedState,
        awaited: Collection[str],
        now_ms: int,
    ) -> ExpectedMembers:
        """Return the members that are expected in a new view, and note in `memory` since when they are absent.

        `died`: nodes that were silent for deadtime. `awaited`: nodes that have not been seen since a cold start.
        """
        absent = memory.absent_since
        missed = membership.missed(document, view, died) | membership.still_missed(document, view, died, absent)
        memory.absent_since = {node: absent.get(node, now_ms) for node in missed}
        expected = cls(properties.crm_restart_grace_ms(document))
        # A node that boots is busy, so its crm takes longer than one that is only restarted.
        boot_ms = properties.node_pending_ms(document) or max(expected.grace_ms, properties.dc_deadtime_ms(document))
        booting = membership.returning(document, view)
        # Without fencing, the services of a crashing member would start elsewhere while they still run there.
        crashing = memory.crashes.looping(now_ms) - booting if properties.fencing_enabled(document) else frozenset()
        for node, since_ms in memory.absent_since.items():
            until_ms = since_ms + (boot_ms if node in booting else expected.grace_ms)
            if until_ms > now_ms and node not in crashing:
                expected.restarting[node] = until_ms
        if awaited and memory.startup_until_ms is not None and memory.startup_until_ms > now_ms:
            expected.cold_start_until_ms = memory.startup_until_ms
            expected._starting = view.member_ids - view.group
        return expected

    def __bool__(self) -> bool:
        return bool(self.restarting) or self.cold_start_until_ms is not None

    @property
    def ids(self) -> set[int]:
        """The nodes that keep their state in the status section."""
        return set(self.restarting) | self._starting

    def restarting_names(self, document: etree._Element) -> list[str]:
        return [status.node_name(document, str(node)) for node in self.restarting]

    def give_up_restarting(self, now_ms: int) -> list[int]:
        """Stop waiting for the members whose grace time is over. Return their ids."""
        gone = sorted(node for node, until_ms in self.restarting.items() if until_ms <= now_ms)
        for node in gone:
            del self.restarting[node]
        return gone

    def give_up_cold_start(self, now_ms: int) -> bool:
        """Stop waiting after a cold start if its time is over. Return whether it has ended now."""
        if self.cold_start_until_ms is None or self.cold_start_until_ms > now_ms:
            return False
        self.cold_start_until_ms, self._starting = None, frozenset()
        return True

    def next_wake_ms(self) -> int | None:
        times = (*self.restarting.values(), self.cold_start_until_ms)
        return min((time for time in times if time is not None), default=None)
