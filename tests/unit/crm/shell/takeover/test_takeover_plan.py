"""The plan of a takeover: the state that it carries over, its conversions, and its obstacles."""

from pathlib import Path

import pytest
from lxml import etree

from crm.cib import xml
from crm.shell.takeover import plan, runtime_state, sbd
from crm.workflows.migration.importing import detect, write

CIB = """<cib validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0"><configuration>
<crm_config><cluster_property_set id="o"><nvpair id="mm" name="maintenance-mode" value="true"/>{options}</cluster_property_set></crm_config>
<nodes><node id="1" uname="a"/></nodes><resources>{resources}</resources><constraints/></configuration>
<status>{status}</status></cib>"""
RUNNING = """<node_state id="1" uname="a" in_ccm="true" crmd="online" join="member" expected="member">
<transient_attributes id="1"><instance_attributes id="s1"><nvpair id="x1" name="master-db" value="1000"/><nvpair id="x2" name="shutdown" value="0"/>
<nvpair id="x3" name="#feature-set" value="3.16"/></instance_attributes></transient_attributes><lrm id="1"><lrm_resources/></lrm></node_state>
<tickets><ticket_state id="siteA" granted="true" last-granted="5"/></tickets>"""


def cib(resources: str = "", options: str = "", status: str = "") -> etree._Element:
    return xml.parse(CIB.format(resources=resources, options=options, status=status))


def primitive(standard: str, kind: str, **values: str) -> str:
    pairs = "".join(f'<nvpair id="r-{name}" name="{name}" value="{value}"/>' for name, value in values.items())
    provider = 'provider="heartbeat" ' if standard == "ocf" else ""
    return f'<primitive id="r" class="{standard}" {provider}type="{kind}"><instance_attributes id="r-i">{pairs}</instance_attributes></primitive>'


def test_tickets_and_promotion_scores_are_carried_over_but_internal_attributes_are_not() -> None:
    found = runtime_state.of(cib(status=RUNNING))
    assert found.tickets == {"siteA": {"granted": "true", "last-granted": "5"}}
    assert found.attributes == {"a": {"master-db": "1000"}}


def test_the_start_of_a_fence_device_disturbs_no_service() -> None:
    device = '<primitive id="power" class="stonith" type="fence_x"/>'
    service = '<primitive id="d" class="ocf" provider="pacemaker" type="Dummy"/>'
    assert plan.changes(cib(device, status=RUNNING)) == {}
    assert list(plan.changes(cib(device + service, status=RUNNING))) == ["Start d"]


@pytest.mark.parametrize(
    ("resource", "word"),
    [
        (primitive("ocf", "Filesystem", fstype="gfs2"), "gfs2"),
        (primitive("ocf", "LVM-activate", vg_access_mode="lvmlockd"), "shared volume group"),
        (primitive("ocf", "lvmlockd"), "corosync itself"),
        ('<primitive id="r" class="ocf" provider="pacemaker" type="controld"/>', "corosync itself"),
        (
            '<primitive id="r" class="ocf" provider="heartbeat" type="VirtualDomain">'
            '<meta_attributes id="r-m"><nvpair id="r-n" name="remote-node" value="r 7"/></meta_attributes></primitive>',
            "node inside r",
        ),
    ],
)
def test_a_resource_that_needs_corosync_is_an_obstacle(resource: str, word: str) -> None:
    (said,) = plan.obstacles(cib(resource))
    assert said.startswith("r ") and word in said


@pytest.mark.parametrize(
    "resource",
    [primitive("ocf", "Filesystem", fstype="ext4"), primitive("ocf", "LVM-activate", vg_access_mode="system_id")],
)
def test_single_node_storage_is_no_obstacle(resource: str) -> None:
    assert list(plan.obstacles(cib(resource))) == []


@pytest.mark.parametrize(("kind", "parameter"), [("fence_sbd", "devices"), ("external/sbd", "sbd_device")])
def test_sbd_disks_are_for_vigil_sbd_or_the_plan_refuses(kind: str, parameter: str) -> None:
    found = cib(primitive("stonith", kind, **{parameter: "/dev/a;/dev/b", "crashdump": "1"}))
    notes, why_not = sbd.convert(found, has_watcher=True)
    device = found.find(".//primitive")
    assert device is not None and device.get("type") == "fence_vigil_sbd"
    assert {pair.get("name"): pair.get("value") for pair in device.iter("nvpair")} == {"devices": "/dev/a,/dev/b"}
    assert len(notes) == 1 and why_not == []
    _, why_not = sbd.convert(cib(primitive("stonith", kind)), has_watcher=False)
    assert "vigil-sbd.service" in why_not[0]


def test_nodes_without_names_have_those_of_the_cib(tmp_path: Path) -> None:
    nodes = "".join(f" node {{\n  ring0_addr: 192.0.2.{number}\n  nodeid: {999 + number}\n }}\n" for number in (1, 2))
    (tmp_path / "corosync.conf").write_text(f"totem {{\n version: 2\n}}\nnodelist {{\n{nodes}}}\n")
    found = write.joined(detect.read([tmp_path / "corosync.conf"])).nodes
    known = xml.parse(
        CIB.format(resources="", options="", status="").replace(
            '<node id="1" uname="a"/>', '<node id="1000" uname="a"/><node id="1001" uname="b"/>'
        )
    )
    assert [(node.name, node.id) for node in plan.named(found, known)] == [("a", 1), ("b", 2)]
