"""The quality of a link: two monitors exchange heartbeats over a line with delay, loss, and a multicast group that may
be blocked.
"""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from messaging.errors import Malformed
from messaging.links.monitor import MAX_REPORTS_BYTES, LinkMonitor, LinkState

WARN_MS, DEAD_MS, BEAT_US = 500, 1000, 200_000
NAMES = {1: "n1", 2: "n2"}


class Line:
    """Two nodes and one link. `group` and `own`: which packets pass, in each direction."""

    def __init__(self, links: int = 1) -> None:
        self.now_us = 10_000_000
        self.ends = {
            node: LinkMonitor(node, NAMES, [[3 - node]] * links, groups=[0], warntime_ms=WARN_MS, deadtime_ms=DEAD_MS)
            for node in NAMES
        }
        self.sequence = {(node, link): 0 for node in NAMES for link in range(links)}
        self.delay_us = 1000
        self.group = {1: True, 2: True}
        self.own = True
        self.losses: dict[int, int] = {1: 0, 2: 0}
        self.told: list[str] = []

    def beat(self, *links: int) -> None:
        """Let each node send on these links, then let both check their links."""
        for node, end in self.ends.items():
            peer = 3 - node
            for link in links:
                self.sequence[node, link] += 1
                number = self.sequence[node, link]
                data = end.reports(link, number, {peer: self.losses[node]}, self.now_us) + b"beat"
                later = self.now_us + self.delay_us
                if self.group[node]:
                    assert self.ends[peer].arrived(link, node, number, data, True, later) == b"beat"
                elif self.own and peer in end.needs_unicast(link, self.now_us):
                    assert self.ends[peer].arrived(link, node, number, data, False, later) == b"beat"
            self.now_us += self.delay_us
        self.now_us += BEAT_US
        for node, end in self.ends.items():
            self.told += [f"{node}: {report.text}" for report in end.review(self.now_us, [0])]

    def state(self, node: int, link: int = 0) -> dict[str, object]:
        (answer,) = self.ends[node].status(link, {3 - node: self.losses[node]}, self.now_us)
        return answer


def test_the_round_trip_excludes_the_time_that_the_peer_waited() -> None:
    line = Line()
    line.delay_us = 7000
    for _ in range(10):
        line.beat(0)
    assert line.state(1)["rtt_ms"] == 14.0
    assert line.state(2)["rtt_ms"] == 14.0


def test_each_end_knows_the_loss_in_both_directions() -> None:
    line = Line()
    line.losses = {1: 100, 2: 25}
    for _ in range(3):
        line.beat(0)
    assert (line.state(1)["loss_in"], line.state(1)["loss_out"]) == (10.0, 2.5)
    assert (line.state(2)["loss_in"], line.state(2)["loss_out"]) == (2.5, 10.0)


def test_a_failed_link_beside_a_working_one_is_reported_once_and_again_when_it_is_back() -> None:
    line = Line(links=2)
    for _ in range(3):
        line.beat(0, 1)
    line.told.clear()
    for _ in range(12):
        line.beat(1)
    (told,) = [text for text in line.told if text.startswith("1:")]
    assert told.startswith("1: link 0 to node n2 is down: silent for 1")
    assert line.state(1)["state"] == LinkState.DOWN
    assert line.ends[1].fresh_links(2, line.now_us) == [1]
    line.told.clear()
    line.beat(0, 1)
    assert "1: link 0 to node n2 is up" in line.told


def test_the_link_with_the_highest_priority_is_the_best_unless_it_has_just_lost_something() -> None:
    line = Line(links=3)
    line.beat(0, 1, 2)
    priorities = {1: 5, 2: 9}
    assert line.ends[1].fresh_links(2, line.now_us) == [0, 1, 2]
    assert line.ends[1].fresh_links(2, line.now_us, priorities) == [2, 1, 0]
    while 2 in line.ends[1].fresh_links(2, line.now_us, priorities)[:1]:
        line.beat(0, 1)
    assert line.ends[1].fresh_links(2, line.now_us, priorities)[0] == 1


def test_a_node_that_is_silent_on_all_links_causes_no_link_report() -> None:
    line = Line(links=2)
    for _ in range(3):
        line.beat(0, 1)
    line.told.clear()
    for _ in range(12):
        line.beat()
    assert line.told == []


@pytest.mark.parametrize("blocked", [(1,), (2,), (1, 2)])
def test_a_peer_that_multicast_does_not_reach_gets_unicast_until_it_does(blocked: tuple[int, ...]) -> None:
    line = Line()
    for _ in range(5):
        line.beat(0)
    assert line.ends[1].needs_unicast(0, line.now_us) == []
    line.told.clear()
    for node in blocked:
        line.group[node] = False
    for _ in range(15):
        line.beat(0)
        silent = max(int(str(line.state(node)["silent_ms"])) for node in NAMES)
        assert silent < DEAD_MS
    assert all(line.state(node)["by_unicast"] for node in NAMES)
    assert sum("does not work both ways" in text for text in line.told) == 2
    line.group = {1: True, 2: True}
    for _ in range(10):
        line.beat(0)
    assert not any(line.state(node)["by_unicast"] for node in NAMES)
    assert sum("reaches node" in text and "again" in text for text in line.told) == 2


def test_a_peer_with_a_new_incarnation_is_measured_anew() -> None:
    line = Line()
    for _ in range(50):
        line.beat(0)
    line.sequence[2, 0] = 0
    line.ends[1].restarted(2)
    for _ in range(3):
        line.beat(0)
    assert line.state(2)["rtt_ms"] == 2.0


def test_with_thirty_two_nodes_the_reports_stay_small_and_cover_all_in_turn() -> None:
    names = {node: f"n{node}" for node in range(1, 33)}
    monitor = LinkMonitor(1, names, [range(2, 33)], [], WARN_MS, DEAD_MS)
    seen = []
    for number in range(1, 9):
        seen += monitor.due(0)
        assert len(monitor.reports(0, number, {}, 1000)) <= MAX_REPORTS_BYTES
    assert sorted(set(seen)) == list(range(2, 33))


@given(st.binary(max_size=200))
def test_reports_that_do_not_decode_are_refused_and_nothing_else_raises(data: bytes) -> None:
    monitor = LinkMonitor(1, NAMES, [[2]], [0], WARN_MS, DEAD_MS)
    try:
        rest = monitor.arrived(0, 2, 1, data, True, 1_000_000)
    except Malformed:
        return
    assert data.endswith(rest)


def is_sound_after(line: Line, beats: int, *links: int) -> bool:
    for _ in range(beats):
        line.beat(*links)
    return line.ends[1].is_sound(line.now_us)


def test_links_are_sound_only_while_each_is_heard() -> None:
    line = Line(links=2)
    assert not is_sound_after(line, 10, 0)
    assert is_sound_after(line, 10, 0, 1)
    assert not line.ends[1].is_calm(line.now_us + WARN_MS * 1000), "a silence shows before the next review"
    assert not is_sound_after(line, 10, 0)


def test_a_link_that_needs_unicast_packets_is_not_sound() -> None:
    line = Line()
    assert is_sound_after(line, 10, 0)
    line.group = {1: False, 2: False}
    assert not is_sound_after(line, 20, 0)
    assert line.ends[1].is_calm(line.now_us)
