"""The commands behind buttons are parsed and simulated. All other commands are refused."""

import pytest

from agents.common.ipc.errors import ApiError
from crm.admin.verbs.documents import DocumentTarget
from crm.cib import xml
from crm.console.commands import understand, understood

CIB = """<cib admin_epoch="0" epoch="1" num_updates="0" validate-with="pacemaker-3.0" have-quorum="1"><configuration>
<crm_config><cluster_property_set id="o"><nvpair id="o1" name="stonith-enabled" value="false"/></cluster_property_set></crm_config>
<nodes><node id="1" uname="n1"/><node id="2" uname="n2"/></nodes>
<resources><primitive id="web" class="ocf" provider="heartbeat" type="Dummy"/></resources>
<constraints><rsc_location id="l1" rsc="web" node="n1" score="100"/></constraints></configuration>
<status>{}</status></cib>"""
STATE = """<node_state id="{0}" uname="n{0}" in_ccm="true" crmd="online" join="member" expected="member"><lrm id="{0}"><lrm_resources>
<lrm_resource id="web" class="ocf" provider="heartbeat" type="Dummy"><lrm_rsc_op id="web_last_0" operation_key="web_{1}_0"
operation="{1}" transition-key="1:1:{2}:a" transition-magic="0:{2};1:1:{2}:a" call-id="1" rc-code="{2}" op-status="0" interval="0"/>
</lrm_resource></lrm_resources></lrm></node_state>"""


def cluster() -> xml.etree._Element:
    """Return a CIB of two nodes in which `web` runs on n1."""
    return xml.parse(CIB.format(STATE.format(1, "start", 0) + STATE.format(2, "monitor", 7)))


@pytest.mark.parametrize(
    ("text", "title"),
    [
        ("crm resource move web n2 2h", "Move web to n2"),
        ("resource start 'a b'", "Start a b"),
        ("crm maintenance off", "End the maintenance of the cluster"),
        ("crm configure property stop-all-resources=false", "Let all resources run again"),
        ("crm configure property cluster-delay=30s", "Set cluster-delay=30s"),
    ],
)
def test_a_command_has_a_title(text: str, title: str) -> None:
    assert understand(text).title == title


@pytest.mark.parametrize(
    "text",
    [
        "",
        "crm",
        "rm -rf /",
        "crm resource",
        "crm resource start",
        "crm resource start ''",
        "crm resource start --force",
        "crm resource stop web n2",
        "crm configure property x",
        "crm resource start 'web",
        "crm cluster stop",
    ],
)
def test_everything_else_is_refused(text: str) -> None:
    assert understood(text) is None
    with pytest.raises(ApiError):
        understand(text)


@pytest.mark.parametrize(
    ("text", "steps"),
    [
        ("crm resource move web n2", [("Move", "web", "n1 -> n2")]),
        ("crm resource stop web", [("Stop", "web", "n1")]),
        ("crm node standby n1", [("Move", "web", "n1 -> n2")]),
        ("crm node standby n2", []),
        ("crm configure delete l1", []),
    ],
)
def test_the_plan_is_what_the_policy_engine_decides(text: str, steps: list[tuple[str, str, str]]) -> None:
    cib = cluster()
    before = xml.to_text(cib)
    found = understand(text).review(DocumentTarget(cib))
    assert found.steps is not None
    assert [(step.change, step.what, step.where) for step in found.steps] == steps
    assert xml.to_text(cib) == before, "a plan changes nothing"


def test_a_refused_command_has_no_plan() -> None:
    with pytest.raises(ApiError, match="not found"):
        understand("crm resource stop nothing").review(DocumentTarget(cluster()))
