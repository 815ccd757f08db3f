"""The effects that `crm.cib.replication.replica.CibReplica` returns, and the view that it takes."""

from dataclasses import dataclass

from crm.cib import xml
from crm.cib.report import ReportItem
from crm.cib.xml import Version


@dataclass(frozen=True, slots=True)
class Multicast:
    """Send a request to all members in total order. If messaging cannot deliver it, call `on_undelivered(request)`."""

    payload: bytes
    request: int


@dataclass(frozen=True, slots=True)
class Send:
    node: int
    payload: bytes


@dataclass(frozen=True, slots=True)
class Persist:
    """Write `document` (canonical, without status) to stable storage, then call `on_persisted(ticket)`.

    One at a time.
    """

    ticket: int
    document: bytes
    version: Version
    digest: str
    lineage: str


@dataclass(frozen=True, slots=True)
class Reply:
    """The answer to a request. `error` is empty after a success. `version` is the new one, and `items` has warnings."""

    request: int
    version: Version
    error: str = ""
    message: str = ""
    items: tuple[ReportItem, ...] = ()
    lacking: tuple[int, ...] = ()
    """With the error `unsaved`: the members whose disks lack the change."""
    quorum_lost: bool = False
    """With the error `unsaved`: this member has lost its quorum since the request."""


@dataclass(frozen=True, slots=True)
class Changed:
    """Reports a change of the document. `sections` as in `Applied`. `everything`: another document has replaced it."""

    version: Version
    sections: frozenset[str]
    origin: int
    automatic: bool = False
    everything: bool = False
    stamp: tuple[tuple[str, str], ...] = ()
    """The author of this change. The document has only that of the last change of the configuration."""

    @property
    def configuration(self) -> bool:
        return self.everything or bool(self.sections - {xml.STATUS, "cib"})


@dataclass(frozen=True, slots=True)
class KeepAside:
    """Store a rejected configuration under this name, and log the reason."""

    name: str
    document: bytes
    why: str


@dataclass(frozen=True, slots=True)
class Withdraw:
    """Leave the group, and join again to be synchronised: this member's copy is not usable."""

    reason: str


@dataclass(frozen=True, slots=True)
class Notice:
    """An unexpected event that did no harm, for the log and the counters."""

    code: str
    message: str


Effect = Multicast | Send | Persist | Reply | Changed | KeepAside | Withdraw | Notice


@dataclass(frozen=True, slots=True)
class GroupView:
    """The facts about a view that the replica needs. `gone`: members that left or were lost, even if they are back.

    `quorate`: its changes count as accepted with quorum, unless `CibReplica.synchronised` is told otherwise. `cut_off`:
    its nodes lack quorum, even counting those without a crm.
    """

    sequence: int
    leader: int
    group: frozenset[int]
    quorate: bool
    gone: frozenset[int] = frozenset()
    cut_off: bool = False
