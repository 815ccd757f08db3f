"""A leaving node waits for the arbiter's answer about this leave. Older answers and reports do not count."""

import pytest
from arbiter_world import INTERVAL_MS, config_of

from messaging.arbiter.core import Answer, Arbiter, Record
from messaging.arbiter.protocol import Verdict
from messaging.tiebreak import Surroundings
from messaging.tiebreak.arbiter_core import ArbiterClient, Send
from messaging.types import Member

MEMBERS = (Member(1, "n1", 1), Member(2, "n2", 1))


class Pair:
    """Two nodes that have just started, and their arbiter. Reports are answered at once."""

    def __init__(self) -> None:
        self.now = 0
        self.together = False
        self.arbiter = Arbiter({"c": Record()}, self.now)
        self.clients = {each.node_id: ArbiterClient(config_of(each.node_id, 2), each) for each in MEMBERS}
        for node_id, client in self.clients.items():
            client.leave(self.now)
            self.arbiter.on_hello(node_id, client.hello, self.now)
            client.on_connected(self.now)
            self.report(node_id)
            assert client.followed, "a start does not wait for a node that does not depend on it"
            client.stay()

    def around(self, node_id: int) -> Surroundings:
        if not self.together:
            return Surroundings(False, part=frozenset({node_id}))  # It waits for all nodes, so it needs no vote.
        part = frozenset({1, 2}) - self.clients[node_id].others_leaving
        return Surroundings(True, quorate=True, members=MEMBERS, part=part, needs=len(part) == 1)

    def report(self, node_id: int) -> None:
        client = self.clients[node_id]
        for sent in client.tick(self.around(node_id), self.now):
            assert isinstance(sent, Send)
            for effect in self.arbiter.on_report(node_id, sent.report, self.now):
                if isinstance(effect, Answer) and isinstance(effect.message, Verdict):
                    client.on_verdict(effect.message, self.now)

    def run(self, how_long_ms: int) -> None:
        for _ in range(how_long_ms):
            self.step()

    def step(self) -> None:
        self.now += 1
        for node_id in self.clients:
            self.report(node_id)


@pytest.mark.parametrize("leaver", [1, 2])
@pytest.mark.parametrize("apart_ms", [0, INTERVAL_MS + 10])
@pytest.mark.parametrize("together_ms", [0, 1, INTERVAL_MS // 2, INTERVAL_MS, 3 * INTERVAL_MS])
def test_a_node_that_stops_soon_after_its_start_waits_until_its_peer_has_the_vote(
    leaver: int, apart_ms: int, together_ms: int
) -> None:
    pair = Pair()
    pair.run(apart_ms)
    pair.together = True
    pair.run(together_ms)
    leaving, staying = pair.clients[leaver], pair.clients[3 - leaver]
    leaving.leave(pair.now)
    end_ms = pair.now + leaving.hand_over_ms
    while not leaving.followed:
        assert pair.now < end_ms
        pair.step()
    assert staying.members == {3 - leaver}
    assert staying.until_ms > pair.now


def test_two_nodes_that_stop_together_do_not_wait_for_each_other() -> None:
    pair = Pair()
    pair.together = True
    pair.run(3 * INTERVAL_MS)
    for client in pair.clients.values():
        client.leave(pair.now)
    pair.run(3 * INTERVAL_MS)
    assert all(client.followed for client in pair.clients.values())
