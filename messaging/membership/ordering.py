"""Makes all members of a view deliver its messages in the same order.

The member that led the agreement on the view is its sequencer. A member sends its multicast to the sequencer
(`Submit`). The sequencer gives it the next number and sends it to all members (`Ordered`), over channels that keep the
order. So the messages that a member has are always the beginning of the same sequence, without gaps. It delivers each
one on arrival.

A view change stops the delivery. Messages that arrive later are kept but not delivered, so that the member's report to
the new leader stays true. The members that continue together exchange what they lack (`after`, `add_flushed`). `finish`
then delivers everything up to the last message that any of them has, and drops the rest. If a multicast of this node
was not delivered by then, crm gets `Undelivered`. So each multicast ends as delivered or as undelivered, in the view in
which it was sent.

Messages are kept until every member has them (`stable`). Members learn this from each other's heartbeats. A sender may
only have `WINDOW_BYTES` of messages that are not stable yet; beyond that, its crm has to wait.
"""

from collections import deque
from collections.abc import Iterable

from messaging.errors import invariant
from messaging.membership.outbox import Outbox
from messaging.types import NO_VIEW, Delivered, Undelivered, ViewId
from messaging.wire.messages import Ordered, Submit

WINDOW_BYTES = 16 * 1024 * 1024
WINDOW_MESSAGES = 4096


class Ordering:
    """One member's order of the messages in the present view."""

    def __init__(self, node_id: int, outbox: Outbox) -> None:
        self._me = node_id
        self._out = outbox
        self._view = NO_VIEW
        self._members: frozenset[int] = frozenset()
        self._log: dict[int, Ordered] = {}
        self._stable = 0
        self._delivered = 0
        self._frozen = False
        self._outstanding: dict[int, int] = {}
        self._waiting: deque[Submit] = deque()
        self._submitted: deque[tuple[int, Submit]] = deque()
        self._unstable: deque[tuple[int, int]] = deque()
        self._unstable_bytes = 0
        self._heard: dict[int, int] = {}
        self.received = 0

    @property
    def full(self) -> bool:
        """True if crm must wait before it sends more."""
        on_the_way = len(self._outstanding) + len(self._unstable)
        return self._unstable_bytes >= WINDOW_BYTES or on_the_way >= WINDOW_MESSAGES

    @property
    def retained(self) -> int:
        """Number of messages that are kept, because some members may not have them yet."""
        return len(self._log)

    def install(self, view_id: ViewId, members: Iterable[int]) -> None:
        """Begin the order of a new view. Call `finish` for the previous view first."""
        invariant(not self._outstanding, "a view begins while multicasts of the last are undecided")
        self._view, self._members = view_id, frozenset(members)
        self._log.clear()
        self._stable = self._delivered = self.received = self._unstable_bytes = 0
        self._waiting.clear()
        self._submitted.clear()
        self._unstable.clear()
        self._heard = {member: 0 for member in self._members if member != self._me}
        self._frozen = False

    # --- normal operation

    def multicast(self, token: int, payload: bytes) -> None:
        """Send a multicast of this node's crm in the present view."""
        self._outstanding[token] = len(payload)
        self._unstable_bytes += len(payload)
        submit = Submit(self._view, token, payload)
        if self._frozen:
            self._waiting.append(submit)
        else:
            self._submit(submit)

    def on_submit(self, sender: int, message: Submit) -> None:
        """Give a message of a member its place in the order. This node is the sequencer."""
        if message.view_id != self._view or self._view.leader != self._me or sender not in self._members:
            return
        if self._frozen:
            self._submitted.append((sender, message))
        else:
            self._order(sender, message)

    def on_ordered(self, sender: int, message: Ordered) -> None:
        """Store a message that the sequencer has numbered, and deliver it unless a view change is in progress."""
        if message.view_id != self._view or sender != self._view.leader or message.sequence != self.received + 1:
            return
        self._append(message)

    def on_received(self, peer: int, view_id: ViewId, received: int) -> None:
        """Note how many messages a member has, from its heartbeat."""
        if view_id != self._view or peer not in self._heard or received <= self._heard[peer]:
            return
        self._heard[peer] = min(received, self.received)
        self._settle()

    def _submit(self, submit: Submit) -> None:
        if self._view.leader == self._me:
            self._order(self._me, submit)
        else:
            self._out.send(self._view.leader, submit)

    def _order(self, sender: int, submit: Submit) -> None:
        ordered = Ordered(self._view, self.received + 1, sender, submit.token, submit.payload)
        for member in sorted(self._heard):
            self._out.send(member, ordered)
        self._append(ordered)

    def _append(self, message: Ordered) -> None:
        self.received = message.sequence
        self._log[message.sequence] = message
        if not self._frozen:
            self._deliver(self.received)

    def _deliver(self, upto: int) -> None:
        for sequence in range(self._delivered + 1, upto + 1):
            message = self._log[sequence]
            self._delivered = sequence
            if message.sender == self._me and message.token in self._outstanding:
                self._unstable.append((sequence, self._outstanding.pop(message.token)))
            self._out.notify(Delivered(self._view, sequence, message.sender, message.payload, message.token))
        self._settle()

    def _settle(self) -> None:
        """Forget the messages that every member has."""
        stable = min([*self._heard.values(), self._delivered])
        for sequence in range(self._stable + 1, stable + 1):
            del self._log[sequence]
        self._stable = max(self._stable, stable)
        while self._unstable and self._unstable[0][0] <= self._stable:
            self._unstable_bytes -= self._unstable.popleft()[1]

    # --- view change

    def freeze(self) -> int:
        """Stop the delivery of messages for now. Return how many have arrived."""
        self._frozen = True
        return self.received

    def thaw(self) -> None:
        """Resume the delivery of messages, because the present view continues."""
        if not self._frozen:
            return
        self._frozen = False
        self._deliver(self.received)
        waiting, submitted = list(self._waiting), list(self._submitted)
        self._waiting.clear()
        self._submitted.clear()
        for submit in waiting:
            self._submit(submit)
        for sender, submit in submitted:
            self._order(sender, submit)

    def after(self, view_id: ViewId, after: int, upto: int) -> list[Ordered]:
        """Return the messages between `after` and `upto` for a member that lacks them.

        Empty when this node lacks them too.
        """
        if view_id != self._view or after < self._stable or upto > self.received:
            return []
        return [self._log[sequence] for sequence in range(after + 1, upto + 1)]

    def add_flushed(self, message: Ordered) -> None:
        """Add a message that another member passed on."""
        if message.view_id == self._view and message.sequence == self.received + 1:
            self._append(message)

    def finish(self, upto: int) -> None:
        """End the order of messages at `upto`. Deliver the remaining ones up to there, and drop the others."""
        invariant(upto >= self._delivered, f"the order ends at {upto} but {self._delivered} was delivered")
        invariant(upto <= self.received, f"the order ends at {upto} but only {self.received} has arrived")
        self._frozen = True
        self._deliver(upto)
        for token in sorted(self._outstanding):
            self._out.notify(Undelivered(token))
        self._outstanding.clear()
