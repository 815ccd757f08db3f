"""The pages before and after an action."""

from crm.admin.verbs.documents import DocumentTarget
from crm.api.status_answer import StatusAnswer
from crm.cib import xml
from crm.console.commands import understand
from crm.console.html import Html
from crm.console.jobs import Job
from crm.console.live import Snapshot
from crm.console.pages.action import PlanPage, ProgressPage
from crm.health.status.read import read

CIB = """<cib admin_epoch="0" epoch="1" num_updates="0" validate-with="pacemaker-3.9" have-quorum="1"><configuration>
<crm_config><cluster_property_set id="o"><nvpair id="o1" name="stonith-enabled" value="false"/></cluster_property_set></crm_config>
<nodes><node id="1" uname="n1"/></nodes><resources><primitive id="web" class="ocf" provider="heartbeat" type="Dummy"/></resources>
<constraints/></configuration><status><node_state id="1" uname="n1" in_ccm="true" crmd="online" join="member" expected="member"><lrm id="1">
<lrm_resources><lrm_resource id="web" class="ocf" provider="heartbeat" type="Dummy">{}</lrm_resource></lrm_resources></lrm></node_state></status></cib>"""
OPERATION = (
    '<lrm_rsc_op id="web_{name}" operation_key="web_{task}_0" operation="{task}" transition-key="1:1:0:a" transition-magic="0:{rc};1:1:0:a" '
    'call-id="{call}" rc-code="{rc}" op-status="0" interval="0" exit-reason="{reason}"/>'
)


def shown(*operations: str) -> str:
    """Return the page after `crm resource cleanup web` has ended."""
    cib = xml.parse(CIB.format("".join(operations)))
    status = read(cib, StatusAnswer.decode({"quorum": {"quorate": True}, "node": "n1", "dc": "n1"}), 1_800_000_000)
    job = Job("1", "root", "Forget the failures of web", "web", 1_000, 2_000)
    return ProgressPage(Html(), job).parts(Snapshot(status), DocumentTarget(cib))["state"]


def test_an_action_that_did_not_help_says_so() -> None:
    failed = OPERATION.format(name="last_failure_0", task="start", rc=1, call=2, reason="no disk &lt;b&gt;")
    text = shown(failed, OPERATION.format(name="last_0", task="stop", rc=0, call=3, reason=""))
    assert "done, but web is still down" in text
    assert "start failed on n1: no disk &lt;b&gt;" in text


def test_an_action_that_helped_is_done() -> None:
    text = shown(OPERATION.format(name="last_0", task="start", rc=0, call=1, reason=""))
    assert "still down" not in text
    assert "done" in text


def test_two_logins_of_a_user_share_no_form() -> None:
    """Pages with the same address are rendered once for all browsers."""
    first, second = (PlanPage(Html(), understand("crm resource stop web"), csrf) for csrf in ("one", "two"))
    assert first.address != second.address
    assert 'value="two"' in second.body({"plan": ""})
