"""The answers of `crm why` in situations that administrators meet within a year: the cause, and the fix."""

from collections.abc import Callable
from copy import deepcopy

import pytest
from lxml import etree

from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.statements import parse
from crm.forecast.rehearsal import assumed
from crm.forecast.rehearsal.fault_simulation import fail, rest
from crm.forecast.why.answer import Answer, answer
from crm.policy import inject
from crm.policy.inject import OperationSpec
from crm.policy.model import Primitive
from crm.policy.state import unpack

NOW = 1_700_000_000
"""2023-11-14 22:13:20 UTC"""
BASE = "primitive power stonith:fence_x\nrsc_defaults resource-stickiness=100\nnode 1: a\nnode 2: b\n"
WEB = "primitive web ocf:pacemaker:Dummy op monitor interval=10s\n"
DB = WEB.replace("web", "db")
STATEFUL = (
    "primitive db ocf:pacemaker:Stateful op monitor interval=10s role=Promoted op monitor interval=11s role=Unpromoted\n"
    "clone dbs db meta promotable=true\n"
)
PINGED = "location conn web rule -inf: not_defined pingd or pingd lte 0\n"

Event = Callable[[etree._Element], object]


def cluster(text: str, *events: Event) -> etree._Element:
    """Return an idle cluster of two nodes after these events."""
    cib = etree.fromstring(
        '<cib validate-with="pacemaker-3.9" admin_epoch="0" epoch="1" num_updates="0"><configuration><crm_config/>'
        "<nodes/><resources/><constraints/></configuration><status/></cib>"
    )
    configuration = Configuration(cib)
    configuration.apply(parse(BASE + text), Mode.UPDATE)
    cib = configuration.root
    assumed.all_is_well(cib)
    rest(cib, NOW, frozenset())
    for event in events:
        event(cib)
    return cib


def why(cib: etree._Element, resource: str = "web", node: str | None = None) -> Answer:
    return answer(deepcopy(cib), NOW, resource, node)


def text_of(found: Answer) -> str:
    return "\n".join(found.lines())


def commands(found: Answer) -> list[str]:
    return [each.command for way in (found.ways or ())[:1] for each in way.proposals]


def change(text: str) -> Event:
    def event(cib: etree._Element) -> None:
        configuration = Configuration(deepcopy(cib))
        configuration.apply(parse(text), Mode.UPDATE)
        cib.replace(cib.find("configuration"), configuration.root.find("configuration"))

    return event


def transient(node: str, name: str, value: str) -> Event:
    def event(cib: etree._Element) -> None:
        state = inject.node_state(cib, node)
        identity = str(state.get("id"))
        block = inject.child(inject.child(state, "transient_attributes", id=identity), "instance_attributes", id="t")
        etree.SubElement(block, "nvpair", id=f"t-{identity}-{name.strip('#')}", name=name, value=value)

    return event


def dies(name: str, task: str = "monitor", rc: int = 1) -> Event:
    """Return an event in which the resource fails on its node and the cluster reacts."""

    def event(cib: etree._Element) -> None:
        state = unpack(deepcopy(cib), NOW, masked=False)
        node = next(
            node.name
            for rsc in state.all_resources
            if isinstance(rsc, Primitive) and rsc.config_id == name
            for node in rsc.active_nodes
        )
        fail(cib, OperationSpec(name, task, 10_000 if task == "monitor" else 0, node, rc), NOW)

    return event


def settle(cib: etree._Element) -> None:
    rest(cib, NOW, frozenset())


def no_quorum(cib: etree._Element) -> None:
    inject.quorum(cib, "false")


def test_a_resource_that_failed_while_unmanaged_is_recovered_once_it_is_managed() -> None:
    found = why(cluster(WEB, change(WEB.replace(" op", " meta is-managed=false op")), dies("web")))
    assert (
        "web has failed (its monitor failed on b (error)), and the cluster leaves it alone: web is unmanaged"
        in text_of(found)
    )
    assert commands(found) == ["crm resource manage web"]


def test_nothing_is_said_to_start_on_a_node_in_maintenance() -> None:
    found = why(cluster(WEB, change("node 2: b attributes maintenance=true"), dies("web", rc=7)))
    assert "web starts" not in text_of(found)
    assert (
        "web has failed (its monitor failed on b (not running)), and the cluster leaves it alone: b is in"
        in text_of(found)
    )
    assert ["crm node ready b"] in [[each.command for each in way.proposals] for way in found.ways or ()]


def test_a_failure_that_stops_a_service_for_good_is_named_with_its_setting() -> None:
    found = why(cluster(WEB.replace("10s", "10s on-fail=stop"), dies("web"), settle))
    assert "web is stopped because its monitor failed on b (error), and on-fail=stop keeps it stopped." in text_of(
        found
    )
    assert commands(found) == ["crm resource cleanup web b"]


def test_a_service_that_follows_a_primary_is_down_for_the_quorum_and_not_for_a_score() -> None:
    tied = "colocation c inf: web dbs:Promoted\norder o Mandatory: dbs:promote web:start\n"
    cib = cluster(STATEFUL.replace("pacemaker:Stateful", "vigil:PostgreSQL") + WEB + tied, no_quorum)
    said = text_of(why(cib))
    assert "has no quorum" in said and "promotion score" not in said


@pytest.mark.parametrize("policy", ["demote", "freeze"])
def test_without_quorum_nothing_is_said_to_be_promoted(policy: str) -> None:
    # A frozen primary stays promoted. Without a first primary, the agent of PostgreSQL gives no score.
    resources = STATEFUL.replace("pacemaker:Stateful", "vigil:PostgreSQL") if policy == "freeze" else STATEFUL
    cib = cluster(resources + f"property no-quorum-policy={policy}\n", no_quorum)
    found = why(cib, "dbs")
    assert f"not promoted: this part of the cluster has no quorum (no-quorum-policy={policy})" in text_of(found)
    assert " as Promoted" not in text_of(found)


def test_a_ban_of_the_promoted_role_says_so() -> None:
    bans = "".join(f"location l-{node} dbs rule $role=Promoted -inf: #uname eq {node}\n" for node in "ab")
    found = why(cluster(STATEFUL + bans, transient("a", "master-db", "10"), settle), "dbs")
    assert "not promoted: location constraint l-a bans the promoted role from a" in text_of(found)


def test_the_stopped_clone_behind_an_ordering_is_named_with_its_reason() -> None:
    found = why(cluster(WEB + DB + "clone dbs db meta target-role=Stopped\norder o dbs web\n"))
    assert "because the target-role of db is Stopped (target-role=Stopped is set in dbs)" in text_of(found)
    assert commands(found) == ["crm resource start dbs"]


def test_a_node_that_shuts_down_is_to_be_switched_on_again() -> None:
    found = why(cluster(WEB + "location l web -inf: a\n", transient("b", "shutdown", str(NOW))))
    assert commands(found) == ["crm cluster start"]
    assert "when b has shut down, switch it on again" in text_of(found)


def test_a_ban_for_a_limited_time_ends_by_itself_or_by_a_move() -> None:
    ban = "location cli-ban-web-on-{0} web rule -inf: #uname eq {0} and date lt 2023-11-15T1{1}:00:00Z\n"
    cib = cluster(WEB + ban.format("a", 0) + ban.format("b", 2))
    assert commands(why(cib)) == ["crm resource clear web"]
    assert "together leave no node" not in text_of(why(cib))
    assert commands(why(cib, node="a")) == ["crm resource move web a"]


@pytest.mark.parametrize(
    ("rule", "starts_s"),
    [
        ("date lt 2023-12-01T00:00:00Z", 1_701_388_800),
        ("date in start=2023-11-01T00:00:00Z end=2023-11-20T12:00:00Z", 1_700_481_601),
        ("date spec minutes=0-29", 1_700_001_000),
        ("date spec hours=0-23 weekdays=1-5", 0),
        ("date gt 2023-11-01T00:00:00Z", None),
    ],
)
def test_a_window_of_time_names_its_end(rule: str, starts_s: int | None, monkeypatch: pytest.MonkeyPatch) -> None:
    import time

    monkeypatch.setattr(time, "localtime", time.gmtime)
    found = text_of(why(cluster(WEB + f"location l web rule -inf: {rule}\n")))
    if starts_s is None:
        assert "Without a command" not in found
        assert found.endswith("No command is known after which it would run.")
    else:
        when = time.strftime("%Y-%m-%d %H:%M:%S", time.gmtime(starts_s)) if starts_s else "2023-11-18"
        assert f"Without a command, it starts at {when}" in found


def test_failures_that_expire_name_the_time_of_the_next_start() -> None:
    meta = " meta migration-threshold=1 failure-timeout=1h op"
    found = why(cluster(WEB.replace(" op", meta), dies("web"), settle, dies("web"), settle))
    assert "Without a command, it starts at " in text_of(found)
    assert commands(found) == ["crm resource cleanup web"]


def test_a_ping_resource_that_does_not_run_is_the_trouble_not_the_network() -> None:
    gateway = "primitive gw ocf:pacemaker:ping params host_list=10.0.0.1\nclone gws gw meta target-role=Stopped\n"
    found = text_of(why(cluster(WEB + PINGED + gateway)))
    assert "pingd is set by gw, which does not run on a and b. To see why: crm why gw" in found
    assert "Repair the network" not in found
    assert "No resource sets pingd" in text_of(why(cluster(WEB + PINGED)))


@pytest.mark.parametrize(
    ("text", "repair"),
    [
        ("location l web rule -inf: rack ne 7\n", "rack is not set on a and b. If it is 7 there: crm node attribute a set rack 7"),
        ("location l web rule -inf: not_defined san\n", "san is not set on a and b. If that was forgotten: crm node attribute a set san VALUE"),
        (
            "location l web rule 100: disk eq ssd\nproperty symmetric-cluster=false\n",
            "disk is not set on a and b. If it is ssd there: crm node attribute a set disk ssd",
        ),
    ],
)  # fmt: skip
def test_a_missing_attribute_gets_the_command_that_sets_it(text: str, repair: str) -> None:
    found = why(cluster(WEB + text))
    assert repair in found.hints
    assert not found.ways


def test_a_resource_that_is_active_twice_and_blocked_needs_an_operator() -> None:
    cib = cluster(WEB.replace(" op", " meta multiple-active=block op"))
    for node in "ab":
        fail(cib, OperationSpec("web", "monitor", 0, node, 0), NOW)
    assert "on which of a and b the data of web is right" in text_of(why(cib))


def test_a_frozen_service_waits_for_its_ticket() -> None:
    text = WEB + "rsc_ticket t site: web loss-policy=freeze\n"
    cib = cluster(text, lambda cib: inject.ticket(cib, "site", "granted", "true"), settle)
    inject.ticket(cib, "site", "granted", "false")
    assert "it stays as it is until the ticket is back" in text_of(why(cib))


@pytest.mark.parametrize(
    ("score", "node", "said"),
    [("-inf", "b", "site is west on b and should be east"), ("50", None, "site is west on b, which is not east")],
)
def test_a_value_is_called_wrong_only_if_its_rule_avoids_the_node(score: str, node: str | None, said: str) -> None:
    sites = "node 1: a attributes site=east\nnode 2: b attributes site=west\n"
    cib = cluster(f"{WEB}{sites}location l web rule {score}: site ne east\n")
    assert said in " ".join(answer(cib, NOW, "web", node).lines())
