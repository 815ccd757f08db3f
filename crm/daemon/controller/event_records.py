"""Writes the records for messaging's observations and for changes of the CIB into the journal."""

from collections.abc import Callable
from typing import Final

from crm.cib.replication.replica import Changed
from crm.core.events import causes
from crm.daemon.base.group import Observation
from crm.daemon.base.journal import Journal
from messaging.types import PeerBack, PeerDeaf, PeerLate, RisksChanged, View

NameOf = Callable[[int], str]
"""Function that returns the name of a node for its id."""
AUTOMATIC: Final = "the cluster"
"""The author of a change that nobody has ordered."""


def record_observation(journal: Journal, event: Observation, view: View | None, name_of: NameOf) -> None:
    """Record what messaging has observed. `view` is the view before the event."""

    def silence_of(node_id: int) -> str:
        member = None if view is None else view.member(node_id)
        return causes.of_silence(name_of(node_id), 0 if member is None else member.incarnation)

    match event:
        case View():
            _record_losses(journal, event)
        case PeerLate(node_id, silent_ms):
            journal.record("peer_late", {"peer": name_of(node_id), "silent_ms": silent_ms}, silence_of(node_id))
        case PeerDeaf(node_id):
            journal.record("peer_deaf", {"peer": name_of(node_id)}, silence_of(node_id))
        case RisksChanged(texts):
            journal.record("quorum_risks", {"risks": list(texts)})
        case PeerBack():
            pass


def _record_losses(journal: Journal, view: View) -> None:
    for member in view.left:
        still_there = any(other.incarnation == member.incarnation for other in view.joined)
        if member.node_id not in view.graceful and not still_there:
            fields = {"peer": member.name, "after": [causes.of_silence(member.name, member.incarnation)]}
            journal.record("peer_lost", fields, causes.of_view(view.view_id))


def record_change(journal: Journal, changed: Changed, name_of: NameOf) -> str:
    """Record who has changed the CIB. Return the causal id of the change."""
    cause = causes.of_cib(changed.version)
    stamp = dict(changed.stamp)
    fields = {
        "version": str(changed.version),
        "sections": sorted(changed.sections),
        "by": stamp.get("update-client") or (AUTOMATIC if changed.automatic else "a client"),
        "on": stamp.get("update-origin") or name_of(changed.origin),
    }
    if user := stamp.get("update-user"):
        fields["user"] = user
    journal.record("cib_changed", fields, cause)
    return cause
