"""After a rename everything in the configuration means the node by its new name, and it can still be fenced."""

import re

import pytest
from lxml import etree

from agents.providers.table import FENCE_AGENT
from agents.types import AgentId
from crm.admin.verbs import renaming, values
from crm.admin.verbs.documents import DocumentTarget
from crm.admin.verbs.resources import effective_values
from crm.cib import xml
from fencing.devices import read as read_device

CIB = """<cib><configuration><crm_config/><nodes><node id="1" uname="n1"/><node id="2" uname="n2"/></nodes><resources>
<primitive id="power" class="stonith" type="fence_x"><instance_attributes id="i">{pairs}</instance_attributes></primitive>
<primitive id="db" class="ocf" provider="vigil" type="Dummy"><instance_attributes id="j"><nvpair id="j1" name="node_list" value="n1 n2"/></instance_attributes></primitive>
</resources><constraints><rsc_location id="l" rsc="db" node="n2" score="1"/>
<rsc_location id="m" rsc="db"><rule id="r" score="5"><expression id="e" attribute="#uname" operation="in" value="n1,n2"/></rule></rsc_location></constraints>
<fencing-topology><fencing-level id="f" target="n2" index="1" devices="power"/></fencing-topology></configuration><status/></cib>"""


def renamed(devices: dict[str, str] | None = None, written: str = "n2", **parameters: str) -> etree._Element:
    """Return the CIB after n2 became m2. `written`: how constraints and levels name n2."""
    pairs = "".join(f'<nvpair id="p{n}" name="{k}" value="{v}"/>' for n, (k, v) in enumerate(parameters.items()))
    root = xml.parse(CIB.format(pairs=pairs))
    for element in root.iter("rsc_location", "fencing-level", "expression"):
        for name, value in element.items():
            element.set(name, value.replace("n2", written))
    renaming.rename(DocumentTarget(root, check=False), "n2", "m2", devices)
    return root


@pytest.mark.parametrize(
    ("parameters", "check", "plug"),
    [
        ({"pcmk_host_list": "n1,n2"}, "static-list", "n2"),
        ({"pcmk_host_list": "N1 N2"}, "static-list", "n2"),
        ({"pcmk_host_map": "n1:3;n2:4"}, "static-list", "4"),
        ({"pcmk_host_map": "n1:3;n2:4", "pcmk_host_list": "n1 n2"}, "static-list", "4"),
        ({}, "dynamic-list", "n2"),
        ({}, "status", "n2"),
        ({"pcmk_host_check": "none"}, "none", "n2"),
    ],
)
def test_a_device_that_could_fence_the_node_still_can_and_uses_the_same_plug(
    parameters: dict[str, str], check: str, plug: str
) -> None:
    found = dict(values.every(DocumentTarget(renamed({"power": check}, **parameters), check=False), "power"))
    device, problems = read_device("power", AgentId("stonith", "", "fence_x"), found)
    assert not problems
    assert str(device.check) == check
    assert device.knows("m2") is not False
    assert (device.plug("m2"), device.knows("n1") is not False) == (plug, True)
    assert device.plug("n1") == ("3" if "pcmk_host_map" in parameters else "n1")


@pytest.mark.parametrize("agent", ["fence_vigil_sbd", "fence_sbd", "external/sbd"])
@pytest.mark.parametrize(
    ("pair", "after"),
    [
        ('name="pcmk_host_list" value="n1 n2"', [("pcmk_host_list", "n1 m2")]),
        ('name="pcmk_host_map" value="n1:n1;n2:n2"', [("pcmk_host_map", "n1:n1;m2:m2")]),
        ('name="devices" value="/dev/sdb"', [("devices", "/dev/sdb")]),
    ],
)
def test_poison_pills_go_to_the_mailbox_of_the_new_name(agent: str, pair: str, after: list[tuple[str, str]]) -> None:
    root = xml.parse(CIB.format(pairs=f'<nvpair id="p" {pair}/>').replace("fence_x", agent))
    target = DocumentTarget(root, check=False)
    renaming.rename(target, "n2", "m2", {"power": "dynamic-list"})
    assert values.every(target, "power") == after
    assert renaming.has_pills(root)


def test_a_device_for_another_node_is_left_alone() -> None:
    found = values.every(DocumentTarget(renamed(pcmk_host_list="n1"), check=False), "power")
    assert found == [("pcmk_host_list", "n1")]


def test_a_fixed_plug_and_delays_follow() -> None:
    found = dict(
        values.every(
            DocumentTarget(renamed(pcmk_host_list="n2", port="7", pcmk_delay_base="n1:2s;n2:5s"), check=False), "power"
        )
    )
    assert found == {"pcmk_host_list": "m2", "port": "7", "pcmk_delay_base": "n1:2s;m2:5s"}


@pytest.mark.parametrize("written", ["n2", "N2"])
def test_constraints_rules_and_levels_follow_and_other_parameters_are_named(written: str) -> None:
    root = renamed(written=written, pcmk_host_list="n1,n2")
    assert root.find(".//rsc_location[@id='l']").get("node") == "m2"  # type: ignore[union-attr]
    assert root.find(".//expression").get("value") == "n1,m2"  # type: ignore[union-attr]
    assert root.find(".//fencing-level").get("target") == "m2"  # type: ignore[union-attr]
    assert list(renaming.left_over(root, "n2")) == ["db: node_list"]


def test_renaming_back_leaves_nothing_behind() -> None:
    root = renamed({"power": "dynamic-list"})
    renaming.rename(DocumentTarget(root, check=False), "m2", "n2", {"power": "dynamic-list"})
    assert dict(values.every(DocumentTarget(root, check=False), "power")).get("pcmk_host_map") is None


DEVICES = """<template id="t" class="stonith" type="fence_x"><instance_attributes id="ti">
<nvpair id="t1" name="pcmk_host_list" value="n1 n2"/></instance_attributes></template><primitive id="power" template="t"/>
<primitive id="second" class="stonith" type="fence_x"><instance_attributes id-ref="ti"/></primitive>"""


def test_devices_from_a_template_or_with_a_referenced_set_get_values_of_their_own() -> None:
    root = xml.parse(re.sub("<resources>.*</resources>", f"<resources>{DEVICES}</resources>", CIB, flags=re.DOTALL))
    for each in (*root.findall(".//rsc_location"), *root.findall(".//fencing-level")):
        each.getparent().remove(each)
    renaming.rename(DocumentTarget(root, check=False), "n2", "m2", {"second": "dynamic-list"})
    for name in ("power", "second"):
        found = effective_values(DocumentTarget(root, check=False), name)
        device, problems = read_device(name, AgentId("stonith", "", "fence_x"), found)
        assert (problems, device.plug("m2")) == ([], "n2"), name
        assert device.knows("m2") is not False, name
    assert [len(each) for each in root.iterfind(".//instance_attributes[@id-ref]")] == [0]


def test_a_fencing_level_with_a_pattern_is_named() -> None:
    root = xml.parse(CIB.format(pairs="").replace('target="n2"', 'target-pattern="^n[12]$"'))
    assert "fencing-level f: target-pattern" in list(renaming.left_over(root, "n2"))
    assert "fencing-level f: target-pattern" not in list(renaming.left_over(root, "web"))


def test_the_tables_of_servers_and_of_dns_addresses_get_the_new_name():
    root = xml.parse(
        CIB.format(
            pairs='<nvpair id="a" name="servers" value="n1:11 N2:i-n2"/><nvpair id="b" name="pcmk_host_list" value="n1 n2"/>'
        )
        .replace("fence_x", FENCE_AGENT)
        .replace("Dummy", "DNSName")
        .replace('"node_list" value="n1 n2"', '"addresses" value="n2=192.0.2.2,2001:db8::2 n22=192.0.2.22"')
    )
    renaming.rename(DocumentTarget(root, check=False), "n2", "m2", {"power": "static-list"})
    assert {each.get("name"): each.get("value") for each in root.iterfind("configuration/resources//nvpair")} == {
        "servers": "n1:11 m2:i-n2",
        "pcmk_host_list": "n1 m2",
        "addresses": "m2=192.0.2.2,2001:db8::2 n22=192.0.2.22",
    }
