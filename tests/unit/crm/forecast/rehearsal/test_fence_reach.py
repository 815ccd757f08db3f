"""The status, the forecasts and the questions before a command agree about the nodes that nothing can fence."""

from copy import deepcopy

import pytest
from lxml import etree
from test_rehearsal import NOW, ask, cluster

from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar import statements
from crm.admin.verbs import nodes
from crm.admin.verbs.documents import DocumentTarget
from crm.admin.verbs.edit_costs import losses
from crm.admin.verbs.fence import fence_reach
from crm.core.fencing.configuration import read_configuration
from crm.forecast.rehearsal.fault_simulation import rest
from crm.forecast.rehearsal.outcome import Effect
from crm.forecast.review import node_removal, plan
from crm.health.status.read import read
from crm.policy import inject

EACH_ITS_OWN = "\n".join(
    f"primitive bmc-{name} stonith:fence_ipmilan params pcmk_host_list={name}\nlocation l-{name} bmc-{name} -inf: {name}"
    for name in "ab"
)
THIRD = "primitive bmc-c stonith:fence_ipmilan params pcmk_host_list=c"
WEB = "primitive web ocf:vigil:Dummy"
REMOTE = "primitive far ocf:pacemaker:remote"


def edited(cib: etree._Element, *lines: str) -> etree._Element:
    configuration = Configuration(deepcopy(cib))
    configuration.apply(statements.parse("\n".join(lines), "test"), Mode.UPDATE)
    return configuration.root


def site(names: str, *lines: str) -> etree._Element:
    """Return an idle cluster that has only the resources of these lines."""
    cib = cluster(names, "")
    del cib.findall("configuration/resources")[0][:]
    cib = edited(cib, *lines)
    rest(cib, NOW, frozenset())
    return cib


def notices(cib: etree._Element) -> str:
    return " ".join(notice.text for notice in read(cib, None, NOW).notices)


@pytest.mark.parametrize(
    ("names", "more", "node"),
    [
        ("a b c", "", "c"),
        ("a b", "fencing_topology b: bmc-a", "b"),
        ("a b", "location never bmc-b -inf: a", "b"),
        ("a b", REMOTE, "far"),
        ("a b", f"{REMOTE}\nproperty fencing-watchdog-timeout=30s", "far"),
    ],
)
def test_the_status_names_a_node_that_nothing_can_fence(names: str, more: str, node: str) -> None:
    assert f"No configured device can fence {node}:" in notices(site(names, EACH_ITS_OWN, WEB, more))


@pytest.mark.parametrize(
    ("names", "more"),
    [
        ("a b", ""),
        ("a b c", "primitive strip stonith:fence_apc_snmp"),
        ("a b c", "property fencing-watchdog-timeout=30s"),
        ("a b c", "property fencing-enabled=false"),
        ("a b", "primitive vm ocf:vigil:Dummy meta remote-node=guest\nnode guest:remote attributes rack=1"),
    ],
)
def test_nodes_that_can_be_fenced_or_need_no_device_have_no_notice(names: str, more: str) -> None:
    assert "can fence" not in notices(site(names, EACH_ITS_OWN, WEB, more))


def test_a_device_counts_only_if_a_member_that_is_here_may_use_it() -> None:
    cib = site("a b c", EACH_ITS_OWN, THIRD, "location only-b bmc-a -inf: c")
    assert node_removal.lost_fencing(cib, ["b"]).startswith("No device can fence a then")
    assert node_removal.lost_fencing(cib, ["c"]) == ""
    inject.node_down(cib, "b")
    assert "can fence a:" in notices(cib)


def test_the_device_that_only_the_leaving_one_of_two_nodes_runs_is_no_loss() -> None:
    cib = site("a b", EACH_ITS_OWN, WEB)
    assert node_removal.lost_services(cib, ["b"]) == node_removal.lost_fencing(cib, ["b"]) == ""
    away = deepcopy(cib)
    nodes.standby(DocumentTarget(away, check=False), "b")
    found = plan.of(cib, away)
    assert found is not None
    assert "Stop bmc-a" in "".join(found.lines)
    assert found.others(["b"]) == ()


@pytest.mark.parametrize(
    "edit",
    [
        "primitive bmc-b stonith:fence_ipmilan params pcmk_host_list=bb",
        "primitive bmc-b stonith:fence_ipmilan params pcmk_host_list=b meta target-role=Stopped",
        "location never bmc-b -inf: a",
        "fencing_topology b: bmc-a",
    ],
)
def test_an_edit_that_leaves_one_node_without_a_device_is_a_loss(edit: str) -> None:
    cib = site("a b", EACH_ITS_OWN, WEB)
    (loss,) = losses.of_edit(cib, edited(cib, edit))
    assert loss.text.startswith("No device can fence b then")
    assert losses.of_edit(edited(cib, edit), edited(cib, edit, "primitive more ocf:vigil:Dummy")) == ()


def test_watchdogs_alone_are_fencing() -> None:
    cib = site("a b c", WEB, "property have-watchdog=true fencing-watchdog-timeout=30s")
    assert not fence_reach.without_device(cib)
    assert "Without fencing" in losses.of_edit(cib, edited(cib, "property fencing-enabled=false"))[0].text
    assert "No other device" in losses.of_edit(cib, edited(cib, "property fencing-watchdog-timeout=0"))[0].text
    inject.node_fail(cib, "c")
    assert "no device can fence" not in notices(cib)


def test_an_attribute_of_a_remote_node_takes_no_device_from_a_member() -> None:
    cib = site(
        "a b", "primitive bmc stonith:fence_ipmilan params plug=7 pcmk_host_list=a,b\nlocation l bmc -inf: a", REMOTE
    )
    nodes.standby(DocumentTarget(cib, check=False), "far")
    configuration = read_configuration(cib, {}, NOW)
    assert configuration.members == {"a", "b"}
    assert configuration.devices[0].hosts == {"a"}


@pytest.mark.parametrize(("more", "effect"), [(THIRD, Effect.MOVED), ("", Effect.DOWN)])
def test_a_rehearsal_moves_no_service_away_from_a_node_that_cannot_be_fenced(more: str, effect: Effect) -> None:
    others = "primitive db ocf:vigil:Dummy\ngroup back db\nlocation at-a back 10: a"
    cib = site("a b c", EACH_ITS_OWN, more, WEB, "location at-c web 10: c", others)
    deaths = {each.faults[0].what: each for each in ask(cib).results if each.faults[0].kind == "node"}
    assert [deaths["c"].outcomes[name].effect for name in ("web", "back")] == [effect, Effect.NONE]
    assert ("no device can fence c" in deaths["c"].reasons.get("web", "")) == (effect is Effect.DOWN)
    assert deaths["a"].outcomes["back"].effect is Effect.MOVED
    assert not deaths["c"].restless
