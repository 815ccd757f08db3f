"""Stores which nodes were together when this node last had quorum. A node that starts alone can then tell whether its
state is the newest. No I/O.

The cluster's state changes only while there is quorum. So the members of the last quorate view have the newest state.
Each node stores a record of its own last quorate view, and sends it to the others. The newest known record counts. If
all of its members are here, this part of the cluster has the newest state. Otherwise the absent ones may have a newer
one.

A record with additional members must be on disk before the view is used. Otherwise a node that was alone before could
claim the newest state for itself after a crash. Other records can wait, so that a failover does not wait for a disk.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any

from messaging.types import View, ViewId


@dataclass(frozen=True, slots=True)
class Record:
    """The last quorate view of a node. `since_ms`: the time of day when it began. `left`: the node left it cleanly."""

    view_id: ViewId
    members: frozenset[int]
    since_ms: int
    left: bool = False


class LastQuorum:
    """The records that this node knows. `unsaved`: its own record must be written soon."""

    def __init__(self, node_id: int, own: Record | None) -> None:
        self.own = own
        self.unsaved = False
        self._node_id = node_id
        self._others: dict[int, Record] = {}

    def installed(self, view: View, wall_ms: int) -> bool:
        """Note a new view. Return True if the record must be on disk before anything else happens."""
        if not view.quorate:
            return False
        before = self.own
        same = before is not None and before.members == view.member_ids and not before.left
        since_ms = before.since_ms if same and before is not None else wall_ms
        self.own = Record(view.view_id, view.member_ids, since_ms)
        self.unsaved = True
        return before is None or before.left or not view.member_ids <= before.members

    def leave(self) -> None:
        """Note that this node leaves, and that the remaining nodes continue without it."""
        if self.own is not None and self.own.members != {self._node_id}:
            self.own = replace(self.own, left=True)
            self.unsaved = True

    def told(self, node_id: int, record: Record) -> None:
        """Store the record of another node."""
        self._others[node_id] = record

    def newest(self) -> Record | None:
        """Return the newest record that is known here."""
        records = [*self._others.values(), *([self.own] if self.own else [])]
        return max(records, key=lambda record: record.view_id, default=None)

    def describe(self, present: frozenset[int], names: Mapping[int, str]) -> dict[str, Any] | None:
        """Return which nodes had quorum last, and which absent ones may have a newer state. None without a record."""
        newest = self.newest()
        if newest is None:
            return None
        absent = [names[node_id] for node_id in sorted(newest.members - present) if node_id in names]
        together = [names[node_id] for node_id in sorted(newest.members) if node_id in names]
        own_left = self.own is not None and self.own.left and newest == self.own
        return {"together": together, "since_ms": newest.since_ms, "may_be_newer": absent, "went_on": own_left}


def record_document(record: Record) -> dict[str, Any]:
    """Return the record as JSON, for the disk and for other nodes. `read_record` is its inverse."""
    return {
        "view": [record.view_id.sequence, record.view_id.leader],
        "members": sorted(record.members),
        "since_ms": record.since_ms,
        "left": record.left,
    }


def read_record(document: dict[str, Any]) -> Record:
    """Read a document of `record_document`.

    Raise KeyError, TypeError or ValueError for any other document.
    """
    sequence, leader = document["view"]
    members = frozenset(int(node_id) for node_id in document["members"])
    return Record(ViewId(int(sequence), int(leader)), members, int(document["since_ms"]), bool(document["left"]))
