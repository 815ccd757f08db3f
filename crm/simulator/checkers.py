"""The rules that must always hold, checked from outside by the nodes' views and messages.

- Views: each id has one content. A node is a member of the views that it installs. Ids grow at each node, also across
  its restarts. Every member except the leader has accepted the ballot. No ballot is used twice. A node counts as
  gone on purpose only if that incarnation, or its crm, has said goodbye.
- Quorum: the checker computes it independently, as long as the votes that count do not change. There are no two quorate
  views without a common member at the same time, if the mode excludes this. With two_node and ping, both halves may
  have quorum, and fencing decides. There the checker only checks the arithmetic, `wait_for_all` and the evidence.
- The last node: one of two nodes counts the other as off only while that one cannot get quorum without meeting it.
- Frames: a node accepts a frame only as it was sent, from the link on which it was sent, from the newest known
  incarnation of the sender, and only once.
- Messages: each view has one order without gaps. Members that continue together have delivered the same messages. Each
  multicast ends as delivered or as undelivered at its sender, before the view that makes its delivery impossible. No
  message comes from another incarnation than that in the view, from another view, or twice. Direct messages keep their
  order, and do not survive a separation.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from crm.simulator.clock import Violation
from crm.simulator.machine import Machine, Session
from crm.simulator.swarm import Mode, Swarm
from messaging.types import NO_VIEW, Delivered, Direct, Member, MessagingEvent, Undelivered, View, ViewId
from messaging.wire.frame import Packet
from messaging.wire.messages import Accept, ChannelData, Propose, decode, encode

EVIDENCE_LAG_MS = 12_000
EVIDENCE_LAG_BEATS = 12
"""Maximum age of the evidence for the quorum of a view, in milliseconds and in heartbeats. The longer time counts.

It includes the time for the agreement and the drift of the clocks.
"""

NETWORK_LAG_MS = 5_000
"""Time after a cable was cut in which a half may still get quorum, in addition to two deadtimes.

It allows for slow disks and short pauses.
"""

_DATA_KIND = encode(ChannelData(1, b""))[0]
_DATA_BYTES = len(encode(ChannelData(1, b"")))
_AGREEMENT_KINDS = {encode(Propose(NO_VIEW, ()))[0], encode(Accept(NO_VIEW, NO_VIEW, 0, 0))[0]}
"""First bytes of the messages that the checkers need. All other messages are not decoded, to save time."""


@dataclass(frozen=True, slots=True)
class Sent:
    """A multicast or a direct message on its way."""

    sender: Member
    view_id: ViewId


class Checkers:
    """The rules that must always hold for messaging (see the top of this file). Each method raises Violation."""

    def __init__(self, swarm: Swarm, machines: Mapping[int, Machine]) -> None:
        self.swarm = swarm
        self.machines = machines
        self.sent: dict[int, Sent] = {}
        self.frames: Mapping[tuple[int, int, int], Sequence[bytes]] = {}
        self.views = 0
        self.quorate_views = 0
        self.deliveries = 0
        self.all_dark_ms: int | None = 0
        """Last time at which all nodes were without their network. None while they are."""
        self._quorate: dict[int, frozenset[int]] = {}
        """The members of the last view of each node, if that was quorate."""
        self._excused: set[int] = set()
        """Nodes that have not reached the ping target since a moment in which all nodes ran and none reached it."""
        self._contents: dict[ViewId, tuple[object, ...]] = {}
        self._last_id: dict[int, ViewId] = {}
        self._last_members: dict[int, tuple[Member, ...]] = {}
        self.goodbyes: set[tuple[int, int]] = set()
        """Each node that was asked to leave, or whose crm has left on purpose, with its incarnation."""
        self.left: set[tuple[int, int]] = set()
        """Each node that was asked to leave, with its incarnation."""
        self._ballots: dict[ViewId, tuple[Member, ...]] = {}
        self._accepted: dict[ViewId, set[int]] = {}
        self.seen_all: set[tuple[int, int]] = set()
        self._order: dict[tuple[ViewId, int], tuple[int, int, bytes]] = {}
        self._places: dict[int, tuple[ViewId, int]] = {}
        self._known_ids: dict[int, int] = {}
        """Nodes that have lost data. Each one still knows view ids up to this number, and may use later ones again."""
        self._taken: dict[tuple[int, int], set[tuple[int, int, int, int]]] = {}
        self._newest: dict[tuple[int, int, int], int] = {}
        self._ends: dict[tuple[ViewId, ViewId], tuple[int, int]] = {}

    # --- lives

    def started(self, machine: Machine, incarnation: int, carried_on: int | None) -> None:
        """Note a new incarnation of messaging on a machine.

        `carried_on`: the earlier incarnation whose stored state the new one uses. If that one had seen all nodes, the
        new one need not wait for them (`wait_for_all`).
        """
        if carried_on is not None and (machine.node_id, carried_on) in self.seen_all:
            self.seen_all.add((machine.node_id, incarnation))

    def killed(self, machine: Machine, view: View) -> None:
        """Note a view that a daemon was storing when it was killed.

        The kernel has the data, and the next daemon reads it.
        """
        self._learn(machine, view)

    def wiped(self, node_id: int) -> None:
        """Note that a node has lost its disk. It may use an old view id again if no other node is in that view."""
        self._known_ids[node_id] = 0
        self._last_id.pop(node_id, None)

    def forgotten(self, node_id: int, ceiling: int) -> None:
        """Note that the disk of a node has refused its last state. The node does not know view ids above this limit."""
        last = self._last_id.get(node_id)
        if last is not None and last.sequence > ceiling:
            self._last_id.pop(node_id)
        self._known_ids[node_id] = min(ceiling, self._known_ids.get(node_id, ceiling))

    def _forget(self, view_id: ViewId) -> bool:
        """Forget a view if its leader has lost its data and may use the view's id again. Return whether this is so."""
        known = self._known_ids.get(view_id.leader)
        if known is None or view_id.sequence <= known:
            return False
        others = [machine for node_id, machine in self.machines.items() if node_id != view_id.leader]
        if any(each.core is not None and each.installed and each.installed.view_id == view_id for each in others):
            return False
        self._contents.pop(view_id, None)
        self._accepted.pop(view_id, None)
        self._order = {place: what for place, what in self._order.items() if place[0] != view_id}
        self._ends = {pair: what for pair, what in self._ends.items() if view_id not in pair}
        return True

    # --- frames

    def admitted(self, target: int, link: int, packet: Packet) -> None:
        """Check a frame that a node has accepted from a link."""
        life = (target, self.machines[target].life)
        where = f"frame {packet.sequence} of n{packet.sender}@{packet.incarnation} on link {link} at n{target}"
        taken = self._taken.get(life)
        if taken is None:
            for old in [old for old in self._taken if old[0] == target]:
                del self._taken[old]
            taken = self._taken[life] = set()
        once = (packet.sender, packet.incarnation, link, packet.sequence)
        if once in taken:
            raise Violation(f"replayed: {where}")
        taken.add(once)
        newest = self._newest.get((*life, packet.sender), 0)
        if packet.incarnation < newest:
            raise Violation(f"of a dead incarnation, {newest} is known: {where}")
        self._newest[*life, packet.sender] = packet.incarnation
        sent = self.frames.get((packet.sender, packet.incarnation, link), ())
        if not 0 < packet.sequence <= len(sent) or sent[packet.sequence - 1] != packet.payload:
            raise Violation(f"nobody sent this: {where}")

    # --- the agreement

    def stream_payload(self, machine: Machine, payload: bytes) -> None:
        """Check a message that a node sends on a stream."""
        if payload[0] != _DATA_KIND or payload[_DATA_BYTES] not in _AGREEMENT_KINDS:
            return
        message = decode(payload[_DATA_BYTES:])
        if isinstance(message, Propose):
            alone = (
                message.ballot not in self._ballots and message.ballot in self._contents
            )  # a view of one node needs no proposal
            known = self._ballots.setdefault(message.ballot, message.members)
            if (alone or known != message.members) and self._forget(message.ballot):
                known = self._ballots[message.ballot] = message.members
            if known != message.members:
                raise Violation(
                    f"ballot used twice: {message.ballot} for {_names(known)} and {_names(message.members)}"
                )
        elif isinstance(message, Accept):
            self._accepted.setdefault(message.ballot, set()).add(machine.node_id)

    def installed(self, machine: Machine, view: View, now: int) -> None:
        """Check a new view of a node, whether or not a crm is there."""
        me = machine.node_id
        self.views += 1
        content = (view.members, view.group, view.quorate, view.reason)
        known = self._contents.setdefault(view.view_id, content)
        if known != content:
            self._forget(view.view_id)
            known = self._contents.setdefault(view.view_id, content)
        if known != content:
            raise Violation(f"view agreement: {view.view_id} is {content} at n{me} and was {known}")
        own = view.member(me)
        if own is None or own.incarnation != machine.incarnation:
            raise Violation(f"n{me} installs view {view.view_id} without itself")
        last = self._last_id.get(me)
        if last is not None and view.view_id <= last:
            raise Violation(f"view ids of n{me} go back: {last} then {view.view_id}")
        self._last_id[me] = view.view_id
        absent = view.member_ids - self._accepted.get(view.view_id, set()) - {view.view_id.leader}
        if absent:
            raise Violation(f"view {view.view_id} installed at n{me} without the accept of {_ids(absent)}")
        self._check_goodbyes(me, view)
        self._check_quorum(machine, view, now)
        self.check_pair()
        self._quorate[me] = view.member_ids if view.quorate else frozenset()

    def check_pair(self) -> None:
        """Check that no node counts another as off that could get quorum without it."""
        if self.swarm.size != 2:
            return
        for machine in self.machines.values():
            for off in () if machine.core is None else machine.core.membership.voters.off:
                if not self._must_wait(self.machines[off]):
                    raise Violation(f"n{machine.node_id} counts n{off} as off, which could take over")

    def _must_wait(self, machine: Machine) -> bool:
        """Return whether a machine can get quorum only after it has met all others."""
        life = (machine.node_id, machine.incarnation)
        forgot = life not in self.seen_all or life in self.left or machine.boot_id != machine.disk.boot_id()
        return forgot and self.swarm.config(machine.node_id).quorum.wait_for_all

    def _is_last(self, view: View) -> bool:
        """Return whether this is a view of one of two nodes, and the other cannot be a rival."""
        absent = [machine for node_id, machine in self.machines.items() if node_id not in view.member_ids]
        return self.swarm.size == 2 and all(map(self._must_wait, absent))

    def probed(self, machine: Machine, holds: bool) -> None:
        """Note what a node has found out about the ping target."""
        everybody = self.machines.values()
        if all(each.core is not None and not each.sees_target for each in everybody):
            self._excused.update(self.machines)
        elif holds:
            self._excused.discard(machine.node_id)

    def _check_goodbyes(self, me: int, view: View) -> None:
        for member in self._last_members.get(me, ()):
            if member.node_id in view.graceful and (member.node_id, member.incarnation) not in self.goodbyes:
                raise Violation(f"n{me} believes in view {view.view_id} that n{member.node_id} has said goodbye")
        self._last_members[me] = view.members

    def _check_quorum(self, machine: Machine, view: View, now: int) -> None:
        knows = self._learn(machine, view)
        if not view.quorate:
            return
        self.quorate_views += 1
        mode, votes, expected = self.swarm.mode, len(view.members), self.swarm.size
        where = f"view {view.view_id} of {_ids(view.member_ids)} at n{machine.node_id}"
        if not mode.changes_electorate and (votes * 2 < expected or (votes * 2 == expected and not mode.half_suffices)):
            raise Violation(f"quorum by {votes} of {expected} votes: {where}")
        if self.swarm.waits_for_all and not knows:
            raise Violation(f"quorum before all nodes were seen: {where}")
        if votes * 2 == expected and mode is Mode.PING and not self._is_last(view):
            self._check_evidence(view, where, now)
        if votes * 2 == expected and mode is Mode.LOWEST and 1 not in view.member_ids:
            raise Violation(f"quorum of the half without the node that decides: {where}")
        if votes * 2 == expected and self.swarm.witnesses and not (mode.changes_electorate or self._is_last(view)):
            self._check_network(machine, view, where, now)
        if mode.excludes_two:
            self._check_alone(view, now)

    def _learn(self, machine: Machine, view: View) -> bool:
        """Return whether a member of this view has seen all nodes together.

        If it has, and the view is quorate, all other members know this from now on, too.
        """
        everybody = len(view.members) == self.swarm.size
        lives = {(member.node_id, member.incarnation) for member in view.members}
        knows = everybody or bool(lives & self.seen_all)
        if everybody or (view.quorate and knows):
            self.seen_all.add((machine.node_id, machine.incarnation))
        return knows

    def _check_evidence(self, view: View, where: str, now: int) -> None:
        """Check that a half has quorum only if it reaches the ping target.

        A target that no node reached while all were together proves nothing
        (`TiebreakEvidence.excused`). A half cannot know that the target answers the
        other half again.
        """
        if self._excused & view.member_ids:
            return
        lag_ms = max(EVIDENCE_LAG_MS, EVIDENCE_LAG_BEATS * self.swarm.timers.keepalive_ms)
        if len(view.members) == 1:
            lag_ms = 0  # a single node decides by its present evidence
        for node_id in view.member_ids:
            machine = self.machines[node_id]
            if machine.told_evidence or now - machine.no_evidence_since < lag_ms:
                return
        raise Violation(f"quorum without evidence: {where}")

    def _check_network(self, machine: Machine, view: View, where: str, now: int) -> None:
        """Check that a half without its network does not get the quorum while another node has its network."""
        if self._quorate.get(machine.node_id) == view.member_ids or self.all_dark_ms is None:
            return  # it had quorum already, or all nodes have lost their network
        since = now - 2 * self.swarm.timers.deadtime_ms - NETWORK_LAG_MS
        here = [self.machines[node_id] for node_id in view.member_ids]
        if all(not each.outside and self.all_dark_ms < each.dark_since < since for each in here):
            raise Violation(f"quorum of a half that has lost its network: {where}")

    def _check_alone(self, view: View, now: int) -> None:
        for other in self.machines.values():
            theirs = other.installed
            if other.core is None or theirs is None or now < other.paused_until:
                continue
            if self.swarm.pair_waits and self._has_accepted_later(other.node_id, theirs):
                continue  # like a member of that later view, it goes on until it notices the split
            if theirs.quorate and not theirs.member_ids & view.member_ids:
                raise Violation(f"two quorate views without a common member: {view.view_id} and {theirs.view_id}")

    def _has_accepted_later(self, node_id: int, view: View) -> bool:
        return any(node_id in nodes for ballot, nodes in self._accepted.items() if ballot > view.view_id)

    # --- what crms are told

    def told(self, machine: Machine, session: Session, event: MessagingEvent) -> None:
        """Check an event that a crm receives."""
        match event:
            case View():
                self._told_view(machine, session, event)
            case Delivered():
                self._told_delivered(machine, session, event)
            case Undelivered(token):
                if session.open_tokens.pop(token, None) is None:
                    raise Violation(f"second fate at n{machine.node_id}: {token} undelivered")
            case Direct():
                self._told_direct(machine, session, event)
            case _:
                pass

    def _told_view(self, machine: Machine, session: Session, view: View) -> None:
        me, last = machine.node_id, session.view
        if session.open_tokens:
            raise Violation(f"no fate at n{me} for {sorted(session.open_tokens)} before view {view.view_id}")
        if last is not None:
            if view.view_id <= last.view_id:
                raise Violation(f"crm of n{me} is told view {view.view_id} after {last.view_id}")
            if (set(last.members) - set(view.left)) | set(view.joined) != set(view.members):
                raise Violation(f"n{me}: {last.view_id} without left and with joined is not {view.view_id}")
            if me in last.group and session.view_count > 1:
                here = (session.sequence, me)
                known = self._ends.setdefault((last.view_id, view.view_id), here)
                if known[0] != here[0]:
                    raise Violation(
                        f"virtual synchrony: from {last.view_id} to {view.view_id}, n{me} delivered {here[0]} "
                        f"messages and n{known[1]} {known[0]}"
                    )
        returned = {member.node_id for member in view.joined}
        before = last.group if last else frozenset()
        session.since = {
            node_id: session.since[node_id] if node_id in before and node_id not in returned else view.view_id
            for node_id in view.group
        }
        session.view, session.sequence = view, 0
        session.view_count += 1

    def _told_delivered(self, machine: Machine, session: Session, event: Delivered) -> None:
        me, view = machine.node_id, session.view
        self.deliveries += 1
        where = f"{event.view_id}/{event.sequence} at n{me}"
        if view is None or event.view_id != view.view_id:
            raise Violation(f"delivered outside its view: {where}")
        if event.sequence != session.sequence + 1:
            raise Violation(f"total order: {where} after {session.sequence}")
        session.sequence = event.sequence
        content = (event.sender, event.token, event.payload)
        if self._order.setdefault((event.view_id, event.sequence), content) != content:
            raise Violation(f"total order: {where} is another message elsewhere")
        place = (event.view_id, event.sequence)
        if self._places.setdefault(event.token, place) != place:
            raise Violation(f"delivered twice: {where} was {self._places[event.token]}")
        sent = self.sent.get(event.token)
        if sent is None or sent.view_id != event.view_id:
            raise Violation(f"delivered in another view than sent: {where}")
        if sent.sender not in view.members or event.sender != sent.sender.node_id or event.sender not in view.group:
            raise Violation(f"message of a dead incarnation or of no member: {where}")
        if event.sender == me and session.open_tokens.pop(event.token, None) is None:
            raise Violation(f"second fate at n{me}: {event.token} delivered")

    def _told_direct(self, machine: Machine, session: Session, event: Direct) -> None:
        session.directs += 1
        me, view, number = machine.node_id, session.view, int(event.payload.partition(b" ")[0])
        sent = self.sent[number]
        where = f"direct {number} from n{event.sender} to n{me}"
        if event.sender == me:
            return
        if view is None or sent.sender not in view.members:
            raise Violation(f"message of a dead incarnation: {where}")
        if number <= session.last_direct.get(event.sender, 0):
            raise Violation(f"order of direct messages: {where} after {session.last_direct[event.sender]}")
        session.last_direct[event.sender] = number
        since = session.since.get(event.sender)
        if since is None or sent.view_id < since:
            raise Violation(f"sent before a separation: {where}, in view {sent.view_id}, together since {since}")


def _ids(node_ids: frozenset[int] | set[int]) -> str:
    return "{" + " ".join(f"n{node_id}" for node_id in sorted(node_ids)) + "}"


def _names(members: tuple[Member, ...]) -> str:
    return "{" + " ".join(f"{member.name}@{member.incarnation}" for member in members) + "}"
