"""Words of the pages for somebody who has never operated a cluster."""

from dataclasses import replace
from typing import Any

import pytest

from crm.admin.commands.nodes import ConfirmOff
from crm.admin.verbs.documents import DocumentTarget
from crm.api.status_answer import FenceRequest
from crm.cib import xml
from crm.console.advice import advice
from crm.console.commands import understand
from crm.console.html import Html, code
from crm.console.live import Snapshot
from crm.console.pages import grid
from crm.console.pages.action import PlanPage
from crm.console.pages.buttons import delete_button, resource_buttons
from crm.console.pages.node import NodePage
from crm.console.pages.overview import LATELY_S, Overview, explained, lately, ordered
from crm.console.pages.resource import alike
from crm.console.plain_events import sentence
from crm.health.remedy import Step
from crm.health.status.model import ClusterStatus, Failure, NodeStatus, ResourceStatus, State


def record(event: str, **more: Any) -> dict[str, Any]:
    return {"event": event, "time_ms": 1, "order": 1, "node": "n1", "cause": "", **more}


@pytest.mark.parametrize(
    ("found", "text"),
    [
        (record("fenced", target="n2", action="reboot", text="n2 was fenced by power"), "n2 was switched off and on by the fence device power"),
        (record("fenced", target="n2", action="off", text=""), "n2 was switched off"),
        (record("fenced", target="n2", action="unfence", text=""), "n2 was fenced (unfence)"),
        (record("transition", number=5, actions=1, plan=["stop power on n1", "fence n2", "3 probes"]), 'the cluster decided: stop "power" on n1, fence n2, 3 probes'),
        (record("transition", number=5, actions=1, plan=[]), "the cluster decided: no resource starts or stops"),
        (record("transition", number=5, actions=2), "transition 5: 2 actions"),
        (record("fence_device", device="power", action="reboot", target="n2", ok=False, exec_ms=9), "the fence device power: reboot of n2 failed in 9 ms"),
        (record("view", id="6.1", members=["n1"], quorate=False, reason="1 of 3 votes; 2 needed"), "n1 is alone, without quorum (1 of 3 votes; 2 needed)"),
        (record("view", id="6.1", members=["n1", "n2"], quorate=True, reason="2 of 2 votes"), "n1, n2 are connected"),
        (record("cib_changed", version="0.7.0", sections=["constraints"], by="crm_resource", on="n1"), "configuration changed (constraints) with crm_resource on n1"),
        (record("dc", dc="n1"), "n1 is the DC"),
    ],
)  # fmt: skip
def test_an_event_needs_no_knowledge_of_clusters(found: dict[str, Any], text: str) -> None:
    assert sentence(found) == text


@pytest.mark.parametrize(
    ("text", "shorter", "commands"),
    [
        ("On n2: install it (Debian: apt install x), then: crm resource cleanup web", "On n2: install it", ["apt install x", "crm resource cleanup web"]),
        ("On n1: correct line 11 of /etc/a.conf, and test it:  apache2 -t -f /etc/a.conf", "On n1: correct line 11 of /etc/a.conf, and test it", ["apache2 -t -f /etc/a.conf"]),
        ("On n1:  systemctl stop b; then: crm resource cleanup web", "On n1", ["systemctl stop b", "crm resource cleanup web"]),
        ("Only if no other site holds T (type there: crm site ticket show T):  crm site ticket grant T", "Only if no other site holds T (type there: crm site ticket show T)", ["crm site ticket grant T"]),
        ("Free the port: it is in use (since 12:00)", "Free the port: it is in use (since 12:00)", []),
    ],
)  # fmt: skip
def test_each_command_of_an_advice_can_be_copied(text: str, shorter: str, commands: list[str]) -> None:
    found = advice(text)
    assert (found.text, [each.text for each in found.offers]) == (shorter, commands)


def test_commands_between_backticks_are_code_and_stay_text() -> None:
    assert code("type `a <b>` & wait") == "type <code>a &lt;b&gt;</code> &amp; wait"
    assert code("it is off (type there: crm node show)") == "it is off (type there: <code>crm node show</code>)"
    assert code("one ` alone <b>") == "one ` alone &lt;b&gt;"


def group(*states: State) -> ResourceStatus:
    parts = [
        ResourceStatus(
            f"p{place}", "primitive", "ocf:heartbeat:Dummy", state, () if state is State.STOPPED else ("n2",)
        )
        for place, state in enumerate(states)
    ]
    return ResourceStatus("shop", "group", "", State.MIXED, children=tuple(parts))


@pytest.mark.parametrize(
    ("states", "text"),
    [
        ((State.STARTED, State.FAILED), "Incomplete on n2: p1 failed"),
        ((State.STARTED, State.STOPPED, State.STOPPED), "Incomplete on n2: p1 is stopped"),
        ((State.STARTED, State.STARTED), "Started on n2"),
        ((State.STOPPED, State.STOPPED), "Stopped"),
    ],
)
def test_a_group_says_which_part_is_missing(states: tuple[State, ...], text: str) -> None:
    read = group(*states)
    assert grid.describe(read) == text
    cluster = status(read)
    (service,), _ = grid.grid(cluster)
    assert service.rows[0].text == text and (service.health == "good") == text.startswith("Started")


def status(*resources: ResourceStatus) -> ClusterStatus:
    nodes = (NodeStatus("n1", "1", "member", "standby", dc=True), NodeStatus("n2", "2", "member", "online"))
    return ClusterStatus("c", "n1", True, "n1", True, "", "", "0", "", 1000, nodes=nodes, resources=resources)


def test_the_overview_says_what_standby_means() -> None:
    shown = Overview(Html()).parts(Snapshot(status(group(State.STARTED))), DocumentTarget(None, check=False))
    assert "standby: not used" in shown["nodes"]
    assert "DC" not in shown["nodes"]


def test_a_node_out_of_service_is_named_even_if_all_services_run() -> None:
    """The next fault would stop the service."""
    shown = Overview(Html()).parts(Snapshot(status(group(State.STARTED))), DocumentTarget(None, check=False))
    assert "n1 is in standby, so no service may run there" in shown["notices"]
    assert "Let n1 run services again" in shown["notices"]


def test_a_resource_stopped_on_purpose_can_be_started_on_the_overview() -> None:
    """The stop may have been forgotten. Without its fence device, a cluster cannot recover from a lost node."""
    power = ResourceStatus("power", "primitive", "stonith:fence_ipmilan", State.STOPPED, flags=("disabled",))
    shop = replace(group(State.STOPPED), flags=("disabled",))
    shown = Overview(Html()).parts(Snapshot(status(power, shop)), DocumentTarget(None, check=False))
    assert "power is stopped on purpose, so it cannot switch off a node that is lost" in shown["notices"]
    assert "Start shop" in shown["notices"]
    assert 'class="headline warning"' in shown["headline"]
    alone = Overview(Html()).parts(Snapshot(status(shop)), DocumentTarget(None, check=False))
    assert 'class="headline off"' in alone["headline"]
    (service,), _ = grid.grid(status(shop))
    assert {(row.text, str(row.health)) for row in service.rows} == {("Stopped on purpose", "off")}


def test_a_healthy_cluster_shows_recently_fenced_nodes() -> None:
    events = [FenceRequest("n2", "reboot", "done", "peer is gone", "power", "", at, at + 1) for at in (900, 950)]
    events.append(FenceRequest("n3", "reboot", "failed", "peer is gone", "power", "", 900, 901))
    found = replace(status(group(State.STARTED)), fencing=tuple(events))
    assert [(each.target, each.ended) for each in lately(found)] == [("n2", 951)]
    assert not lately(replace(found, now=951 + LATELY_S))
    assert "n2 was off at" in Overview(Html()).parts(Snapshot(found), DocumentTarget(None, check=False))["headline"]


def test_steps_with_conditions_are_alternatives() -> None:
    assert ordered(("On n1: free the port", "Then:  crm resource cleanup web"))
    assert not ordered((Step("Wait."), Step("", ConfirmOff("n1"), condition="Only if n1 is off")))


def test_terms_are_explained_where_they_appear() -> None:
    assert len(explained("ticket T is not granted to this site")) == 1
    assert len(explained("ticketing is down", "If you can repair the fence device, do that")) == 1
    assert not explained("n1 cannot start it: port in use")


def test_failures_with_the_same_reason_are_merged() -> None:
    failures = [
        Failure("web", node, "start", 0, 1, "error", "port in use", when) for node, when in (("n2", 5), ("n1", 9))
    ]
    failures.append(Failure("web", "n1", "stop", 0, 1, "error", "port in use", 7))
    assert [(each.operation, each.when, nodes) for each, nodes in alike(failures)] == [
        ("stop", 7, ("n1",)),
        ("start", 9, ("n1", "n2")),
    ]


def test_a_manual_check_must_be_confirmed_before_the_command() -> None:
    command = understand("crm site ticket grant site-b")
    page = PlanPage(Html(), command, "x").body({"plan": ""})
    assert "<code>crm site ticket show site-b</code>" in page
    assert 'name="checked" value="yes" required' in page
    assert 'name="checked"' not in PlanPage(Html(), understand("crm resource stop web"), "x").body({"plan": ""})


def test_the_button_that_deletes_stands_apart_from_those_that_repair() -> None:
    read = group(State.STOPPED)
    assert not [each for each in resource_buttons(status(read), read) if "Delete" in each.label]
    assert delete_button(read).address == "/review?delete=shop"


def test_a_node_shows_its_capacity_and_hides_its_secrets() -> None:
    """Without the capacity, the user cannot see why a service does not fit on the node."""
    cib = xml.parse(
        '<cib admin_epoch="0" epoch="1" num_updates="0" validate-with="pacemaker-3.9"><configuration><crm_config/><nodes><node id="1" uname="n1">'
        '<instance_attributes id="a"><nvpair id="a1" name="password" value="horse"/></instance_attributes><utilization id="u">'
        '<nvpair id="u1" name="memory" value="4000"/></utilization></node></nodes><resources/><constraints/></configuration><status/></cib>'
    )
    shown = NodePage(Html(), "n1").parts(Snapshot(status()), DocumentTarget(cib, check=False))["attributes"]
    assert "<dt>capacity: memory</dt><dd><code>4000</code></dd>" in shown
    assert "horse" not in shown
