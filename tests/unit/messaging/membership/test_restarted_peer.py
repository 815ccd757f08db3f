"""A restart makes no number start again: neither that of a channel, nor that of a view."""

import random

import pytest

from messaging.effects import Durable, Effect, SendStream
from messaging.membership.failure_detector import Peer
from messaging.membership.outbox import Outbox, ToMember
from messaging.membership.peer_streams import PeerStreams
from messaging.membership.view_numbers import SEQUENCE_RESERVE, ViewNumbers
from messaging.types import Member, View, ViewId
from messaging.wire.messages import DirectMessage, decode

OWN, ENDED, PRESENT = 7, (10, 11, 12), 20
"""Incarnations: of node 1, the ended ones of node 2, and its present one."""


class Pair:
    """Node 1 sends to the present incarnation of node 2. `arrived` has what node 2 passes on."""

    def __init__(self) -> None:
        self.outboxes = {1: Outbox(), 2: Outbox()}
        self.streams = {node: PeerStreams(node, 1000, out) for node, out in self.outboxes.items()}
        self.arrived: list[bytes] = []

    def connect(self) -> None:
        self.streams[1].opened(2, PRESENT, 0)
        self.streams[2].opened(1, OWN, 0)
        self._exchange()

    def hear(self, incarnation: int) -> None:
        """Let node 1 get a heartbeat of node 2."""
        self.streams[1].reached({2: Peer(incarnation)}, (), 0)

    def send(self, text: bytes) -> None:
        effects: list[Effect] = []
        self.streams[1].send(ToMember(2, DirectMessage(ViewId(1, 1), text)), effects, member=True)
        for effect in effects:
            self.outboxes[1].add(effect)
        self._exchange()

    def _exchange(self) -> None:
        while sent := [(node, each) for node, out in self.outboxes.items() for each in out.take()]:
            for node, effect in sent:
                if isinstance(effect, SendStream) and (body := self.streams[3 - node].received(node, effect.payload)):
                    message = decode(body)
                    assert isinstance(message, DirectMessage)
                    self.arrived.append(message.payload)


@pytest.mark.parametrize("seed", range(20))
def test_late_heartbeats_of_ended_incarnations_lose_no_message(seed: int) -> None:
    rng, pair = random.Random(seed), Pair()
    texts = [b"%d" % number for number in range(30)]
    pair.connect()
    for text in texts:
        for incarnation in sorted(rng.sample(ENDED, rng.randint(0, len(ENDED)))):
            pair.hear(incarnation)
        if rng.random() < 0.5:
            pair.connect()
        else:
            pair.hear(PRESENT)
        pair.send(text)
    pair.connect()

    assert pair.arrived == texts


@pytest.mark.parametrize(("stays", "arrived"), [(True, [b"first", b"waiting", b"last"]), (False, [b"first", b"last"])])
def test_a_channel_that_is_set_aside_keeps_messages_only_for_a_member(stays: bool, arrived: list[bytes]) -> None:
    pair = Pair()
    members = (Member(1, "n1", OWN), Member(2, "n2", PRESENT))
    pair.connect()
    pair.send(b"first")
    pair.streams[1].closed(2, 0)
    pair.send(b"waiting")
    pair.hear(ENDED[0])

    pair.streams[1].installed(View(ViewId(2, 1), members if stays else members[:1], frozenset(), True, ""))
    pair.connect()
    pair.send(b"last")

    assert pair.arrived == arrived


@pytest.mark.parametrize("leader", [1, 2, 255])
@pytest.mark.parametrize("step", [0, SEQUENCE_RESERVE - 1, SEQUENCE_RESERVE, SEQUENCE_RESERVE + 1])
def test_a_restarted_node_refuses_every_ballot_up_to_its_last_one(step: int, leader: int) -> None:
    before = ViewNumbers(Member(3, "n3", OWN), Durable(0, True))
    before.accept(ViewId(5, 1), whole=True)
    last = ViewId(5 + step, leader)
    before.accept(last, whole=True)

    after = ViewNumbers(Member(3, "n3", OWN + 1), Durable(before.ceiling, True))

    assert last <= after.promised < ViewId(before.ceiling + 1, 1)
