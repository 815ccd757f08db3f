"""Remote nodes: the cluster connects to them before it may start anything."""

from copy import deepcopy
from pathlib import Path

from lxml import etree

from crm.cib import xml
from crm.config import credentials
from crm.config.certificates import Role
from crm.policy.schedule import schedule
from crm.shell.cluster import setup
from crm.shell.takeover import remotes

HISTORY = """<lrm_resource id="{0}" type="{1}" class="ocf" provider="pacemaker"><lrm_rsc_op id="{0}_last_0" operation_key="{0}_monitor_0"
operation="monitor" transition-key="1:1:7:x" transition-magic="0:7;1:1:7:x" call-id="1" rc-code="7" op-status="0" interval="0"/></lrm_resource>"""
CIB = f"""<cib validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0" have-quorum="1"><configuration>
<crm_config><cluster_property_set id="o"><nvpair id="mm" name="maintenance-mode" value="true"/>
<nvpair id="f" name="stonith-enabled" value="false"/></cluster_property_set></crm_config>
<nodes><node id="1" uname="a"/></nodes><resources>
<primitive id="far" class="ocf" provider="pacemaker" type="remote"><operations><op id="m" name="monitor" interval="10s"/></operations></primitive>
<primitive id="d" class="ocf" provider="pacemaker" type="Dummy"/></resources><constraints/></configuration>
<status><node_state id="1" uname="a" in_ccm="true" crmd="online" join="member" expected="member"><lrm id="1"><lrm_resources>
{HISTORY.format("far", "remote")}{HISTORY.format("d", "Dummy")}</lrm_resources></lrm></node_state></status></cib>"""


def planned(cib: etree._Element) -> list[str]:
    return [f"{each.change} {each.resource.id}" for each in schedule(deepcopy(cib), 1).summary.changes]


def test_only_the_connection_starts_until_the_remote_node_has_reported_its_resources() -> None:
    cib = xml.parse(CIB)
    assert planned(cib) == []
    remotes.connect(cib)
    assert planned(cib) == ["Start far"]
    remotes.connect(cib)  # after an interruption
    remotes.disconnect(cib)
    assert planned(cib) == []
    assert xml.to_text(cib).count("vigil-takeover") == 0
    assert [pair.get("value") for pair in cib.iter("nvpair") if pair.get("name") == "maintenance-mode"] == ["true"]


def test_each_remote_node_gets_a_certificate_once(tmp_path: Path) -> None:
    keys = tmp_path / "keys"
    keys.write_text(setup.new_keys())
    keys.chmod(0o600)
    remotes.write_certificates(tmp_path, xml.parse(CIB), keys)
    made = credentials.load(tmp_path / "remote-far.pem")
    assert (made.identity.name, made.identity.role) == ("far", Role.REMOTE)
    before = (tmp_path / "remote-far.pem").read_bytes()
    remotes.write_certificates(tmp_path, xml.parse(CIB), keys)
    assert (tmp_path / "remote-far.pem").read_bytes() == before
