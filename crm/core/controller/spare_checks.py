"""Checks now and then that no resource runs on a spare node, and that the node could run it.

Theory of operation. Each member goes through its own list of checks (`crm.policy.spares`), one at a time and evenly
spread over a round. A check goes straight to the executor, and no other member hears of it. So it needs no decision,
and goes on when the DC changes.

A check never changes the history, because it knows nothing of the DC's transition. Its finding becomes a transient
attribute of the node, an event and an alert. The DC then confirms it with a look of its own
(`crm.policy.reprobe_triggers`), whose result counts like that of any probe. With `spare-check-action=report`, it does
that for a second copy only before it starts the resource. It never does that for a check that has failed or timed out.

Any later result of the resource on that node replaces the finding.
"""

from bisect import bisect_right
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from lxml import etree

from crm.cib.history import CANCELLED, DONE, NOT_CONNECTED, NOT_RUNNING, UNSEEING, rc_of, sorted_entries
from crm.cib.records import reprobes
from crm.cib.records.reprobes import EVERYTHING, FOUND, STRETCH, THIS_NODE, WANTED, Finding
from crm.cib.settings import Reader
from crm.cib.states import State, state_of
from crm.core.controller import failures, status
from crm.core.controller.effects import CibPort, Record
from crm.core.controller.messages import Changes, Order
from crm.core.controller.status import Attributes, Update
from crm.core.controller.transitions.graph import Action, Graph
from crm.core.controller.types import OperationReport

TRANSITION: Final = "-2"
"""The number of the transition in the key of a check. No DC uses it."""
LEAST_INTERVAL_MS: Final = 1000
BEGINNING: Final = 5
"""After a start or a change of the configuration, the next check comes within this part of the interval."""
LOST_MS: Final = 60_000
"""Time after its timeout at which a check counts as lost, as when another member has taken over its remote node."""
_RUNNING: Final = frozenset((0, 8, 9, 190, 191))
_ANY_FINDING: Final = etree.XPath(f"boolean(transient_attributes/*/nvpair[@name=concat('{FOUND}', $resource)])")

_Place = tuple[str, str]
"""The id of a history, and that of its node."""


def interval_ms(document: etree._Element) -> int:
    """Return the duration of a round. 0: no checks."""
    wanted = Reader.agreed(document).option("spare-check-interval").ms
    return wanted and max(wanted, LEAST_INTERVAL_MS)


def is_check(report: OperationReport) -> bool:
    return report.transition_key.split(":")[1:2] == [TRANSITION]


@dataclass(frozen=True, slots=True)
class _Running:
    order: Order
    lost_ms: int


class SpareChecks:
    """The round of one member. `uuid` is that of its crm."""

    def __init__(self, cib: CibPort, uuid: str) -> None:
        self._cib = cib
        self._uuid = uuid
        self._checks: dict[_Place, Action] = {}
        self._places: list[_Place] = []
        self._stretch = 1.0
        self._last: _Place = ("", "")
        self._number = 0
        self._running: dict[_Place, _Running] = {}

    def use(self, checks: Graph) -> None:
        """Continue the round with a new list of checks."""
        self._checks = {_place(each.action): each.action for each in checks.synapses}
        self._places = sorted(self._checks)
        self._stretch = float(checks.attributes.get(STRETCH, "1"))

    def unlisted(self, is_mine: Callable[[str], bool]) -> list[Update]:
        """Return the updates that delete the findings which no check of the list would ever replace.

        `is_mine` says whether this member checks the node with a name.
        """
        document, updates = self._cib.document, list[Update]()
        for state in document.iterfind("status/node_state"):
            node_id, name = state.get("id", ""), state.get("uname", "")
            found = reprobes.findings(status.transient_attributes(document, node_id)) if is_mine(name) else ()
            if gone := [FOUND + resource for resource, _ in found if (resource, node_id) not in self._checks]:
                updates.append(Attributes(node_id, name, dict.fromkeys(gone)))
        return updates

    @property
    def is_over(self) -> bool:
        """Whether the next check begins a new round."""
        return not self._places or self._last >= self._places[-1]

    def gap_ms(self, round_ms: int) -> int:
        """Return the time between two checks."""
        return max(1, int(round_ms * self._stretch / max(1, len(self._places))))

    def next(self, now_ms: int) -> Order | None:
        """Return the order for the check whose turn it is. None if it is not needed now."""
        if not self._places:
            return None
        self._last = place = self._places[bisect_right(self._places, self._last) % len(self._places)]
        check, earlier = self._checks[place], self._running.get(place)
        if not self._is_spare(place) or (earlier is not None and now_ms < earlier.lost_ms):
            return None
        self._number += 1
        order = Order(f"{self._number}:{TRANSITION}:{NOT_RUNNING}:{self._uuid}", check)
        self._running[place] = _Running(order, now_ms + check.timeout_ms + LOST_MS)
        return order

    def on_report(self, report: OperationReport) -> tuple[Record, Changes] | None:
        """Return the event and the changes for the result of a check. None if it is no news."""
        ended = (each for each in self._running.values() if each.order.transition_key == report.transition_key)
        check = next((each.order.action for each in ended), None)
        if check is None:
            return None
        resource, node_id = place = _place(check)
        del self._running[place]
        # A live migration may have brought the resource meanwhile, or a maintenance may have begun.
        if report.op_status in (CANCELLED, NOT_CONNECTED) or not self._is_spare(place):
            return None
        before = _finding(self._cib.document, place)
        found = self._judge(check, report, before)
        if found is before:
            return None
        fields = {
            "resource": resource,
            "on": check.node,
            "found": "stopped" if found is None else found.value,
            "rc": report.rc,
            "status": report.op_status,
            "text": report.text,
        }
        update = Attributes(node_id, check.node or "", {FOUND + resource: None if found is None else found.value})
        return Record("spare_checked", fields), Changes((update,), reason=f"{resource} was checked on {check.node}")

    def _judge(self, check: Action, report: OperationReport, before: Finding | None) -> Finding | None:
        if report.rc in UNSEEING:
            return Finding.MISSING if check.meta(WANTED) == "true" else None
        if report.op_status == DONE and report.rc in _RUNNING:
            return Finding.RUNNING
        if report.op_status != DONE or report.rc != NOT_RUNNING:
            return before or Finding.UNCLEAR
        if not _lacks_software(self._cib.history(check.node_id or "", _place(check)[0])):
            return None
        # The end of an old ban may move a service. An upgrade alone must not cause that.
        witnessed = before in (Finding.MISSING, Finding.REPAIRED)
        return Finding.REPAIRED if witnessed or reprobes.recovers(Reader.agreed(self._cib.document)) else None

    def _is_spare(self, place: _Place) -> bool:
        """Return whether a resource counts as stopped on a node, and nobody is expected to work on it."""
        resource, node_id = place
        left_alone = reprobes.unwatched(status.transient_attributes(self._cib.document, node_id))
        stopped = state_of(self._cib.history(node_id, resource)) is State.STOPPED
        return stopped and left_alone.isdisjoint((EVERYTHING, THIS_NODE, failures.base(resource)))


def replaced_finding(cib: CibPort, report: OperationReport, node_id: str, node: str) -> list[Update]:
    """Return the update that deletes the finding which the result of an ordered operation replaces, if there is one."""
    if report.resource is None or report.interval_ms or report.op_status in (CANCELLED, NOT_CONNECTED):
        return []
    resource, state = report.resource.id, status.node_state(cib.document, node_id)
    if state is None or not _ANY_FINDING(state, resource=resource):
        return []
    if report.entry is None:
        lacks = _lacks_software(cib.history(node_id, resource))
    else:
        lacks = report.task == "monitor" and rc_of(report.entry) in UNSEEING
    stays = lacks and _finding(cib.document, (resource, node_id)) is Finding.MISSING
    return [] if stays else [Attributes(node_id, node, {FOUND + resource: None})]


def _place(check: Action) -> _Place:
    return "" if check.resource is None else check.resource.id, check.node_id or ""


def _finding(document: etree._Element, place: _Place) -> Finding | None:
    return dict(reprobes.findings(status.transient_attributes(document, place[1]))).get(place[0])


def _lacks_software(history: etree._Element | None) -> bool:
    entries = [] if history is None else sorted_entries(history)
    return bool(entries) and entries[-1].finds_no_software
