"""Finds the members whose crm crashes again and again.

Theory of operation. A crm that is back within its grace time costs nothing. But one that lives only for a second or two
finishes no slow monitor, and each of its views ends the DC's transition. The node cannot be trusted to notice this. So
all other members count its restarts. With too many of them it gets no grace time, and is fenced at its next crash.
"""

from collections.abc import Iterable
from typing import Final

from crm.core.controller.election import Facts

MAX_RESTARTS: Final = 12
WINDOW_MS: Final = 120_000
"""A crm keeps crashing if it has restarted `MAX_RESTARTS` times within this time."""


class Crashes:
    """The recent restarts of the other members' crms."""

    def __init__(self) -> None:
        self._processes: dict[int, str] = {}
        self._restarts_ms: dict[int, list[int]] = {}

    def on_synchronised(self, members: Iterable[Facts], now_ms: int) -> None:
        """Count the members that have a new crm. A reboot or a clean restart of a node begins a new count."""
        for each in members:
            if self._processes.get(each.node_id, each.crm_id) != each.crm_id:
                times = [*self._restarts_ms.get(each.node_id, ()), now_ms]
                self._restarts_ms[each.node_id] = times[-MAX_RESTARTS:] if each.same_boot else []
            self._processes[each.node_id] = each.crm_id

    def looping(self, now_ms: int) -> frozenset[int]:
        """Return the ids of the nodes whose crm keeps crashing."""
        recent = self._restarts_ms.items()
        return frozenset(node for node, times in recent if len(times) == MAX_RESTARTS and now_ms - times[0] < WINDOW_MS)
