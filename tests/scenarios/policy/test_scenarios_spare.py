"""A service that runs, and that no second node can take over, is named with the command that changes this."""

import pytest
from history_cib import dummy, entry, history, state
from history_cib import text as with_histories
from policy_cib import NOW, cib, group, location, parsed, primitive

from crm.console.pages.buttons import node_buttons
from crm.health.status.read import read as read_status
from crm.health.status.spare import read
from crm.policy.state import unpack


def said(text: str) -> list[tuple[str, str]]:
    return [(each.cause, each.remedy) for each in read(unpack(parsed(text), NOW))]


def ban(rsc: str, node: str) -> str:
    return f'<rsc_location id="cli-ban-{rsc}-on-{node}" rsc="{rsc}" node="{node}" score="-INFINITY" role="Started"/>'


RUNS = {"n1": ("ip", "web")}
SHOP = group("shop", primitive("ip"), primitive("web"))


def test_a_forgotten_ban_leaves_no_second_node() -> None:
    text = cib(SHOP, nodes=2, constraints=(ban("shop", "n2"),), active=RUNS)
    assert said(text) == [
        ("shop can run on n1 only: it was banned from n2.", "To allow it there again:  crm resource clear shop")
    ]


def test_an_old_failure_leaves_no_second_node() -> None:
    text = cib(SHOP, nodes=2, active=RUNS, attributes={"n2": {"fail-count-web#start_0": "INFINITY"}})
    assert said(text) == [
        ("shop can run on n1 only: web failed on n2.", "Once it is repaired on n2:  crm resource cleanup web n2")
    ]


def test_a_third_node_is_enough() -> None:
    assert said(cib(SHOP, nodes=3, constraints=(ban("shop", "n2"),), active=RUNS)) == []
    standby = {"n3": {"standby": "on"}}
    assert len(said(cib(SHOP, nodes=3, constraints=(ban("shop", "n2"),), active=RUNS, attributes=standby))) == 1


def test_a_healthy_cluster_and_a_service_for_one_node_need_no_such_notice() -> None:
    assert said(cib(SHOP, nodes=2, active=RUNS)) == []
    only_n1 = '<rsc_location id="only" rsc="web" node="n2" score="-INFINITY" resource-discovery="never"/>'
    assert said(cib(primitive("web"), nodes=2, constraints=(only_n1,), active=RUNS)) == []


@pytest.mark.parametrize(
    ("constraint", "command"),
    [
        (ban("shop", "n2"), "crm resource clear shop"),
        (ban("web", "n2"), "crm resource clear web"),
        (location("web", "n2", "-INFINITY"), "crm configure delete web-on-n2--INFINITY"),
    ],
)
def test_a_constraint_that_forbids_the_only_spare_is_a_warning(constraint: str, command: str) -> None:
    (found,) = read(unpack(parsed(cib(SHOP, nodes=2, constraints=(constraint,), active=RUNS)), NOW))
    assert found.severity == "warning" and found.remedy.endswith(command)


def test_a_standby_of_the_only_other_node_gives_one_notice_for_all_services() -> None:
    notices = said(cib(SHOP, nodes=2, active=RUNS, attributes={"n2": {"standby": "on"}}))
    assert notices == [
        ("No other node can take over from n1: n2 is on standby.", "To end the standby:  crm node online n2")
    ]


@pytest.mark.parametrize(
    ("also_set", "command"), [("off", "crm resource cleanup web n2"), ("on", "crm node online n2")]
)
def test_a_standby_after_a_failure_ends_with_a_clean_up(also_set: str, command: str) -> None:
    failed = history("web", entry("monitor", 1, every=10, call=2), entry("stop", call=3))
    states = [state(history("web", entry("start"))), state(failed, transient={"standby": also_set})]
    text = with_histories([dummy("web", "monitor 10s on-fail=standby")], states)
    assert [hint for _, hint in said(text)] == [f"To end the standby:  {command}"]
    offered = [button.command for button in node_buttons(read_status(parsed(text), None, NOW).nodes[1])]
    assert ("crm node online n2" in offered) == (also_set == "on")
