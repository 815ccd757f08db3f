"""The fencer without agents: its choice of devices and actions, and when a node counts as fenced."""

from collections.abc import Iterable

import pytest

from agents.types import AgentId, ExecStatus, OperationResult
from fencing.core import HISTORY_LIMIT, LIST_VALID_MS, Fencer, parse_list
from fencing.devices import COMPANIONS, AgentAbilities, Device, read
from fencing.topology import Level
from fencing.types import (
    Answer,
    AskHeartbeats,
    Effect,
    Event,
    FenceAction,
    InvariantBroken,
    Outcome,
    Request,
    RunDevice,
    SetTimer,
    StopDevice,
)

AGENT = AgentId.parse("stonith:fence_test")
OK = OperationResult(0)
REFUSED = OperationResult(1, ExecStatus.ERROR, "no route to the switch")


def device(
    identity: str = "power", abilities: AgentAbilities | None = None, priority: int = 0, **params: str
) -> Device:
    params.setdefault("pcmk_host_list", "n1 n2")
    barred = frozenset(params.pop("barred", "").split())
    made, problems = read(identity, AGENT, params, abilities=abilities, priority=priority, barred=barred)
    assert problems == []
    return made


class Room:
    """Drives a fencer, and records its effects."""

    def __init__(self, *devices: Device, levels: Iterable[Level] = ()) -> None:
        self.fencer = Fencer("n1")
        self.fencer.configure(devices, levels, {"n2": {"rack": "7"}})
        self.now = 1_000
        self.runs: dict[int, RunDevice] = {}
        self.answers: list[Answer] = []
        self.timers: dict[str, int] = {}
        self.events: list[Event] = []
        self.listening: list[int] = []
        self.stopped: list[int] = []
        self.tokens = 0

    def take(self, effects: Iterable[Effect]) -> None:
        for effect in effects:
            match effect:
                case RunDevice():
                    self.runs[effect.call_id] = effect
                case Answer():
                    self.answers.append(effect)
                case SetTimer():
                    self.timers[effect.name] = effect.at_ms
                case Event():
                    self.events.append(effect)
                case AskHeartbeats(job):
                    self.listening.append(job)
                case StopDevice(call_id):
                    self.stopped.append(call_id)

    def fence(self, target: str = "n2", action: str = "off", **more: int | float) -> int:
        self.tokens += 1
        request = Request(self.tokens, target, FenceAction(action), "test", **more)  # type: ignore[arg-type]
        self.take(self.fencer.request(request, self.now, 100))
        return self.tokens

    def done(self, result: OperationResult = OK, after_ms: int = 10) -> None:
        call = min(self.runs)
        del self.runs[call]
        self.now += after_ms
        self.take(self.fencer.on_result(call, result, self.now, 200))

    def heard(self, contradiction: str = "") -> None:
        self.take(self.fencer.on_heartbeats(self.listening.pop(), contradiction, self.now, 200))

    def where(self) -> list[tuple[str, str, str]]:
        return [(run.device, run.operation.action, run.on) for run in self.runs.values()]

    def at_work(self) -> list[tuple[str, str]]:
        return [(run.device, run.operation.action) for run in self.runs.values()]


def test_a_node_is_confirmed_only_when_the_device_has_answered() -> None:
    room = Room(device())
    token = room.fence()
    assert room.at_work() == [("power", "off")]
    assert room.answers == []
    room.done()
    assert [(answer.token, answer.confirmed) for answer in room.answers] == [(token, True)]
    assert [event.outcome for event in room.events] == [Outcome.PENDING, Outcome.DONE]


def test_the_agent_gets_the_plug_and_the_node_but_no_cluster_parameters() -> None:
    room = Room(device(ip="10.0.0.9", pcmk_host_map="n2:17", pcmk_host_list=""))
    room.fence()
    (run,) = room.runs.values()
    assert dict(run.operation.parameters) == {"ip": "10.0.0.9", "nodename": "n2", "port": "17"}


def test_without_devices_the_failure_says_so() -> None:
    room = Room()
    room.fence()
    assert room.answers[0].text == "no device can fence n2: there are no fence devices"
    assert not room.answers[0].confirmed


def test_a_node_without_a_device_cannot_be_fenced() -> None:
    room = Room(device(pcmk_host_list="n1"))
    room.fence()
    assert room.answers[0].text == "no device can fence n2: none of the fence devices is for it"


def test_a_failure_names_every_device_and_what_it_said() -> None:
    room = Room(device("a", pcmk_off_retries="1"), device("b", pcmk_off_retries="1"))
    room.fence()
    room.done(REFUSED)
    room.done(OperationResult(1, ExecStatus.TIMEOUT, "off did not end within 60000 ms"))
    assert room.answers[0].text == (
        "no device can fence n2: a could not switch n2 off: no route to the switch; "
        "b could not switch n2 off: off did not end within 60000 ms"
    )


def test_a_failed_device_is_tried_again_and_then_the_next_one() -> None:
    room = Room(device("a"), device("b"))
    room.fence()
    room.done(REFUSED)
    assert room.at_work() == [("a", "off")]
    room.done(REFUSED)
    assert room.at_work() == [("b", "off")]
    room.done()
    assert room.answers[0].confirmed


def test_a_device_is_not_tried_again_when_its_time_is_up() -> None:
    room = Room(device("a"), device("b"))
    room.fence(timeout_ms=5_000)
    room.done(REFUSED, after_ms=5_000)
    assert room.at_work() == [("b", "off")]


def test_the_second_try_gets_only_the_time_that_is_left() -> None:
    room = Room(device())
    room.fence(timeout_ms=5_000)
    room.done(REFUSED, after_ms=2_000)
    (run,) = room.runs.values()
    assert run.operation.timeout_ms == 3_000


def test_a_device_with_higher_priority_is_tried_first() -> None:
    room = Room(device("a"), device("z", priority=5))
    room.fence()
    assert room.at_work() == [("z", "off")]


def test_identical_requests_share_one_fencing() -> None:
    room = Room(device())
    first, second = room.fence(), room.fence()
    assert len(room.runs) == 1
    room.done()
    assert [answer.token for answer in room.answers] == [first, second]
    third = room.fence()
    assert len(room.runs) == 1, "a later request is carried out again"
    room.done()
    assert room.answers[-1].token == third


def test_reboot_is_off_alone_where_the_device_cannot_reboot() -> None:
    room = Room(device(abilities=AgentAbilities(frozenset(("off", "on", "status", "monitor")))))
    room.fence(action="reboot")
    assert room.at_work() == [("power", "off")]
    room.done()
    assert room.answers[0].confirmed
    assert room.at_work() == []


def test_a_configured_action_name_is_used() -> None:
    room = Room(device(pcmk_reboot_action="cycle"))
    room.fence(action="reboot")
    assert room.at_work() == [("power", "cycle")]


def test_all_devices_of_a_level_must_succeed_before_a_node_counts_as_fenced() -> None:
    room = Room(device("a", method="onoff"), device("b", method="onoff"), levels=[Level(1, ("a", "b"), target="n2")])
    room.fence(action="reboot")
    assert room.at_work() == [("a", "off")]
    room.done()
    assert room.at_work() == [("b", "off")]
    assert room.answers == []
    room.done()
    assert room.answers[0].confirmed
    assert room.at_work() == [("a", "on"), ("b", "on")]


def test_the_next_level_is_tried_from_its_beginning_when_one_fails() -> None:
    levels = [Level(2, ("c",), target="n2"), Level(1, ("a", "b"), target="n2")]
    room = Room(device("a"), device("b", pcmk_off_retries="1"), device("c"), levels=levels)
    room.fence()
    room.done()
    room.done(REFUSED)
    assert room.at_work() == [("c", "off")]
    room.done()
    assert room.answers[0].confirmed


def test_a_level_with_a_device_that_does_not_exist_is_skipped_and_named() -> None:
    room = Room(device("a"), levels=[Level(1, ("gone",), target="n2")])
    room.fence()
    assert room.answers[0].text == "no device can fence n2: level 1 names gone, which does not exist"


@pytest.mark.parametrize("agent", sorted(COMPANIONS))
@pytest.mark.parametrize("levels", [[], [Level(1, ("heuristics",), target="n2")]], ids=["no level", "a level"])
def test_an_agent_that_cannot_fence_does_not_confirm_that_a_node_is_off(agent: str, levels: list[Level]) -> None:
    """Such an agent succeeds while the node is alive, so the node's resources would start a second time."""
    heuristics, _ = read("heuristics", AgentId("stonith", "", agent), {"pcmk_host_list": "n1 n2"})
    room = Room(heuristics, levels=levels)
    room.fence(action="reboot")
    assert room.runs == {}
    assert [answer.confirmed for answer in room.answers] == [False]

    room = Room(heuristics, device("power"), levels=[Level(1, ("heuristics", "power"), target="n2")])
    room.fence()
    assert room.at_work() == [("heuristics", "off")]
    room.done()
    assert room.at_work() == [("power", "off")], "the heuristics run first in their level, then the power device"


def test_a_level_with_a_device_for_other_nodes_is_skipped() -> None:
    devices = (
        device("of-n1", pcmk_host_list="n1"),
        device("mapped", pcmk_host_list="", pcmk_host_map="n1:4"),
        device("both"),
    )
    levels = [
        Level(1, ("of-n1",), target="n2"),
        Level(2, ("both", "mapped"), pattern="n2"),
        Level(2, ("both",), target="n2"),
    ]
    room = Room(*devices, levels=levels)
    room.fence()
    assert room.at_work() == [("both", "off")]
    room = Room(*devices, levels=levels[:1])
    room.fence()
    assert room.answers[0].text == "no device can fence n2: level 1 names of-n1, which is not for n2 (pcmk_host_list)"


def test_a_restarted_node_is_not_fenced_by_a_device_that_still_hangs() -> None:
    room = Room(device("hangs"))
    room.fence()
    room.take(room.fencer.outlived("n2", room.now, 1))
    assert (room.answers[0].confirmed, room.answers[0].text) == (False, "n2 is back")
    assert room.stopped == [1]
    room.fence()
    room.done(REFUSED)
    assert room.at_work() == [("hangs", "off")], "a new loss is a new request"


def test_the_host_list_of_a_device_is_cached_for_a_while() -> None:
    room = Room(device(pcmk_host_list="", pcmk_host_check="dynamic-list"))
    room.fence()
    assert room.at_work() == [("power", "list")]
    room.done(OperationResult(0, stdout="n1,n1,on\nn2,n2,off\n"))
    assert room.at_work() == [("power", "off")]
    room.done()
    room.fence("n1")
    assert room.at_work() == [("power", "off")]
    room.done()
    room.now += LIST_VALID_MS + 1
    room.fence()
    assert room.at_work() == [("power", "list")]


def test_a_device_that_cannot_list_its_plugs_is_asked_about_the_node_and_named_in_the_failure() -> None:
    room = Room(device(pcmk_host_list="", pcmk_host_check="dynamic-list"))
    room.fence()
    room.done(REFUSED)
    room.done(REFUSED)
    assert room.at_work() == [("power", "status")]
    room.done(REFUSED)
    room.done(REFUSED)
    assert "power cannot say whom it can fence: no route to the switch" in room.answers[0].text


def test_a_device_whose_list_lacks_the_node_is_asked_again() -> None:
    room = Room(device(pcmk_host_list="", pcmk_host_check="dynamic-list"))
    room.fence()
    room.done(OperationResult(0, stdout="n1\n"))
    assert not room.answers[0].confirmed
    room.fence()
    room.done(OperationResult(0, stdout="n1\nn2\n"))
    assert room.at_work() == [("power", "off")]


def test_the_last_list_of_a_device_holds_while_it_cannot_give_a_new_one() -> None:
    room = Room(device(pcmk_host_list="", pcmk_host_check="dynamic-list"))
    room.fence()
    room.done(OperationResult(0, stdout="N2\n"))
    room.done()
    room.now += LIST_VALID_MS + 1
    room.fence()
    room.done(REFUSED)
    room.done(REFUSED)
    assert room.at_work() == [("power", "off")]


def test_a_query_is_retried_and_timed_as_its_parameters_say() -> None:
    """A device that allows only one session refuses the query while another client uses it."""
    asked = {"pcmk_host_list": "", "pcmk_host_check": "dynamic-list"}
    room = Room(device(**asked, pcmk_list_retries="3", pcmk_list_timeout="30s"))
    room.fence()
    for left_ms in (30_000, 25_000, 20_000):
        (run,) = room.runs.values()
        assert (run.operation.action, run.operation.timeout_ms) == ("list", left_ms)
        room.done(REFUSED if left_ms > 20_000 else OperationResult(0, stdout="n2\n"), after_ms=5_000)
    assert room.at_work() == [("power", "off")]

    impatient = Room(device(**asked, pcmk_list_retries="1"))
    impatient.fence()
    impatient.done(REFUSED)
    assert impatient.at_work() == [("power", "status")]


@pytest.mark.parametrize(("rc", "able"), [(0, True), (2, True), (1, False)])
def test_a_device_asked_about_a_node_knows_it_when_it_gives_a_state(rc: int, able: bool) -> None:
    room = Room(device(pcmk_host_list="", pcmk_host_check="status"))
    room.fence()
    assert room.at_work() == [("power", "status")]
    room.done(OperationResult(rc))
    assert (room.at_work() == [("power", "off")]) is able


def test_a_device_does_one_thing_at_a_time_unless_told_otherwise() -> None:
    room = Room(device())
    room.fence("n1")
    room.fence("n2")
    assert len(room.runs) == 1
    room.done()
    assert len(room.runs) == 1
    room.done()
    assert [answer.target for answer in room.answers] == ["n1", "n2"]
    several = Room(device(pcmk_action_limit="-1"))
    several.fence("n1")
    several.fence("n2")
    assert len(several.runs) == 2


def test_delays_are_waited_for_before_the_first_device_only() -> None:
    room = Room(
        device("a", pcmk_delay_base="2s", pcmk_delay_max="6s", pcmk_off_retries="1"), device("b", pcmk_delay_base="9s")
    )
    room.fence(delay_ms=500, chance=0.5)
    assert room.runs == {}
    ((name, at),) = room.timers.items()
    assert at - room.now == 500 + 2_000 + 2_000
    room.now = at
    room.take(room.fencer.on_timer(name, room.now, 0))
    room.done(REFUSED)
    assert room.at_work() == [("b", "off")]


def test_a_manual_confirmation_ends_the_request_and_later_results_are_ignored() -> None:
    room = Room(device())
    room.fence()
    room.take(room.fencer.confirm("n2", "root", room.now, 0))
    assert room.answers[0].confirmed
    assert room.answers[0].text == "n2 is off on the word of root"
    room.done(REFUSED)
    assert len(room.answers) == 1
    assert room.fencer.history()[-1].outcome is Outcome.DONE


def test_a_removed_device_is_not_used_any_more() -> None:
    room = Room(device("a"), device("b"))
    room.fence()
    room.fencer.configure([device("b")])
    room.done(REFUSED)
    assert room.at_work() == [("b", "off")]


def test_history_is_bounded_and_can_be_forgotten() -> None:
    room = Room()
    for _ in range(HISTORY_LIMIT + 10):
        room.fence()
    room.fence("n1")
    assert len(room.fencer.history()) == HISTORY_LIMIT
    room.fencer.past.forget("n2", 0)
    assert [event.target for event in room.fencer.history()] == ["n1"]


def test_can_fence_tells_yes_no_and_unknown() -> None:
    assert Room().fencer.can_fence("n2") is False
    assert Room(device()).fencer.can_fence("n2") is True
    assert Room(device(pcmk_host_list="n1")).fencer.can_fence("n2") is False
    assert Room(device(pcmk_host_list="", pcmk_host_check="status")).fencer.can_fence("n2") is None


def test_lists_are_read_with_aliases_and_states() -> None:
    assert parse_list("n1\n2,n2\n3,n3,on\n\n") == {"n1", "2", "n2", "3", "n3"}


@pytest.mark.parametrize(
    "text",
    [
        "n1                 5fdc2a34-0000-4000-8000-000000000001 on\nN2                 5fdc2a34-0000-4000-8000-000000000002 off\n",
        "n1\tab-1\ton\r\nn2\tab-2\toff\r\n",
        "n1;n2;n3",
        "n1 n2\n",
        "7,n1,on\n8 , n2 , off",
        "n1,n2,n3,n4",
    ],
)
def test_the_nodes_of_a_list_are_found_in_each_form_that_agents_use(text: str) -> None:
    plugs = parse_list(text)
    assert {"n1", "n2"} <= plugs
    assert not plugs & {"", "on", "off"}


def test_a_plug_whose_name_has_blanks_is_found() -> None:
    assert "web server 1" in parse_list("3,Web server 1,on")


def test_a_device_whose_list_is_empty_is_asked_about_the_node() -> None:
    room = Room(device(pcmk_host_list="", pcmk_host_check="dynamic-list"))
    room.fence()
    room.done(OperationResult(0, stdout="\n"))
    assert room.at_work() == [("power", "status")]
    room.done()
    assert room.at_work() == [("power", "off")]


def test_a_result_for_an_action_that_is_not_running_is_an_internal_error() -> None:
    with pytest.raises(InvariantBroken):
        Fencer("n1").on_result(7, OK, 0, 0)


# --- choice of the member, and unfencing ----------------------------------------------------------------------------

SCSI = AgentAbilities(
    frozenset(("on", "off", "status", "monitor")), "plug", on_target=frozenset(("on",)), automatic=True
)


def test_any_member_that_may_use_the_device_runs_its_agent() -> None:
    room = Room(device(barred="n1"))
    room.fencer.on_members(["n3", "n4"], {})
    room.fence()
    assert room.where() == [("power", "off", "n3")]


def test_the_member_on_which_the_device_runs_comes_first_and_the_others_follow_when_it_fails() -> None:
    room = Room(device(pcmk_off_retries="1"), device("z", pcmk_off_retries="1"))
    room.fencer.on_members(["n3"], {"power": "n3"})
    room.fence()
    seen = []
    while room.runs:
        seen += room.where()
        room.done(REFUSED)
    assert seen == [("power", "off", "n3"), ("z", "off", "n1"), ("power", "off", "n1"), ("z", "off", "n3")]
    assert "power (on n3) could not switch n2 off: no route to the switch" in room.answers[0].text


def test_a_device_that_only_the_target_may_use_is_named() -> None:
    room = Room(device(barred="n1 n3"))
    room.fencer.on_members(["n2", "n3"], {})
    room.fence()
    assert room.answers[0].text == (
        "no device can fence n2: power may be used by no online member other than n2 itself"
    )


def test_a_member_that_lacks_the_agent_is_not_asked_twice() -> None:
    room = Room(device())
    room.fencer.on_members(["n3"], {})
    room.fence()
    room.done(OperationResult(5, ExecStatus.NOT_INSTALLED, "fence agent fence_test is not installed"))
    assert room.where() == [("power", "off", "n3")]


def test_a_node_unfences_itself_and_only_with_devices_that_need_it() -> None:
    room = Room(device("scsi", SCSI), device("power", priority=9), device("mpath", SCSI))
    room.fencer.on_members(["n2"], {})
    room.fence(action="on")
    assert room.where() == [("mpath", "on", "n2")]
    room.done()
    assert room.where() == [("scsi", "on", "n2")]
    room.done()
    assert room.answers[0].confirmed and not room.runs


@pytest.mark.parametrize(("used", "again"), [("scsi", [("scsi", "off")]), ("power", [])])
def test_a_node_is_cut_off_again_if_another_one_was_unfenced_meanwhile(used: str, again: list[tuple[str, str]]) -> None:
    """In an even split, the absent node may have done the same. A node without power cannot."""
    room = Room(device("scsi", SCSI, pcmk_action_limit="2"), device("power"), levels=[Level(1, (used,), target="n2")])
    room.fence("n1", action="on")
    room.fence("n2", action="off")
    assert room.at_work() == [("scsi", "on"), (used, "off")]
    room.done()
    room.done()
    assert room.at_work() == again
    while room.runs:
        room.done()
    assert [(answer.target, answer.confirmed) for answer in room.answers] == [("n1", True), ("n2", True)]


def test_an_absent_node_cannot_be_unfenced() -> None:
    room = Room(device("scsi", SCSI))
    room.fence(action="on")
    assert room.answers[0].text == "no device can fence n2: scsi acts (on) on n2 itself only, which is offline"


def test_a_reboot_does_not_unfence_the_node_from_its_storage() -> None:
    level = Level(1, ("power", "scsi"), target="n2")
    room = Room(device("power", method="onoff"), device("scsi", SCSI), levels=[level])
    room.fence(action="reboot")
    room.done()
    room.done()
    assert room.answers[0].confirmed
    assert room.at_work() == [("power", "on")]


def test_a_negative_delay_cancels_the_delays_of_the_devices() -> None:
    room = Room(device(pcmk_delay_base="5s"))
    room.fence(delay_ms=-1)
    assert room.at_work() == [("power", "off")]


def test_the_agents_library_is_told_that_the_fencer_enforces_timeouts() -> None:
    room = Room(device())
    room.fence()
    assert room.runs[1].operation.environment == {"PCMK_service": "pacemaker-fenced"}


# --- proof of death ---------------------------------------------------------------------------------------------------


def doubting(*devices: Device) -> Room:
    room = Room(*devices)
    room.fencer.proves = True
    return room


def test_a_device_that_says_off_and_then_on_is_not_believed() -> None:
    room = doubting(device("a"), device("b"))
    room.fence()
    room.done()
    assert room.at_work() == [("a", "status")] and room.answers == []
    room.done()
    room.heard()
    assert room.at_work() == [("b", "off")]
    room.done()
    room.done(OperationResult(2))
    room.heard()
    assert room.answers[0].confirmed and room.events[-1].device == "b"


def test_a_node_that_is_heard_after_its_fencing_is_not_fenced() -> None:
    room = doubting(device())
    room.fence(action="reboot")
    room.done()
    assert room.at_work() == [] and room.answers == [], "after a reboot it may be on"
    room.heard("n2 is still heard")
    assert room.answers[0].text == "no device can fence n2: n2 is still heard"


def test_an_unavailable_status_contradicts_nothing() -> None:
    room = doubting(device())
    room.fence()
    room.done()
    room.heard()
    room.done(REFUSED)
    assert room.answers[0].confirmed


def test_a_node_that_is_unfenced_while_it_is_cut_off_from_two_storages_does_not_count_as_fenced() -> None:
    storage = AgentAbilities(actions=frozenset(("on", "off", "status")), automatic=True)
    level = Level(1, ("east", "west"), target="n2")
    room = Room(device("east", storage), device("west", storage), levels=[level])
    room.fence()
    room.done()
    room.fence(action="on")
    while room.runs:
        room.done()
    assert [(answer.confirmed, answer.text) for answer in room.answers] == [
        (False, "no device can fence n2: n2 was being unfenced at the same time"),
        (True, "n2 was unfenced by east, west"),
    ]
