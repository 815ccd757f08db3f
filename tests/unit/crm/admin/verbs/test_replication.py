"""The lag of standbys according to the agents' records, and the switches that would lose data."""

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

import pytest
from lxml import etree

from crm.admin.commands.command import Edit
from crm.admin.commands.costs import NAMED, UNNAMED, Refused, sentences
from crm.admin.verbs.constraints.moves import ban, move
from crm.admin.verbs.documents import DocumentTarget
from crm.admin.verbs.nodes import standby
from crm.admin.verbs.problems import UNSAFE
from crm.admin.verbs.replicas import data_loss, replication
from crm.admin.verbs.replicas.replication import Progress
from crm.admin.verbs.resources import state_in
from crm.cib import xml
from crm.forecast.review import plan
from crm.forecast.review.apply import apply
from crm.forecast.review.command import Review

if TYPE_CHECKING:
    from crm.admin.verbs.target import Target

CIB = """
<cib crm_feature_set="3.16.2" validate-with="pacemaker-3.7" epoch="1" num_updates="0" admin_epoch="0" have-quorum="1" dc-uuid="1">
  <configuration>
    <crm_config><cluster_property_set id="o"><nvpair id="o1" name="stonith-enabled" value="false"/></cluster_property_set></crm_config>
    <nodes><node id="1" uname="n1"/><node id="2" uname="n2"/></nodes>
    <resources>
      <clone id="datas"><meta_attributes id="m"><nvpair id="m1" name="promotable" value="true"/></meta_attributes>
        <primitive id="data" class="ocf" provider="{provider}" type="{type}">
          <instance_attributes id="i">{parameters}</instance_attributes>
        </primitive></clone>
    </resources><constraints/>
  </configuration>
  <status>{states}</status>
</cib>"""
STATE = """
<node_state id="{id}" uname="n{id}" in_ccm="true" crmd="online" join="member" expected="member">
  <transient_attributes id="{id}"><instance_attributes id="status-{id}">{attributes}</instance_attributes></transient_attributes>
  <lrm id="{id}"><lrm_resources><lrm_resource id="data" class="ocf" provider="{provider}" type="{type}">
    <lrm_rsc_op id="data_last_{id}" operation_key="data_monitor_0" operation="monitor" interval="0" call-id="3" rc-code="{rc}"
      op-status="0" transition-key="1:1:7:x" transition-magic="0:{rc};1:1:7:x" crm_feature_set="3.16.2" last-rc-change="1700000000"/>
  </lrm_resource></lrm_resources></lrm></node_state>"""


def cib(agent: str, primary: dict[str, str], other: dict[str, str], **parameters: str) -> etree._Element:
    """Return a CIB in which n1 is promoted and n2 is not."""
    _, provider, kind = agent.split(":")

    def pairs(values: dict[str, str], prefix: str) -> str:
        return "".join(
            f'<nvpair id="{prefix}{number}" name="{name}" value="{value}"/>'
            for number, (name, value) in enumerate(values.items())
        )

    states = "".join(
        STATE.format(id=number, provider=provider, type=kind, rc=rc, attributes=pairs(values, f"a{number}"))
        for number, rc, values in ((1, 8, primary), (2, 0, other))
    )
    return xml.parse(CIB.format(provider=provider, type=kind, states=states, parameters=pairs(parameters, "p")))


def progress(document: etree._Element) -> Progress:
    (standby_,) = replication.read(state_in(document))
    assert (standby_.resource, standby_.node, standby_.primary) == ("datas", "n2", "n1")
    return standby_.progress


@pytest.mark.parametrize(
    ("recorded", "expected"),
    [
        ("STREAMING|SYNC", Progress.CURRENT),
        ("STREAMING|QUORUM", Progress.CURRENT),
        ("STREAMING|ASYNC", Progress.FOLLOWS),
        ("STREAMING|POTENTIAL", Progress.FOLLOWS),
        ("CATCHUP|ASYNC", Progress.BEHIND),
        ("DISCONNECT", Progress.BEHIND),
    ],
)
def test_a_standby_of_postgresql(recorded: str, expected: Progress) -> None:
    assert (
        progress(cib("ocf:heartbeat:pgsql", {"data-data-status": "LATEST"}, {"data-data-status": recorded})) is expected
    )


@pytest.mark.parametrize(
    ("score", "parameters", "expected"),
    [
        ("10000", {}, Progress.CURRENT),
        ("9999", {}, Progress.CURRENT),  # A diskless node gets a score that is lower by one.
        ("1000", {}, Progress.BEHIND),
        ("10", {}, Progress.BEHIND),
        (None, {}, Progress.BEHIND),
        (None, {"remove_master_score_if_peer_primary": "true"}, Progress.UNKNOWN),
        ("1000", {"adjust_master_score": "0 10 500 1000"}, Progress.CURRENT),
        ("500", {"adjust_master_score": "0 10 500 1000"}, Progress.BEHIND),
        ("1000", {"adjust_master_score": "nonsense"}, Progress.BEHIND),
    ],
)
def test_a_secondary_of_drbd(score: str | None, parameters: dict[str, str], expected: Progress) -> None:
    other = {} if score is None else {"master-data": score}
    assert progress(cib("ocf:linbit:drbd", {"master-data": "10000"}, other, **parameters)) is expected


@pytest.mark.parametrize(
    ("delay", "expected"),
    [
        ("0", Progress.FOLLOWS),
        ("10", Progress.FOLLOWS),
        ("60", Progress.BEHIND),
        ("disconnected", Progress.BEHIND),
        ("behind", Progress.BEHIND),
        ("unknown", Progress.UNKNOWN),
        (None, Progress.UNKNOWN),
    ],
)
@pytest.mark.parametrize("agent", ["ocf:heartbeat:redis", "ocf:heartbeat:mariadb"])
def test_a_recorded_delay(agent: str, delay: str | None, expected: Progress) -> None:
    assert progress(cib(agent, {}, {} if delay is None else {"replication-data": delay})) is expected


@pytest.mark.parametrize(
    ("score", "expected"), [("1000", Progress.FOLLOWS), ("-1", Progress.BEHIND), (None, Progress.UNKNOWN)]
)
def test_a_standby_of_pgsqlms(score: str | None, expected: Progress) -> None:
    other = {} if score is None else {"master-data": score}
    assert progress(cib("ocf:heartbeat:pgsqlms", {"master-data": "1001"}, other)) is expected


def test_any_agent_may_record_a_delay() -> None:
    assert progress(cib("ocf:own:database", {}, {"replication-data": "600"})) is Progress.BEHIND
    assert replication.read(state_in(cib("ocf:own:database", {}, {}))) == []


@pytest.mark.parametrize("how", ["standby", "move"])
def test_a_switch_to_a_disconnected_node_would_lose_data(how: str) -> None:
    for score, loses in (("1000", True), ("10000", False)):
        before = cib("ocf:linbit:drbd", {"master-data": "10000"}, {"master-data": score})
        after = etree.fromstring(etree.tostring(before))
        if how == "standby":
            standby(DocumentTarget(after, check=False), "n1")
        else:
            move(DocumentTarget(after, check=False), "datas", "n2", promoted=True)
        found = plan.of(before, after)
        assert found is not None and any("-> Promoted n2" in line for line in found.lines)
        text = sentences(Review(before, after).costs(NAMED))
        assert ("datas: n2 is not connected" in text and "If it replaces n1" in text) is loses, text


@pytest.mark.parametrize(("score", "lacks"), [("1000", True), ("10000", False)])
def test_a_large_cluster_gets_its_plan_while_a_standby_lacks_data(score: str, lacks: bool) -> None:
    before = cib("ocf:linbit:drbd", {"master-data": "10000"}, {"master-data": score})
    after = etree.fromstring(etree.tostring(before))
    standby(DocumentTarget(after, check=False), "n1")
    assert (plan.of(before, after, limit=0) is not None) is lacks


class Live:
    """A document that looks like a running cluster to its clients."""

    def __init__(self, cib: etree._Element) -> None:
        self._document = DocumentTarget(cib, check=False)

    def call(self, method: str, /, **params: Any) -> Any:
        return self._document.call(method, **params)

    def close(self) -> None: ...


VERBS: dict[str, Callable[[Target], object]] = {
    "move": lambda target: move(target, "datas", "n2", promoted=True),
    "ban": lambda target: ban(target, "datas", "n1"),
    "standby": lambda target: standby(target, "n1"),
    "standby until restart": lambda target: standby(target, "n1", "reboot"),
}


@pytest.mark.parametrize("verb", VERBS.values(), ids=list(VERBS))
def test_no_client_loses_data_without_being_asked(verb: Callable[[Target], object]) -> None:
    before = cib("ocf:linbit:drbd", {"master-data": "10000"}, {"master-data": "1000"})
    text = etree.tostring(before)
    with pytest.raises(Refused, match=r"datas: n2 is not connected .* replica-behind") as refused:
        apply(Edit(verb), Live(before), UNNAMED)
    assert refused.value.code == UNSAFE
    assert etree.tostring(before) == text
    apply(Edit(verb), Live(before), UNNAMED | {"replica-behind"})
    assert etree.tostring(before) != text


@pytest.mark.parametrize("verb", VERBS.values(), ids=list(VERBS))
def test_a_switch_to_a_standby_with_all_data_needs_no_question(verb: Callable[[Target], object]) -> None:
    before = cib("ocf:linbit:drbd", {"master-data": "10000"}, {"master-data": "10000"})
    text = etree.tostring(before)
    apply(Edit(verb), Live(before), UNNAMED)
    assert etree.tostring(before) != text


def test_a_stop_of_the_standby_loses_nothing() -> None:
    before = cib("ocf:linbit:drbd", {"master-data": "10000"}, {"master-data": "1000"})
    after = etree.fromstring(etree.tostring(before))
    standby(DocumentTarget(after, check=False), "n2")
    found = plan.of(before, after)
    assert found is not None and not data_loss.promotions(before, found.steps)
