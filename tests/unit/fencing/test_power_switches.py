"""Which devices get an `on` after a fencing, with which limits, and when it is no longer due."""

from dataclasses import replace

import pytest
from test_fencer_core import OK, REFUSED, Room

from agents.types import AgentId, OperationResult
from fencing.core import ENVIRONMENT
from fencing.devices import AgentAbilities, Device, read
from fencing.history import History
from fencing.pending_on import REPEAT_MS, PendingOn, PendingOns
from fencing.topology import Level

LIBRARY = AgentAbilities(library=True)
OFF = OperationResult(2)
BOTH = [Level(1, ("a", "b"), target="n2")]


def device(agent: str, name: str = "a", abilities: AgentAbilities = LIBRARY, **parameters: str) -> Device:
    return read(name, AgentId("stonith", "", agent), {"pcmk_host_list": "n1 n2", **parameters}, abilities=abilities)[0]


def orders(room: Room, *results: OperationResult) -> list[str]:
    """Reboot n2, and return all orders. The agents end with these results, and then succeed."""
    room.fence(action="reboot")
    given, left = [], list(results)
    while room.runs:
        given.append(" ".join(room.at_work()[0]))
        room.done(left.pop(0) if left else OK)
    return given


NO_SWITCHES = {
    "azure by network": device("fence_azure_arm", network_fencing="on"),
    "its old spelling": device("fence_azure_arm", **{"network-fencing": "1"}),
    "even with a method": device("fence_azure_arm", network_fencing="true", method="onoff"),
    "security groups": device("fence_aws_vpc_net"),
    "unknown agent of the library": device("fence_firewall"),
    "unknown script": device("fence_script", abilities=AgentAbilities()),
}


@pytest.mark.parametrize("used", NO_SWITCHES.values(), ids=NO_SWITCHES)
def test_a_device_that_is_not_known_to_switch_power_never_gets_an_on(used: Device) -> None:
    assert orders(Room(used)) == ["a reboot"]
    assert orders(Room(used), REFUSED, REFUSED, OFF) == ["a reboot", "a reboot", "a status", "a off"]
    assert orders(Room(used, device("fence_apc", "b"), levels=BOTH)) == ["a off", "b off", "b on"]


@pytest.mark.parametrize(
    ("used", "expected"),
    [
        (device("fence_azure_arm"), ["a off", "a on"]),
        (device("fence_azure_arm", network_fencing="false"), ["a off", "a on"]),
        (device("fence_own", abilities=AgentAbilities(method="onoff")), ["a off", "a on"]),
        (device("fence_ipmilan", method="cycle"), ["a reboot"]),
        (device("fence_ipmilan", pcmk_reboot_action="off"), ["a off"]),
        (device("fence_ipmilan", pcmk_off_action="diag"), ["a reboot"]),
        (device("fence_ipmilan", pcmk_on_action="up"), ["a reboot"]),
        (device("fence_sbd", method="onoff"), ["a reboot"]),
    ],
)
def test_a_reboot_is_divided_only_if_that_is_what_the_agent_would_do(used: Device, expected: list[str]) -> None:
    assert orders(Room(used)) == expected


@pytest.mark.parametrize(
    ("second", "ons"),
    [
        (device("external/rackpdu", "b"), ["a on", "b on"]),
        (device("fence_apc", "b", pcmk_on_action="up"), ["a on", "b up"]),
        (device("fence_apc", "b", pcmk_reboot_action="off"), ["a on"]),
        (device("fence_sbd", "b", method="onoff"), ["a on"]),
        (device("fence_heuristics_ping", "b", method="cycle"), ["a on"]),
    ],
)
def test_a_level_switches_on_again_as_each_device_is_configured(second: Device, ons: list[str]) -> None:
    assert orders(Room(device("fence_apc"), second, levels=BOTH)) == ["a off", "b off", *ons]


@pytest.mark.parametrize(
    ("limits", "expected_ms"),
    [({"pcmk_reboot_timeout": "200s"}, 200_000), ({"pcmk_reboot_timeout": "200s", "pcmk_on_timeout": "300s"}, 300_000)],
)
def test_the_on_has_the_limits_of_the_off_unless_it_has_its_own(limits: dict[str, str], expected_ms: int) -> None:
    room = Room(device("fence_vmware_rest", **limits))
    room.fence(action="reboot")
    room.done()
    (run,) = room.runs.values()
    assert (run.operation.action, run.operation.timeout_ms) == ("on", expected_ms)
    assert run.operation.environment == ENVIRONMENT


def test_no_on_follows_an_off_that_was_not_confirmed() -> None:
    assert orders(Room(device("fence_apc")), REFUSED, REFUSED) == ["a off", "a off"]
    assert "a on" not in orders(Room(device("fence_apc"), device("fence_apc", "b"), levels=BOTH), OK, REFUSED, REFUSED)

    contradicted = Room(device("fence_apc"))
    contradicted.fencer.proves = True
    assert orders(contradicted) == ["a off", "a status"]
    contradicted.heard()
    assert not contradicted.answers[0].confirmed and not contradicted.runs


@pytest.mark.parametrize("how", ["confirm", "outlived"])
def test_no_on_follows_a_reboot_that_ends_without_its_device(how: str) -> None:
    room = Room(device("fence_apc"))
    room.fence(action="reboot")
    room.take(getattr(room.fencer, how)("n2", *(["root"] if how == "confirm" else []), room.now, 0))
    room.done()
    assert not room.runs and not room.fencer.due.open()


def test_the_next_member_repeats_a_failed_on_but_never_the_target() -> None:
    room = Room(device("fence_apc"))
    room.fencer.on_members(["n2", "n3"], {"a": "n2"})
    room.fence(action="reboot")
    room.done()
    places = []
    for _ in range(3):
        places += [on for _, _, on in room.where()]
        room.done(REFUSED)
        room.take(room.fencer.switch_on("n2", room.now))
    assert places == ["n1", "n3", "n1"]


def test_a_device_that_no_longer_switches_power_gets_no_repetition() -> None:
    room = Room(device("fence_azure_arm"))
    assert orders(room, OK, REFUSED) == ["a off", "a on"]
    room.fencer.configure([device("fence_azure_arm", network_fencing="on")])
    assert room.fencer.switch_on("n2", room.now) == []


def test_a_later_reboot_interrupts_the_on_of_each_outlet() -> None:
    """Otherwise the two outlets might never be off at the same time."""
    room = Room(device("fence_apc"), device("fence_apc", "b"), levels=BOTH)
    room.fence(action="reboot")
    room.done()
    room.done()
    ons = sorted(room.runs)
    room.fence(action="reboot")
    assert room.stopped == ons and room.fencer.switch_on("n2", room.now) == []


RECORD = PendingOn("n2", ("n1", 100, 1), 5_000, {"a": 60_000, "b": 60_000}, frozenset(("n1",)), several=True, life=7)


def test_a_record_keeps_its_age_on_a_member_with_another_clock() -> None:
    there = PendingOn.from_json(RECORD.to_json(6_000), 91_000)
    assert there == replace(RECORD, off_ms=90_000)
    assert there.is_repeated(90_000 + REPEAT_MS - 1) and not there.is_repeated(90_000 + REPEAT_MS)


def test_an_old_copy_brings_no_on_back() -> None:
    due = PendingOns(History())
    for copy in (RECORD.without("a"), RECORD, RECORD.without("b"), RECORD, replace(RECORD, key=("n3", 1, 1), off_ms=1)):
        due.take(copy)
    assert due.open() == []


def test_the_second_outlet_is_due_only_while_the_node_stays() -> None:
    due = PendingOns(History())
    due.take(RECORD.without("a"))
    for members in ({"n2": 7}, {}, {"n2": 8}):
        due.on_members(members)
        assert due.open()
    due.on_members({})
    assert not due.open()
