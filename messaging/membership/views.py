"""Makes the nodes agree on each view: its members, its group of crms and its quorum.

Every node computes from the same matrix which nodes belong together (`messaging.membership.connectivity`). The node
with the lowest id leads. An agreement begins when the present view differs from the wanted one: in its members, its
group or its quorum, or because a member missed the view.

    leader                                   member
    Propose(ballot, members)  ---------->    waits until it expects the same members itself, then stops delivering
                              <----------    Accept(ballot, the view it comes from, how far its order has arrived)
    FlushRequest to holders, who send FlushData to those that lack messages
                              <----------    Flushed
    Install(ballot, ...)      ---------->    delivers the rest of the old view, reports what will never be, installs

A ballot is a `ViewId` that is never used twice (`messaging.membership.view_numbers`). A member answers only ballots
that are higher than all it has answered before. Nobody installs a view that one of its members has not accepted.
Heartbeats carry the installed view, so the others notice a member that missed the last step. The next agreement
includes it again, as a member that comes from another view.

A node can prevent an agreement: it does not answer `ATTEMPTS` proposals, or it should lead and does not. The others
then ignore this node for a while. So everybody's matrix shows that it is not heard, and all expect a view without it.
The time doubles with each repetition, so a faulty node cannot delay the others for long.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from enum import StrEnum

from messaging.config import MessagingConfig
from messaging.effects import Durable, Installed, Level
from messaging.errors import Malformed, invariant
from messaging.membership.connectivity_matrix import Matrix
from messaging.membership.ignored_peers import IgnoredPeers
from messaging.membership.last_node import LastNode, starts_alone
from messaging.membership.ordering import Ordering
from messaging.membership.outbox import Outbox
from messaging.membership.view_numbers import ViewNumbers
from messaging.membership.voters import Voters
from messaging.quorum.votes import Roll, Wish
from messaging.types import NO_VIEW, Member, View, ViewId
from messaging.wire.messages import (
    Accept,
    Flush,
    FlushData,
    Flushed,
    FlushRequest,
    Install,
    Message,
    Propose,
    Refuse,
    Row,
    RowFlag,
    Withdraw,
)

ATTEMPTS = 3
FLUSH_MS = 5000
"""Time limit for bringing all members to the same messages."""

MIN_ROUND_MS = 250
DISPUTE_ROUNDS = 3
"""Rounds that a leader waits before it forms a view without members that it hears. They may soon expect the same."""

FOLLOWER_ROUNDS = 4
"""Rounds a member waits for the leader: longer than the leader itself retries."""


class Phase(StrEnum):
    IDLE = "idle"
    LEADING = "leading"
    ACCEPTED = "accepted"
    LEFT = "left"


@dataclass(slots=True)
class Proposal:
    """A proposed view, if this node leads the agreement on it."""

    ballot: ViewId
    members: tuple[Member, ...]
    deadline_ms: int
    attempt: int
    accepts: dict[int, Accept] = field(default_factory=dict)
    flushes: tuple[Flush, ...] = ()
    flushing: set[int] = field(default_factory=set)


@dataclass(frozen=True, slots=True)
class Promise:
    """A proposed view that this node has accepted. It now waits until the leader installs the view."""

    ballot: ViewId
    members: tuple[Member, ...]
    deadline_ms: int


class Membership:
    """One node's part in the agreement. `view` is the installed view, None before the first.

    `moved`: a message has arrived since the last call of `evaluate`, so call it again.
    """

    def __init__(
        self, config: MessagingConfig, me: Member, durable: Durable, matrix: Matrix, ordering: Ordering, outbox: Outbox
    ) -> None:
        self.phase = Phase.IDLE
        self.view: View | None = None
        self.round_ms = _round_ms(config)
        self.seen_all = durable.seen_all
        self.moved = False
        self.view_changes = 0
        self._config = config
        self._names = {node.node_id: node.name for node in config.nodes}
        self.voters = Voters(config, durable, outbox)
        self._me = me
        self._matrix = matrix
        self._ordering = ordering
        self._out = outbox
        self._numbers = ViewNumbers(me, durable)
        self._proposal: Proposal | None = None
        self._promise: Promise | None = None
        self._held: Propose | None = None
        self._attempt = 0
        self._stragglers_due_ms: int | None = None
        self._awaiting_since_ms: int | None = None
        self._dispute_due_ms: int | None = None
        self._dispute_over = False
        self._penalties = IgnoredPeers()
        self._dead: set[int] = set()
        self._goodbyes: dict[int, int] = {}
        self.last_node = LastNode(config, durable, self._on_other_off)
        self.voters.off = frozenset({self.last_node.off} - {0})
        matrix.set_flag(RowFlag.STARTS_ALONE, starts_alone(config))

    # --- interface

    @property
    def view_id(self) -> ViewId:
        return self.view.view_id if self.view else NO_VIEW

    @property
    def roll(self) -> Roll:
        """The electorate on which the members agreed last."""
        return self.voters.roll

    def penalized(self, now_ms: int) -> set[int]:
        """Return the peers that this node ignores for now."""
        return self._penalties.ignored(now_ms)

    def due_ms(self) -> int | None:
        """Return when to call `evaluate` if nothing happens before. None: no call is needed."""
        if self.phase is Phase.LEFT:
            return None
        if self._rests():
            return None
        due = self._penalties.ends_ms()
        if self._proposal:
            due.append(self._proposal.deadline_ms)
        if self._promise:
            due.append(self._promise.deadline_ms)
        if self._awaiting_since_ms is not None:
            due.append(self._awaiting_since_ms + FOLLOWER_ROUNDS * self.round_ms)
        if self._stragglers_due_ms is not None:
            due.append(self._stragglers_due_ms)
        if self.voters.window_due_ms is not None:
            due.append(self.voters.window_due_ms)
        if self._dispute_due_ms is not None:
            due.append(self._dispute_due_ms)
        return min(due, default=None)

    def _rests(self) -> bool:
        """Return whether no timer is running here. Called with each event, so it has to be fast."""
        return (
            self._stragglers_due_ms is None
            and self.voters.window_due_ms is None
            and self._dispute_due_ms is None
            and self._proposal is None
            and self._promise is None
            and self._awaiting_since_ms is None
            and not self._penalties.any
        )

    def ask(self, wish: Wish) -> None:
        """Request another electorate. This starts an agreement that decides about it."""
        self.voters.wish = wish
        self.moved = True
        self._matrix.set_flag(RowFlag.WISH, True)

    def relist(self, config: MessagingConfig) -> None:
        """Replace the list of the cluster's nodes. The votes of new ones count when the members have agreed on it."""
        self._config = config
        self._names = {node.node_id: node.name for node in config.nodes}
        self.voters.relist(config)
        self.last_node.relist(config)
        self._matrix.set_flag(RowFlag.STARTS_ALONE, starts_alone(config))
        self.round_ms = _round_ms(config)
        self._penalties.relist(self._names)
        self.moved = True
        self._persist()

    def stop_waiting(self) -> None:
        """End `wait_for_all`: the operator says that the missing nodes are off."""
        self.seen_all = self.moved = True
        self._persist()
        self._matrix.set_flag(RowFlag.SEEN_ALL, True)

    def _on_other_off(self) -> None:
        """Use and store what is now known about the other of two nodes."""
        off = self.last_node.off
        self.voters.off = frozenset({off} - {0})
        self.moved = True
        self._persist()
        if off:
            self._out.report(Level.INFO, f"node {self._names[off]} is off: this node keeps its quorum until they meet")

    def disk_has(self, stored: Durable | None) -> None:
        """Note which state is on this node's disk. None: the newest state could be written."""
        if self._numbers.disk_has(stored) and self._proposal is not None:
            self._abandon()  # the next incarnation could use this ballot again: propose another one
            self.moved = True
        saved_late = self.view is not None and self.view.unsaved and not self._numbers.is_unsaved(self.view_id.sequence)
        if self.voters.disk_has(stored) or saved_late:
            self.moved = True
            self._matrix.set_flag(RowFlag.WISH, True)  # the next view can rely on what the disk has now

    def note_row(self, row: Row) -> None:
        """Remember a node that says goodbye, because it will soon be silent. Forget that when it has started again."""
        self.last_node.heard(row)
        if row.flags & RowFlag.LEAVING:
            self._goodbyes[row.node_id] = row.incarnation
        elif self._goodbyes.get(row.node_id, row.incarnation) != row.incarnation and (
            self.view is None or row.node_id not in self.view.member_ids
        ):
            del self._goodbyes[row.node_id]

    def note_dead(self, node_id: int) -> None:
        """Remember for the next view that a node has been silent for deadtime."""
        self._dead.add(node_id)

    def departed(self) -> frozenset[int]:
        """Return the members of the installed view whose messaging has said goodbye."""
        members = () if self.view is None else self.view.members
        return frozenset(each.node_id for each in members if self._goodbyes.get(each.node_id) == each.incarnation)

    def _graceful(self) -> tuple[int, ...]:
        """Return the members of the installed view that have said goodbye, or whose crm has.

        The goodbye of another incarnation says nothing about the one in the view.
        """
        said = set(self._goodbyes.items())
        for node_id, row in self._matrix.rows().items():
            if row.flags & RowFlag.GROUP_LEAVING and not row.flags & RowFlag.ATTACHED:
                said.add((node_id, row.incarnation))
        members = () if self.view is None else self.view.members
        return tuple(sorted(each.node_id for each in members if (each.node_id, each.incarnation) in said))

    def on_message(self, sender: int, message: Message, now_ms: int) -> None:
        """Handle a message of a peer. Raise Malformed if it does not belong to an agreement."""
        self.moved = True
        match message:
            case Propose():
                self._on_propose(sender, message)
            case Accept():
                self._on_accept(sender, message, now_ms)
            case Refuse():
                self._on_refuse(sender, message)
            case Withdraw():
                self._on_withdraw(sender, message)
            case FlushRequest():
                self._on_flush_request(sender, message)
            case FlushData():
                self._on_flush_data(message, now_ms)
            case Flushed():
                self._on_flushed(sender, message, now_ms)
            case Install():
                self._on_install(sender, message, now_ms)
            case _:
                raise Malformed(f"{type(message).__name__} inside the channel")

    # --- deciding

    def evaluate(self, now_ms: int) -> None:
        """Act on the present matrix and time. Call this after every change of either."""
        self.moved = self._matrix.dirty = False
        if self._numbers.first_ms is None:
            self._numbers.first_ms = now_ms
        if self.phase is Phase.LEFT:
            return
        self._time_out(now_ms)
        self.voters.expire(now_ms)
        if self._stragglers_due_ms is not None and now_ms >= self._stragglers_due_ms:
            self._stragglers_due_ms = None
            self._matrix.expect({})
        if self.view is None and self._held is None and self.phase is Phase.IDLE and not self._matrix.may_form():
            return
        part = self._matrix.part()
        members = tuple(Member(node_id, self._names[node_id], row.incarnation) for node_id, row in sorted(part.items()))
        leader = members[0].node_id
        if self.phase is Phase.LEADING:
            invariant(self._proposal is not None, "leading without a proposal")
            if self._proposal and self._proposal.members != members:
                self._abandon()
        if self.phase is Phase.ACCEPTED and self._promise and not self._may_install(self._promise.ballot):
            self._abandon()
        # Another leader has to wait: the promised view may be installed already, and would lose this member.
        free = self._promise is None or self._promise.ballot.leader == leader
        if free and self._held and self._held.members == members and self._held.ballot.leader == leader:
            self._accept(self._held, now_ms)
        if self.phase is not Phase.IDLE or leader != self._me.node_id:
            self._dispute_due_ms = None
        if self.phase is not Phase.IDLE:
            return
        if not self._needs_change(part, members, now_ms):
            self._awaiting_since_ms = self._dispute_due_ms = None
            self._dispute_over = False
            self._attempt = 0
        elif leader == self._me.node_id:
            self._awaiting_since_ms = None
            if not self._disputed(part, now_ms):
                self._propose(members, part, now_ms)
        elif self._awaiting_since_ms is None:
            # The leader's own wait does not count. It may begin late, if heartbeats are lost.
            self._awaiting_since_ms = now_ms + (DISPUTE_ROUNDS * self.round_ms if self._leaves_behind(part) else 0)

    def _may_install(self, ballot: ViewId) -> bool:
        """Return whether the leader of a promised view may still install it, or has already done so.

        A living leader either installs or withdraws the view. Rows that show something else may be older than the
        installation. But an evicted leader forgets the proposal, and its withdrawal is lost. Then its heartbeats show a
        newer view.
        """
        row = self._matrix.direct.get(ballot.leader)
        return self._hears(ballot.leader) and (row is None or row.view_id <= ballot)

    def _disputed(self, part: Mapping[int, Row], now_ms: int) -> bool:
        """Return whether to wait, because the next view would exclude members that have a connection with this node in
        both directions.

        When heartbeats are lost, this node may notice a death a little earlier than the others. Until they notice it,
        this node seems to have a bad connection. This alone is no reason to form a view without the others.
        """
        if not self._leaves_behind(part):
            self._dispute_due_ms = None
            self._dispute_over = False
        elif self._dispute_due_ms is None and not self._dispute_over:
            self._dispute_due_ms = now_ms + DISPUTE_ROUNDS * self.round_ms
        elif self._dispute_due_ms is not None and now_ms >= self._dispute_due_ms:
            self._dispute_due_ms = None
            self._dispute_over = True
        return self._dispute_due_ms is not None

    def _leaves_behind(self, part: Mapping[int, Row]) -> bool:
        """Return whether a part lacks a member that has a connection with this node in both directions."""
        own, view = self._matrix.own.hears, self.view
        return view is not None and any(
            member.node_id not in part
            and own.get(member.node_id) == member.incarnation
            and (row := self._matrix.direct.get(member.node_id)) is not None
            and row.view_id == view.view_id
            and row.hears.get(self._me.node_id) == self._me.incarnation
            and not row.flags & RowFlag.LEAVING
            for member in view.members
        )

    def _hears(self, node_id: int) -> bool:
        return node_id in self._matrix.own.hears

    def _time_out(self, now_ms: int) -> None:
        proposal, promise = self._proposal, self._promise
        if proposal and now_ms >= proposal.deadline_ms:
            missing = {member.node_id for member in proposal.members} - proposal.accepts.keys() - {self._me.node_id}
            missing |= proposal.flushing - {self._me.node_id}
            self._abandon()
            self._attempt = proposal.attempt + 1
            if self._attempt >= ATTEMPTS:
                self._attempt = 0
                for peer in sorted(missing):
                    self._penalize(peer, now_ms, "does not answer proposals")
        if promise and now_ms >= promise.deadline_ms:
            self._abandon()
            self._penalize(promise.ballot.leader, now_ms, "does not complete its proposal")
        waited_from = self._awaiting_since_ms
        if waited_from is not None and now_ms >= waited_from + FOLLOWER_ROUNDS * self.round_ms:
            self._awaiting_since_ms = None
            leader = min(self._matrix.part())
            if leader != self._me.node_id:
                self._penalize(leader, now_ms, "should lead a view change and does not")

    def _needs_change(self, part: Mapping[int, Row], members: tuple[Member, ...], now_ms: int) -> bool:
        if self.view is None:
            return len(part) == len(self._names) or any(row.flags & RowFlag.READY for row in part.values())
        if members != self.view.members:
            return True
        if any(row.view_id != self.view.view_id for row in part.values()):
            # At first the others may still be installing the view, and their rows are older than their acceptance.
            # After `_stragglers_due_ms` they have missed the view.
            return self._stragglers_due_ms is None
        if frozenset(node_id for node_id, row in part.items() if row.flags & RowFlag.ATTACHED) != self.view.group:
            return True
        if any(row.flags & RowFlag.WISH for row in part.values()):
            return True
        quorate = self.voters.verdict({node_id: row.flags for node_id, row in part.items()}).quorate
        if quorate != self.view.quorate:
            return True
        # Each node ends a window by its own clock, so only the leader's window counts.
        leads = self._me.node_id == members[0].node_id
        left = frozenset(self._goodbyes)
        return quorate and leads and self.voters.would_change(self.view, self.view_id, frozenset(part), left)

    def give_up(self, peer: int, now_ms: int) -> None:
        """Ignore a peer for a while, because it is heard but accepts no messages."""
        self._penalize(peer, now_ms, "takes no messages")

    def _penalize(self, peer: int, now_ms: int, why: str) -> None:
        for_ms = self._penalties.add(peer, now_ms, max(self._config.timers.deadtime_ms, 4 * self.round_ms))
        self._out.report(Level.WARNING, f"node {self._names[peer]} {why}: not listening to it for {for_ms} ms")

    def _abandon(self) -> None:
        """Give up the agreement in progress. The present view stays."""
        if self._proposal is not None:
            for member in self._proposal.members:
                if member.node_id != self._me.node_id:
                    self._out.send(member.node_id, Withdraw(self._proposal.ballot))
        self._proposal = self._promise = None
        self.phase = Phase.IDLE
        self._ordering.thaw()

    # --- leading

    def _next_ballot(self, members: tuple[Member, ...], now_ms: int) -> ViewId:
        """Return a ballot that no other incarnation of this node uses."""
        if self._numbers.propose(now_ms, whole=len(members) >= len(self._names)):
            self._persist()
        return self._numbers.promised

    def _persist(self) -> None:
        self._out.persist(self.voters.durable(self._numbers.ceiling, seen_all=self.seen_all))

    def _propose(self, members: tuple[Member, ...], part: Mapping[int, Row], now_ms: int) -> None:
        self._numbers.saw(max(row.view_id.sequence for row in part.values()))
        ballot = self._next_ballot(members, now_ms)
        self.phase = Phase.LEADING
        proposal = self._proposal = Proposal(ballot, members, now_ms + self.round_ms, self._attempt)
        for member in members:
            if member.node_id != self._me.node_id:
                self._out.send(member.node_id, Propose(ballot, members))
        self._check_accepts(proposal, now_ms)

    def _on_accept(self, sender: int, message: Accept, now_ms: int) -> None:
        """Count the acceptance of a member."""
        proposal = self._proposal
        if proposal is None or message.ballot != proposal.ballot or proposal.flushes:
            return
        if any(member.node_id == sender for member in proposal.members):
            proposal.accepts[sender] = message
            self._check_accepts(proposal, now_ms)

    def _on_refuse(self, sender: int, message: Refuse) -> None:
        """Give up a ballot that a member has refused. The next ballot gets a higher number than the member requires."""
        proposal = self._proposal
        if proposal is None or message.ballot != proposal.ballot or message.promised < message.ballot:
            return
        self._numbers.saw(message.promised.sequence)
        self._abandon()

    def _check_accepts(self, proposal: Proposal, now_ms: int) -> None:
        others = {member.node_id for member in proposal.members} - {self._me.node_id}
        if not others <= proposal.accepts.keys():
            return
        received = self._ordering.freeze()
        proposal.accepts[self._me.node_id] = self._own_accept(proposal.ballot, received)
        proposal.flushes = tuple(_flushes(proposal.accepts))
        proposal.deadline_ms = now_ms + FLUSH_MS
        for flush in proposal.flushes:
            self._start_flush(proposal, flush)
        self._check_flushed(proposal, now_ms)

    def _own_accept(self, ballot: ViewId, received: int) -> Accept:
        on_disk = self.voters.stored or self.roll
        return Accept(ballot, self.view_id, received, self._matrix.own.flags, on_disk, self.voters.carry())

    def _start_flush(self, proposal: Proposal, flush: Flush) -> None:
        holder = next(each for each in flush.members if proposal.accepts[each].received == flush.upto)
        for target in flush.members:
            after = proposal.accepts[target].received
            if after < flush.upto:
                proposal.flushing.add(target)
                request = FlushRequest(proposal.ballot, flush.view_id, target, after, flush.upto)
                if holder == self._me.node_id:
                    self._send_flush(request)
                else:
                    self._out.send(holder, request)

    def _on_flushed(self, sender: int, message: Flushed, now_ms: int) -> None:
        """Note that a member has all messages."""
        if self._proposal and message.ballot == self._proposal.ballot:
            self._proposal.flushing.discard(sender)
            self._check_flushed(self._proposal, now_ms)

    def _check_flushed(self, proposal: Proposal, now_ms: int) -> None:
        if proposal.flushing:
            return
        flags = {node_id: accept.flags for node_id, accept in proposal.accepts.items()}
        left = frozenset(self._goodbyes)
        roll = self.voters.next_roll(proposal.accepts, proposal.ballot, flags, self.view, left)
        verdict = self.voters.verdict(flags, roll)
        install = Install(
            ballot=proposal.ballot,
            members=proposal.members,
            group=tuple(sorted(node_id for node_id, flag in flags.items() if flag & RowFlag.ATTACHED)),
            graceful=self._graceful(),
            quorate=verdict.quorate,
            satisfied=verdict.satisfied,
            reason=verdict.reason,
            shortfall=verdict.shortfall,
            flushes=proposal.flushes,
            roll=roll,
        )
        for member in proposal.members:
            if member.node_id != self._me.node_id:
                self._out.send(member.node_id, install)
        self._install(install, now_ms)

    # --- following

    def _on_propose(self, sender: int, message: Propose) -> None:
        """Hold the proposal of a leader until this node expects the same view (see `evaluate`)."""
        if message.ballot.leader != sender or self._me not in message.members or self.phase is Phase.LEFT:
            return
        if message.ballot <= self._numbers.promised:
            self._out.send(sender, Refuse(message.ballot, self._numbers.promised))
        elif self._held is None or message.ballot > self._held.ballot or sender != self._held.ballot.leader:
            self._held = message

    def _accept(self, propose: Propose, now_ms: int) -> None:
        self._held = None
        if propose.ballot <= self._numbers.promised:
            self._out.send(propose.ballot.leader, Refuse(propose.ballot, self._numbers.promised))
            return
        if self._proposal is not None:
            self._abandon()
        self._awaiting_since_ms = None
        if self._numbers.accept(propose.ballot, whole=len(propose.members) >= len(self._names)):
            self._persist()  # now, so that the installation need not wait for the disk
        self.last_node.meets(propose.members)
        self.phase = Phase.ACCEPTED
        wait_ms = FLUSH_MS + FOLLOWER_ROUNDS * self.round_ms
        self._promise = Promise(propose.ballot, propose.members, now_ms + wait_ms)
        received = self._ordering.freeze()
        self._out.send(propose.ballot.leader, self._own_accept(propose.ballot, received))

    def _on_withdraw(self, sender: int, message: Withdraw) -> None:
        """Forget a ballot that its leader has given up."""
        if self._held is not None and self._held.ballot == message.ballot:
            self._held = None
        if self._promise is not None and self._promise.ballot == message.ballot and sender == message.ballot.leader:
            self._abandon()

    def _on_flush_request(self, sender: int, message: FlushRequest) -> None:
        """Send the messages that another member lacks, as the leader asks."""
        if self._promise and message.ballot == self._promise.ballot and sender == message.ballot.leader:
            self._send_flush(message)

    def _send_flush(self, request: FlushRequest) -> None:
        for ordered in self._ordering.after(request.view_id, request.after, request.upto):
            self._out.send(request.target, FlushData(request.ballot, request.upto, ordered))

    def _on_flush_data(self, message: FlushData, now_ms: int) -> None:
        """Store a message that this node lacked. After the last one, report to the leader."""
        ballots = [each.ballot for each in (self._promise, self._proposal) if each]
        if message.ballot not in ballots:
            return
        self._ordering.add_flushed(message.ordered)
        if self._ordering.received < message.upto:
            return
        if self._promise:
            self._out.send(message.ballot.leader, Flushed(message.ballot))
        else:
            self._on_flushed(self._me.node_id, Flushed(message.ballot), now_ms)

    def _on_install(self, sender: int, message: Install, now_ms: int) -> None:
        """Install a view on which all members have agreed."""
        promise = self._promise
        if promise is None or message.ballot != promise.ballot or message.members != promise.members:
            return
        if _flush_of(message, self._me.node_id).upto <= self._ordering.received:
            self._install(message, now_ms)

    # --- installing

    def _install(self, install: Install, now_ms: int) -> None:
        flush = _flush_of(install, self._me.node_id)
        invariant(flush.view_id == self.view_id, f"flushed view {flush.view_id} but {self.view_id} is installed")
        self._ordering.finish(flush.upto)
        if (install.satisfied and not self.seen_all) or install.roll != self.roll:
            self.seen_all = self.seen_all or install.satisfied
            self.voters.roll = install.roll
            self._persist()
        if install.ballot.leader not in flush.members:
            # The leader comes from another view. It may know other incarnations of the nodes that this one has lost.
            install = replace(install, graceful=self._graceful())
        view = _relative_view(install, self.view, frozenset(flush.members))
        if self.voters.fences_later(view.member_ids):
            view = replace(view, fences_later=True)
        if self._numbers.is_unsaved(view.view_id.sequence):
            view = replace(view, unsaved=True)
        if self._dead:
            view, self._dead = replace(view, dead=frozenset(self._dead - view.member_ids)), set()
        if self.view is None or self.view.members != view.members:
            self.voters.begin_window(now_ms)
        self.view = view
        self.last_node.installed(view)
        self.voters.settle_wish()
        if self.voters.wish is None:
            self._matrix.set_flag(RowFlag.WISH, False)
        self._stragglers_due_ms = now_ms + max(self.round_ms, self._config.timers.deadtime_ms)
        self.view_changes += 1
        self._proposal = self._promise = self._held = None
        self._awaiting_since_ms = self._dispute_due_ms = None
        self._dispute_over = False
        self._attempt = 0
        self.phase = Phase.IDLE
        for member in view.members:
            self._goodbyes.pop(member.node_id, None)
            self._penalties.forgive(member.node_id)
        self._ordering.install(view.view_id, view.member_ids)
        self._matrix.set_view(view.view_id)
        self._matrix.expect({member.node_id: member.incarnation for member in view.members})
        self._matrix.set_flag(RowFlag.READY, True)
        self._matrix.set_flag(RowFlag.SEEN_ALL, self.seen_all)
        self._out.add(Installed(view))
        self._out.notify(view)
        names = " ".join(member.name for member in view.members)
        quorate = "quorate" if view.quorate else "not quorate"
        self._out.report(Level.INFO, f"view {view.view_id}: {names}; {quorate}: {view.reason}")

    def isolate(self, now_ms: int) -> None:
        """Form a view of this node alone, because it was away for so long that the others have continued without it."""
        if self.view is None:
            return
        self._abandon()
        ballot = self._next_ballot((self._me,), now_ms)
        own = self._matrix.own
        verdict = self.voters.verdict({self._me.node_id: own.flags})
        received = self._ordering.freeze()
        group = (self._me.node_id,) if own.flags & RowFlag.ATTACHED else ()
        flush = Flush(self.view_id, received, (self._me.node_id,))
        judged = (verdict.quorate, verdict.satisfied, verdict.reason)
        self._install(Install(ballot, (self._me,), group, (), *judged, (flush,), self.roll, verdict.shortfall), now_ms)

    def leave(self) -> None:
        """Stop taking part in agreements. Forget what `wait_for_all` has learnt, because the others may continue
        without this node.
        """
        if self.phase in (Phase.LEADING, Phase.ACCEPTED):
            self._abandon()
        self.phase = Phase.LEFT
        self.seen_all = False
        self._persist()


def _round_ms(config: MessagingConfig) -> int:
    return max(MIN_ROUND_MS, 2 * config.timers.keepalive_ms)


def _flushes(accepts: Mapping[int, Accept]) -> list[Flush]:
    """Return for each previous view the members that come from it, and the last message that any of them has."""
    together: dict[ViewId, list[int]] = {}
    for node_id in sorted(accepts):
        together.setdefault(accepts[node_id].previous, []).append(node_id)
    return [
        Flush(view_id, max(accepts[node_id].received for node_id in node_ids), tuple(node_ids))
        for view_id, node_ids in sorted(together.items())
    ]


def _flush_of(install: Install, node_id: int) -> Flush:
    for flush in install.flushes:
        if node_id in flush.members:
            return flush
    return Flush(NO_VIEW, 1 << 63, ())  # matches nothing: an install that does not name its member


def _relative_view(install: Install, previous: View | None, companions: frozenset[int]) -> View:
    """Return the view for this node, with the nodes that joined and left since its previous one."""
    before = previous.members if previous else ()
    joined = tuple(each for each in install.members if each not in before or each.node_id not in companions)
    left = tuple(each for each in before if each not in install.members or each.node_id not in companions)
    group = frozenset(install.group)
    gone = {each.node_id for each in left} | ((previous.group if previous else frozenset()) - group)
    return View(
        view_id=install.ballot,
        members=install.members,
        group=group,
        quorate=install.quorate,
        reason=install.reason,
        shortfall=install.shortfall,
        joined=joined,
        left=left,
        graceful=frozenset(install.graceful) & gone,
    )
