"""A node whose services keep running after it has left is not removed, because they would start elsewhere as well."""

import re

import pytest

from crm.admin.verbs.documents import DocumentTarget
from crm.admin.verbs.nodes import check_left_nothing, remove
from crm.admin.verbs.problems import UNSAFE, VerbError
from crm.cib import xml

WEB = 'class="ocf" provider="vigil" type="Dummy"'
FENCING = 'class="stonith" type="fence_vigil_lab"'
CONNECTION = 'class="ocf" provider="pacemaker" type="remote"'
LEFT = 'in_ccm="false" crmd="offline" join="down" expected="down"'
MEMBER = 'in_ccm="true" crmd="online" join="member" expected="member"'


def cib(
    operation: str, code: int, *, agent: str = WEB, state: str = LEFT, node: str = "", meta: str = ""
) -> DocumentTarget:
    """Return a cluster with the last operation of web on the node b.

    `node` and `meta`: an attribute of b and a meta-attribute of web, as `NAME=VALUE`.
    """
    entry = (
        f'<lrm_rsc_op id="web_last_0" operation="{operation}" operation_key="web_{operation}_0" interval="0" call-id="7" '
        f'rc-code="{code}" op-status="0" transition-key="1:1:0:x" transition-magic="0:{code};1:1:0:x" on_node="b"/>'
    )
    history = f'<lrm_resource id="web" {agent}>{entry}</lrm_resource>'
    return DocumentTarget(
        xml.parse(f"""<cib validate-with="pacemaker-3.9" admin_epoch="0" epoch="1" num_updates="0" have-quorum="1"><configuration>
<crm_config/><nodes><node id="1" uname="a"/><node id="2" uname="b">{pair("instance_attributes", node)}</node></nodes>
<resources><primitive id="web" {agent}>{pair("meta_attributes", meta)}</primitive><primitive id="power" {FENCING}/></resources><constraints/></configuration><status>
<node_state id="1" uname="a" {MEMBER}/>
<node_state id="2" uname="b" {state}><lrm id="2"><lrm_resources>{history}</lrm_resources></lrm></node_state>
</status></cib>"""),
        check=False,
    )


def pair(kind: str, setting: str) -> str:
    name, _, value = setting.partition("=")
    return f'<{kind} id="{kind}"><nvpair id="{kind}-1" name="{name}" value="{value}"/></{kind}>' if setting else ""


@pytest.mark.parametrize(("operation", "code"), [("start", 0), ("monitor", 0), ("migrate_from", 0), ("stop", 1)])
def test_a_node_that_may_still_run_a_service_stays(operation: str, code: int) -> None:
    target = cib(operation, code)
    with pytest.raises(VerbError, match="b has left and may still run web") as refused:
        remove(target, "b")
    assert refused.value.code == UNSAFE
    assert len(target.load().findall("status/node_state")) == 2


@pytest.mark.parametrize(
    ("operation", "code", "agent"),
    [("stop", 0, WEB), ("monitor", 7, WEB), ("start", 0, FENCING), ("start", 0, CONNECTION)],
)
def test_a_node_that_runs_nothing_without_its_daemons_is_removed(operation: str, code: int, agent: str) -> None:
    target = cib(operation, code, agent=agent)
    assert remove(target, "b").node == "b"
    assert len(target.load().findall("status/node_state")) == 1


def test_an_unknown_name_with_a_quote_is_refused_like_any_other() -> None:
    with pytest.raises(VerbError, match="o'b"):
        remove(cib("stop", 0), "o'b")


@pytest.mark.parametrize(
    ("settings", "command"),
    [
        ({"node": "maintenance=true"}, "crm maintenance off b"),
        ({"meta": "is-managed=false"}, "crm resource manage web"),
        ({"meta": "maintenance=true"}, "crm resource manage web"),
    ],
)
def test_a_member_that_would_leave_its_services_running_stays_with_the_command_that_helps(
    settings: dict[str, str], command: str
) -> None:
    document = cib("start", 0, state=MEMBER, **settings).load()
    with pytest.raises(VerbError, match=rf"b would leave web running.*: {re.escape(command)}$"):
        check_left_nothing(document, "b")


def test_a_member_whose_services_stop_before_it_leaves_may_go() -> None:
    check_left_nothing(cib("start", 0, state=MEMBER).load(), "b")


def test_a_remote_node_in_use_goes_with_its_connection() -> None:
    target = cib("start", 0, agent=CONNECTION, state=MEMBER)
    document = target.load()
    document.find("configuration/resources").append(xml.parse_fragment(f'<primitive id="db" {WEB}/>'))  # type: ignore[union-attr]
    runs = '<lrm_rsc_op id="db_last_0" operation="start" interval="0" call-id="7" rc-code="0" op-status="0" transition-key="1:1:0:x"/>'
    history = f'<lrm id="web"><lrm_resources><lrm_resource id="db" {WEB}>{runs}</lrm_resource></lrm_resources></lrm>'
    state = f'<node_state id="web" uname="web" remote_node="true" in_ccm="true">{history}</node_state>'
    document.find("status").append(xml.parse_fragment(state))  # type: ignore[union-attr]
    with pytest.raises(VerbError, match="web is a remote node in use"):
        remove(DocumentTarget(document, check=False), "web")
