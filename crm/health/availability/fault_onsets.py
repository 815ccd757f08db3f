"""Remembers since when the disks and networks of each member have failed the services that use them.

Theory of operation. A member publishes a fault when it has lasted for a fixed time, and its probe had passed one period
before. So the moment at which a fault appears tells its onset, whatever version the member has. A fault alone is no
outage, since a frozen disk may thaw. It only dates the outage of a service that ends on that node while it lasts.

The silence of other machines proves nothing about clients. Nor does a fault of something that a service only uses, such
as the disk of the operating system. Those count only while another member is fit, and all their time is in doubt.
"""

from collections.abc import Iterable
from typing import Final

from crm.cib.records.node_faults import Fault, Phase
from crm.health.availability.recorder import Onset
from crm.health.node_health.tracker import HUNG_MS, PATIENCE_MS, PERIOD_MS

LATE_MS: Final = 2000
"""A member begins its probes, and publishes their faults, only once in a second."""


class FaultOnsets:
    def __init__(self) -> None:
        self._known: dict[str, dict[tuple[str, str], tuple[Onset, Fault]]] = {}

    def has_any(self, node: str) -> bool:
        return bool(self._known.get(node))

    def note(self, node: str, faults: Iterable[Fault], now_ms: int) -> None:
        """Take the present faults of a member."""
        before, self._known[node] = self._known.get(node, {}), {}
        for each in faults:
            if each.is_active and (each.fit or not each.inferred):
                key = each.kind, each.item
                self._known[node][key] = before[key][0] if key in before else _onset(each, now_ms), each

    def first(self, node: str, top: str, now_ms: int) -> tuple[Onset, str] | None:
        """Return the onset and the cause of the oldest fault that hits a top-level resource on a node."""
        found = []
        for onset, fault in self._known.get(node, {}).values():
            if top in fault.holders and not fault.inferred:
                found.append((onset, fault.cause))
            elif top in fault.users and fault.fit:
                found.append((onset._replace(down_ms=now_ms), fault.cause))
        return min(found, default=None)


def _onset(fault: Fault, now_ms: int) -> Onset:
    down_ms = now_ms - (HUNG_MS if fault.phase is Phase.HANGS else PATIENCE_MS[fault.kind])
    return Onset(down_ms - PERIOD_MS[fault.kind] - LATE_MS, down_ms)
