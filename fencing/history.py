"""The fencing history: which nodes were fenced, by whom, and with which result. It is the same at every member.

Theory of operation. A node stores the beginning and the end of its own fencer's requests, and those that others report.
`Event.key` identifies an entry. An end replaces the beginning and is never replaced itself, so entries may arrive twice
and in any order. After entries were cleared, those that ended before that moment stay cleared, even if a member that
was away still sends them.

A success expires when its target may run resources again, that is when the target joins the group or is being unfenced.
Only a success that has not expired may answer a later request (`ended_since`). `done_since` is for people who ask
whether something happened.

For people, an entry belongs to one absence of its target. It is outdated when the target has been back (`is_outdated`).
Members tell each other when they have last seen a node return, because one that joins later has missed that.

Ages refer to this node's own clock, since the clocks of others may be wrong by more than the duration of a fencing.
"""

from collections.abc import Container, Iterable
from dataclasses import replace
from typing import Final

from fencing.types import Event, FenceAction, Outcome

HISTORY_LIMIT: Final = 500
"""Number of finished requests that are stored."""
LOST: Final = "the node that handled it is gone, so its result is unknown"


class History:
    """The fencing history of one member. `now_ms` is always monotonic."""

    def __init__(self) -> None:
        self._entries: dict[tuple[str, int, int], tuple[Event, int]] = {}
        """Entries, each with the time at which it ended or began on this node's monotonic clock."""
        self._forgotten: dict[str | None, int] = {}
        """Time at which the entries of a target (None: of all) were last cleared."""
        self._returned: dict[str, int] = {}
        """Time at which each target last joined the group or was being unfenced. Older successes have expired."""
        self._back: dict[str, int] = {}
        """Time at which any member has last seen each target return. It decides no request, and no unfencing counts."""

    def note(self, event: Event, at_ms: int) -> bool:
        """Store the beginning or the end of a request. Return whether it is new. `at_ms`: when it happened."""
        known = self._entries.get(event.key)
        if known is not None and (known[0] == event or not _open(known[0])):
            return False
        cleared = (self._forgotten.get(each, at_ms) > at_ms for each in (event.target, None))
        if known is None and event.outcome is not Outcome.PENDING and any(cleared):
            return False
        # this includes failed ones, since a device may act before it reports an error
        if event.action is FenceAction.ON:
            self.returned(event.target, at_ms)
        self._entries.pop(event.key, None)  # entries are sorted by their end
        self._entries[event.key] = (event, at_ms)
        finished = [key for key, (each, _) in self._entries.items() if each.outcome is not Outcome.PENDING]
        for key in finished[: max(0, len(finished) - HISTORY_LIMIT)]:
            del self._entries[key]
        return True

    def complete(self, event: Event) -> None:
        """Replace a known entry by a more detailed one."""
        self._entries[event.key] = (event, self._entries[event.key][1])

    def disprove(self, event: Event, text: str) -> None:
        """Mark a success as failed, since it was false."""
        self.complete(replace(event, outcome=Outcome.FAILED, text=text))

    def when(self, event: Event) -> int:
        """Return when the event happened, on this node's monotonic clock."""
        return self._entries[event.key][1]

    def finished(self, target: str | None = None) -> list[Event]:
        """Return finished requests, oldest first."""
        return [event for event in self._of(target) if event.outcome is not Outcome.PENDING]

    def pending(self, target: str | None = None) -> list[Event]:
        """Return the current requests of all members, oldest first."""
        return [event for event in self._of(target) if event.outcome is Outcome.PENDING]

    def forget(self, target: str | None, now_ms: int, keep: Container[Event] = ()) -> None:
        """Clear the finished requests of one target, or of all. Those in `keep` stay."""
        self._forgotten[target] = now_ms
        for event in self.finished(target):
            if event not in keep:
                del self._entries[event.key]

    def done_since(self, target: str, action: FenceAction, since_ms: int) -> Event | None:
        """Return the last success of this action on the target that ended at `since_ms` or later, whether it has
        expired or not.
        """
        for event in reversed(self._of(target)):
            if (event.action, event.outcome) == (action, Outcome.DONE) and self.when(event) >= since_ms:
                return event
        return None

    def returned(self, target: str, at_ms: int) -> None:
        """Mark all successes up to now as expired.

        The target is in the group or is being unfenced, so it may run resources.
        """
        self._returned[target] = max(at_ms, self._returned.get(target, at_ms))

    def note_back(self, target: str, at_ms: int) -> None:
        """Note that an absence has ended: a member has joined the group, or a remote node is connected."""
        self._back[target] = max(at_ms, self._back.get(target, at_ms))

    def ages_of_returns(self, now_ms: int) -> dict[str, int]:
        """Return how long ago each node was last seen to return, for other members."""
        return {target: now_ms - at_ms for target, at_ms in self._back.items()}

    def is_outdated(self, event: Event, incarnation: int) -> bool:
        """Return whether the target has been back since this request. `incarnation`: its newest known one.

        A device may report its success after the target has booted. Then only the incarnation shows the return.
        """
        back_ms = self._back.get(event.target)
        if event.outcome is Outcome.PENDING:
            return False
        if event.outcome is Outcome.DONE and 0 < event.life < incarnation:
            return True
        # The return of a node ends its request as a failure. So a failure counts from its beginning.
        took_ms = 1000 * max(0, event.ended - event.began) if event.outcome is Outcome.FAILED else 0
        return back_ms is not None and self.when(event) - took_ms <= back_ms

    def ended_since(self, target: str, action: FenceAction, since_ms: int, incarnation: int = 0) -> Event | None:
        """Return the last success since `since_ms` that is still valid, or None.

        `incarnation`: the newest known incarnation of the target. Fencing an older one proves nothing about the newest.
        """
        if action is not FenceAction.ON:
            since_ms = max(since_ms, self._returned.get(target, since_ms - 1) + 1)
        done = self.done_since(target, action, since_ms)
        return None if done is not None and 0 < done.life < incarnation else done

    def give_up(self, present: Iterable[str], epoch_s: int, now_ms: int) -> None:
        """Mark a request as failed if the node that handled it is gone."""
        here = frozenset(present)
        for event in self.pending():
            if event.origin not in here:
                self.note(replace(event, outcome=Outcome.FAILED, text=LOST, ended=epoch_s), now_ms)

    def _of(self, target: str | None) -> list[Event]:
        """Return the entries of a target, or all, by the time at which they happened."""
        known = sorted(self._entries.values(), key=lambda entry: entry[1])
        return [event for event, _ in known if target in (None, event.target)]


def _open(event: Event) -> bool:
    """Return whether another report about the event's end may arrive."""
    return event.outcome is Outcome.PENDING or event.text == LOST
