"""One member's copy of the CIB. It is equal to the others' copies, and a change is on disk before it is confirmed.

Theory of operation. A change is sent as a multicast. Every member applies it when it is delivered, in the total order
of the view, to the same document and with the same result (`crm.cib.operations`). If it changes the configuration, each
member writes the document to disk, and then confirms this to the member that has requested the change (`Durable`). That
member answers its client when every member of its present view has confirmed. It does not wait for members that have
left. New members must first have written the agreed document. Changes of the status are not written, because each
member reports its own status again when it joins. `crm.cib.replication.own_requests` decides when a client gets its
answer.

*Batches*: the daemon passes on everything that has arrived, and then calls `flush()`. This writes one document and
sends one message to each requesting member, however many changes there were. While a write is in progress, the next
batch collects.

*Views*: when a view is installed, the copies may differ. The controllers agree on one
(`crm.core.controller.join_rules`), and call `synchronised()` at the same place in the total order on all members. Until
then, delivered changes wait; afterwards they are applied to the agreed document. If the view changes before that, all
members drop the waiting changes, and each one sends its own again.

*A disk that cannot be written* (read-only, hanging, or full beyond what `crm.cib.replication.store` can do) stops no
service. The member stays, and reports this to all others (`Unsaved`). A change then takes effect, but its client does
not get "ok": the answer names the member that cannot save it. A member must leave only if its disk refuses a
configuration that it has just taken over from another one, because the disk would lack changes that were confirmed
without it.

*Without quorum* changes are accepted, because an administrator must be able to repair this side. Their clients are
warned (`PROVISIONAL`, `TOO_FEW`).

*After a partition*, the configuration of one side is used (`adopt`): the one with the highest `standing`
(`crm.cib.replication.lineage`). If another copy has changes that are missing in it, that copy is stored in a file.

The class has no I/O and no clock. It returns effects, which are carried out in order (`Persist` before everything that
follows from `on_persisted`).
"""

from collections import deque
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

from lxml import etree

from crm.cib import xml
from crm.cib.editor import IdIndex
from crm.cib.inventory import Inventory
from crm.cib.operations import Applied, Check, Operation, Refusal, apply
from crm.cib.replication import wire
from crm.cib.replication.lineage import Lineage, Standing
from crm.cib.replication.own_requests import MAX_PENDING, PROVISIONAL, TOO_FEW, OwnRequests
from crm.cib.replication.prepared import Copy, Outcome, read_copy, write_copy
from crm.cib.replication.record_changes import differ_only_in_records
from crm.cib.replication.replica_effects import (
    Changed,
    Effect,
    GroupView,
    KeepAside,
    Multicast,
    Notice,
    Persist,
    Reply,
    Send,
    Withdraw,
)
from crm.cib.replication.wire import Change, CibMessageError, Differs, Durable, Mark, Unsaved
from crm.cib.validation.verify import check_changes
from crm.cib.xml import Version, configuration_bytes

__all__ = (
    "CibReplica",
    "Changed",
    "Effect",
    "GroupView",
    "KeepAside",
    "Multicast",
    "Notice",
    "Persist",
    "Reply",
    "Send",
    "Withdraw",
    "configuration_bytes",
    "durable_bytes",
)

MAX_WAITING: Final = 50_000
"""Maximum number of delivered changes that wait until the view is synchronised. With more, the member leaves."""
MAX_EARLIER: Final = 16
"""Number of earlier configurations that a member can recognize in the copy of another one."""
_END: Final = b"<status/></cib>"


ApplyUpdates = Callable[[etree._Element, Iterable[Any]], Sequence[Any]]
"""A function that applies status updates to a document in place, and returns those that changed something."""


@dataclass(slots=True)
class _Writing:
    ticket: int
    mark: Mark | None
    version: Version
    digest: str
    askers: frozenset[int]
    taken: bool
    late: str = ""
    """The text for people, if the write takes too long."""


class CibReplica:
    """One member's copy of the CIB. It is equal to the others' copies, and on disk before a change is confirmed.

    `me` is this member's node id. `session` is unique for each start of the process. `check` must be the same on all
    members, because it decides whether a change is made.
    """

    def __init__(
        self,
        me: int,
        session: str,
        document: etree._Element,
        *,
        lineage: Lineage | None = None,
        check: Check | None = check_changes,
        apply_updates: ApplyUpdates | None = None,
    ) -> None:
        self._me = me
        self._requests = OwnRequests(me, session)
        self._document = document
        self._ids = IdIndex(document)
        self._inventory: Inventory | None = None
        self._check = check
        self._apply_updates = apply_updates
        self._view: GroupView | None = None
        self._has_quorum = False
        """The verdict of messaging. `synchronised` may lower the one in `_view`."""
        self._synchronised = False
        self._waiting: deque[tuple[Mark, int, Change]] = deque()
        self._lineage = Lineage() if lineage is None else lineage
        self._earlier: deque[bytes] = deque(maxlen=MAX_EARLIER)
        """Fingerprints of the last configurations that have led to this one."""
        self._dirty = False
        self._mark: Mark | None = None
        self._askers: set[int] = set()
        self._writing: _Writing | None = None
        self._tickets = 0
        self._written: Durable | None = None
        self._disk_refuses = ""
        """Reason why the last write failed. Nothing is written until `disk_again`."""
        self._taken = False
        """True while the disk lacks a configuration that this member took over from another one."""
        self._digest: str | None = None
        self._text: bytes | None = None
        """The text of the document from the beginning of a view, until the view is synchronised or the text changes."""

    # State

    @property
    def ids(self) -> IdIndex:
        """The elements of the configuration by their ids. Callers only read it."""
        return self._ids

    @property
    def document(self) -> etree._Element:
        """The document itself, not a copy. Only this class may change it."""
        return self._document

    @property
    def inventory(self) -> Inventory:
        """The resources of the document. They are read again only after a change of the configuration."""
        if self._inventory is None:
            self._inventory = Inventory.of(self._document)
        return self._inventory

    @property
    def version(self) -> Version:
        return xml.version(self._document)

    @property
    def ready(self) -> bool:
        """Whether changes are applied as soon as they are delivered."""
        return self._synchronised

    @property
    def dirty(self) -> bool:
        """Whether the document has changes for which no write has begun."""
        return self._dirty

    @property
    def view(self) -> GroupView | None:
        return self._view

    @property
    def pending(self) -> int:
        return len(self._requests)

    @property
    def unsaved(self) -> tuple[str, ...]:
        """For each member that cannot save the configuration: its name and the error."""
        return tuple(message.reason for message in self.complaints.values())

    @property
    def complaints(self) -> dict[int, Unsaved]:
        """The last message of each member that cannot save the configuration."""
        return dict(sorted(self._requests.unsaved.items()))

    @property
    def lineage(self) -> Lineage:
        return self._lineage

    @property
    def standing(self) -> Standing:
        """The rank of this copy. If copies differ, the one with the highest rank is used, then the one with the highest
        version.
        """
        return self._lineage.standing

    def digest(self) -> str:
        """Return the digest of the whole document, status included."""
        if self._digest is None:
            self._digest = xml.digest(self._document)
        return self._digest

    def keep_text(self, text: bytes, digest: str) -> None:
        """Take the present text of the document and its digest, so that joining a view need not write them."""
        self._text, self._digest = text, digest

    # Requests of this member's clients

    def request(self, request: int, operation: Operation, *, automatic: bool = False) -> list[Effect]:
        """Ask the cluster for a change. A `Reply` with the same number follows, at once or later.

        `automatic`: the cluster itself makes the change, not a person.
        """
        if self._view is None:
            return [self._refusal(request, "unavailable", "this node is not part of a cluster yet")]
        if len(self._requests) >= MAX_PENDING:
            return [self._refusal(request, "unavailable", f"more than {MAX_PENDING} changes are under way")]
        return [self._requests.add(request, operation, automatic=automatic)]

    def on_undelivered(self, request: int) -> list[Effect]:
        """Send a request again, a few times, because its view ended before it was delivered."""
        return self._requests.on_undelivered(request)

    # What messaging delivers

    def on_view(self, view: GroupView) -> list[Effect]:
        """Begin a new view. Delivered changes wait until `synchronised()`."""
        self._view, self._has_quorum = view, view.quorate
        self._synchronised = False
        self._requests.on_view(view)
        dropped = [change.number for _, sender, change in self._waiting if self._requests.has(sender, change)]
        self._waiting.clear()
        return [effect for number in dropped for effect in self._requests.again(number)]

    def synchronised(self, *, quorate: bool = True) -> list[Effect]:
        """Begin to accept changes, since all members now have the same document.

        Each member must call this at the same place in the total order. `quorate` is False if the members have found
        that the changes of this view must rank like those of a minority.
        """
        if self._view is None:
            raise ValueError("synchronised without a view")
        self._view = replace(self._view, quorate=self._view.quorate and quorate)
        self._synchronised, self._text = True, None
        self._requests.group = self._view.group
        if self._view.quorate and self._lineage.provisional:
            self._lineage = self._lineage.confirmed((self._view.sequence, self._view.leader))
            self._dirty = True
        effects = self._announce() + self._requests.settle_all()
        while self._waiting:
            effects += self._execute(*self._waiting.popleft())
        return effects

    def _announce(self) -> list[Effect]:
        """Tell the group that this member has the agreed document on disk.

        If the document is not written yet, the message follows after the write.
        """
        view = self._view
        if view is None:
            return []
        mark = Mark(view.sequence, view.leader, 0)
        if self._dirty or self._writing is not None:
            self._dirty = True
            self._mark = mark
            self._askers = set(view.group)
            return []
        # Send no digest, because the document was written in an earlier view, perhaps in another partition.
        payload = wire.encode(Durable(mark, self.version, ""))
        told: list[Effect] = [Send(node, payload) for node in sorted(view.group - {self._me})]
        return told + self._requests.acknowledged(self._me, mark)

    def on_delivered(self, sequence: int, sender: int, payload: bytes, outcome: Outcome | None = None) -> list[Effect]:
        """Handle a multicast of the current view. `outcome`: its result, if the caller has prepared that."""
        if self._view is None:
            return [Notice("cib-without-view", f"a message of node {sender} came before any view")]
        try:
            message = wire.decode(payload) if outcome is None else outcome.change
        except CibMessageError as error:
            return [Notice("cib-message", f"from node {sender}: {error}")]
        if not isinstance(message, Change):
            return [Notice("cib-message", f"from node {sender}: {type(message).__name__} is not for everybody")]
        mark = Mark(self._view.sequence, self._view.leader, sequence)
        if self._synchronised:
            return self._execute(mark, sender, message, outcome)
        if len(self._waiting) >= MAX_WAITING:
            return [Withdraw(f"more than {MAX_WAITING} changes wait for the view to be synchronised")]
        self._waiting.append((mark, sender, message))
        return []

    def on_direct(self, sender: int, payload: bytes) -> list[Effect]:
        """Handle a message to this member alone."""
        try:
            message = wire.decode(payload)
        except CibMessageError as error:
            return [Notice("cib-message", f"from node {sender}: {error}")]
        match message:
            case Durable():
                return self._compare(sender, message) + self._requests.acknowledged(sender, message.mark)
            case Unsaved():
                return self._requests.refused_by_disk(sender, message)
            case Differs(version, digest):
                if self._written_here() and self._written is not None and self._written.version == version:
                    return [Withdraw(f"this copy of the CIB, version {version}, differs from that of node {sender}")]
                return [
                    Notice("cib-differs", f"node {sender} found a difference in version {version}, now past ({digest})")
                ]
            case Change():
                return [Notice("cib-message", f"from node {sender}: a change must be multicast")]

    # The controller's side

    def apply_status(self, updates: Iterable[Any]) -> Sequence[Any]:
        """Apply status updates that were delivered in the total order. Return those that changed something."""
        if self._apply_updates is None:
            raise ValueError("this replica was given no function for status updates")
        effective = self._apply_updates(self._document, updates)
        if effective:
            version = self.version
            self._document.set("num_updates", str(version.num_updates + 1))
            self._digest = self._text = None
        return effective

    def copy(self) -> bytes:
        """Return this copy, for `adopt` of another member."""
        return write_copy(self._text or xml.to_bytes(self._document), self._lineage, tuple(self._earlier))

    def adopt(self, copy: bytes | Copy) -> list[Effect]:
        """Replace this copy by the agreed one.

        Raise ValueError (CibSyntaxError) if it is invalid; nothing changes then. A document without a lineage is
        accepted, too, but the views of its changes are then unknown.
        """
        agreed = read_copy(copy) if isinstance(copy, bytes) else copy
        new, lineage, mine = agreed.document, agreed.lineage, configuration_bytes(self._document)
        effects: list[Effect] = []
        if mine != agreed.configuration:
            # A change that reached only this member is sent again in the next view. Then the lineages differ.
            passed = _fingerprint(self.version, mine) in agreed.earlier
            if not passed and (reason := self._why_keep(new, lineage)):
                short = xml.digest(mine)[:8]
                effects.append(KeepAside(f"cib-{self.version}-{short}.xml", durable_bytes(self._document), reason))
            text = f"not applied: the cluster has taken another configuration, version {xml.version(new)}, meanwhile"
            effects += [] if passed else self._requests.end_applied("not-applied", text)
            self._lineage = Lineage()
            self._taken = True
        if lineage is not None:
            self._lineage = lineage
        self._earlier = deque(agreed.earlier, maxlen=MAX_EARLIER)
        self._document, self._ids, self._inventory = new, agreed.ids, agreed.inventory
        self._digest = self._text = None
        self._dirty = True
        effects.append(Changed(self.version, frozenset(), self._me, automatic=True, everything=True))
        return [*effects, Withdraw(self._disk_refuses)] if self._taken and self._disk_refuses else effects

    # The disk

    def flush(self) -> list[Effect]:
        """Write what has changed, unless a write is in progress. Call this whenever there is no more input."""
        if not self._dirty:
            return []
        if self._writing is not None:
            return self._complain(self._writing.late, hangs=True) if self._writing.late else []
        if self._disk_refuses:
            return [] if self._taken else self._complain(self._disk_refuses)
        self._tickets += 1
        document = durable_bytes(self._document)
        digest = xml.digest(document)
        version = self.version
        self._earlier.append(_fingerprint(version, document.partition(b">")[2].removesuffix(_END)))
        self._writing = _Writing(self._tickets, self._mark, version, digest, frozenset(self._askers), self._taken)
        self._askers.clear()
        self._dirty = self._taken = False
        return [Persist(self._tickets, document, version, digest, str(self._lineage))]

    def on_persisted(self, ticket: int) -> list[Effect]:
        """Tell the other members that the document of this ticket is on stable storage."""
        writing = self._write_of(ticket)
        self._writing = None
        effects: list[Effect] = []
        if writing.mark is not None:
            self._written = Durable(writing.mark, writing.version, writing.digest)
            payload = wire.encode(self._written)
            effects += [Send(node, payload) for node in sorted(writing.askers - {self._me}) if self._in_group(node)]
            effects += self._requests.acknowledged(self._me, writing.mark)
        return effects + self.flush()

    def on_persist_failed(self, ticket: int, reason: str) -> list[Effect]:
        """Stop writing, and tell the others that this member does not save the changes that are now in effect.

        Nothing is written until `disk_again`. Call that after a while, and before this node joins again. `reason`
        names the node and the error.
        """
        writing = self._write_of(ticket)
        self._writing = None
        self._dirty = True
        self._askers |= writing.askers
        self._taken |= writing.taken
        self._disk_refuses = reason
        return [Withdraw(reason)] if self._taken else self._complain(reason)

    def on_persist_late(self, ticket: int, reason: str) -> list[Effect]:
        """Tell the others that they need not wait for this member's disk. The write goes on."""
        self._write_of(ticket).late = reason
        self._dirty = True  # the next write tells all members that the disk works again
        return self._complain(reason, hangs=True)

    def on_disk_refuses(self, reason: str) -> list[Effect]:
        """Tell the others that the disk refuses writes, although there is nothing to write now."""
        if self._writing is not None or self._disk_refuses:
            return []
        self._dirty, self._disk_refuses = True, reason
        return [] if self._taken else self._complain(reason)

    def disk_again(self) -> list[Effect]:
        """Try the disk again."""
        self._disk_refuses = ""
        return self.flush()

    # Parts

    def _write_of(self, ticket: int) -> _Writing:
        if self._writing is None or self._writing.ticket != ticket:
            raise ValueError(f"no write with ticket {ticket} is under way")
        return self._writing

    def _in_group(self, node: int) -> bool:
        return self._view is not None and node in self._view.group

    def _apply(self, operation: Operation, outcome: Outcome | None) -> Applied | Refusal:
        """Apply an operation to the document, or take its prepared outcome."""
        if outcome is None or outcome.before != self.version:
            result = apply(self._document, operation, ids=self._ids, check=self._check)
            if isinstance(result, Applied) and result.sections - {xml.STATUS}:
                self._inventory = None
            return result
        if isinstance(outcome.result, Applied) and (outcome.result.sections or outcome.result.durable):
            # The old index goes first. For each of its elements, lxml would search the removed tree for other users.
            self._ids, self._inventory = outcome.ids, outcome.inventory
            outcome.move_into(self._document)
        return outcome.result

    def _execute(self, mark: Mark, sender: int, change: Change, outcome: Outcome | None = None) -> list[Effect]:
        """Apply a delivered change to the document."""
        result = self._apply(change.operation, outcome)
        mine = self._requests.has(sender, change)
        if isinstance(result, Refusal):
            return [self._requests.end(change.number, str(result.code), result.message, result.items)] if mine else []
        effects: list[Effect] = []
        if result.sections or result.durable:
            self._digest = self._text = None
            stamp = () if change.automatic else change.operation.author
            effects.append(Changed(result.version, result.sections, sender, change.automatic, stamp=stamp))
        if result.durable:
            self._note_durable(mark, sender, change.automatic)
        if mine:
            doubt = (TOO_FEW if self._has_quorum else PROVISIONAL) if self._lineage.provisional else None
            effects += self._requests.applied(change.number, mark, result, doubt=doubt)
        return effects

    def _note_durable(self, mark: Mark, sender: int, automatic: bool) -> None:
        self._dirty = True
        self._mark = mark
        self._askers.add(sender)
        if self._view is not None and not automatic:
            self._lineage = self._lineage.recorded((self._view.sequence, self._view.leader), self._view.quorate)

    def _complain(self, reason: str, *, hangs: bool = False) -> list[Effect]:
        """Tell all members, once for each new change, that this member's disk refuses it."""
        if self._view is None:
            return []
        if self._mark is None:
            self._mark = Mark(self._view.sequence, self._view.leader, 0)
        known = self._requests.unsaved.get(self._me)
        if known is not None and known.mark == self._mark:
            return []
        self._askers |= self._view.group  # they get a message when the disk works again
        message = Unsaved(self._mark, reason, hangs)
        payload = wire.encode(message)
        told: list[Effect] = [Send(node, payload) for node in sorted(self._view.group - {self._me})]
        return told + self._requests.refused_by_disk(self._me, message)

    def _compare(self, sender: int, message: Durable) -> list[Effect]:
        """Report a member whose CIB has the same version as this one, but other content.

        One of the two has applied a change wrongly. If that member joins again, its copy is replaced.
        """
        mine = self._written
        if mine is None or not self._written_here() or not message.digest or not _same_view(mine.mark, message.mark):
            return []
        if mine.version != message.version or mine.digest == message.digest:
            return []
        text = f"the CIB of node {sender}, version {message.version}, differs from this one"
        return [Notice("cib-differs", text), Send(sender, wire.encode(Differs(message.version, mine.digest)))]

    def _written_here(self) -> bool:
        """Return whether the last write was made in this view. Only then can it be compared with those of others."""
        if self._written is None or self._view is None:
            return False
        return _same_view(self._written.mark, Mark(self._view.sequence, self._view.leader, 0))

    def _refusal(self, request: int, error: str, message: str) -> Reply:
        return Reply(request, self.version, error, message)

    def _why_keep(self, new: etree._Element, lineage: Lineage | None) -> str:
        """Return why this configuration must be saved to a file before it is replaced. Empty if no change is lost."""
        mine, theirs = self.version, xml.version(new)
        if lineage is not None and lineage.contains(self._lineage):
            return ""
        if lineage is None and not self._lineage.provisional and mine < theirs:
            return ""
        if differ_only_in_records(durable_bytes(self._document), durable_bytes(new)):
            return ""  # Agents have written them, and no person could put them back (`crm.cib.ownership`).
        how = "accepted without quorum" if self._lineage.provisional else "made on this side"
        return f"version {mine} holds changes {how} that are not in version {theirs}, which the cluster has taken"


def _same_view(one: Mark, other: Mark) -> bool:
    return (one.view_sequence, one.view_leader) == (other.view_sequence, other.view_leader)


def _fingerprint(version: Version, configuration: bytes) -> bytes:
    """Return a short name for a configuration. It has the version, so that a return to an old state is a new one."""
    return f"{version.admin_epoch}.{version.epoch}.{xml.digest(configuration)[:16]}".encode()


def durable_bytes(document: etree._Element) -> bytes:
    """Return the document as it is written to disk: without the content of the status section."""
    root = etree.Element(document.tag)
    for key, value in document.attrib.items():
        root.set(str(key), str(value))
    head = xml.to_bytes(root)
    return head[:-2] + b">" + configuration_bytes(document) + _END
