"""Links that flap, and links that lose large packets."""

import random

import pytest

from messaging.links import flaps, mtu
from messaging.links.monitor import LinkMonitor
from messaging.links.silent_links import flapping_links, narrow_links

BEAT_US = 200_000


class Listener:
    """Node 1 hears the heartbeats of node 2."""

    def __init__(self):
        self.monitor = LinkMonitor(1, {1: "n1", 2: "n2"}, [[2]], (), warntime_ms=500, deadtime_ms=1000)
        self.now_us, self.sequence = 10_000_000, 0

    def hear(self, pattern):
        """`.` arrives, `x` is lost, `_` is never sent, and `!` arrives without a pause."""
        for each in pattern:
            self.now_us += BEAT_US * (each != "!")
            self.sequence += each != "_"
            if each in ".!":
                self.monitor.arrived(0, 2, self.sequence, b"\0", True, self.now_us)
        return self.monitor.status(0, {}, self.now_us)[0]["flapping"]


def test_the_third_interruption_is_flapping_until_the_link_has_been_calm():
    listener = Listener()
    assert listener.hear("...xx...xxxx...") is None
    assert listener.hear("xxx.") == {"interruptions": 3, "longest_ms": 1000}
    assert listener.hear("." * (flaps.CALM_US // BEAT_US)) is not None
    assert listener.hear(".") is None and listener.hear("xx.xx.") is None


def test_frequent_single_losses_are_flapping():
    assert Listener().hear("..x" * 9 + ".")["interruptions"] == 3


@pytest.mark.parametrize(
    "pattern",
    ["..____" * 20, "..____!!!!" * 20, ("." * 20 + "x") * 50, "." + "x" * 500 + "..."],
    ids=["busy sender", "busy receiver", "rare losses", "one long outage"],
)
def test_a_link_does_not_flap_because_of(pattern):
    assert Listener().hear(pattern) is None


def test_a_buffer_that_overflows_is_no_interruption():
    listener = Listener()
    for _ in range(5):
        listener.hear(".____!")
        listener.sequence += 10
        assert listener.hear("!") is None


def test_reboots_are_no_interruptions():
    listener = Listener()
    for _ in range(5):
        listener.monitor.restarted(2)
        listener.sequence = 0
        assert listener.hear("xxxxx..xxx....") is None


@pytest.mark.parametrize("seed", range(5))
def test_an_hour_with_one_loss_in_a_thousand_is_calm(seed):
    dice, listener = random.Random(seed), Listener()
    assert not any(listener.hear("x" if dice.random() < 0.001 else ".") for _ in range(18_000))


def judged(rounds, verdict=None):
    """`+`: both pings came back. `s`: only the small one. `l`: only the large one. `-`: none."""
    verdict = verdict or mtu.Verdict()
    for each in rounds:
        verdict.on_round(1500, large=each in "+l", small=each in "+s")
    return verdict.lost_bytes


@pytest.mark.parametrize(
    ("rounds", "lost"),
    [("sssss", 1500), ("sssss--", 1500), ("ssss", None), ("sssss+", None), ("ssss-ssss", None), ("-l" * 9, None)],
)
def test_only_small_pings_that_pass_alone_show_a_black_hole(rounds, lost):
    assert judged(rounds) == lost


def test_a_path_whose_mtu_the_kernel_learns_is_judged_anew():
    verdict = mtu.Verdict()
    judged("ssss", verdict)
    verdict.on_round(1400, large=False, small=True)
    assert verdict.lost_bytes is None


@pytest.mark.parametrize(("state", "count"), [("alive", 1), ("late", 1), ("dead", 0)])
def test_only_links_to_online_nodes_are_reported(state, count):
    peer = {"name": "n2", "state": "up", "flapping": {"interruptions": 4, "longest_ms": 2500}, "lost_bytes": 9000}
    answer = {"peers": [{"name": "n2", "state": state}], "links": [{"number": 1, "peers": [peer]}]}
    assert flapping_links(answer) == ["link 1 to n2 flaps: it was interrupted 4 times, for up to 2.5 s"] * count
    assert [(each.condition, each.nodes) for each in narrow_links(answer)] == [("link-1", ("n2",))] * count


def test_messaging_of_an_earlier_version_reports_nothing():
    answer = {"peers": [{"name": "n2", "state": "alive"}], "links": [{"number": 0, "peers": [{"name": "n2"}]}]}
    assert flapping_links(answer) == narrow_links(answer) == []
