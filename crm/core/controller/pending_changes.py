"""The changes for which clients wait. A client gets its answer when every member of the view has the change.

Theory of operation. A client's change gets a ticket. The message with the change has a number, and each member confirms
this number when the message was delivered there (`Acknowledge`). Numbers grow and messages arrive in order, so one
confirmation covers all earlier messages. The ticket is answered after the last member's confirmation, because then
every possible survivor has the change.

If the view ends before that, the members that continue together have received the same messages. But they may agree on
the document of another member. In the next synchronised view there are two cases. A change that is certainly in the
document only needs new confirmations, for which an empty message asks. A change that may be missing, because another
document was chosen or a node has restarted, is sent again. A counting change (`value++`) could count twice then, so its
client learns that the result is unknown.
"""

from collections.abc import Iterable
from dataclasses import dataclass, replace
from itertools import takewhile

from crm.core.attributes.messages import Wish
from crm.core.attributes.values import counts
from crm.core.controller.effects import Answer
from crm.core.controller.messages import Changes
from messaging.types import View


@dataclass(frozen=True, slots=True)
class Resumed:
    """The result for tickets whose view ended: changes to send now, and answers to clients whose change may be lost."""

    again: tuple[Changes, ...]
    answers: tuple[Answer, ...]


class PendingChanges:
    """The changes for which clients wait. `me` is this member."""

    def __init__(self, me: int) -> None:
        self._me = me
        self._last = 0
        self._open: dict[int, Changes] = {}
        """By ticket: the change for which a client waits."""
        self._applied: set[int] = set()
        """Tickets that were delivered here, in this view or an earlier one."""
        self._numbers: dict[int, int] = {}
        """By ticket: the number of the message with its change in this view. Both are in ascending order."""
        self._others: frozenset[int] = frozenset()
        self._has: dict[int, int] = {}
        """Member -> the highest number that it has acknowledged in this view."""

    def ask(self, changes: Changes) -> Changes:
        """Return a client's change with a new ticket."""
        self._last += 1
        self._open[self._last] = replace(changes, promises=(self._last,))
        return self._open[self._last]

    def asked(self, ticket: int) -> Changes:
        """Return the change that a client waits for. `ticket` must be open."""
        return self._open[ticket]

    def close(self, ticket: int) -> None:
        """Forget a ticket that has been answered."""
        self._open.pop(ticket, None)
        self._applied.discard(ticket)
        self._numbers.pop(ticket, None)

    def on_view(self, group: frozenset[int]) -> None:
        self._numbers.clear()
        self._has.clear()
        self._others = group - {self._me}

    def delivered(self, number: int, tickets: Iterable[int]) -> list[int]:
        """Note that a message of ours was delivered here. Return the tickets whose changes every member has."""
        for ticket in tickets:
            if ticket in self._open:
                self._applied.add(ticket)
                self._numbers[ticket] = number
        return self._everywhere()

    def acknowledged(self, member: int, number: int) -> list[int]:
        """Note that a member has our messages up to a number. Return the tickets whose changes every member has.

        The member may have received them before this one did.
        """
        self._has[member] = max(number, self._has.get(member, 0))
        return self._everywhere()

    def _everywhere(self) -> list[int]:
        limit = min((self._has.get(member, 0) for member in self._others), default=None)
        if limit is None:
            return list(self._numbers)
        return list(takewhile(lambda ticket: self._numbers[ticket] <= limit, self._numbers))

    def resume(self, *, kept_document: bool, renewed: frozenset[int]) -> Resumed:
        """Return what to do about open tickets in a newly synchronised view.

        `renewed`: members that have sent their own data again, or were not in the view before.
        """
        certain: list[int] = []
        again: list[Changes] = []
        doubtful: list[int] = []
        for ticket in sorted(self._applied):
            changes = self._open[ticket]
            about = concerned(changes)
            if about == {str(self._me)} or (kept_document and not about & {str(each) for each in renewed}):
                certain.append(ticket)
            elif any(
                isinstance(word, Wish) and word.value is not None and counts(word.value) for word in changes.words
            ):
                doubtful.append(ticket)
            else:
                again.append(changes)
        if certain:
            again.append(Changes(reason="what the view before had is here", expected=True, promises=tuple(certain)))
        for ticket in doubtful:
            self.close(ticket)
        problem = "the members parted meanwhile; it is not known whether it was counted"
        return Resumed(tuple(again), tuple(Answer(ticket, problem) for ticket in doubtful))

    def answers(self, tickets: Iterable[int], view: View | None) -> list[Answer]:
        """Answer the clients whose changes every member of this view has.

        A part of the cluster without quorum can only promise that its own members have stored the change.
        """
        found: list[Answer] = []
        for ticket in tickets:
            asked = self.asked(ticket)
            self.close(ticket)
            here = set() if view is None else {str(member) for member in view.group}
            problem = ""
            if asked.words and (view is None or not view.quorate) and not concerned(asked) <= here:
                problem = "this part of the cluster has no quorum; the other part may not hear of it"
            found.append(Answer(ticket, problem))
        return found


def concerned(changes: Changes) -> set[str]:
    """Return the ids of the nodes that a change is about."""
    return {
        str(identity)
        for part in (*changes.updates, *changes.words)
        if (identity := getattr(part, "node_id", None)) is not None
    }
