"""Reading fence devices and topologies from their parameters."""

import pytest

from agents.types import AgentId
from fencing.abilities import from_metadata
from fencing.devices import AgentAbilities, HostCheck, duration_ms, read
from fencing.topology import Level, levels_for
from fencing.topology import read as read_levels

AGENT = AgentId.parse("stonith:fence_test")


@pytest.mark.parametrize(
    ("params", "actions", "expected"),
    [
        ({"pcmk_host_list": "n1"}, "list status", HostCheck.STATIC_LIST),
        ({"pcmk_host_map": "n1:1"}, "list status", HostCheck.STATIC_LIST),
        ({}, "list status", HostCheck.DYNAMIC_LIST),
        ({}, "status", HostCheck.STATUS),
        ({}, "off", HostCheck.NONE),
        ({"pcmk_host_list": "n1", "pcmk_host_check": "none"}, "list", HostCheck.NONE),
    ],
)
def test_how_hosts_are_found_follows_parameters_and_abilities(
    params: dict[str, str], actions: str, expected: HostCheck
) -> None:
    device, problems = read("d", AGENT, params, abilities=AgentAbilities(frozenset(actions.split())))
    assert (device.check, problems) == (expected, [])


def test_host_lists_may_be_separated_by_blanks_commas_and_semicolons() -> None:
    device, _ = read("d", AGENT, {"pcmk_host_list": " n1, n2;n3  n4"})
    assert device.hosts == {"n1", "n2", "n3", "n4"}


def test_a_map_keeps_several_plugs_of_a_node_together() -> None:
    device, _ = read("d", AGENT, {"pcmk_host_map": "n1:1;n2:2,3"})
    assert device.plugs == {"n1": "1", "n2": "2,3"}
    assert device.knows("n2") is True
    assert device.options("off", "n2")["port"] == "2,3"


def test_a_configured_plug_stays_and_host_argument_none_passes_no_plug() -> None:
    fixed, _ = read("d", AGENT, {"port": "5", "pcmk_host_check": "none"})
    assert fixed.options("off", "n2")["port"] == "5"
    silent, _ = read("d", AGENT, {"pcmk_host_argument": "none"})
    assert silent.options("off", "n2") == {"nodename": "n2"}


def test_all_mistakes_are_reported_at_once_and_leave_a_usable_device() -> None:
    params = {
        "pcmk_host_list": "n1",
        "pcmk_host_check": "sometimes",
        "pcmk_delay_max": "soon",
        "pcmk_off_retries": "many",
        "pcmk_host_map": "n1",
    }
    device, problems = read("d", AGENT, params)
    assert {problem.parameter for problem in problems} == set(params) - {"pcmk_host_list"}
    assert device.knows("n1") is True


def test_delays_may_differ_by_node() -> None:
    device, _ = read("d", AGENT, {"pcmk_delay_base": "n1:1s;n2:500ms", "pcmk_delay_max": "3"})
    assert device.delay_ms("n1", 0.0) == 1_000
    assert device.delay_ms("n2", 0.0) == 500
    assert device.delay_ms("n1", 0.5) == 2_000


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        *(
            ("30", 30_000),
            ("30s", 30_000),
            ("500ms", 500),
            ("2min", 120_000),
            ("1h", 3_600_000),
            ("1x", None),
            ("", None),
        ),
        *(("120 seconds", 120_000), ("PT5S", 5_000), ("PT1M30S", 90_000), ("P1D", 86_400_000), ("1.5s", 1_000)),
        *(("5 Minutes", 300_000), ("P", None), ("soon", None), ("-3", None), ("1 month", None)),
    ],
)
def test_durations(text: str, expected: int | None) -> None:
    assert duration_ms(text) == expected


def test_the_name_of_a_node_wins_over_a_pattern_and_a_pattern_over_an_attribute() -> None:
    levels = [
        Level(1, ("by-attribute",), attribute=("rack", "7")),
        Level(1, ("by-pattern",), pattern="n[0-9]"),
        Level(2, ("second",), target="n2"),
        Level(1, ("first", "too"), target="n2"),
    ]
    assert levels_for(levels, "n2", {"rack": "7"}) == [("first", "too"), ("second",)]
    assert levels_for(levels, "n3", {"rack": "7"}) == [("by-pattern",)]
    assert levels_for(levels, "x", {"rack": "7"}) == [("by-attribute",)]
    assert levels_for(levels, "x", {}) == []


def test_of_two_matching_patterns_only_the_first_counts() -> None:
    levels = [Level(1, ("a",), pattern="^n"), Level(1, ("b",), pattern="2$"), Level(2, ("c",), pattern="^n")]
    assert levels_for(levels, "n2", {}) == [("a",), ("c",)]
    assert levels_for(levels, "m2", {}) == [("b",)]
    assert levels_for([Level(1, ("a",), target="N2")], "n2", {}) == [("a",)]


def test_levels_that_cannot_be_used_are_named() -> None:
    levels, problems = read_levels(
        [
            ("good", {"index": "1", "devices": "a,b", "target": "n1"}),
            ("high", {"index": "10", "devices": "a", "target": "n1"}),
            ("empty", {"index": "1", "devices": "", "target": "n1"}),
            ("whom", {"index": "1", "devices": "a"}),
            ("pattern", {"index": "1", "devices": "a", "target-pattern": "("}),
        ]
    )
    assert levels == [Level(1, ("a", "b"), target="n1")]
    assert [problem.element for problem in problems] == ["high", "empty", "whom", "pattern"]


# --- all spellings ----------------------------------------------------------------------------------------------------


def test_names_of_nodes_and_of_checks_have_no_case() -> None:
    device, problems = read(
        "d",
        AGENT,
        {"pcmk_host_map": "N1:a;n2=b", "pcmk_host_check": "Static-List", "pcmk_delay_base": "N1:3s;n2=4"},
    )
    assert problems == []
    assert device.knows("n1") and device.knows("N2") and device.check is HostCheck.STATIC_LIST
    assert (device.plug("n1"), device.plug("N2"), device.delay_ms("n1", 0.0), device.delay_ms("n2", 0.0)) == (
        *("a", "b"),
        *(3_000, 4_000),
    )


def test_a_backslash_escapes_a_separator() -> None:
    device, problems = read("d", AGENT, {"pcmk_host_map": r"n1:VM\ of\ n1;n2:a\;b:c"})
    assert (device.plugs, problems) == ({"n1": "VM of n1", "n2": "a;b:c"}, [])


@pytest.mark.parametrize(("text", "limit"), [("0", 1), ("", 1), ("3", 3), ("-1", -1)])
def test_an_action_limit_of_zero_means_one(text: str, limit: int) -> None:
    assert read("d", AGENT, {"pcmk_action_limit": text})[0].limit == limit


MODERN = from_metadata(
    '<resource-agent name="a"><parameters><parameter name="plug" obsoletes="port"/><parameter name="port" deprecated="1"/>'
    '</parameters><actions><action name="off" timeout="90s"/></actions></resource-agent>'
)
OTHER_PORT = from_metadata(
    '<resource-agent name="a"><parameters><parameter name="plug"/><parameter name="port"/></parameters></resource-agent>'
)


@pytest.mark.parametrize(
    ("given", "abilities", "told"),
    [
        ({"plug": "7"}, MODERN, {"plug": "7"}),
        ({"port": "7"}, MODERN, {"port": "7"}),
        ({}, MODERN, {"plug": "n2"}),
        ({"port": "dynamic"}, MODERN, {"plug": "n2"}),
        ({"plug": "7"}, None, {"plug": "7"}),
        ({"port": "161"}, OTHER_PORT, {"port": "161", "plug": "n2"}),
        ({"pcmk_host_argument": "uuid", "plug": "7"}, MODERN, {"plug": "7", "uuid": "n2"}),
        ({"pcmk_host_argument": "NONE"}, MODERN, {}),
    ],
)
def test_the_agent_gets_the_node_once_in_the_configured_parameter(
    given: dict[str, str], abilities: AgentAbilities | None, told: dict[str, str]
) -> None:
    device, _ = read("d", AGENT, given, abilities=abilities)
    assert device.options("off", "n2") == {"nodename": "n2", **told}


def test_time_limits_come_from_the_device_then_the_configuration_then_the_agent() -> None:
    own, _ = read("d", AGENT, {"pcmk_off_timeout": "5s"}, abilities=MODERN)
    plain, _ = read("d", AGENT, {}, abilities=MODERN)
    assert [own.timeout_ms("off", 9_000), plain.timeout_ms("off", 9_000), plain.timeout_ms("off", 0)] == [
        *(5_000, 9_000, 90_000)
    ]
    assert plain.timeout_ms("reboot", 0) == 60_000


@pytest.mark.parametrize("action", ["off", "reboot"])
def test_a_harmless_action_cannot_replace_a_fencing_action(action: str) -> None:
    """Its success would count as fencing, while the node goes on writing."""
    device, problems = read("d", AGENT, {f"pcmk_{action}_action": "status"})
    assert device.rule(action).name == action
    assert [problem.parameter for problem in problems] == [f"pcmk_{action}_action"]
    device, problems = read("d", AGENT, {"pcmk_reboot_action": "off", "pcmk_monitor_action": "metadata"})
    assert (device.rule("reboot").name, device.rule("monitor").name, problems) == ("off", "metadata", [])
