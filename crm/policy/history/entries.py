"""The former import path of `crm.cib.history`. It stays for programs that use it."""

from crm.cib.history import (
    DONE,
    OPERATIONS,
    PENDING,
    HistoryEntry,
    active_window,
    compare,
    expected_rc,
    is_admitted,
    is_plain_probe,
    pending_entries,
    read_entry,
    sorted_entries,
)

__all__ = [
    "DONE",
    "OPERATIONS",
    "PENDING",
    "HistoryEntry",
    "active_window",
    "compare",
    "expected_rc",
    "is_admitted",
    "is_plain_probe",
    "pending_entries",
    "read_entry",
    "sorted_entries",
]
