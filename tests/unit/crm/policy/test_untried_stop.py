"""The consequences of a stop that was not tried because the file of the agent was missing
(`crm.policy.history.onfail`).
"""

import pytest
from lxml import etree

from crm.cib import xml
from crm.policy.schedule import schedule

AGENT = 'class="ocf" provider="vigil" type="Dummy"'
STOPPED_S = 100


def failed_stop(status: int, asked_s: int | None = None, fencing: bool = True) -> etree._Element:
    """Return the CIB after web's stop on n1 ended with this `op-status`.

    `asked_s`: when n1 asked to shut down.
    """
    device = '<primitive id="power" class="stonith" type="fence_sim"/>' if fencing else ""
    asked = "" if asked_s is None else f'<nvpair id="s" name="shutdown" value="{asked_s}"/>'
    nodes = "".join(f'<node id="{number}" uname="n{number}"/>' for number in (1, 2))
    entries = "".join(
        f'<lrm_rsc_op id="web_{key}_0" operation="{task}" operation_key="web_{task}_0" interval="0" call-id="{call}" rc-code="{rc}" '
        f'op-status="{code}" last-rc-change="{at_s}" on_node="n1" transition-key="{call}:1:0:u" transition-magic="{code}:{rc};{call}:1:0:u"/>'
        for key, task, call, rc, code, at_s in (
            ("start", "start", 3, 0, 0, 50),
            ("last", "stop", 4, 5, status, STOPPED_S),
            ("last_failure", "stop", 4, 5, status, STOPPED_S),
        )
    )
    member = 'in_ccm="true" crmd="online" join="member" expected="member"'
    return xml.parse(
        f"""<cib validate-with="pacemaker-3.9" have-quorum="1"><configuration><crm_config><cluster_property_set id="o">
        <nvpair id="f" name="stonith-enabled" value="{str(fencing).lower()}"/></cluster_property_set></crm_config><nodes>{nodes}</nodes>
        <resources><primitive id="web" {AGENT}/>{device}</resources><constraints/></configuration><status>
        <node_state id="1" uname="n1" {member}><transient_attributes id="1"><instance_attributes id="t">{asked}</instance_attributes>
        </transient_attributes><lrm id="1"><lrm_resources><lrm_resource id="web" {AGENT}>{entries}</lrm_resource></lrm_resources></lrm>
        </node_state><node_state id="2" uname="n2" {member}/></status></cib>"""
    )


def planned(status: int, asked_s: int | None = None, fencing: bool = True) -> list[str]:
    return plan_of(failed_stop(status, asked_s, fencing))


def plan_of(document: etree._Element) -> list[str]:
    graph = etree.fromstring(schedule(document, 200).to_xml())
    actions = [*graph.iter("rsc_op"), *graph.iter("crm_event")]
    kept = (each for each in actions if each.get("operation") in ("stop", "start", "stonith"))
    return sorted(
        f"{each.get('operation_key')} {each.get('on_node')}" for each in kept if "power" not in str(each.attrib)
    )


def test_the_node_stays_and_the_resource_starts_nowhere_else() -> None:
    assert planned(status=7) == []


@pytest.mark.parametrize(("rc", "promoted"), [(9, []), (5, ["web_promote_0 on n2"])])
def test_no_other_instance_is_promoted_while_this_one_may_be(rc: int, promoted: list[str]) -> None:
    """The executor reports 9 if the instance was promoted when its agent disappeared."""
    started = 'operation="start" operation_key="web_start_0" interval="0" call-id="3" rc-code="0" op-status="0"'
    stop = f'operation="stop" operation_key="web_stop_0" interval="0" call-id="4" rc-code="{rc}" op-status="7"'
    states = "".join(
        f"""<node_state id="{n}" uname="n{n}" in_ccm="true" crmd="online" join="member" expected="member">
        <transient_attributes id="{n}"><instance_attributes id="t{n}"><nvpair id="m{n}" name="master-web" value="10"/></instance_attributes>
        </transient_attributes><lrm id="{n}"><lrm_resources><lrm_resource id="web" {AGENT}><lrm_rsc_op id="web_last_0" {last}
        on_node="n{n}" transition-key="4:1:0:u"/></lrm_resource></lrm_resources></lrm></node_state>"""
        for n, last in ((1, stop), (2, started))
    )
    document = xml.parse(
        f"""<cib validate-with="pacemaker-3.9" have-quorum="1"><configuration><crm_config/><nodes><node id="1" uname="n1"/>
        <node id="2" uname="n2"/></nodes><resources><primitive id="power" class="stonith" type="fence_sim"/><clone id="c">
        <meta_attributes id="m"><nvpair id="p" name="promotable" value="true"/></meta_attributes><primitive id="web" {AGENT}/></clone>
        </resources><constraints/></configuration><status>{states}</status></cib>"""
    )
    graph = etree.fromstring(schedule(document, 200).to_xml())
    found = [each for each in graph.findall("synapse/action_set/rsc_op") if each.get("operation") == "promote"]
    assert [
        f"{str(each.get('operation_key')).replace(':1', '')} on {each.get('on_node')}" for each in found
    ] == promoted


def test_a_stop_that_was_tried_and_failed_gets_the_node_fenced() -> None:
    assert "stonith-n1-reboot n1" in planned(status=4)


def test_the_stop_is_tried_again_once_the_node_asks_to_shut_down() -> None:
    """Seed 1009838316: the agent was missing for a moment only.

    Without a new attempt, the node is fenced when systemd restarts the unit.
    """
    plan = planned(status=7, asked_s=STOPPED_S + 5)
    assert "web_stop_0 n1" in plan
    assert not [each for each in plan if each.startswith("stonith")]


@pytest.mark.parametrize("fencing", [True, False])
def test_a_node_with_something_active_does_not_leave_without_fencing(fencing: bool) -> None:
    """The agent is still missing after the node has asked to shut down."""
    plan = planned(status=7, asked_s=STOPPED_S - 5, fencing=fencing)
    assert ("stonith-n1-reboot n1" in plan) is fencing
    assert fencing or plan == []


@pytest.mark.parametrize(
    ("holder", "tag", "name", "value", "fenced"),
    [
        ("nodes/node", "instance_attributes", "maintenance", "true", False),
        ("crm_config", "cluster_property_set", "maintenance-mode", "true", False),
        ("resources/primitive", "meta_attributes", "is-managed", "false", False),
        ("resources/primitive", "meta_attributes", "is-managed", "true", True),
    ],
)
def test_a_node_may_leave_with_a_blocked_resource_that_the_cluster_leaves_alone(
    holder: str, tag: str, name: str, value: str, fenced: bool
) -> None:
    document = failed_stop(status=7)
    pairs = etree.SubElement(document.find(f"configuration/{holder}"), tag, id="pairs")
    etree.SubElement(pairs, "nvpair", id="pair", name=name, value=value)
    document.find("status/node_state").attrib.update(
        {"in_ccm": "false", "crmd": "offline", "join": "down", "expected": "down"}
    )
    assert set(plan_of(document)) == ({"stonith-n1-reboot n1", "web_start_0 n2"} if fenced else set())


def test_a_node_that_has_stopped_the_resource_at_the_second_attempt_leaves_without_fencing() -> None:
    document = failed_stop(status=7)
    document.find(".//lrm_rsc_op[@id='web_last_0']").attrib.update(
        {"call-id": "5", "rc-code": "0", "op-status": "0", "last-rc-change": "150", "transition-magic": "0:0;5:1:0:u"}
    )
    document.find("status/node_state").attrib.update(
        {"in_ccm": "false", "crmd": "offline", "join": "down", "expected": "down"}
    )
    assert plan_of(document) == ["web_start_0 n2"]


def test_a_blocked_instance_does_not_keep_the_expired_failures_of_other_nodes() -> None:
    document = failed_stop(status=7)
    web = document.find(".//primitive[@id='web']")
    etree.SubElement(web.getparent(), "clone", id="webs").append(web)
    meta = etree.SubElement(web, "meta_attributes", id="meta")
    etree.SubElement(meta, "nvpair", id="timeout", name="failure-timeout", value="30s")
    blocked, other = document.iter("node_state")
    blocked.addprevious(other)  # Its history is read first, and is given to the first instance.
    for part in etree.fromstring(
        f"""<x><transient_attributes id="2"><instance_attributes id="t2"><nvpair id="c" name="fail-count-web#start_0" value="1"/>
        <nvpair id="l" name="last-failure-web#start_0" value="60"/></instance_attributes></transient_attributes>
        <lrm id="2"><lrm_resources><lrm_resource id="web" {AGENT}><lrm_rsc_op id="web_last_0" operation="stop" interval="0" call-id="4"
        rc-code="0" op-status="0" last-rc-change="60" transition-key="4:1:0:u"/></lrm_resource></lrm_resources></lrm></x>"""
    ):
        other.append(part)
    cleared = [each.node.name for each in schedule(document, 200).synapses if each.task == "clear_failcount"]
    assert cleared == ["n2"]
