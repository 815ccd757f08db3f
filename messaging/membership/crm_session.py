"""Tracks whether this node's crm is attached, healthy and in the group.

A crm that attaches joins the group with the next view. It must report every `vouch_ms` that it is well. If these
reports stop, or its connection ends, the node leaves the group, but its messaging continues: the peers see a node that
is up without a crm. A crm that returns joins again only after a view without the old one, so that all members see its
absence. Until then it gets no events.

Messages between crms belong to the view in which they were sent. A multicast has the last view that its sender has
seen, and is refused if another view is installed now. A direct message from a newer view than this node's is kept until
this node has that view. A direct message from before the sender or this node joined the group is dropped.
"""

from collections import deque
from dataclasses import replace

from messaging.effects import CrmMulticast, DropCrm, Level, Notify
from messaging.membership.connectivity_matrix import Matrix
from messaging.membership.ordering import Ordering
from messaging.membership.outbox import Outbox
from messaging.types import MAX_PAYLOAD_BYTES, NO_VIEW, Direct, Undelivered, View, ViewId
from messaging.wire.messages import DirectMessage, RowFlag

MAX_HELD_DIRECTS = 4096


class CrmSession:
    """The state of this node's crm: whether it is attached, healthy and in the group.

    `view` is the present view. It is None before the first one.
    """

    def __init__(self, node_id: int, vouch_ms: int, matrix: Matrix, ordering: Ordering, outbox: Outbox) -> None:
        self.attached = False
        self.vouch_due_ms: int | None = None
        self._me = node_id
        self._vouch_ms = vouch_ms
        self._matrix = matrix
        self._ordering = ordering
        self._out = outbox
        self._view: View | None = None
        self._must_be_seen_away = False
        self._since: dict[int, ViewId] = {}
        self._held: deque[tuple[int, DirectMessage]] = deque()

    def attach(self, now_ms: int) -> None:
        """Note that a crm has attached."""
        self.attached = True
        self.vouch_due_ms = now_ms + self._vouch_ms
        if not self._must_be_seen_away:
            self._activate()

    def vouch(self, now_ms: int) -> None:
        """Extend the time for which the crm counts as healthy."""
        if self.attached:
            self.vouch_due_ms = now_ms + self._vouch_ms

    def hold(self, hold: bool, now_ms: int) -> None:
        """Stop or resume the time limit for crm's reports that it is healthy.

        While nothing is read from crm, these reports cannot arrive.
        """
        if self.attached:
            self.vouch_due_ms = None if hold else now_ms + self._vouch_ms

    def detach(self, graceful: bool, may_be_in_group: bool) -> None:
        """Note that the crm has gone. `may_be_in_group`: an agreement in progress may still include it."""
        if not self.attached:
            return
        self.attached = False
        self.vouch_due_ms = None
        self._out.listening = self._out.in_group = False
        self._matrix.set_flag(RowFlag.ATTACHED, False)
        self._matrix.set_flag(RowFlag.GROUP_LEAVING, graceful)
        in_group = self._view is not None and self._me in self._view.group
        self._must_be_seen_away = self._must_be_seen_away or in_group or may_be_in_group

    def expire(self, now_ms: int, may_be_in_group: bool) -> None:
        """Drop the crm if it has not reported in time that it is healthy."""
        if self.vouch_due_ms is not None and now_ms >= self.vouch_due_ms:
            reason = f"crm has not vouched for itself for {self._vouch_ms} ms: this node leaves the group"
            self._out.report(Level.ERROR, reason)
            self._out.add(DropCrm(reason))
            self.detach(graceful=False, may_be_in_group=may_be_in_group)

    def installed(self, view: View) -> None:
        """Update the group for a new view, which crm has received."""
        previous = self._view
        self._view = view
        returned = {member.node_id for member in view.joined}
        before = previous.group if previous else frozenset()
        self._since = {
            node_id: self._since.get(node_id, view.view_id)
            if node_id in before and node_id not in returned
            else view.view_id
            for node_id in view.group
        }
        self._out.in_group = self._out.listening and self._me in view.group
        if self._must_be_seen_away and self._me not in view.group:
            self._must_be_seen_away = False
            if self.attached:
                self._activate()
        held, self._held = self._held, deque()
        for sender, message in held:
            self.on_direct(sender, message)

    def multicast(self, event: CrmMulticast) -> None:
        """Send a message of crm to the group."""
        view = self._view
        stale = view is None or self._me not in view.group or event.view_id != view.view_id
        if stale or len(event.payload) > MAX_PAYLOAD_BYTES:
            # The sender gets the result of its message, even while it gets no other events yet.
            self._out.add(Notify(Undelivered(event.token)))
        else:
            self._ordering.multicast(event.token, event.payload)

    def send(self, target: int, payload: bytes) -> None:
        """Send a message of crm to one member.

        A message to a node outside the group is lost. crm knows from its views who is a member.
        """
        if target == self._me:
            self._out.notify(Direct(self._me, payload))
        elif self._view is not None and self._me in self._view.group and target in self._view.group:
            self._out.send(target, DirectMessage(self._view.view_id, payload))

    def on_direct(self, sender: int, message: DirectMessage) -> None:
        """Pass a message from another member's crm to the crm of this node."""
        view_id = self._view.view_id if self._view else NO_VIEW
        if message.view_id > view_id:
            if len(self._held) < MAX_HELD_DIRECTS:
                self._held.append((sender, message))
            return
        needed = [self._since.get(sender), self._since.get(self._me)]
        if all(since is not None and message.view_id >= since for since in needed):
            self._out.notify(Direct(sender, message.payload))

    def _activate(self) -> None:
        self._out.listening = True
        self._matrix.set_flag(RowFlag.GROUP_LEAVING, False)
        self._matrix.set_flag(RowFlag.ATTACHED, True)
        if self._view is not None:
            everyone = self._view.members
            self._out.notify(replace(self._view, joined=everyone, left=(), graceful=frozenset()))
