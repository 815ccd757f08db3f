"""The check whether a node still has its network: its timing rules, the choice of witnesses, and the packets."""

from collections.abc import Collection
from pathlib import Path

import pytest

from messaging.links import witness_probe
from messaging.links.arp import ADVERTISEMENT, advertised, answered, group_of, request, solicitation
from messaging.links.witnesses import (
    MAX_WITNESSES,
    Outlook,
    Tables,
    Witness,
    choose,
    read_addresses,
    read_neighbours,
    read_routes,
    read_routes_v6,
)
from messaging.quorum.network_state import LEAST_SETTLE_MS, Finding, NetworkState

DEADTIME_MS = 1000
HARDWARE = bytes.fromhex("020000000001")

ROUTES = """\
Iface	Destination	Gateway 	Flags	RefCnt	Use	Metric	Mask		MTU	Window	IRTT
eth0	00000000	FE00000A	0003	0	0	0	00000000	0	0	0
eth0	0000000A	00000000	0001	0	0	0	00FFFFFF	0	0	0
eth1	0001000A	00000000	0001	0	0	0	00FFFFFF	0	0	0
eth2	0002000A	00000000	0001	0	0	0	00FFFFFF	0	0	0
eth3	0003000A	00000000	0000	0	0	0	00FFFFFF	0	0	0
"""
NEIGHBOURS = """\
IP address       HW type     Flags       HW address            Mask     Device
10.0.0.7         0x1         0x2         02:00:00:00:00:07     *        eth0
10.0.2.2         0x1         0x2         02:00:00:00:00:02     *        eth2
10.0.2.50        0x1         0x2         02:00:00:00:00:50     *        eth2
10.0.2.51        0x1         0x0         00:00:00:00:00:00     *        eth2
"""


ADDRESSES = "fd000000000000000000000000000001 04 40 00 82     eth4\n"
MEMBERS = ["10.0.2.1", "10.0.2.2"]


def seen(own: list[str], resources: Collection[str] = (), neighbours: str = NEIGHBOURS) -> Outlook:
    tables = Tables(read_routes(ROUTES), read_neighbours(neighbours), read_addresses(ADDRESSES))
    return choose(tables, own=own, members=MEMBERS, resources=resources)


GATEWAY = Witness("10.0.0.254", "eth0")


def test_the_gateway_is_the_witness_whatever_the_links_go_over() -> None:
    assert seen(["10.0.0.1"]) == Outlook((GATEWAY,), True, ("eth0",))
    assert seen(["10.0.1.1"]) == Outlook((GATEWAY,), True, ("eth0", "eth1")), (
        "a direct cable between the nodes has no witness"
    )
    assert seen(["fd00::1"]) == Outlook((GATEWAY,), True, ("eth0", "eth4"))


def test_a_router_reads_a_part_of_its_routes_and_keeps_one_for_each_gateway(tmp_path: Path) -> None:
    many = "".join(f"eth0\t{n:06X}0B\tFE00000A\t0003\t0\t0\t0\t00FFFFFF\t0\t0\t0\n" for n in range(50_000))
    (tmp_path / "route").write_text(ROUTES + many)
    text = witness_probe.kernel_text(str(tmp_path / "route"))
    assert text.endswith("\n")
    assert len(text) < witness_probe.MAX_TABLE_BYTES + 200
    assert read_routes(text) == read_routes(ROUTES)


def test_the_smallest_network_decides_the_interface_of_an_address() -> None:
    wide = "eth5\t0000000A\t00000000\t0001\t0\t0\t0\t0000FFFF\t0\t0\t0\n"
    tables = Tables(read_routes(ROUTES + wide), [], {})
    for address, interfaces in (("10.0.1.9", ("eth1",)), ("10.0.9.9", ("eth5",)), ("::a00:109", ())):
        assert choose(tables, own=[], members=[], resources=[address]).interfaces == interfaces


ROUTES_V6 = """\
fd000000000000010000000000000000 40 00000000000000000000000000000000 00 00000000000000000000000000000000 00000100 00000001 00000000 00000001     eth0
fd000000000000020000000000000000 40 00000000000000000000000000000000 00 00000000000000000000000000000000 00000100 00000001 00000000 00000001     eth1
00000000000000000000000000000000 00 00000000000000000000000000000000 00 fe800000000000000000000000000fee 00000400 00000002 00000000 00000003     eth0
fd000000000000010000000000000001 80 00000000000000000000000000000000 00 00000000000000000000000000000000 00000000 00000003 00000000 80200001     eth0
00000000000000000000000000000001 80 00000000000000000000000000000000 00 00000000000000000000000000000000 00000000 00000004 00000000 80200001       lo
00000000000000000000000000000000 00 00000000000000000000000000000000 00 00000000000000000000000000000000 ffffffff 00000001 00000000 00200200       lo
"""


def seen_by_v6(own: list[str], resources: Collection[str] = ()) -> Outlook:
    tables = Tables(read_routes_v6(ROUTES_V6), [], {})
    return choose(tables, own=own, members=["fd00:0:0:1::1", "fd00:0:0:1::2"], resources=resources)


def test_the_gateway_of_ipv6_is_a_witness_too() -> None:
    gateway = Witness("fe80::fee", "eth0")
    assert seen_by_v6(["fd00:0:0:1::1"]) == Outlook((gateway,), True, ("eth0",))
    assert seen_by_v6(["fd00:0:0:2::1"]) == Outlook((gateway,), True, ("eth0", "eth1"))
    assert seen_by_v6(["fd00:0:0:1::1"], ["fd00:0:0:1::100"]) == Outlook((gateway,), True, ("eth0",))
    assert seen_by_v6(["fd00:0:0:1::1"], ["fd00:0:0:2::100"]) == Outlook((), False, ("eth1",)), (
        "that network has no witness"
    )
    assert seen_by_v6(["::1"]) == Outlook()


def test_if_resources_have_addresses_only_their_networks_count() -> None:
    neighbour = Witness("10.0.2.50", "eth2")
    assert seen(["10.0.1.1"], ["10.0.2.100"]) == Outlook((neighbour,), False, ("eth2",)), (
        "that network has no gateway, and members are no witnesses"
    )
    assert seen(["10.0.1.1"], ["10.0.0.100"]) == Outlook((GATEWAY,), True, ("eth0",))
    assert seen(["10.0.0.1"], ["192.168.9.9"]) == Outlook((GATEWAY,), True, ("eth0",)), (
        "this node has no interface in that network"
    )


@pytest.mark.parametrize("own", [["127.0.0.1"], ["10.0.0.1", "127.0.0.1"], ["::1"], ["alice"], []])
def test_a_cluster_on_loopback_has_no_witnesses(own: list[str]) -> None:
    assert seen(own) == Outlook()


def test_many_neighbours_are_not_all_asked() -> None:
    lines = [f"10.0.2.{n} 0x1 0x2 02:00:00:00:00:07 * eth2" for n in range(3, 100)]
    found = seen(["10.0.2.1"], ["10.0.2.9"], "\n".join(["", *lines])).witnesses
    assert len(found) == MAX_WITNESSES
    assert Witness("10.0.2.9", "eth2") not in found


def test_only_a_reply_to_this_node_counts_as_an_answer() -> None:
    question = request(HARDWARE, "10.0.0.1", "10.0.0.254")
    assert answered(question, HARDWARE) == ""
    reply = question[:6] + b"\0\2" + b"\2" * 6 + question[24:28] + HARDWARE + question[14:18]
    assert answered(reply, HARDWARE) == "10.0.0.254"
    assert answered(reply, b"\7" * 6) == ""
    assert answered(reply[:20], HARDWARE) == ""


# --- over time


def looked(word: Finding, now_ms: int = 0, *, whole: bool = False) -> NetworkState:
    sight = NetworkState(DEADTIME_MS, 200)
    sight.found(Finding.SEES, now_ms, whole=True)
    assert sight.look(now_ms)
    sight.found(word, now_ms + 10, whole=whole)
    return sight


def test_without_witnesses_no_node_is_cut_off() -> None:
    sight = NetworkState(DEADTIME_MS, 200)
    assert not sight.look(0)
    sight.found(Finding.UNKNOWN, 5, whole=False)
    assert not sight.cut_off


def test_a_finding_expires_after_a_deadtime() -> None:
    sight = looked(Finding.SEES)
    assert sight.fresh(DEADTIME_MS - 1)
    assert not sight.fresh(DEADTIME_MS), "the age counts from the start of the check"
    assert sight.look(DEADTIME_MS)
    assert not sight.fresh(DEADTIME_MS), "it stays expired during the next check"


def test_a_node_that_regains_its_network_counts_as_cut_off_a_little_longer() -> None:
    sight = looked(Finding.BLIND)
    assert sight.cut_off
    sight.found(Finding.SEES, 1000, whole=False)
    sight.expire(1000 + LEAST_SETTLE_MS - 1)
    assert sight.cut_off
    assert sight.due_ms == 1000 + LEAST_SETTLE_MS
    sight.expire(sight.due_ms)
    assert not sight.cut_off


def test_a_whole_cluster_needs_no_settling_time() -> None:
    sight = looked(Finding.BLIND)
    sight.found(Finding.SEES, 1000, whole=True)
    assert not sight.cut_off


def test_an_unanswered_check_counts_as_blind_until_a_late_answer_arrives() -> None:
    sight = looked(Finding.SEES)
    assert sight.look(500)
    sight.expire(700)
    assert sight.cut_off
    sight.found(Finding.SEES, 710, whole=False)
    assert not sight.cut_off


def test_a_witness_that_answers_no_node_is_ignored_until_it_answers_one() -> None:
    sight = looked(Finding.BLIND, whole=True)
    sight.compare(100, whole=True, all_blind=True)
    sight.expire(100 + DEADTIME_MS)
    assert not sight.cut_off
    sight.found(Finding.BLIND, 2000, whole=False)
    assert not sight.cut_off
    sight.compare(3000, whole=True, all_blind=False)
    assert sight.cut_off, "another node reaches the witness, so this node's cable is at fault"


def test_time_in_which_a_node_was_silent_does_not_excuse_the_witnesses() -> None:
    sight = looked(Finding.BLIND, whole=True)
    sight.compare(100, whole=True, all_blind=True)
    sight.expire(100 + DEADTIME_MS, DEADTIME_MS - 50)
    assert not sight.out_of_order, "all heard each other for 50 ms only"
    assert sight.due_ms == 100 + 2 * DEADTIME_MS - 50
    sight.look(100 + DEADTIME_MS)
    sight.found(Finding.BLIND, 110 + DEADTIME_MS, whole=False)
    sight.expire(100 + 3 * DEADTIME_MS)
    assert not sight.out_of_order, "a node was late, so the time begins anew"
    assert sight.cut_off


@pytest.mark.parametrize("word", [Finding.LINKED, Finding.SEES])
def test_links_that_are_up_are_as_good_as_a_witness_where_there_is_none(word: Finding) -> None:
    sight = looked(word)
    assert not sight.cut_off
    assert sight.look(5000), "the links are checked again when a node is late"


def test_a_late_answer_does_not_hasten_the_return_of_a_node_that_was_known_to_be_cut_off() -> None:
    sight = looked(Finding.BLIND)
    assert sight.look(DEADTIME_MS)
    sight.expire(DEADTIME_MS + 200)
    assert not sight.looking
    sight.found(Finding.SEES, DEADTIME_MS + 300, whole=False)
    assert sight.cut_off, "a switch has started, and the others may not be heard yet"
    sight.expire(DEADTIME_MS + 300 + LEAST_SETTLE_MS)
    assert not sight.cut_off


def test_only_an_advertisement_from_the_segment_answers_for_an_ipv6_address() -> None:
    question = solicitation(HARDWARE, "fe80::fee")
    assert question[-6:] == HARDWARE
    assert advertised(question, 255) == ""
    answer = bytes([ADVERTISEMENT]) + question[1:]
    assert advertised(answer, 255) == "fe80::fee"
    assert advertised(answer, 64) == "", "it came through a router"
    assert advertised(answer[:20], 255) == ""
    assert group_of("fd00::12:3456") == "ff02::1:ff12:3456"
