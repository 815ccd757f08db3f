"""VRRP's packets, settings and state machine. The lab tests put them beside keepalived."""

from contextlib import suppress
from dataclasses import replace
from ipaddress import ip_address

import pytest
from hypothesis import given, seed, settings
from hypothesis import strategies as st

from agents.network.vrrp.packet import Advert, Rejected, decode, encode
from agents.network.vrrp.router import GROUP_START_MS, Advertise, Announce, Facts, Router, State
from agents.network.vrrp.settings import Instance, read_instance, read_track, weight_of

LOW, OWN, HIGH = (ip_address(f"192.0.2.{each}") for each in (1, 2, 3))
ONE = read_instance("id=51 nic=eth0 addresses=192.0.2.100", "secret")
TWO = read_instance("id=52 nic=eth1 addresses=198.51.100.1 version=3")
HOLDS = Facts(has_any=True, has_all=True)
DOWN_MS, SKEW_MS = 3609, 609
QUICK = settings(max_examples=60, deadline=None)


@st.composite
def instances(draw: st.DrawFn) -> Instance:
    family, version = draw(st.sampled_from([(4, 2), (4, 3), (6, 3)]))
    source, *addresses = draw(st.lists(st.ip_addresses(v=family).map(str), min_size=2, max_size=5))
    interval_ms = draw(st.integers(1, 255)) * (1000 if version == 2 else 160)
    return read_instance(
        f"id={draw(st.integers(1, 255))} nic=eth0 version={version} interval_ms={interval_ms} source={source} "
        f"addresses={','.join(addresses)} pseudo_header={draw(st.integers(0, 1))}",
        draw(st.text("abcü '", max_size=10)),
    )


@seed(1)
@QUICK
@given(instances(), st.integers(0, 255))
def test_an_advertisement_is_read_as_written_and_no_part_of_it_is(instance: Instance, priority: int) -> None:
    assert instance.source is not None
    ends = (instance.source, instance.to[0])
    data = encode(instance, priority, *ends)
    assert decode(instance, data, *ends, 255) == Advert(priority, instance.interval_ms, instance.source)
    for length in range(len(data)):
        with suppress(Rejected):
            assert decode(instance, data[:length], *ends, 255) is None


@seed(2)
@QUICK
@given(instances(), st.binary(max_size=60))
def test_arbitrary_bytes_are_no_advertisement(instance: Instance, rest: bytes) -> None:
    assert instance.source is not None
    data = bytes([instance.version << 4 | 1, instance.id]) + rest
    with suppress(Rejected):
        assert decode(instance, data, instance.source, instance.to[0], 255) is None


@seed(3)
@QUICK
@given(st.sampled_from(["id", "version", "priority", "interval_ms", "addresses", "to", "x"]), st.text("019.:,-= ²"))
def test_settings_are_refused_or_can_be_sent(name: str, value: str) -> None:
    try:
        instance = read_instance(f"id=1 nic=eth0 {name}={value}")
    except ValueError:
        return
    assert encode(instance, instance.priority, instance.to[0], instance.to[0])[1] == instance.id


@pytest.mark.parametrize("instance", [ONE, TWO])
def test_each_flipped_bit_is_noticed(instance: Instance) -> None:
    data = encode(instance, 100, OWN, instance.to[0])
    for bit in range(len(data) * 8):
        with suppress(Rejected):
            assert decode(instance, (int.from_bytes(data) ^ 1 << bit).to_bytes(len(data)), OWN, ONE.to[0], 255) is None


@pytest.mark.parametrize(
    ("sender", "hops", "why"),
    [
        (ONE, 254, "another network"),
        (replace(ONE, password=b"other"), 255, "password"),
        (replace(ONE, password=b""), 255, "password"),
        (replace(ONE, version=3), 255, "version"),
        (replace(ONE, interval_ms=2000), 255, "interval"),
        (replace(ONE, addresses=(LOW,)), 255, "addresses"),
    ],
)
def test_a_stranger_is_rejected_with_the_reason(sender: Instance, hops: int, why: str) -> None:
    with pytest.raises(Rejected, match=why):
        decode(ONE, encode(sender, 200, HIGH, ONE.to[0]), HIGH, ONE.to[0], hops)


def test_weights_add_up_unless_there_is_a_fault() -> None:
    tracks = [read_track(word) for word in ("a:0:-20", "b:1:2", "link:0:fault")]
    assert weight_of(tracks, {"a": "0", "b": "1", "link": "1"}) == -18
    assert weight_of(tracks, {"link": "0"}) is None


def started(facts: Facts, *members: Instance) -> Router:
    router = Router(members or [ONE])
    router.on_facts(facts, 0)
    return router


def state_at(router: Router, now_ms: int) -> State:
    assert router.on_facts(Facts(), now_ms) == []
    return router.state


def test_the_winner_is_silent_until_it_has_the_addresses() -> None:
    router = started(Facts())
    assert [state_at(router, at) for at in (DOWN_MS - 1, DOWN_MS, 60_000)] == [State.BACKUP, State.READY, State.READY]
    sent = [router.on_facts(HOLDS, at) for at in (60_001, 61_000, 61_001)]
    assert sent == [[Advertise(ONE, 100)], [], [Advertise(ONE, 100)]]


def test_a_group_that_starts_only_in_part_advertises_later() -> None:
    router = started(Facts())
    state_at(router, DOWN_MS)
    assert router.on_facts(Facts(has_any=True), DOWN_MS + 1) == []
    assert router.on_facts(Facts(has_any=True), DOWN_MS + GROUP_START_MS) == [Advertise(ONE, 100)]


@pytest.mark.parametrize(
    ("priority", "preempt", "due_ms"),
    [(100, True, 500 + DOWN_MS), (99, True, DOWN_MS), (99, False, 500 + DOWN_MS), (0, False, 500 + SKEW_MS)],
)
def test_a_backup_waits_as_the_advertisement_says(priority: int, preempt: bool, due_ms: int) -> None:
    instance = replace(ONE, preempt=preempt)
    router = started(Facts(), instance)
    assert router.on_advert(instance, Advert(priority, 1000, LOW), OWN, 500) == []
    assert [state_at(router, at) for at in (due_ms - 1, due_ms)] == [State.BACKUP, State.READY]


def test_the_higher_address_decides_between_equal_masters() -> None:
    router = started(HOLDS)
    assert router.on_advert(ONE, Advert(100, 1000, LOW), OWN, 1) == [Advertise(ONE, 100), Announce()]
    router.on_advert(ONE, Advert(100, 1000, HIGH), OWN, 2)
    assert router.state is State.BACKUP


@pytest.mark.parametrize("facts", [Facts(), replace(HOLDS, weight=None), replace(HOLDS, leaving=True)])
def test_a_master_resigns_once(facts: Facts) -> None:
    router = started(HOLDS)
    assert [router.on_facts(facts, at) for at in (1, 9000)] == [[Advertise(ONE, 0)], []]


def test_a_leaving_master_serves_until_it_is_replaced_and_then_prompts_its_successor() -> None:
    router, leaving = started(HOLDS), replace(HOLDS, leaving=True)
    router.on_facts(leaving, 1)
    assert router.state is State.LEAVING
    router.on_advert(ONE, Advert(50, 1000, LOW), OWN, 600)
    assert router.on_facts(leaving, 650) == []
    sent = [router.on_facts(Facts(leaving=True), at) for at in range(700, 9000, 50)]
    assert list(filter(None, sent)) == [[Advertise(ONE, 1)]] * 3
    assert router.state is State.BACKUP


def test_a_sync_group_wins_and_loses_as_a_whole() -> None:
    router = started(HOLDS, ONE, TWO)
    assert router.on_advert(ONE, Advert(200, 1000, LOW), OWN, 0) == [Advertise(TWO, 0)]
    router.on_advert(ONE, Advert(200, 1000, LOW), OWN, 3000)
    assert router.due_ms == 3000 + DOWN_MS


def test_the_router_is_silent_beside_keepalived_and_continues_after_it() -> None:
    router = Router([ONE])
    assert router.on_facts(replace(HOLDS, keepalived=True), 0) == []
    assert router.on_advert(ONE, Advert(1, 1000, LOW), OWN, 1) == []
    assert router.on_facts(replace(HOLDS, weight=200), 2) == [Advertise(ONE, 254)]


def test_a_preempt_delay_spares_a_lower_master_but_not_a_lost_one() -> None:
    slow = replace(ONE, preempt_delay_ms=20_000)

    def ready_after_s(priorities: list[int]) -> int:
        router = Router([slow])
        for second in range(100):
            router.on_facts(Facts(), second * 1000)
            if router.state is State.READY:
                break
            if second < len(priorities):
                router.on_advert(slow, Advert(priorities[second], 1000, LOW), OWN, second * 1000)
        return second

    assert ready_after_s([50] * 99) == 23
    assert ready_after_s([50] * 5) == 8
    assert ready_after_s([50] * 9 + [200] + [50] * 89) == 33


def test_the_number_of_tracked_files_is_a_weight() -> None:
    tracks = [read_track("f:fault:fault"), read_track("f:number:add")]
    assert [weight_of(tracks, {"f": each}) for each in ("0", "-7", "fault")] == [0, -7, None]
