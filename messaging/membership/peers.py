"""Keeps track of the other nodes: which are heard, late or lost, and which this node reaches. No I/O.

`Peers` takes their heartbeats and the opening and closing of their streams. It passes each fact to the part that needs
it, and writes the result into this node's row of the matrix. It never decides about a view.

A late peer is asked to send a heartbeat at once. So a false death needs the loss of many heartbeats between `warntime`
and `deadtime`.
"""

from messaging.config import MessagingConfig
from messaging.effects import CloseStream, DatagramReceived, Effect, Level
from messaging.errors import Malformed
from messaging.membership.connectivity_matrix import Matrix
from messaging.membership.failure_detector import Change, FailureDetector, Liveness
from messaging.membership.heartbeats import OwnHeartbeats
from messaging.membership.network_check import NetworkCheck
from messaging.membership.ordering import Ordering
from messaging.membership.outbox import Outbox, ToMember
from messaging.membership.peer_streams import PeerStreams
from messaging.membership.views import Membership
from messaging.membership.watched_nodes import WatchedNodes
from messaging.types import PeerBack, PeerDeaf, PeerLate, View
from messaging.wire.messages import Heartbeat, Row, RowFlag, decode_datagram


class Peers:
    """The other nodes, as this node hears them."""

    def __init__(
        self,
        config: MessagingConfig,
        matrix: Matrix,
        detector: FailureDetector,
        streams: PeerStreams,
        beats: OwnHeartbeats,
        ordering: Ordering,
        membership: Membership,
        watchdogs: WatchedNodes,
        network: NetworkCheck,
        out: Outbox,
    ) -> None:
        self.names = {node.node_id: node.name for node in config.nodes}
        self.malformed = 0
        """Number of invalid messages so far."""
        self.reach_changed = False
        """True if `update_hears` has to be called."""
        self.last_payload: dict[int, bytes] = {}
        """The last heartbeat of each peer, if a repetition of it need not be read."""
        self.refused_by: set[int] = set()
        """The peers that do not list this node."""
        self._me = config.node(config.node_id)
        self._view: View | None = None
        self._parted: dict[int, tuple[int, int]] = {}
        """By node that has left the view without a goodbye: its incarnation, and the number of the last common view."""
        self._matrix = matrix
        self._detector = detector
        self._streams = streams
        self._beats = beats
        self._ordering = ordering
        self._membership = membership
        self._watchdogs = watchdogs
        self._network = network
        self._out = out

    def installed(self, view: View) -> None:
        """Note the members of a new view."""
        before, self._view = self._view, view
        self._streams.installed(view)
        for member in view.left:
            row = self._matrix.direct.get(member.node_id)
            hears_me = row is not None and self._me.node_id in row.hears  # Otherwise crm knows that it is cut off.
            if before is not None and hears_me and member.node_id not in view.graceful:
                self._parted[member.node_id] = (member.incarnation, before.view_id.sequence)
        for node_id in list(self._parted):
            if node_id in view.member_ids:
                del self._parted[node_id]
            elif (row := self._matrix.direct.get(node_id)) is not None:
                self._notice_other_view(row)

    def _notice_other_view(self, row: Row) -> None:
        """Tell crm once that a former member goes on in another view, for example because a third node cannot hear it.

        crm would otherwise wait for it as for a node whose messaging restarts.
        """
        parted = self._parted.get(row.node_id)
        if parted is not None and row.incarnation == parted[0] and row.view_id.sequence > parted[1]:
            del self._parted[row.node_id]
            self._out.notify(PeerDeaf(row.node_id))

    def relist(self, config: MessagingConfig) -> None:
        """Use another list of nodes. A peer that is no longer listed has left before, or is lost now."""
        names = {node.node_id: node.name for node in config.nodes}
        for gone in self.names.keys() - names.keys():
            if gone in self._detector.alive or gone in self._streams:
                self._lose(gone, "is not listed any more")
            self._streams.forget(gone)
            self._watchdogs.forget(gone)
        self.names = names
        self.reach_changed = True

    def expire(self, now_ms: int) -> None:
        """Report the peers that have become late or dead, and end the grace time of broken streams."""
        if self._detector.due_ms is not None and now_ms >= min(self._detector.due_ms, self._beats.due_ms):
            # Checked with each own heartbeat, so that a healthy node wakes at no other time.
            for change in self._detector.expire(now_ms):
                self._tell(change, now_ms)
        if self._streams.grace_due_ms is not None and now_ms >= self._streams.grace_due_ms:
            self.reach_changed = True

    def lose_all(self, now_ms: int) -> None:
        """Forget all peers, because they have continued without this node.

        crm learns that the members have not heard this node. It would otherwise take them for restarting nodes, which
        start nothing, and not for another part of the cluster.
        """
        for peer_id in list(self._detector.alive):
            if self._is_member(peer_id):
                self._out.notify(PeerDeaf(peer_id))
            self._lose(peer_id, "must be heard anew")
        self.update_hears(now_ms)

    # --- heartbeats

    def on_datagram(self, event: DatagramReceived, now_ms: int) -> None:
        """Handle the heartbeat of a peer."""
        sender = event.sender
        if sender not in self.names:
            return  # the sender was just removed, or is not added here yet
        alive = self._detector.alive.get(sender)
        if alive is not None and event.incarnation != alive.incarnation:
            if event.incarnation < alive.incarnation:
                return
            self._lose(sender, "has started again")
            alive = None
        repeated = alive is not None and self.last_payload.get(sender) == event.payload
        if not repeated and not self._learn(event, now_ms):
            return
        if alive is None:
            self._out.report(Level.INFO, f"node {self.names[sender]} is heard")
            self.refused_by.discard(sender)  # a peer sends heartbeats only to nodes on its list
            self._matrix.set_flag(RowFlag.REFUSED, bool(self.refused_by))
            self._beats.soon()  # so that the peer hears this node too
            self.reach_changed = True
        elif self._membership.last_node.awaits_death(sender, alive.heard_ms):
            self.reach_changed = True  # It is not off, so its stream counts again.
        change = self._detector.heard(sender, event.incarnation, event.link, now_ms)
        if change:
            self._tell(change, now_ms)

    def on_refused(self, by: int) -> None:
        """Note that the cluster continues without this node. A silent peer counts too, since it may return."""
        if by not in self.names or by in self._detector.alive or by in self.refused_by:
            return
        name = self.names[by]
        self._out.report(
            Level.ERROR,
            f"{name} says that {self._me.name} is not a node of the cluster: it was removed while it was off, "
            f"or is still to be added there (crm cluster add on {name}, then crm cluster join here)",
        )
        self.refused_by.add(by)
        self._matrix.set_flag(RowFlag.REFUSED, True)

    def _learn(self, event: DatagramReceived, now_ms: int) -> bool:
        """Store the rows of a heartbeat. Return False if the message is no heartbeat."""
        try:
            beat = decode_datagram(event.payload)
        except Malformed:
            self.malformed += 1
            return False
        if (
            not isinstance(beat, Heartbeat)
            or beat.row.node_id != event.sender
            or beat.row.incarnation != event.incarnation
        ):
            self.malformed += 1
            return False
        known = self._matrix.direct.get(event.sender)
        if known is None or known.incarnation != event.incarnation or beat.row.version >= known.version:
            if known is not None and known.incarnation == event.incarnation:
                self._compare(known, beat.row)
            self._notice_other_view(beat.row)
            self._matrix.learn(beat.row)
            self._watchdogs.learn(beat.row)
            self._membership.note_row(beat.row)
            self._ordering.on_received(event.sender, beat.row.view_id, beat.received)
            for row, age_ms in beat.relayed:
                self._matrix.learn_relayed(row, age_ms, now_ms)
        if self._me.node_id in beat.late:
            self._beats.speak_up()
        if self._me.node_id in beat.streamless and self._streams.has_ended_there(event.sender, now_ms):
            self._out.report(Level.INFO, f"the stream to node {self.names[event.sender]} has ended there: dialing anew")
            self._end_stream(event.sender, now_ms)
        if beat.relayed or beat.late or beat.streamless:
            self.last_payload.pop(event.sender, None)  # it must be read again each time
        else:
            self.last_payload[event.sender] = event.payload
        return True

    def _compare(self, before: Row, after: Row) -> None:
        """Tell crm when a member begins or stops to hear this node."""
        heard = self._me.node_id in after.hears
        if heard == (self._me.node_id in before.hears) or not self._is_member(after.node_id):
            return
        self._out.notify(PeerBack(after.node_id) if heard else PeerDeaf(after.node_id))

    def _is_member(self, node_id: int) -> bool:
        return self._view is not None and node_id in self._view.member_ids

    def _tell(self, change: Change, now_ms: int) -> None:
        name = self.names[change.peer]
        match change.liveness:
            case Liveness.LATE:
                self._out.report(Level.WARNING, f"node {name} is late: silent for {change.silent_ms} ms")
                row = self._matrix.direct.get(change.peer)
                if row is None or not row.flags & RowFlag.LEAVING:  # silence after a goodbye is no sign of a split
                    self._network.look(now_ms)
                self._beats.soon()  # asks the peer for a heartbeat
                # Also for a peer outside the view: crm may be waiting for its return.
                self._out.notify(PeerLate(change.peer, change.silent_ms))
            case Liveness.BACK:
                self._out.report(Level.INFO, f"node {name} is back in time after {change.silent_ms} ms")
                self._out.notify(PeerBack(change.peer))
            case Liveness.DEAD:
                self._membership.note_dead(change.peer)
                self._membership.last_node.died(change.peer, now_ms - change.silent_ms)
                self._lose(change.peer, f"is dead: silent for {change.silent_ms} ms")

    def _lose(self, peer_id: int, why: str, *, replaced: bool = False) -> None:
        """Forget the present incarnation of a peer."""
        self._out.report(Level.WARNING, f"node {self.names[peer_id]} {why}")
        self.reach_changed = True
        self._detector.forget(peer_id)
        self._matrix.drop(peer_id)
        self.last_payload.pop(peer_id, None)
        self._streams.lose(peer_id, member=self._is_member(peer_id), replaced=replaced)

    def update_hears(self, now_ms: int) -> None:
        """Write the peers that are reached into this node's row of the matrix."""
        self.reach_changed = False
        penalized = self._membership.penalized(now_ms)
        reached = self._streams.reached(self._detector.alive, penalized, now_ms)
        for peer_id, peer in self._detector.alive.items():
            # The stream may have broken just before the last heartbeat. A view in between would need the tie-breaker.
            stays = peer_id not in penalized and self._matrix.own.hears.get(peer_id) == peer.incarnation
            if stays and self._membership.last_node.awaits_death(peer_id, peer.heard_ms):
                reached[peer_id] = peer.incarnation
        self._matrix.set_hears(reached)

    # --- streams

    def on_stream_opened(self, peer_id: int, incarnation: int, now_ms: int) -> None:
        """Use a new stream, or close it if it leads to an unlisted node or to an old incarnation."""
        if peer_id not in self.names or self._streams.is_of_the_past(peer_id, incarnation):
            self._out.add(CloseStream(peer_id))
            return
        if self._streams.is_new(peer_id, incarnation) and peer_id in self._detector.alive:
            self._lose(peer_id, "has started again", replaced=True)
        self.reach_changed = True
        self._streams.opened(peer_id, incarnation, now_ms)

    def on_stream_closed(self, peer_id: int, now_ms: int) -> None:
        """Note that a stream broke. The node with the lower id opens the next one."""
        if not self._streams.closed(peer_id, now_ms):
            return
        self.reach_changed = True
        if peer_id < self._me.node_id:
            self._beats.soon()  # tells the peer that it has to dial
        self._out.report(Level.INFO, f"the stream to node {self.names[peer_id]} broke")

    def _end_stream(self, peer_id: int, now_ms: int) -> None:
        """End a stream that is of no use, so that a new one is opened."""
        self.reach_changed = True
        self._streams.end(peer_id, now_ms)

    def sent_nonsense(self, peer_id: int, error: Malformed, now_ms: int) -> None:
        """Close a stream on which an invalid message has arrived."""
        self.malformed += 1
        self._out.report(Level.WARNING, f"node {self.names[peer_id]} sent nonsense ({error}): stream closed")
        self._end_stream(peer_id, now_ms)

    def send(self, entry: ToMember, effects: list[Effect], now_ms: int) -> None:
        """Add the effects that send a message. Give up a peer that accepts no more messages."""
        if not self._streams.send(entry, effects, member=self._is_member(entry.target)):
            self._membership.give_up(entry.target, now_ms)
            self.reach_changed = True
