"""The state of the streams to the peers: open ones, unsent messages, and which peers count as reached. No I/O.

A peer is *reached* if it is heard and there is a stream to its present incarnation. The node with the lower id opens
the stream, and opens a new one if it breaks. The peer still counts as reached for a deadtime after the break. Messages
that the peer did not receive before the break are sent again on the next stream.

Heartbeats and streams can overtake each other. So a late heartbeat of an ended incarnation may arrive after the stream
of the next one has opened. The channel to the newer incarnation is then set aside, and used again later. A new channel
would number its messages from 1, and the peer would drop them as repetitions.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field

from messaging.effects import CloseStream, Effect, OpenStream, SendStream
from messaging.errors import Malformed
from messaging.membership.failure_detector import Peer
from messaging.membership.outbox import Outbox, ToMember
from messaging.types import View
from messaging.wire.channel import Channel
from messaging.wire.messages import ChannelAck, ChannelData, ChannelHello, decode, encode

SETTLING = 4
"""A stream that is younger than the deadtime divided by this number may still be unknown to the peer."""

MAX_SET_ASIDE = 4
"""How many other incarnations of a peer keep their channel."""


@dataclass(slots=True)
class PeerState:
    """The stream to one incarnation of a peer."""

    incarnation: int
    channel: Channel = field(default_factory=Channel)
    dialing: bool = False
    lost_ms: int | None = None
    opened_ms: int = 0
    given_up: bool = False
    """True after messages to this member were dropped. The member is then ignored until a view without it is installed.
    """


class PeerStreams:
    """The streams to the peers, their unsent messages, and which peers count as reached.

    `grace_due_ms` is when a peer without a stream stops counting as reached.
    """

    def __init__(self, node_id: int, deadtime_ms: int, out: Outbox) -> None:
        self.grace_due_ms: int | None = None
        self._me = node_id
        self._deadtime_ms = deadtime_ms
        self._out = out
        self._peers: dict[int, PeerState] = {}
        self._set_aside: dict[int, dict[int, PeerState]] = {}
        """The states of other incarnations, by peer and incarnation."""

    def retime(self, deadtime_ms: int) -> None:
        self._deadtime_ms = deadtime_ms

    def __contains__(self, peer_id: int) -> bool:
        return peer_id in self._peers

    def has(self, peer_id: int) -> bool:
        """Return whether a stream to the peer is open."""
        state = self._peers.get(peer_id)
        return state is not None and state.channel.open

    @property
    def full(self) -> bool:
        """True if a peer has so many unread messages that nothing more should be sent."""
        return any(state.channel.full for state in self._peers.values())

    def missing(self, alive: Collection[int]) -> tuple[int, ...]:
        """Return the peers that are heard, have no stream, and should dial this node."""
        found = [
            peer_id
            for peer_id, state in self._peers.items()
            if not state.channel.open and peer_id < self._me and peer_id in alive
        ]
        return tuple(sorted(found))

    # --- who is reached

    def reached(self, alive: Mapping[int, Peer], shunned: Collection[int], now_ms: int) -> dict[int, int]:
        """Return the incarnations of the peers that are reached, and dial those without a stream. Peers in `shunned` do
        not count.
        """
        grace_until: list[int] = []
        found = {}
        for peer_id, peer in alive.items():
            state = self._peers.get(peer_id)
            if state is None or state.incarnation != peer.incarnation:
                state = self._turn_to(peer_id, peer.incarnation)
            if not state.channel.open and not state.dialing and self._me < peer_id:
                state.dialing = True
                self._out.add(OpenStream(peer_id))
            grace_ms = 0 if state.lost_ms is None else state.lost_ms + self._deadtime_ms
            if now_ms < grace_ms:
                grace_until.append(grace_ms)
            if (state.channel.open or now_ms < grace_ms) and peer_id not in shunned and not state.given_up:
                found[peer_id] = peer.incarnation
        self.grace_due_ms = min(grace_until, default=None)
        return found

    # --- streams come and go

    def is_of_the_past(self, peer_id: int, incarnation: int) -> bool:
        """Return whether a newer incarnation of the peer is known."""
        state = self._peers.get(peer_id)
        return state is not None and incarnation < state.incarnation

    def is_new(self, peer_id: int, incarnation: int) -> bool:
        """Return whether this incarnation of the peer was not known."""
        state = self._peers.get(peer_id)
        return state is None or incarnation > state.incarnation

    def opened(self, peer_id: int, incarnation: int, now_ms: int) -> None:
        """Note that a stream to a peer is open, and begin to use it for the peer's messages."""
        if self.is_new(peer_id, incarnation):
            self._turn_to(peer_id, incarnation)
        state = self._peers[peer_id]
        state.dialing = False
        state.lost_ms = None
        state.opened_ms = now_ms
        for payload in state.channel.opened():
            self._out.add(SendStream(peer_id, payload))

    def _turn_to(self, peer_id: int, incarnation: int) -> PeerState:
        """Make another incarnation of a peer the present one, and return its state."""
        others = self._set_aside.setdefault(peer_id, {})
        before = self._peers.get(peer_id)
        state = self._peers[peer_id] = others.pop(incarnation, PeerState(incarnation))
        if before is not None:
            before.channel.closed()
            before.dialing, before.lost_ms = False, None
            others[before.incarnation] = before
            if len(others) > MAX_SET_ASIDE:
                del others[min(others)]
        return state

    def closed(self, peer_id: int, now_ms: int) -> bool:
        """Note that a stream has closed. Return whether it was open."""
        state = self._peers.get(peer_id)
        if state is None or not state.channel.open:
            return False
        state.channel.closed()
        state.lost_ms = now_ms
        return True

    def end(self, peer_id: int, now_ms: int) -> None:
        """End a stream that is of no use, so that a new one is opened."""
        if self.closed(peer_id, now_ms):
            self._out.add(CloseStream(peer_id))

    def has_ended_there(self, peer_id: int, now_ms: int) -> bool:
        """Return whether a stream exists only at this end, because the peer reports that it has none.

        A peer whose connection was cut cannot tell this node, which has to dial again. If this node waited until it
        noticed the break by itself, the peer would give up first.
        """
        state = self._peers.get(peer_id)
        if state is None or not state.channel.open or self._me > peer_id:
            return False
        return now_ms - state.opened_ms >= self._deadtime_ms // SETTLING

    def lose(self, peer_id: int, *, member: bool, replaced: bool) -> None:
        """Close the stream to an ended incarnation. Keep the messages for a member, because it may return before a view
        without it.
        """
        state = self._peers.get(peer_id)
        if state is None:
            return
        state.channel.closed()
        if not member:
            state.channel.forget()
        state.dialing = False
        state.lost_ms = None
        if not replaced:  # else the present stream belongs to the next incarnation
            self._out.add(CloseStream(peer_id))

    def forget(self, peer_id: int) -> None:
        """Drop a peer that is not listed any more."""
        self._peers.pop(peer_id, None)
        self._set_aside.pop(peer_id, None)

    def installed(self, view: View) -> None:
        """Forget the messages for nodes that are not in the new view."""
        for member in view.left:
            state = self._peers.get(member.node_id)
            if state is not None and member.node_id not in view.member_ids:
                state.channel.forget()
                state.given_up = False
        for peer_id, others in self._set_aside.items():
            present = view.member(peer_id)
            for state in others.values():
                if present is None or present.incarnation != state.incarnation:
                    state.channel.forget()
                    state.given_up = False

    # --- what goes over them

    def received(self, peer_id: int, payload: bytes) -> bytes | None:
        """Return the message in a payload of a stream.

        Return None if the payload has none, or repeats an earlier one. Raise Malformed if it is invalid.
        """
        state = self._peers[peer_id]
        replies: list[bytes] = []
        body: bytes | None = None
        match decode(payload):
            case ChannelData() as data:
                body, replies = state.channel.received(data)
            case ChannelHello() as hello:
                replies = state.channel.hello(hello)
            case ChannelAck() as ack:
                state.channel.acked(ack)
            case other:
                raise Malformed(f"{type(other).__name__} outside the channel")
        for reply in replies:
            self._out.add(SendStream(peer_id, reply))
        return body

    def send(self, entry: ToMember, effects: list[Effect], *, member: bool) -> bool:
        """Add the payloads for a message to a peer. Return False if the peer has read nothing for so long that it is
        given up.
        """
        state = self._peers.get(entry.target)
        if state is None:
            return True
        effects.extend(SendStream(entry.target, payload) for payload in state.channel.send(encode(entry.message)))
        if not state.channel.overflowing:
            return True
        state.channel.forget()
        state.given_up = member
        return False
