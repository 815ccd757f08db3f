"""A switch to a standby that lacks data needs the user's consent, by button and by configuration."""

from collections.abc import Callable

import pytest

from agents.common.ipc.errors import ApiError
from crm.admin.commands.costs import Kind
from crm.admin.verbs.documents import DocumentTarget
from crm.cib import xml
from crm.console.commands import understand
from crm.console.drafts import Draft, commit, examine

CIB = """<cib crm_feature_set="3.16.2" validate-with="pacemaker-3.7" epoch="1" num_updates="0" admin_epoch="0" have-quorum="1" dc-uuid="1"><configuration>
<crm_config><cluster_property_set id="o"><nvpair id="o1" name="stonith-enabled" value="false"/></cluster_property_set></crm_config>
<nodes><node id="1" uname="n1"/><node id="2" uname="n2"/></nodes><resources>
<clone id="datas"><meta_attributes id="m"><nvpair id="m1" name="promotable" value="true"/></meta_attributes>
<primitive id="data" class="ocf" provider="linbit" type="drbd"/></clone></resources><constraints/></configuration><status>{}{}</status></cib>"""
STATE = """<node_state id="{0}" uname="n{0}" in_ccm="true" crmd="online" join="member" expected="member">
<transient_attributes id="{0}"><instance_attributes id="s{0}"><nvpair id="s{0}-m" name="master-data" value="{2}"/></instance_attributes></transient_attributes>
<lrm id="{0}"><lrm_resources><lrm_resource id="data" class="ocf" provider="linbit" type="drbd">
<lrm_rsc_op id="data_last_{0}" operation_key="data_monitor_0" operation="monitor" interval="0" call-id="3" rc-code="{1}"
op-status="0" transition-key="1:1:7:x" transition-magic="0:{1};1:1:7:x"/></lrm_resource></lrm_resources></lrm></node_state>"""


def cluster(score: int) -> xml.etree._Element:
    """Return a CIB in which n1 is promoted. n2 has all data if its score is 10000."""
    return xml.parse(CIB.format(STATE.format(1, 8, 10000), STATE.format(2, 0, score)))


def by_button(cib: xml.etree._Element, lose: bool) -> None:
    understand("crm node standby n1").run(DocumentTarget(cib), "ann", lose=True, accept=["replica-behind"] * lose)


def by_configuration(cib: xml.etree._Element, lose: bool) -> None:
    draft = Draft("location l datas -inf: n1\n")
    commit(
        DocumentTarget(cib),
        cib,
        draft,
        examine(DocumentTarget(cib), cib, draft).digest,
        lose=True,
        accept=["replica-behind"] * lose,
    )


@pytest.mark.parametrize("change", [by_button, by_configuration])
def test_losing_data_needs_consent(change: Callable[[xml.etree._Element, bool], None]) -> None:
    behind = cluster(1000)
    before = xml.to_text(behind)
    with pytest.raises(ApiError, match=r"datas: n2 is not connected .* agree there"):
        change(behind, False)
    assert xml.to_text(behind) == before
    change(behind, True)
    assert xml.to_text(behind) != before
    change(cluster(10000), False)


def test_the_plan_says_which_data_would_be_lost() -> None:
    command = understand("crm node standby n1")
    (lost,) = command.review(DocumentTarget(cluster(1000))).costs(frozenset((Kind.DATA,)))
    assert "datas: n2 is not connected" in lost.text
    assert command.review(DocumentTarget(cluster(10000))).costs(frozenset((Kind.DATA,))) == ()
