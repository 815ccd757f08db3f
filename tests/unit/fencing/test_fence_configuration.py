"""The fence devices of a CIB: the nodes that may use them, and the nodes on which they run."""

from lxml import etree

from agents.types import AgentId
from crm.core.fencing.configuration import read_configuration, where_running

CIB = """<cib><configuration><crm_config><cluster_property_set id="o"><nvpair id="o-t" name="stonith-timeout" value="90s"/></cluster_property_set></crm_config>
<nodes><node id="1" uname="n1"/><node id="2" uname="n2"/><node id="3" uname="n3"/></nodes><resources>
<template id="t" class="stonith" type="fence_x"><instance_attributes id="t-i"><nvpair id="t-1" name="ip" value="a"/></instance_attributes></template>
<primitive id="a" template="t"/><primitive id="b" class="stonith" type="fence_scsi"><meta_attributes id="b-m">
<nvpair id="b-1" name="provides" value="unfencing"/><nvpair id="b-2" name="priority" value="3"/></meta_attributes></primitive>
<primitive id="c" class="stonith" type="fence_x"><meta_attributes id="c-m"><nvpair id="c-1" name="target-role" value="Stopped"/></meta_attributes></primitive>
</resources><constraints><rsc_location id="l1" rsc="a" node="n1" score="-INFINITY"/><rsc_location id="l2" rsc="a" node="n2" score="-5"/>
<rsc_location id="l3" rsc="a" node="n2" score="10"/><rsc_location id="l4" rsc-pattern="^b$" node="n3" score="-1"/></constraints></configuration><status>
<node_state id="1" uname="n1" crmd="online"><lrm id="1"><lrm_resources><lrm_resource id="a" class="stonith" type="fence_x">
<lrm_rsc_op id="a1" operation="start" call-id="5" rc-code="0"/><lrm_rsc_op id="a2" operation="stop" call-id="7" rc-code="0"/></lrm_resource>
<lrm_resource id="b" class="stonith" type="fence_scsi"><lrm_rsc_op id="b1" operation="start" call-id="10" rc-code="0"/>
<lrm_rsc_op id="b2" operation="monitor" call-id="9" rc-code="7"/></lrm_resource></lrm_resources></lrm></node_state>
<node_state id="2" uname="n2" crmd="offline"><lrm id="2"><lrm_resources><lrm_resource id="b" class="stonith" type="fence_scsi">
<lrm_rsc_op id="b3" operation="start" call-id="3" rc-code="0"/></lrm_resource></lrm_resources></lrm></node_state></status></cib>"""


def test_devices_are_read_with_their_templates_constraints_and_options() -> None:
    known = read_configuration(etree.fromstring(CIB), {}, 0)
    first, second = known.devices
    assert (first.id, first.agent, first.parameters) == ("a", AgentId("stonith", "", "fence_x"), {"ip": "a"})
    assert (first.barred, second.barred) == ({"n1"}, {"n3"})
    assert (second.unfences, second.priority, known.timeout_ms) == (True, 3, 90_000)
    assert {agent.type for agent in known.agents} == {"fence_x", "fence_scsi"}


def test_a_device_runs_where_its_last_operation_has_found_it_and_not_on_a_lost_node() -> None:
    assert where_running(etree.fromstring(CIB)) == {"b": "n1"}


def test_a_devices_parameters_may_be_written_elsewhere_or_depend_on_a_rule() -> None:
    """The policy engine reads them in the same way, and starts the device with them."""
    pair = '<nvpair id="{0}" name="{1}" value="{2}"/>'.format
    later = '<rule id="r"><date_expression id="d" operation="gt" start="2030-01-01 00:00:00Z"/></rule>'
    cib = f"""<cib><configuration><nodes><node id="1" uname="n1"/></nodes><resources>
    <primitive id="web" class="ocf" type="x"><instance_attributes id="shared">{pair("s1", "ip", "10.0.0.9")}</instance_attributes></primitive>
    <primitive id="power" class="stonith" type="fence_x"><instance_attributes id-ref="shared"/>
    <instance_attributes id="low">{pair("l1", "plug", "3")}{pair("l2", "port_as_ip", "0")}</instance_attributes>
    <instance_attributes id="high" score="9">{pair("h1", "plug", "4")}</instance_attributes>
    <instance_attributes id="rule" score="10">{later}{pair("x1", "plug", "5")}</instance_attributes></primitive>
    </resources></configuration></cib>"""
    document = etree.fromstring(cib)
    for epoch_s, plug in ((1_700_000_000, "4"), (1_900_000_000, "5")):
        (device,) = read_configuration(document, {}, epoch_s).devices
        assert device.parameters == {"ip": "10.0.0.9", "plug": plug, "port_as_ip": "0"}
