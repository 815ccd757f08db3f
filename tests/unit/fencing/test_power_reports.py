"""What devices say about living members, when they are asked, and what the fencer makes of it."""

from dataclasses import replace

import pytest
from test_fencer_core import Room

from agents.types import AgentId, ExecStatus, OperationResult
from crm.core.fencing.configuration import FenceConfiguration
from crm.core.fencing.fence_methods import Known, ways_to_fence
from fencing.devices import AgentAbilities, Device, read
from fencing.power import SWITCHED_OFF, WAS_OFF
from fencing.power_reports import FIRST_MS, GAP_MS, REFUSALS, TURN_MS, PowerReports, Report, Said
from fencing.topology import Level

ON, OFF, ERROR = OperationResult(0), OperationResult(2), OperationResult(1)
FOUND_OFF, ENDED = OperationResult(0, stdout=WAS_OFF + "\n"), OperationResult(0, stdout=SWITCHED_OFF + "\n")
NODES = {"n1": {}, "n2": {}}
LIVES = {"n1": 1, "n2": 1}


def device(name: str = "power", agent: str = "fence_ipmilan", **given: str) -> Device:
    parameters = {"pcmk_host_list": "n2", **given}
    return read(name, AgentId("stonith", "", agent), parameters, abilities=AgentAbilities(library=True))[0]


def host(name: str = "host") -> Device:
    return device(name, "fence_virsh", ip=name)


def reports_of(*devices: Device, levels: tuple[Level, ...] = ()) -> PowerReports:
    reports = PowerReports()
    reports.configure(devices, levels, NODES)
    return reports


def say(reports: PowerReports, name: str, result: OperationResult, at: int = 0, heard: int | None = 1) -> Report | None:
    return reports.on_answer(reports.on_question(name, "n2", 1, at), result, heard, at + 1)


def test_off_about_a_living_member_counts_until_the_device_says_on() -> None:
    reports = reports_of(device())
    say(reports, "power", OFF)
    assert reports.saying(Said.OFF) == {"power": ["n2"]}
    for nothing in (ERROR, OperationResult(0, ExecStatus.TIMEOUT), OperationResult(1, ExecStatus.NOT_CONNECTED)):
        say(reports, "power", nothing)
    say(reports, "power", ON, heard=None)
    assert reports.said("power", "n2") is Said.OFF
    say(reports, "power", ON)
    assert reports.wrong() == []


@pytest.mark.parametrize(("result", "heard"), [(OFF, None), (OFF, 2), (OperationResult(2, ExecStatus.TIMEOUT), 1)])
def test_a_member_that_died_or_restarted_and_a_timeout_prove_nothing(result, heard) -> None:
    reports = reports_of(device())
    assert say(reports, "power", result, heard=heard) is None
    assert reports.wrong() == []


def test_a_new_address_ends_the_report_and_a_new_delay_does_not() -> None:
    reports = reports_of(device(ip="a"))
    say(reports, "power", OFF)
    late = reports.on_question("power", "n2", 1, 5)
    reports.configure([device(ip="a", pcmk_delay_base="5s")], (), NODES)
    assert reports.said("power", "n2") is Said.OFF
    reports.configure([device(ip="b")], (), NODES)
    assert reports.on_answer(late, OFF, 1, 6) is None
    assert reports.wrong() == []


@pytest.mark.parametrize(
    "unasked",
    [
        replace(device(agent="fence_scsi"), unfences=True),
        device(agent="fence_vigil_sbd"),
        device(agent="fence_dummy"),
        device(agent="external/ipmi"),
        device(pcmk_status_action="monitor"),
        device(pcmk_host_list="n9"),
    ],
)
def test_devices_whose_off_may_be_right_are_not_asked(unasked: Device) -> None:
    assert reports_of(unasked).targets("power", LIVES) == []


def test_a_device_outside_the_levels_of_a_node_is_not_asked() -> None:
    reports = reports_of(device(), device("strip"), levels=(Level(1, ("strip",), target="n2"),))
    assert (reports.targets("power", LIVES), reports.targets("strip", LIVES)) == ([], ["n2"])


@pytest.mark.parametrize(
    ("monitor_ms", "answer", "pause_ms"),
    [(5_000, ON, 60_000), (120_000, ON, 120_000), (0, ON, 600_000), (10**7, ON, 600_000), (10**7, OFF, 60_000)],
)
def test_the_questions_follow_the_monitor_within_bounds(monitor_ms, answer, pause_ms) -> None:
    reports = reports_of(device())
    say(reports, "power", answer)
    assert reports.due("power", LIVES, monitor_ms, 0, pause_ms - 1) is None
    assert reports.due("power", LIVES, monitor_ms, 0, pause_ms) == "n2"
    assert reports.due("power", LIVES, monitor_ms, 1, pause_ms + TURN_MS - 1) is None
    assert reports.due("power", LIVES, monitor_ms, 1, pause_ms + TURN_MS) == "n2"


def test_a_member_that_has_restarted_is_asked_about_soon() -> None:
    reports, lives = reports_of(device()), {"n2": 2}
    say(reports, "power", ON)
    assert [reports.due("power", lives, 0, 0, at) for at in (100, 100 + FIRST_MS)] == [None, "n2"]


def test_a_device_for_several_nodes_rests_between_two_questions() -> None:
    reports = reports_of(device(pcmk_host_list="n1 n2"))
    assert [reports.due("power", LIVES, 0, 0, at) for at in (0, FIRST_MS)] == [None, "n1"]
    reports.on_question("power", "n1", 1, FIRST_MS)
    assert [reports.due("power", LIVES, 0, 0, FIRST_MS + ms) for ms in (GAP_MS - 1, GAP_MS)] == [None, "n2"]


def test_the_later_answer_counts_in_any_order_and_with_any_clocks() -> None:
    asking = reports_of(device())
    told = [say(asking, "power", result, at).to_json(9_000) for at, result in ((1_000, ON), (2_000, OFF))]
    for order in (told, told[::-1]):
        other = reports_of(device())
        for each in order:
            other.take(Report.from_json(each, 77))
        assert other.said("power", "n2") is Said.OFF


def test_a_host_that_keeps_failing_does_not_know_its_guest() -> None:
    reports = reports_of(host())
    for _ in range(REFUSALS):
        assert reports.wrong() == []
        say(reports, "host", ERROR)
    assert reports.saying(Said.UNKNOWN) == {"host": ["n2"]}
    say(reports, "host", ON)
    assert reports.wrong() == []


def test_a_guest_on_one_of_two_hosts_is_no_finding() -> None:
    reports = reports_of(host("a"), host("b"))
    say(reports, "a", OFF)
    say(reports, "b", ON)
    assert reports.wrong() == []
    say(reports, "b", OFF)
    assert [each.device for each in reports.wrong()] == ["a", "b"]


def test_a_device_that_no_longer_lists_the_node_is_not_wrong_about_it() -> None:
    reports = reports_of(device(pcmk_host_list=""))
    reports.on_not_listed(say(reports, "power", OFF), 5)
    assert reports.wrong() == []


@pytest.mark.parametrize("action", ["off", "reboot", "on"])
def test_the_fencer_does_not_use_a_wrong_device(action: str) -> None:
    room = Room(device())
    say(room.fencer.reports, "power", OFF)
    room.fence(action=action)
    assert room.at_work() == [] and not room.answers[0].confirmed
    assert "power has said that n2 is off while n2 was running" in room.answers[0].text


def test_the_fencer_and_the_check_take_the_next_level() -> None:
    devices, levels = (device(), device("strip")), (Level(1, ("power",), "n2"), Level(2, ("strip",), "n2"))
    room = Room(*devices, levels=levels)
    say(room.fencer.reports, "power", OFF)
    room.fence()
    assert room.at_work() == [("strip", "off")]
    found = ways_to_fence(FenceConfiguration(devices, levels, NODES), "n2", Known(says_off={"power": ["n2"]}))
    assert [way.devices for way in found.means] == [("strip",)]


def test_a_node_that_runs_on_its_second_power_supply_can_be_fenced() -> None:
    room = Room(device("a", "fence_apc"), device("b", "fence_apc"), levels=[Level(1, ("a", "b"), "n2")])
    say(room.fencer.reports, "a", OFF)
    room.fence()
    room.done()
    room.done()
    assert room.answers[0].confirmed


@pytest.mark.parametrize(("result", "confirmed"), [(FOUND_OFF, False), (ON, False), (ENDED, True)])
def test_a_former_host_counts_only_if_it_has_ended_the_guest(result, confirmed) -> None:
    room = Room(host())
    say(room.fencer.reports, "host", OFF)
    room.fence(action="reboot")
    assert room.at_work() == [("host", "off")]
    room.done(result)
    assert room.answers[0].confirmed is confirmed
    assert room.at_work() == [("host", "on")] * confirmed


def test_a_guest_that_has_crashed_is_fenced_and_not_started() -> None:
    room = Room(host())
    room.fence(action="reboot")
    room.done(FOUND_OFF)
    assert room.answers[0].confirmed and room.at_work() == []


@pytest.mark.parametrize(
    "levels", [(), (Level(1, ("a", "b"), "n2"),), (Level(1, ("a",), "n2"), Level(2, ("b",), "n2"))]
)
def test_a_guest_that_has_moved_since_the_last_question_is_reset_on_its_new_host(levels) -> None:
    room = Room(host("a"), host("b"), levels=levels)
    say(room.fencer.reports, "a", ON)
    say(room.fencer.reports, "b", OFF)
    room.fence(action="reboot")
    room.done(FOUND_OFF)
    assert room.answers == [] and room.at_work() == [("b", "off")]
    room.done(ENDED)
    assert room.answers[0].confirmed and room.at_work() == [("b", "on")]


@pytest.mark.parametrize(("wait_ms", "by"), [(9_000, "watchdog"), (0, "host")])
def test_the_watchdog_comes_before_a_host_that_found_nothing(wait_ms: int, by: str) -> None:
    room = Room(host())
    room.fencer.watchdog = True
    room.fence()
    room.done(FOUND_OFF)
    assert room.answers == []
    room.take(room.fencer.on_watchdog(1, wait_ms, "", room.now, 200))
    for name, at_ms in room.timers.items():
        room.take(room.fencer.on_timer(name, at_ms, 200))
    assert room.answers[0].confirmed and room.events[-1].device == by


def fenced_with_reason(room: Room, switched: OperationResult, reason: OperationResult) -> bool:
    room.fencer.proves = True
    room.fence(action="reboot")
    room.done(switched)
    assert [" --reason" in str(run.operation.parameters) for run in room.runs.values()] == [True]
    room.done(reason)
    room.heard()
    return room.answers[-1].confirmed


@pytest.mark.parametrize("more", [{}, {"pcmk_reboot_action": "off"}])
@pytest.mark.parametrize(
    ("switched", "reason", "confirmed"),
    [
        (FOUND_OFF, OFF, True),
        (FOUND_OFF, ON, False),
        (FOUND_OFF, ERROR, False),
        (FOUND_OFF, OperationResult(2, ExecStatus.TIMEOUT), False),
        (ENDED, ERROR, True),
        (ENDED, ON, False),
    ],
)
def test_the_only_host_must_say_that_its_guest_has_ended_there(more, switched, reason, confirmed) -> None:
    room = Room(device("host", "fence_virsh", plug="vm", **more))
    assert fenced_with_reason(room, switched, reason) is confirmed
    assert confirmed or room.at_work() == []


def test_a_move_is_remembered_when_the_host_forgets_it() -> None:
    room = Room(device("host", "fence_virsh", plug="vm"))
    fenced_with_reason(room, FOUND_OFF, ON)
    room.fence()
    room.done(FOUND_OFF)
    assert [each.confirmed for each in room.answers] == [False, False]
