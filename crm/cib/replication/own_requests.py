"""Follows the changes that this member's clients request, from the multicast to the reply. No I/O.

A change of the status is answered when it is applied. A change of the configuration is answered when each member of the
view has it on disk, or has reported that it cannot save it.

Marks are compared only within the present view. A view can have a lower sequence than an earlier one, if this node
could not save the number of that one.
"""

from dataclasses import dataclass, field, replace
from typing import Final

from crm.cib.operations import Applied, Operation
from crm.cib.replication import wire
from crm.cib.replication.replica_effects import Effect, GroupView, Multicast, Reply
from crm.cib.replication.wire import Change, Mark, Unsaved
from crm.cib.report import ReportItem, Severity
from crm.cib.xml import Version

MAX_PENDING: Final = 10_000
"""Maximum number of unfinished changes requested by this member's clients."""
MAX_ATTEMPTS: Final = 5
"""Maximum number of times a change is multicast. It is sent again if the view ends before the change is delivered."""

PROVISIONAL: Final = ReportItem(
    Severity.WARNING,
    "no-quorum",
    "configuration",
    "this side of the cluster has no quorum. If the other side changes the configuration, too, its changes count, and "
    "this one goes to a file that crm status names",
)
"""Warning to a client whose change may be lost although every member of this view has it on its disk."""
TOO_FEW: Final = ReportItem(
    Severity.WARNING,
    "no-quorum",
    "configuration",
    "the change is in force, but too few nodes have stored it yet; the others are starting, stopping or have a slow "
    "disk. It is lost only if they change the configuration meanwhile; crm status then names a file with it",
)
"""The same warning in a quorate view whose changes rank like those of a minority."""
QUORUM_LOST: Final = "this node has lost its quorum meanwhile, so the others may lack it: check it when they are back"


@dataclass(slots=True)
class _Pending:
    """A request of a client of this member, from its multicast to its reply."""

    request: int
    operation: Operation
    automatic: bool
    had_quorum: bool
    """Whether this node had quorum when the client asked."""
    attempts: int = 1
    mark: Mark | None = None
    version: Version = field(default_factory=Version)
    warnings: tuple[ReportItem, ...] = ()
    durable: set[int] = field(default_factory=set)
    """Members that have the change on disk."""


class OwnRequests:
    """The unanswered requests of this member's clients. Each has a number that is unique within `session`."""

    def __init__(self, me: int, session: str) -> None:
        self.group: frozenset[int] | None = None
        """The members that have to store a change. None until the view is synchronised."""
        self._me = me
        self._cut_off = False
        self._begin = Mark(0, 0, 0)
        """The mark of the document on which the members of the present view agree."""
        self._session = session
        self._pending: dict[int, _Pending] = {}
        self._next_number = 0
        self._numbers: dict[int, int] = {}
        self._durable: dict[int, Mark] = {}
        """For each member, the last change of this view that it has on disk. Reports can arrive before this member has
        applied the change itself.
        """
        self.unsaved: dict[int, Unsaved] = {}
        """Members whose disks refuse the changes of this view."""

    def __len__(self) -> int:
        return len(self._pending)

    def has(self, sender: int, change: Change) -> bool:
        """Return whether a delivered change belongs to one of these requests."""
        return sender == self._me and change.session == self._session and change.number in self._pending

    def add(self, request: int, operation: Operation, *, automatic: bool) -> Multicast:
        """Store a request, and return its multicast. Raise ValueError if the request is stored already."""
        if request in self._numbers:
            raise ValueError(f"request {request} is under way already")
        self._next_number += 1
        self._numbers[request] = self._next_number
        self._pending[self._next_number] = _Pending(request, operation, automatic, had_quorum=not self._cut_off)
        return self._multicast(self._next_number)

    def on_undelivered(self, request: int) -> list[Effect]:
        """Send a request again that messaging could not deliver."""
        number = self._numbers.get(request)
        if number is None:
            return []
        return self.again(number)

    def on_view(self, view: GroupView) -> None:
        """Forget the reports of the previous view, and the confirmations of members that have left.

        Applied changes now wait for the document on which the new view agrees.
        """
        self.group = None
        self._begin = Mark(view.sequence, view.leader, 0)
        self._cut_off = view.cut_off
        self._durable.clear()
        self.unsaved.clear()
        for number in self._applied_numbers():
            self._pending[number].durable &= (view.group - view.gone) | {self._me}
            self._pending[number].mark = self._begin

    def _in_view(self, mark: Mark) -> Mark:
        """Return the mark itself, or one before all changes of the present view if it is from another view."""
        return mark if replace(mark, sequence=0) == self._begin else replace(self._begin, sequence=-1)

    def _multicast(self, number: int) -> Multicast:
        pending = self._pending[number]
        change = Change(self._session, number, pending.operation, pending.automatic)
        return Multicast(wire.encode(change), pending.request)

    def again(self, number: int) -> list[Effect]:
        """Send a request again. After `MAX_ATTEMPTS`, end it with an error."""
        pending = self._pending.get(number)
        if pending is None:
            return []
        if pending.attempts >= MAX_ATTEMPTS:
            text = f"not applied: the membership changed {pending.attempts} times while the change was under way"
            return [self.end(number, "not-applied", text)]
        pending.attempts += 1
        return [self._multicast(number)]

    def applied(self, number: int, mark: Mark, result: Applied, *, doubt: ReportItem | None) -> list[Effect]:
        """Note that the change of a request is in effect. `doubt`: the warning if it may be lost after a partition."""
        pending = self._pending[number]
        awaited = mark if result.durable else None if result.sections else self._unstored(pending)
        pending.version = result.version
        pending.mark = awaited
        pending.warnings = result.warnings
        if result.durable and doubt is not None:
            pending.warnings += (doubt,)
        if awaited is None:
            return [self.end(number)]
        pending.durable |= {node for node, known in self._durable.items() if awaited <= known}
        return self._settle(number)

    def _unstored(self, pending: _Pending) -> Mark | None:
        """Return what the disks must have before a request that has changed nothing is confirmed. None: nothing.

        Its first attempt may have made the change, or an earlier request of this member that still waits for disks.
        """
        marks = [each.mark for each in self._pending.values() if each.mark is not None]
        if pending.attempts > 1:
            marks.append(self._begin)
        return max(marks, default=None)

    def _applied_numbers(self) -> list[int]:
        return [number for number, pending in self._pending.items() if pending.mark is not None]

    def settle_all(self) -> list[Effect]:
        """Return the replies to all applied changes that wait for no further disk."""
        return [effect for number in self._applied_numbers() for effect in self._settle(number)]

    def refused_by_disk(self, node: int, message: Unsaved) -> list[Effect]:
        """Note that a member cannot save the changes up to a mark, and answer the clients that wait for it."""
        self.unsaved[node] = message
        return self.settle_all()

    def _settle(self, number: int) -> list[Effect]:
        """Return the reply to a change that is on the disks of all members, or that some of them cannot save.

        This member's disk counts even while its crm is outside the group. Between views there is no reply, because the
        next view's configuration may lack the change.
        """
        if self.group is None:
            return []
        pending = self._pending[number]
        missing = (self.group | {self._me}) - pending.durable
        refusing = [self.unsaved[node] for node in sorted(missing & self.unsaved.keys())]
        too_early = any(pending.mark is None or pending.mark > self._in_view(each.mark) for each in refusing)
        if len(refusing) < len(missing) or too_early:
            return []
        reasons = [each.reason for each in refusing]
        if quorum_lost := pending.had_quorum and self._cut_off:
            reasons.append(QUORUM_LOST)
        if not reasons or pending.automatic:
            return [self.end(number)]
        reply = self.end(number, "unsaved", f"the change is in effect, but {' and '.join(reasons)}")
        return [replace(reply, lacking=tuple(sorted(missing)), quorum_lost=quorum_lost)]

    def acknowledged(self, node: int, mark: Mark) -> list[Effect]:
        """Note that a member has the changes up to a mark on disk, and answer the clients that wait for it."""
        effects: list[Effect] = []
        mark = self._in_view(mark)
        self._durable[node] = max(mark, self._durable.get(node, mark))
        if node in self.unsaved and self._in_view(self.unsaved[node].mark) <= mark:
            del self.unsaved[node]
        for number in self._applied_numbers():
            pending = self._pending[number]
            if pending.mark is not None and pending.mark <= mark and node not in pending.durable:
                pending.durable.add(node)
                effects += self._settle(number)
        return effects

    def end_applied(self, error: str, message: str) -> list[Reply]:
        """End with an error all requests whose changes are applied and still wait for disks."""
        return [self.end(number, error, message) for number in self._applied_numbers()]

    def end(self, number: int, error: str = "", message: str = "", items: tuple[ReportItem, ...] = ()) -> Reply:
        """Forget a request, and return its reply."""
        pending = self._pending.pop(number)
        del self._numbers[pending.request]
        return Reply(pending.request, pending.version, error, message, items if error else pending.warnings)
