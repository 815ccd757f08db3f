"""Names the state of a resource on a node, and answers whether it may be active there.

Theory of operation. The state follows from the history alone (`crm.cib.history`). A history without entries says that
the resource is unseen. Each result then gives a new state, oldest first. Operations under way come last. The mark of a
live migration overrides all of them, because the resource arrives without an operation of its target.

The configuration plays no part. The policy engine adds what depends on it, such as `on-fail` and `failure-timeout`. The
executor and the interlock follow the operations themselves, and not their history. `tests/unit/crm/cib/test_states.py`
compares all four.
"""

from collections.abc import Iterable
from dataclasses import replace
from enum import StrEnum
from typing import Final

from lxml.etree import _Element

from crm.cib.history import (
    CANCELLED,
    DONE,
    ERROR,
    NO_STATUS,
    NOT_RUNNING,
    PENDING,
    HistoryEntry,
    is_plain_probe,
    sorted_entries,
)
from crm.cib.records.live_migrations import SOURCE


class State(StrEnum):
    """The state of a resource on a node."""

    NEVER_PROBED = "never probed"
    """The node has no history of it. Nothing suggests that it runs there."""
    STOPPED = "stopped"
    UNSEEN = "unseen"
    """It may run, but no result says so. A refresh has deleted them, for example."""
    STARTING = "starting"
    ACTIVE = "active"
    PROMOTED = "promoted"
    FAILED = "failed"
    """An operation has failed. That proves nothing: the resource may run on after a timeout."""
    DIED = "died"
    """A monitor has missed it. It does not run, but only a stop removes what it has left."""
    STOPPING = "stopping"
    SENDING = "sending"
    """A live migration away from this node is under way."""
    ARRIVING = "arriving"
    """A live migration may have brought it here, and this node has not confirmed that yet."""
    SENT = "sent"
    """It awaits the stop that cleans up after a live migration. Some agents move it only in `migrate_from`."""

    @property
    def may_be_active(self) -> bool:
        return self not in (State.NEVER_PROBED, State.STOPPED, State.DIED)


_OPERATIONS: Final[dict[str, tuple[State, State]]] = {
    "start": (State.STARTING, State.ACTIVE),
    "stop": (State.STOPPING, State.STOPPED),
    "promote": (State.PROMOTED, State.PROMOTED),
    "demote": (State.PROMOTED, State.ACTIVE),
    "reload": (State.STARTING, State.ACTIVE),
    "reload-agent": (State.STARTING, State.ACTIVE),
    "migrate_to": (State.SENDING, State.SENT),
    "migrate_from": (State.ARRIVING, State.ACTIVE),
}
"""The state while an operation is under way, and the state after its success."""
_FOUND: Final = {0: State.ACTIVE, 190: State.ACTIVE, 8: State.PROMOTED, 191: State.PROMOTED}
"""The state by the exit code of a monitor that has found the resource. 190 and 191 mean "degraded"."""


def state_of(history: _Element | None) -> State:
    """Return the state of a resource on a node. `history`: its `lrm_resource` there, if there is one."""
    return State.ARRIVING if history is not None and SOURCE in history.attrib else reported_state(history)


def reported_state(history: _Element | None) -> State:
    """Return the state that the node's own operations show. A live migration to it may have outdated that."""
    if history is None:
        return State.NEVER_PROBED
    return State.STOPPED if is_plain_probe(history) else _after(sorted_entries(history))


def last_known_state(history: _Element) -> State:
    """Return the state after the last result, whatever has been ordered since."""
    return _after(entry for entry in sorted_entries(history) if entry.status != PENDING)


def found_inactive(history: _Element) -> bool:
    """Return whether the node has reported that the resource is cleanly stopped."""
    return reported_state(history) is State.STOPPED


def _after(entries: Iterable[HistoryEntry]) -> State:
    state = State.UNSEEN
    for entry in sorted(entries, key=lambda each: each.status == PENDING):
        state = _next(state, replace(entry, status=DONE) if entry.status == NO_STATUS else entry)
    return state


def _next(state: State, entry: HistoryEntry) -> State:
    if entry.operation in ("notify", "cancel"):
        return state
    under_way, succeeded = _OPERATIONS.get(entry.operation, (state, State.FAILED))
    if entry.status == PENDING:
        return under_way
    if entry.status == CANCELLED:  # The entry of a single operation has replaced the last result.
        return state if entry.interval_ms else State.UNSEEN
    if entry.operation == "monitor":
        return _after_monitor(state, entry)
    return succeeded if entry.succeeded else State.FAILED


def _after_monitor(state: State, entry: HistoryEntry) -> State:
    if entry.finds_no_software:
        return State.STOPPED
    if entry.rc == NOT_RUNNING and entry.status in (DONE, ERROR):
        is_clean = entry.is_probe or entry.expected_rc == NOT_RUNNING or state in (State.UNSEEN, State.STOPPED)
        return State.STOPPED if is_clean else State.DIED
    return State.FAILED if entry.failed else _FOUND.get(entry.rc, State.FAILED)
