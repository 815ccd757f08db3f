"""A resource that may run unseen is probed, also in a cluster without startup probes."""

import pytest
from lxml import etree

from crm.cib import xml
from crm.policy.schedule import schedule

AGENT = 'class="ocf" provider="vigil" type="Dummy"'
WEB = f'<primitive id="web" {AGENT}/>'


def _planned(resources: str, there: str, probes: str = "false", *, waits: bool = False, lock: str = "") -> list[str]:
    """Return what is planned, as OPERATION on NODE. `there` is what n1 knows. `waits`: the start follows a probe.

    `lock` switches shutdown locks on, with this limit.
    """
    locks = {"shutdown-lock": "true", "shutdown-lock-limit": lock} if lock else {}
    options = "".join(
        f'<nvpair id="{name}" name="{name}" value="{value}"/>'
        for name, value in {"enable-startup-probes": probes, "stonith-enabled": "false", **locks}.items()
    )
    up = 'crmd="online" join="member" expected="member" in_ccm="true"'
    states = "".join(
        f'<node_state id="{name}" uname="{name}" {up}><lrm id="{name}"><lrm_resources>{known}</lrm_resources></lrm></node_state>'
        for name, known in (("n1", there), ("n2", ""))
    )
    document = xml.parse(
        f"""<cib validate-with="pacemaker-3.9" have-quorum="1"><configuration>
<crm_config><cluster_property_set id="o">{options}</cluster_property_set></crm_config>
<nodes><node id="n1" uname="n1"/><node id="n2" uname="n2"/></nodes><resources>{resources}</resources><constraints/>
</configuration><status>{states}</status></cib>"""
    )
    graph = etree.fromstring(schedule(document, 200).to_xml())
    keys = "action_set/rsc_op", "inputs/trigger/rsc_op"
    steps = [[[str(each.get("operation_key")) for each in synapse.findall(path)] for path in keys] for synapse in graph]
    assert all("web_monitor_0" in after for made, after in steps if waits and made == ["web_start_0"])
    return sorted(
        f"{each.get('operation_key')} on {each.get('on_node')}" for each in graph.findall("synapse/action_set/rsc_op")
    )


def test_a_forgotten_resource_is_probed_before_it_starts_anywhere() -> None:
    planned = _planned(WEB, f'<lrm_resource id="web" {AGENT}/>', waits=True)
    assert [each for each in planned if "monitor" in each] == ["web_monitor_0 on n1"]
    assert _planned(WEB, "") == ["web_start_0 on n1"], "there is no probe where it never ran"


def test_with_startup_probes_an_empty_history_makes_no_difference() -> None:
    assert _planned(WEB, f'<lrm_resource id="web" {AGENT}/>', "true") == _planned(WEB, "", "true")


def test_a_resource_that_may_have_arrived_by_live_migration_is_probed() -> None:
    marked = f'<lrm_resource id="web" {AGENT} migrating-from="n2"/>'
    assert "web_monitor_0 on n1" in _planned(WEB, marked)


@pytest.mark.parametrize("known", ["web", "web:0"])
def test_a_forgotten_instance_of_a_clone_is_probed(known: str) -> None:
    clone = f'<clone id="c"><group id="g">{WEB}<primitive id="db" {AGENT}/></group></clone>'
    planned = _planned(clone, f'<lrm_resource id="{known}" {AGENT}/>')
    assert [each for each in planned if "monitor" in each] == ["web:0_monitor_0 on n1"]


@pytest.mark.parametrize("limit", ["0", "5s", ""], ids=["in force", "expired", "switched off"])
def test_a_shutdown_lock_does_not_prove_that_its_resource_has_stopped(limit: str) -> None:
    """The crm may have crashed before the stop ran. It then reports no result, and the lock stays."""
    locked = f'<lrm_resource id="web" {AGENT} shutdown-lock="100"/>'
    planned = _planned(WEB, locked, waits=True, lock=limit)
    assert [each for each in planned if "monitor" in each] == ["web_monitor_0 on n1"]
