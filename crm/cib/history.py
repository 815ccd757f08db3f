"""Reads history entries (`lrm_rsc_op`), and sorts them by age.

Theory of operation. Only this module knows how an entry stores its result. `crm.cib.states` says what the results mean.

Entries are read leniently: a field that is missing or unreadable has its documented "unknown"
value. They are sorted by call id if it is known, and by transition number if an operation is still pending. If this
does not decide, they are in the reverse order of the document.

Spec: Operation keys; Order of history entries; Entries that count; After all entries of a resource on a node.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from functools import cmp_to_key
from typing import Final

from lxml.etree import XPath, _Element

from crm.cib.integers import parse_integer

# How an operation has ended.
MIGRATED: Final = "#migrated-"
"""With a resource's id, the node attribute with the percentage of its migration. It decides nothing."""
NO_STATUS: Final = -2
PENDING: Final = -1
DONE: Final = 0
CANCELLED: Final = 1
TIMED_OUT: Final = 2
ERROR: Final = 4
NOT_INSTALLED: Final = 7
NOT_CONNECTED: Final = 8

# Exit codes.
NOT_RUNNING: Final = 7
PENDING_RC: Final = 193
UNSEEING: Final = (2, 5)
"""Exit codes of a probe that could not examine the resource, because the agent is missing or refuses the parameters. An
executor reports them only if the resource was not started there, and cannot have arrived by live migration."""
_DEGRADED: Final = {190: 0, 191: 8}

WITH_PENDING: Final = XPath(f"lrm/lrm_resources/lrm_resource[lrm_rsc_op/@op-status='{PENDING}']")
"""Selects the histories of a `node_state` that have an operation under way."""
MORE_THAN_PROBED: Final = XPath(
    "lrm_resource[lrm_rsc_op[not(@rc-code = '7' and @operation = 'monitor' and @interval = '0')]]"
)
"""Selects the histories in `lrm_resources` that have more than a probe which found nothing."""
OPERATIONS: Final = frozenset(
    ("monitor", "start", "stop", "promote", "demote", "migrate_to", "migrate_from", "asyncmon")
)


@dataclass(slots=True, eq=False)
class HistoryEntry:
    """The content of one `lrm_rsc_op` element (spec: Order of history entries; Interpreting an entry)."""

    id: str
    key: str  # operation_key, or the id
    operation: str
    interval_ms: int
    call_id: int
    rc: int
    status: int  # op-status; -1 pending
    expected_rc: int  # from transition-key; -1 unknown
    last_rc_change: int  # epoch seconds; -1 unknown
    on_node: str | None
    xml: _Element

    @property
    def is_probe(self) -> bool:
        return self.operation == "monitor" and self.interval_ms == 0

    @property
    def finds_no_software(self) -> bool:
        """Whether this is a probe that found the software or its settings missing on the node."""
        return self.is_probe and (self.rc in UNSEEING or self.status == NOT_INSTALLED)

    @property
    def is_failed_probe(self) -> bool:
        """Whether a probe has failed, so that the state of the resource is unknown.

        If the agent is missing or not configured, the state is known: the resource is inactive.
        """
        return self.is_probe and self.rc not in (0, 2, 5, 7, 8, 190, 191)

    @property
    def is_postponed(self) -> bool:
        """Whether the node's executor has accepted the operation and will run it for the first time later.

        Only our executor reports this, not Pacemaker's.
        """
        return self.status == PENDING and "start-delay" in self.xml.attrib

    @property
    def succeeded(self) -> bool:
        return self.rc == 0 and self.status == DONE

    @property
    def failed(self) -> bool:
        """Whether the operation has ended badly. A probe may find any state, and "degraded" is good enough."""
        if self.status != DONE:
            return self.status != PENDING
        rc = _DEGRADED.get(self.rc, self.rc)
        return rc not in (0, NOT_RUNNING, 8) if self.is_probe else rc != max(self.expected_rc, 0)

    @property
    def is_last_failure(self) -> bool:
        """Whether this entry keeps an unexpected result until a clean-up."""
        return self.id.endswith("_last_failure_0")


def _number(text: str | None, default: int) -> int:
    if text is None:
        return default
    if text.isdecimal() and len(text) < 19:
        return int(text)
    value = parse_integer(text)
    return default if value is None else value


def read_entry(xml: _Element) -> HistoryEntry:
    get = xml.get
    identity = get("id", "")
    return HistoryEntry(
        id=identity,
        key=get("operation_key") or identity,
        operation=get("operation", ""),
        interval_ms=_number(get("interval"), 0),
        call_id=_number(get("call-id"), -1),
        rc=_number(get("rc-code"), -1),
        status=_number(get("op-status"), NO_STATUS),
        expected_rc=expected_rc(get("transition-key")),
        last_rc_change=_number(get("last-rc-change"), -1),
        on_node=get("on_node"),
        xml=xml,
    )


def rc_of(entry: _Element | Mapping[str, str]) -> int:
    """Return the exit code of an entry, or of its attributes in a message."""
    return _number(entry.get("rc-code"), -1)


def status_of(entry: _Element | Mapping[str, str]) -> int:
    """Return how the operation of an entry has ended, such as `DONE`."""
    return _number(entry.get("op-status"), NO_STATUS)


def is_pending(entry: _Element | Mapping[str, str]) -> bool:
    return entry.get("op-status") == "-1"


def result_attributes(rc: int, status: int = DONE) -> dict[str, str]:
    """Return the attributes in which an entry stores its result."""
    return {"rc-code": str(int(rc)), "op-status": str(int(status))}


def expected_rc(key: str | None) -> int:
    """Return the expected result in `ACTION:TRANSITION:RC:UUID`; -1 for other text."""
    if key is None:
        return -1
    parts = key.split(":", 3)
    return _number(parts[2], -1) if len(parts) == 4 else -1


def is_admitted(entry: HistoryEntry) -> bool:
    """Return whether an entry can be interpreted (spec: Entries that count)."""
    return (
        bool(entry.id)
        and entry.operation in OPERATIONS
        and -1 <= entry.status <= 11
        and entry.status != CANCELLED
        and 0 <= entry.rc <= 255
    )


def is_plain_probe(history: _Element) -> bool:
    """Return whether the history has only a probe that found the resource stopped.

    That is so for most resources and nodes.
    """
    if len(history) != 1:
        return False
    entry = history[0]
    get = entry.get
    return (
        get("rc-code") == "7"
        and get("operation") == "monitor"
        and get("interval", "0") == "0"
        and get("op-status") == "0"
        and not get("id", "_last_failure_0").endswith("_last_failure_0")
        and entry.tag == "lrm_rsc_op"
    )


# --- order ------------------------------------------------------------------------------------------------------------


def _magic(entry: HistoryEntry) -> tuple[int, str] | None:
    """Return transition number and UUID from `OPSTATUS:RC;ACTION:TRANSITION:RC:UUID`."""
    magic = entry.xml.get("transition-magic")
    if magic is None or ";" not in magic:
        return None
    parts = magic.split(";", 1)[1].split(":", 3)
    if len(parts) < 4:
        return None
    number = parse_integer(parts[1])
    return None if number is None else (number, parts[3])


def compare(a: HistoryEntry, b: HistoryEntry) -> int:
    """Compare the age of two entries (spec: Order of history entries). A negative result means that `a` is older."""
    same_node = a.on_node == b.on_node or (a.on_node or "").lower() == (b.on_node or "").lower()
    if same_node and a.id == b.id:
        return 0
    first, second = a.call_id, b.call_id
    if first == -1 and second == -1:
        return 0
    if same_node and first >= 0 and first < second:
        return -1
    if same_node and second >= 0 and first > second:
        return 1
    if first >= 0 and second >= 0:
        if a.last_rc_change >= 0 and a.last_rc_change < b.last_rc_change:
            return -1
        if b.last_rc_change >= 0 and a.last_rc_change > b.last_rc_change:
            return 1
        return _compare_transitions(a, b)
    return _compare_pending(a, b)


def _compare_transitions(a: HistoryEntry, b: HistoryEntry) -> int:
    """Compare two entries of the same second: the one from the later transition of the same DC is newer."""
    first, second = _magic(a), _magic(b)
    if first is None or second is None or first[1] != second[1]:
        return 0
    return (first[0] > second[0]) - (first[0] < second[0])


def _compare_pending(a: HistoryEntry, b: HistoryEntry) -> int:
    first, second = _magic(a), _magic(b)
    if first is None or second is None:
        return 0
    if first[1] != second[1] or first[0] == second[0]:
        if a.call_id == -1:
            return 1
        return -1 if b.call_id == -1 else 0
    if (0 <= first[0] < second[0]) or second[0] == -1:
        return -1
    if first[0] > second[0] or first[0] == -1:
        return 1
    return 0


def sorted_entries(history: _Element) -> list[HistoryEntry]:
    """Return all entries of an `lrm_resource`, oldest first."""
    entries = [read_entry(element) for element in history.iterchildren("lrm_rsc_op")]
    if len(entries) == 1:
        return entries
    entries.reverse()
    if not entries:
        return entries
    first_node = entries[0].on_node
    simple = all(entry.call_id >= 0 and entry.on_node == first_node for entry in entries)
    if simple and len({entry.call_id for entry in entries}) == len(entries):
        entries.sort(key=_by_call_id)  # the usual case, without comparing pair by pair
    else:
        entries.sort(key=cmp_to_key(compare))
    return entries


def pending_entries(history: _Element) -> list[HistoryEntry]:
    """Return the entries of operations that are under way."""
    return [entry for entry in sorted_entries(history) if entry.status == PENDING]


def _by_call_id(entry: HistoryEntry) -> int:
    return entry.call_id


# --- the window of active operations ----------------------------------------------------------------------------------


def active_window(entries: list[HistoryEntry]) -> tuple[int, int]:
    """Return the indices of the last start and the last stop (-1: none).

    If there is no start, a later operation can imply it (spec: After all entries of a resource on a node).
    """
    start = stop = implied_monitor = implied_clone = -1
    for index, entry in enumerate(entries):
        operation = entry.operation
        if operation == "stop" and entry.status == DONE:
            stop = index
        elif operation in ("start", "migrate_from"):
            start = index
        elif operation == "monitor":
            if implied_monitor <= stop and entry.rc in (0, 8):
                implied_monitor = index
        elif operation in ("promote", "demote"):
            implied_clone = index
    if start == -1:
        start = implied_clone if implied_clone != -1 else implied_monitor
    return start, stop
