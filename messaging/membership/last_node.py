"""Decides whether the other of two nodes is known to be off, so that this one needs no tie-breaker. No I/O.

A tie-breaker decides between two sides that may both be running. With `wait_for_all`, a node that has booted or has
said goodbye gets no quorum until it has been in a view with the other one. No such view exists unless this node has
agreed to it. So until this node agrees, there is no second side.

The other node counts as off after one of these:

- Its goodbye. It has forgotten `wait_for_all` before it said so (`Membership.leave`).
- The crm's confirmation that it was fenced. This counts only for the last incarnation that this node has met, and only
  if that one has not been heard since.

The knowledge keeps a quorum, but never makes one. It counts from the first moment in which this node has quorum by the
ordinary rules. So the tie-breaker still stops a node whose operator has wrongly confirmed that the other one is off.

The knowledge ends:

- before this node agrees to a view with the other one, even if that view is then never installed here;
- when the other node is heard and does not wait, because it was not off or an operator has unblocked it;
- when this node was stopped for longer than deadtime, or was evicted. It may have been taken for dead meanwhile.

It survives a restart of the daemon, but no boot (`Durable.other_off`).
"""

from collections.abc import Callable, Iterable

from messaging.config import MessagingConfig
from messaging.effects import Durable
from messaging.quorum import votes
from messaging.types import NO_VIEW, ConfirmedOff, Member, View, ViewId
from messaging.wire.messages import Row, RowFlag


class LastNode:
    """What this node knows about the other one of a pair. `changed` is called after each change of `off`."""

    def __init__(self, config: MessagingConfig, durable: Durable, changed: Callable[[], None]) -> None:
        self._other = _other_node(config)
        self.off = self._other if self._other and durable.seen_all and durable.other_off == self._other else 0
        """The id of the node that is known to be off, or 0."""
        self._changed = changed
        self._claimed = bool(self.off)
        """True if the other node is off. This counts once there is quorum."""
        self._quorate = False
        self._starts_alone = False
        self._met = 0
        """The last incarnation of the other node with which this one has agreed to a view."""
        self._met_in: ViewId | None = None if durable.seen_all else NO_VIEW
        """The first view with that incarnation. None if there was none here, so that the crm cannot know of it."""
        self._goodbye = 0
        self._confirmed_ms: int | None = None
        """Time of the confirmation for a node that did not count as dead yet."""

    @property
    def would_wait(self) -> int:
        """The id of the other node if it would wait for this one after a boot, or 0."""
        return 0 if self._starts_alone else self._other

    def relist(self, config: MessagingConfig) -> None:
        """Use another list of nodes."""
        other = _other_node(config)
        if other != self._other:
            self._other, self._met, self._met_in, self._goodbye = other, 0, None, 0
            self.forget()

    def heard(self, row: Row) -> None:
        """Take a heartbeat of another node."""
        if row.node_id != self._other:
            return
        self._starts_alone = bool(row.flags & RowFlag.STARTS_ALONE)
        if row.flags & RowFlag.LEAVING and row.incarnation >= self._met:
            self._goodbye = row.incarnation
            self._claim()
        elif self._starts_alone or (self._claimed and row.flags & RowFlag.SEEN_ALL):
            self.forget()

    def confirmed(self, event: ConfirmedOff, row: Row | None, now_ms: int) -> None:
        """Take the crm's confirmation that a node is off. `row`: its last heartbeat, unless it counts as dead."""
        if event.node_id != self._other or event.incarnation not in (None, self._met):
            return
        if self._met_in is None or self._met_in > event.view_id:
            return  # the node has come back, and the crm did not know that
        if row is not None and (row.incarnation == self._met or row.flags & RowFlag.SEEN_ALL):
            self._confirmed_ms = now_ms
        else:
            self._claim()

    def awaits_death(self, node_id: int, heard_ms: int) -> bool:
        """Return whether a node was confirmed to be off after its last heartbeat, and does not count as dead yet."""
        return node_id == self._other and self._confirmed_ms is not None and heard_ms <= self._confirmed_ms

    def died(self, node_id: int, heard_ms: int) -> None:
        """Note that a node counts as dead. `heard_ms`: the time of its last heartbeat."""
        if node_id != self._other:
            return
        is_off, self._confirmed_ms = self.awaits_death(node_id, heard_ms), None
        if is_off:
            self._claim()

    def meets(self, members: Iterable[Member]) -> None:
        """Note that this node agrees to a view of these members. Call this before they can learn of it."""
        other = next((each for each in members if each.node_id == self._other), None)
        if other is None or other.incarnation == self._goodbye:
            return
        if other.incarnation != self._met:
            self._met, self._met_in = other.incarnation, None
            self.forget()
        elif self._claimed:
            self.forget()

    def installed(self, view: View) -> None:
        """Note a new view."""
        self.meets(view.members)
        other = view.member(self._other)
        if self._met_in is None and other is not None and other.incarnation == self._met:
            self._met_in = view.view_id
        self._quorate = view.quorate
        if self._claimed:
            self._claim()

    def forget(self) -> None:
        """End the knowledge. The tie-breaker decides again."""
        self._claimed, self._confirmed_ms = False, None
        self._set(0)

    def _claim(self) -> None:
        self._claimed = bool(self.would_wait)
        if self._claimed and self._quorate:
            self._set(self._other)

    def _set(self, off: int) -> None:
        if off != self.off:
            self.off = off
            self._changed()


def starts_alone(config: MessagingConfig) -> bool:
    """Return whether a node with this configuration might get quorum after a boot without meeting one certain node."""
    return not votes.is_waiting_pair(config.votes, config.quorum.rules())


def _other_node(config: MessagingConfig) -> int:
    return 0 if starts_alone(config) else next(each for each in config.votes if each != config.node_id)
