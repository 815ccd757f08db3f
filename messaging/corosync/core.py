"""Turns corosync's process group and its quorum into the views and messages that crm expects. No I/O.

Theory of operation. Corosync gives every member of a process group the same sequence of changes and messages. So all
members make the same decisions from this sequence, without an agreement of our own:

1. A change of the group ends the present view. Each daemon then reports its state (`messages.State`): whether its crm
   is here, and what the quorum provider says. It waits for a quorum verdict about the ring of this change, because the
   group learns of a change before quorum is counted.
2. When all members have reported for the same group and the same ring, the next view begins. Its id is higher than all
   their previous ones, and each ring has its own range of ids. A node that was cut off before the last report may form
   another view, and must not give it the same id.
3. Later reports (a crm came or went, quorum has changed) lead to the next view at once.

A message of crm belongs to a view. If it arrives after this view, all members drop it, and its sender is informed. The
view has quorum if the corosync of every member says so.
"""

from collections import deque
from dataclasses import dataclass, replace
from typing import Any

from messaging.config import MessagingConfig
from messaging.corosync.events import Arrived, GroupChanged, Process, QuorumChanged, Reason, Ring, RingChanged
from messaging.corosync.messages import Multicast, State, ToOne, decode, encode
from messaging.effects import (
    CrmAttached,
    CrmDetached,
    CrmMulticast,
    CrmSend,
    CrmVouched,
    DropCrm,
    Durable,
    Level,
    Notify,
    Persist,
    Report,
    TimerFired,
)
from messaging.errors import Malformed
from messaging.types import Delivered, Direct, Member, MessagingEvent, PeerLate, Shortfall, Undelivered, View, ViewId

CEILING_STEP = 100
"""Number of view numbers that are reserved at once, so that not every view waits for the disk."""
VIEWS_OF_A_RING = 4096
"""The range of view numbers that belongs to one ring."""
MOVED = (Reason.NODE_DOWN, Reason.NODE_UP)
"""Reasons of group changes that come from a ring change. Corosync reports the new ring right after them."""


@dataclass(frozen=True, slots=True)
class Send:
    """A message to the process group."""

    payload: bytes


Event = (
    GroupChanged
    | RingChanged
    | QuorumChanged
    | Arrived
    | CrmAttached
    | CrmVouched
    | CrmDetached
    | CrmMulticast
    | CrmSend
    | TimerFired
)
Effect = Send | Notify | Persist | Report | DropCrm


class Core:
    """Turns corosync's process group and quorum into the views and messages that crm expects. `due_ms`: when to send
    `TimerFired`.
    """

    def __init__(self, config: MessagingConfig, incarnation: int, durable: Durable) -> None:
        self.me = config.node_id
        self.view: View | None = None
        self.attached = False
        self.due_ms: int | None = None
        self._config = config
        self._names = {node.node_id: node.name for node in config.nodes}
        self._incarnation = incarnation
        self._durable = durable
        self._highest = durable.sequence_ceiling  # no view of this node had a higher number
        self._members: frozenset[Process] = frozenset()
        self._ring: Ring | None = None
        self._verdict: QuorumChanged | None = None
        self._states: dict[int, State] = {}
        self._said: State | None = None
        self._open = False  # true while the group has not changed since the present view
        self._left: dict[int, Reason] = {}
        self._together: set[int] = set()
        """Nodes that have been with this one since the present view began. They have the same messages in it."""
        self._listening = False
        self._goodbye = False
        self._must_be_seen_away = False
        self._place = 0
        self._views = 0
        self._on_the_way: deque[int] = deque()
        self._since: dict[int, ViewId] = {}
        self._out: list[Effect] = []

    def handle(self, event: Event, now_ms: int) -> list[Effect]:
        """Take one event, and return the effects in their order."""
        match event:
            case GroupChanged():
                self._on_group(event)
            case RingChanged(ring=ring):
                self._ring = ring
            case QuorumChanged():
                self._verdict = event
            case Arrived(sender, payload):
                self._on_message(sender, payload)
            case CrmAttached():
                self.attached = True
                self.due_ms = now_ms + self._config.timers.vouch_ms
                if not self._must_be_seen_away:
                    self._activate()
            case CrmVouched():
                if self.attached:
                    self.due_ms = now_ms + self._config.timers.vouch_ms
            case CrmDetached(graceful):
                self._detach(graceful)
            case CrmMulticast():
                self._multicast(event)
            case CrmSend(target, payload):
                self._send(target, payload)
            case TimerFired():
                self._expire(now_ms)
        self._say()
        out, self._out = self._out, []
        return out

    def hold(self, hold: bool, now_ms: int) -> None:
        """Stop or resume the time limit for crm's reports that it is healthy.

        While nothing is read from crm, these reports cannot arrive.
        """
        if self.attached:
            self.due_ms = None if hold else now_ms + self._config.timers.vouch_ms

    def status(self) -> dict[str, Any]:
        """Return the state of this node and its view, for `query("status")`."""
        return {
            "backend": "corosync",
            "node": {"id": self.me, "name": self._names[self.me], "incarnation": self._incarnation},
            "phase": "settled" if self._open else "gathering",
            "view": None if self.view is None else self.view.summary(),
            "view_changes": self._views,
            "crm_attached": self.attached,
            "received": self._place,
            "retained": len(self._on_the_way),
        }

    # --- the group

    def _on_group(self, event: GroupChanged) -> None:
        self._members = event.members
        self._states.clear()
        self._open = False
        self._said = None
        if any(change.reason in MOVED for change in (*event.left, *event.joined)):
            self._ring = None  # the old ring does not describe this group any more
        self._together -= {change.node_id for change in (*event.left, *event.joined)}
        for change in event.left:
            self._left[change.node_id] = change.reason
            name = self._names.get(change.node_id, str(change.node_id))
            self._report(Level.WARNING, f"node {name} has left the group: {change.reason.name.lower()}")
            if change.reason is Reason.NODE_DOWN and self.view and change.node_id in self.view.member_ids:
                # Corosync has waited its full timeout. So the node has died, and was not just restarted.
                self._notify(PeerLate(change.node_id, self._config.timers.deadtime_ms))

    def _say(self) -> None:
        """Report the state of this daemon to the group, once quorum is known for the current ring."""
        verdict = self._verdict
        if self._ring is None or verdict is None or verdict.ring != self._ring:
            return
        if self.me not in {each.node_id for each in self._members}:
            return
        state = State(
            self._members,
            self._ring,
            verdict.quorate,
            self._incarnation,
            self._highest,
            self._listening,
            self._goodbye,
        )
        said = self._said
        # A higher sequence alone needs no message, because the others can derive it.
        if said is None or replace(said, sequence=state.sequence) != state:
            self._said = state
            self._promise(self._highest)
            self._out.append(Send(encode(state)))

    def _on_message(self, sender: int, payload: bytes) -> None:
        try:
            word = decode(payload)
        except Malformed as error:
            self._report(Level.WARNING, f"{error}, from node {sender}")
            return
        match word:
            case State():
                if sender in {each.node_id for each in self._members}:
                    self._states[sender] = word
                    self._promise(word.sequence)
                    self._agree()
            case Multicast(view_id, token, body):
                self._deliver(sender, view_id, token, body)
            case ToOne(view_id, target, body):
                if target == self.me:
                    self._on_direct(sender, view_id, body)

    def _agree(self) -> None:
        """Begin the next view if every member has reported its state, and the view differs from the present one."""
        ids = {each.node_id for each in self._members}
        states = self._states
        if states.keys() != ids or len({state.ring for state in states.values()}) != 1:
            return
        if any(state.members != self._members for state in states.values()):
            return
        members = tuple(
            Member(each, self._names.get(each, f"node{each}"), states[each].incarnation) for each in sorted(ids)
        )
        group = frozenset(each for each in ids if states[each].attached)
        quorate = all(state.quorate for state in states.values())
        before = self.view
        if self._open and before and (before.members, before.group, before.quorate) == (members, group, quorate):
            return
        ring = next(iter(states.values())).ring
        highest = max(state.sequence for state in states.values())
        if self._open and before:
            highest = max(highest, before.view_id.sequence)
        view_id = ViewId(max(highest + 1, ring.sequence * VIEWS_OF_A_RING), ring.leader)
        self._install(View(view_id, members, group, quorate, self._reason(quorate, ids), shortfall=Shortfall.OTHER))

    def _promise(self, sequence: int) -> None:
        """Store an upper limit for the view numbers of this incarnation. The next incarnation starts at this limit."""
        if sequence + CEILING_STEP // 2 > self._durable.sequence_ceiling:
            self._durable = replace(self._durable, sequence_ceiling=sequence + CEILING_STEP)
            self._out.append(Persist(self._durable))

    def _reason(self, quorate: bool, ids: set[int]) -> str:
        votes = self._config.votes
        return (
            f"{sum(votes.get(each, 0) for each in ids)} of {self._config.quorum.expected_votes} votes; "
            f"corosync says {'quorate' if quorate else 'not quorate'}"
        )

    def _install(self, agreed: View) -> None:
        before = self.view
        old = set(before.members) if before else set()
        kept = {member for member in agreed.members if member in old and member.node_id in self._together}
        goodbyes = {node for node, reason in self._left.items() if reason is Reason.LEAVE}
        goodbyes |= {node for node, state in self._states.items() if state.goodbye and not state.attached}
        gone = (before.group if before else frozenset()) - agreed.group
        view = replace(
            agreed,
            joined=tuple(member for member in agreed.members if member not in kept),
            left=tuple(member for member in (before.members if before else ()) if member not in kept),
            graceful=frozenset(goodbyes & ({member.node_id for member in old - kept} | gone)),
        )
        self._highest = view.view_id.sequence
        self._promise(self._highest)
        while self._on_the_way:
            self._notify(Undelivered(self._on_the_way.popleft()))
        self.view, self._open, self._place = view, True, 0
        self._views += 1
        self._together = set(view.member_ids)
        self._left.clear()
        returned = {member.node_id for member in view.joined}
        earlier = before.group if before else frozenset()
        self._since = {
            node: self._since.get(node, view.view_id) if node in earlier and node not in returned else view.view_id
            for node in view.group
        }
        names = " ".join(member.name for member in view.members)
        self._report(Level.INFO, f"view {view.view_id}: {names}; {view.reason}")
        self._notify(view)
        if self._must_be_seen_away and self.me not in view.group:
            self._must_be_seen_away = False
            if self.attached:
                self._activate()

    # --- crm

    def _activate(self) -> None:
        self._listening, self._goodbye = True, False
        if self.view is not None:
            self._notify(replace(self.view, joined=self.view.members, left=(), graceful=frozenset()))

    def _detach(self, graceful: bool) -> None:
        if not self.attached:
            return
        self.attached, self.due_ms = False, None
        told = self._said is not None and self._said.attached
        self._must_be_seen_away |= told or (self.view is not None and self.me in self.view.group)
        self._listening, self._goodbye = False, graceful
        self._on_the_way.clear()

    def _expire(self, now_ms: int) -> None:
        if self.due_ms is not None and now_ms >= self.due_ms:
            reason = f"crm has not vouched for itself for {self._config.timers.vouch_ms} ms: this node leaves the group"
            self._report(Level.ERROR, reason)
            self._out.append(DropCrm(reason))
            self._detach(graceful=False)

    def _multicast(self, event: CrmMulticast) -> None:
        view = self.view
        if view is None or not self._listening or self.me not in view.group or event.view_id != view.view_id:
            self._notify(Undelivered(event.token))
            return
        self._on_the_way.append(event.token)
        self._out.append(Send(encode(Multicast(event.view_id, event.token, event.payload))))

    def _deliver(self, sender: int, view_id: ViewId, token: int, payload: bytes) -> None:
        view = self.view
        if view is None or not self._open or view_id != view.view_id:
            return  # all nodes drop it; the sender learns this with the next view
        self._place += 1
        if sender == self.me and token in self._on_the_way:
            self._on_the_way.remove(token)
        if self.me in view.group:
            self._notify(Delivered(view_id, self._place, sender, payload, token))

    def _send(self, target: int, payload: bytes) -> None:
        view = self.view
        if target == self.me:
            self._notify(Direct(self.me, payload))
        elif view is not None and self._listening and {self.me, target} <= view.group:
            self._out.append(Send(encode(ToOne(view.view_id, target, payload))))

    def _on_direct(self, sender: int, view_id: ViewId, payload: bytes) -> None:
        """Pass a direct message to crm. Drop it if one of the two nodes joined the group after it was sent."""
        since = [self._since.get(sender), self._since.get(self.me)]
        if all(each is not None and view_id >= each for each in since):
            self._notify(Direct(sender, payload))

    def _notify(self, event: MessagingEvent) -> None:
        if self._listening:
            self._out.append(Notify(event))

    def _report(self, level: int, text: str) -> None:
        self._out.append(Report(level, text))
