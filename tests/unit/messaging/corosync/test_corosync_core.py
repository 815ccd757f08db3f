"""The views and messages built on corosync's process groups keep the promises of `messaging.types`.

`World` simulates corosync: members of a ring get the same messages and changes in the same order, each at its own pace.
The verdict on quorum arrives separately, later. Partitions, merges, deaths and restarts come at random; a failing seed
is in the test's name.
"""

import random
from collections import defaultdict
from itertools import pairwise, takewhile
from pathlib import Path

import pytest

from messaging.config import Endpoint, LinkConfig, LinkMode, MessagingConfig, NodeConfig, QuorumConfig, Timers
from messaging.corosync import core
from messaging.corosync.core import Core, Effect, Event, Send
from messaging.corosync.events import Arrived, Change, GroupChanged, Process, QuorumChanged, Reason, Ring, RingChanged
from messaging.corosync.messages import Multicast, State, ToOne, decode, encode
from messaging.effects import (
    CrmAttached,
    CrmDetached,
    CrmMulticast,
    CrmSend,
    DropCrm,
    Durable,
    Notify,
    Persist,
    TimerFired,
)
from messaging.errors import Malformed
from messaging.types import Delivered, Direct, MessagingEvent, Undelivered, View, ViewId

NODES = 5


def config(me: int) -> MessagingConfig:
    nodes = tuple(NodeConfig(each, f"n{each}", 1, (Endpoint(f"10.0.0.{each}", 5410),)) for each in range(1, NODES + 1))
    return MessagingConfig(
        cluster="c",
        node_id=me,
        nodes=nodes,
        links=(LinkConfig(0, LinkMode.UNICAST, 5410),),
        timers=Timers(100, 300, 1000, 3000, 3000),
        quorum=QuorumConfig(expected_votes=NODES),
        key_file=Path("/keys"),
        state_dir=Path("/state"),
        run_dir=Path("/run"),
        corosync=True,
    )


class Node:
    """A machine: its daemon, its crm, and the events that have not reached them yet."""

    def __init__(self, world: World, me: int) -> None:
        self.world, self.me = world, me
        self.durable, self.incarnation = Durable(0, False), 0
        self.heard: list[MessagingEvent] = []
        self.lives: list[list[MessagingEvent]] = []
        self.start()

    def start(self) -> None:
        self.incarnation += 1
        self.core = Core(config(self.me), self.incarnation, self.durable)
        self.process = Process(self.me, 1000 * self.me + self.incarnation)
        self.inbox: list[Event] = []
        self.verdicts: list[QuorumChanged] = []
        self.outbox: list[bytes] = []
        self.token = 0
        self.attach()

    def attach(self) -> None:
        self.heard = []
        self.lives.append(self.heard)
        self.take(CrmAttached())

    def take(self, event: Event) -> None:
        for effect in self.core.handle(event, 0):
            self.perform(effect)

    def perform(self, effect: Effect) -> None:
        match effect:
            case Send(payload):
                self.outbox.append(payload)
            case Persist(durable):
                self.durable = durable
            case Notify(event):
                self.heard.append(event)
            case DropCrm():
                raise AssertionError("nobody's time is over here")

    @property
    def view(self) -> View | None:
        return next((event for event in reversed(self.heard) if isinstance(event, View)), None)

    def say(self) -> None:
        """Let the node's crm multicast in its current view."""
        if self.view is not None:
            self.token += 1
            self.take(CrmMulticast(self.token, self.view.view_id, f"{self.process.pid}/{self.token}".encode()))


class World:
    def __init__(self, seed: int) -> None:
        self.dice = random.Random(seed)
        self.rings = 0
        self.nodes = {each: Node(self, each) for each in range(1, NODES + 1)}
        self.parts: list[set[int]] = []
        self.form([{each} for each in self.nodes], joins=set(self.nodes))

    def form(self, parts: list[set[int]], joins: set[int] | None = None) -> None:
        """Form new rings. Messages that were ordered earlier come before the change."""
        before, starting = self.parts, joins or set()
        self.parts = parts
        self.lose_the_last(before, parts)
        for part in parts:
            old = {each: next((other for other in before if each in other), set()) for each in part}
            if all(old[each] == part for each in part) and not part & starting:
                continue
            self.rings += 1
            ring, members = Ring(self.rings, min(part)), frozenset(self.nodes[each].process for each in part)
            for each in part:
                known = {each} if each in starting else old[each]
                left = tuple(Change(other, Reason.NODE_DOWN) for other in sorted(known - part))
                joined = tuple(Change(other, Reason.NODE_UP) for other in sorted(part - known))
                joined = joined or ((Change(each, Reason.JOIN),) if each in starting else ())
                node = self.nodes[each]
                node.inbox += [GroupChanged(members, left, joined), RingChanged(ring, frozenset(part))]
                node.verdicts.append(QuorumChanged(ring, 2 * len(part) > NODES, frozenset(part)))

    def lose_the_last(self, before: list[set[int]], parts: list[set[int]]) -> None:
        """Drop the last messages for nodes that are split off. Nodes that stay together miss the same messages."""
        for old in before:
            for together in (old & part for part in parts if old & part and not old <= part):
                inboxes = [self.nodes[each].inbox for each in together]
                counts = [
                    len(list(takewhile(lambda event: isinstance(event, Arrived), reversed(inbox)))) for inbox in inboxes
                ]
                lost = self.dice.randint(0, min(counts))
                for inbox in inboxes:
                    del inbox[len(inbox) - lost :]

    def step(self) -> None:
        node = self.nodes[self.dice.choice(sorted(self.nodes))]
        match self.dice.choices(
            ("order", "deliver", "verdict", "say", "change", "die", "crm"), (30, 60, 10, 10, 1, 0.5, 0.7)
        )[0]:
            case "order" if node.outbox:
                payload = node.outbox.pop(0)
                for each in next(part for part in self.parts if node.me in part):
                    self.nodes[each].inbox.append(Arrived(node.me, payload))
            case "deliver" if node.inbox:
                node.take(node.inbox.pop(0))
            case "verdict" if node.verdicts:
                node.take(node.verdicts.pop(0))
            case "say":
                node.say()
            case "change":
                mixed = defaultdict(set)
                for each in self.nodes:
                    mixed[self.dice.choice((0, 0, 1))].add(each)
                self.form(list(mixed.values()))
            case "die":
                self.die(node)
            case "crm":
                node.take(CrmDetached(graceful=self.dice.random() < 0.5))
                node.attach()

    def die(self, node: Node) -> None:
        """Reboot the machine at once. It keeps its disk, and joins the current ring."""
        part = next(part for part in self.parts if node.me in part)
        if len(part) > 1:
            self.form([part - {node.me} if other == part else other for other in self.parts] + [{node.me}])
        node.start()
        self.form([other for other in self.parts if other != {node.me}] + [{node.me}], joins={node.me})

    def heal(self) -> None:
        """Form one ring, and deliver all pending events."""
        self.form([set(self.nodes)])
        while any(node.inbox or node.verdicts or node.outbox for node in self.nodes.values()):
            for node in self.nodes.values():
                while node.outbox:
                    payload = node.outbox.pop(0)
                    for other in self.nodes.values():
                        other.inbox.append(Arrived(node.me, payload))
                while node.verdicts:
                    node.take(node.verdicts.pop(0))
                while node.inbox:
                    node.take(node.inbox.pop(0))


def check(world: World) -> None:
    lives = [(node.me, life) for node in world.nodes.values() for life in node.lives]
    agreed: dict[ViewId, tuple[object, ...]] = {}
    ways: defaultdict[tuple[ViewId, ViewId], dict[int, tuple[set[int], list[object]]]] = defaultdict(dict)
    for me, life in lives:
        views = [event for event in life if isinstance(event, View)]
        for view in views:
            content = (view.members, view.group, view.quorate, view.reason)
            assert agreed.setdefault(view.view_id, content) == content, "two views have one id"
            assert not view.quorate or 2 * len(view.members) > NODES, "a small part has quorum"
        assert all(earlier.view_id < later.view_id for earlier, later in pairwise(views)), "ids of views do not grow"
        fates = [event.token for event in life if isinstance(event, Undelivered)]
        fates += [event.token for event in life if isinstance(event, Delivered) and event.sender == me]
        assert len(fates) == len(set(fates)), "a message has two fates"
        places = [place for place, event in enumerate(life) if isinstance(event, View)]
        for begin, end in pairwise(places):
            this, following = life[begin], life[end]
            assert isinstance(this, View)
            assert isinstance(following, View)
            got = [(event.sender, event.payload) for event in life[begin:end] if isinstance(event, Delivered)]
            if me in this.group:
                new = {member.node_id for member in following.joined}
                ways[this.view_id, following.view_id][me] = set(following.member_ids) - new, got
    for way in ways.values():
        for companions, got in way.values():
            for other in companions & way.keys():
                assert way[other] == (companions, got), (
                    "nodes that passed through the same views got different messages"
                )


@pytest.mark.parametrize("seed", range(60))
def test_promises_hold_whatever_happens(seed: int) -> None:
    world = World(seed)
    for _ in range(1500):
        world.step()
    world.heal()
    check(world)
    last = {node.view.view_id if node.view else None for node in world.nodes.values()}
    assert len(last) == 1, "the nodes are not in one view after healing"
    for node in world.nodes.values():
        assert node.view is not None
        assert node.view.quorate
        assert node.view.group == frozenset(world.nodes)
    node = world.nodes[1]
    node.say()
    node.take(CrmSend(2, b"only you"))
    world.heal()
    assert all(any(isinstance(event, Delivered) for event in other.heard[-2:]) for other in world.nodes.values())
    assert [each.me for each in world.nodes.values() if Direct(1, b"only you") in each.heard] == [2]


@pytest.mark.parametrize("reserve", [2, 4, core.CEILING_STEP])
@pytest.mark.parametrize("seed", range(4))
def test_ids_of_views_grow_across_restarts(seed: int, reserve: int, monkeypatch: pytest.MonkeyPatch) -> None:
    # With a small reserve, nodes restart at the end of their range. The number of the ring must not hide a fault.
    monkeypatch.setattr(core, "CEILING_STEP", reserve)
    monkeypatch.setattr(core, "VIEWS_OF_A_RING", 0)
    world = World(seed)
    for _ in range(10):
        world.heal()
        world.die(world.nodes[world.dice.randint(1, NODES)])
        for _ in range(100):
            world.step()
    for node in world.nodes.values():
        node.start()
    world.form([{each} for each in world.nodes], joins=set(world.nodes))
    world.heal()

    for node in world.nodes.values():
        ids = [event.view_id for life in node.lives for event in life if isinstance(event, View)]
        assert ids == sorted(set(ids))
        assert node.view is not None


def test_a_crm_that_does_not_vouch_leaves_the_group() -> None:
    world = World(0)
    world.heal()
    node = world.nodes[3]
    effects = node.core.handle(TimerFired(), 3000)
    assert any(isinstance(effect, DropCrm) for effect in effects)
    for effect in effects:
        if not isinstance(effect, DropCrm):
            node.perform(effect)
    world.heal()
    view = world.nodes[1].view
    assert view is not None
    assert (len(view.members), view.group) == (5, frozenset({1, 2, 4, 5}))


def test_messages_survive_a_round_trip() -> None:
    state = State(frozenset({Process(1, 7), Process(2, 9)}), Ring(4, 1), True, 12, 1000, True, False)
    for word in (state, Multicast(ViewId(3, 1), 9, b"\0text"), ToOne(ViewId(3, 1), 2, b"")):
        assert decode(encode(word)) == word


@pytest.mark.parametrize("data", [b"", b"x", b"m123", b"s{}", b"s[1]", b"s\xff", b"d"])
def test_nonsense_is_refused(data: bytes) -> None:
    with pytest.raises(Malformed):
        decode(data)
