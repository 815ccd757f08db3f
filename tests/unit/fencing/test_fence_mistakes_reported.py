"""The fence devices of a configuration are checked together with its nodes and templates."""

import pytest
from lxml import etree

from crm.admin.verbs.fence.fence_devices import mistakes

CIB = """<cib><configuration><nodes><node id="1" uname="n1"/></nodes><resources>
<template id="t" class="stonith" type="fence_x"/>
<primitive id="a" template="t"><instance_attributes id="a-i"><nvpair id="a-l" name="pcmk_host_list" value="n1 n9"/></instance_attributes></primitive>
<primitive id="b" class="ocf" provider="heartbeat" type="Dummy"><instance_attributes id="b-i">
<nvpair id="b-l" name="pcmk_nonsense" value="1"/></instance_attributes></primitive>
</resources><constraints/></configuration><status/></cib>"""


def test_a_device_made_from_a_template_is_checked_and_other_resources_are_not() -> None:
    (item,) = mistakes(etree.fromstring(CIB))
    assert (item.severity, item.element, item.attribute) == ("warning", "primitive a", "pcmk_host_list")
    assert "n9 is no node of this cluster; expected some of n1" in item.message
    assert not list(mistakes(etree.fromstring(CIB), only=["b"]))


def test_nodes_are_members_remote_nodes_and_guests_and_nothing_else() -> None:
    cib = CIB.replace(
        "</resources>",
        """<primitive id="far" class="ocf" provider="pacemaker" type="remote"/>
<primitive id="vm" class="ocf" provider="heartbeat" type="VirtualDomain"><meta_attributes id="vm-m">
<nvpair id="vm-r" name="remote-node" value="guest"/></meta_attributes></primitive>
<primitive id="n9" class="ocf" provider="pacemaker" type="Dummy"/></resources>""",
    )
    (item,) = mistakes(etree.fromstring(cib))
    assert "n9 is no node of this cluster; expected some of far, guest, n1" in item.message


@pytest.mark.parametrize(("changed", "told"), [(None, 1), (["fencing_topology"], 1), (["a"], 1), (["b"], 0)])
def test_a_level_that_names_a_device_of_another_node_is_reported(changed: list[str] | None, told: int) -> None:
    topology = """<fencing-topology><fencing-level id="l1" target="n1" index="1" devices="a"/><fencing-level id="l2" target="n9" index="1" devices="a"/>
<fencing-level id="l3" target="n2" index="1" devices="a"/></fencing-topology></configuration>"""
    cib = etree.fromstring(CIB.replace("</configuration>", topology))
    found = [item for item in mistakes(cib, changed) if item.attribute == "devices"]
    assert [item.element for item in found] == ["fencing-level l3"] * told
    assert all("a is not for n2, as its pcmk_host_list says" in item.message for item in found)
