"""A remote node is lost. Resources that may run there wait until it is fenced, and no others do (FIELD row 102)."""

import pytest
from lxml import etree
from test_arrivals import ABSENT, DUMMY, REMOTE, connection, history, operation, state

from crm.cib import xml
from crm.policy.schedule import schedule


def waits_for_fencing(holder: str, there: str) -> bool:
    """Return whether the start of web waits until r1 is fenced. `there`: the history of web on r1."""
    lost = (
        '<lrm_rsc_op id="r1_last_failure_0" operation="monitor" operation_key="r1_monitor_5000" interval="5000" call-id="12" rc-code="1" op-status="4" '
        'on_node="n1" transition-key="9:9:0:u" transition-magic="4:1;9:9:0:u" last-rc-change="190"/>'
    )
    held = f'<transient_attributes id="r1"><instance_attributes id="s"><nvpair id="h" name="#held-by" value="{holder}"/></instance_attributes></transient_attributes>'
    other = f'<lrm_resource id="other" {DUMMY}>{operation("other", "start", 0, "r1", 3)}</lrm_resource>'
    remote = state("r1", other, there, attributes='remote_node="true" in_ccm="true"').replace(
        "</node_state>", f"{held}</node_state>"
    )
    nodes = "".join(f'<node id="{name}" uname="{name}"/>' for name in ("n1", "n2"))
    resources = f'<primitive id="web" {DUMMY}/><primitive id="other" {DUMMY}/><primitive id="power" class="stonith" type="fence_sim"/>{REMOTE}'
    holding = history("r1", operation("r1", "start", 0, "n1", 2) + lost)
    n1 = state("n1", history("web", operation("web", "monitor", 7, "n1", 3)), holding)
    document = xml.parse(
        f'<cib validate-with="pacemaker-3.9" have-quorum="1"><configuration><crm_config/><nodes>{nodes}</nodes><resources>{resources}</resources>'
        f"<constraints/></configuration><status>{n1}{state('n2', ABSENT, connection('n2', 7))}{remote}</status></cib>"
    )
    graph = etree.fromstring(schedule(document, 200).to_xml())
    start = next(
        synapse
        for synapse in graph.iter("synapse")
        if synapse.find("action_set/*").get("operation_key") == "web_start_0"
    )
    assert any(each.get("operation") == "stonith" for each in graph.iter("crm_event")), "r1 is fenced"
    return any(each.get("operation") == "stonith" for each in start.iterfind("inputs/trigger/*"))


ABSENT_THERE = history("web", operation("web", "monitor", 7, "r1", 4))


@pytest.mark.parametrize(
    ("holder", "there", "waits"),
    [
        ("n1", ABSENT_THERE, False),
        ("n1", "", True),
        ("n1", history("web", "", 'migrating-from="n2"'), True),
        ("n3", ABSENT_THERE, True),
        ("", ABSENT_THERE, True),
    ],
    ids=["unrelated", "never-asked", "may-have-arrived", "holder-gone", "holder-unknown"],
)
def test_only_resources_that_may_run_on_a_lost_remote_node_wait_for_its_fencing(
    holder: str, there: str, waits: bool
) -> None:
    assert waits_for_fencing(holder, there) is waits
