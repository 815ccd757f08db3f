"""A resource that may have arrived by a live migration, as the policy engine sees it
(`crm.cib.records.live_migrations`).
"""

from lxml import etree

from crm.cib import xml
from crm.policy.schedule import schedule

DUMMY = 'class="ocf" provider="vigil" type="Dummy"'
REMOTE = '<primitive id="r1" class="ocf" provider="pacemaker" type="remote"/>'
WEB = f'<primitive id="web" {DUMMY}><meta_attributes id="m"><nvpair id="a" name="allow-migrate" value="true"/></meta_attributes></primitive>'


def operation(resource: str, task: str, rc: int, node: str, call: int, more: str = "") -> str:
    status = -1 if rc == 193 else 0
    return (
        f'<lrm_rsc_op id="{resource}_{task}_0" operation="{task}" operation_key="{resource}_{task}_0" interval="0" call-id="{call}" rc-code="{rc}" '
        f'op-status="{status}" on_node="{node}" transition-key="{call}:1:0:u" transition-magic="{status}:{rc};{call}:1:0:u" {more}/>'
    )


def history(resource: str, entries: str, mark: str = "") -> str:
    agent = DUMMY if resource == "web" else 'class="ocf" provider="pacemaker" type="remote"'
    return f'<lrm_resource id="{resource}" {agent} {mark}>{entries}</lrm_resource>'


def state(
    name: str, *histories: str, attributes: str = 'crmd="online" join="member" expected="member" in_ccm="true"'
) -> str:
    return f'<node_state id="{name}" uname="{name}" {attributes}><lrm id="{name}"><lrm_resources>{"".join(histories)}</lrm_resources></lrm></node_state>'


def planned(resources: str, *states: str, fencing: str = "false") -> list[str]:
    """Return the planned actions as OPERATION on NODE."""
    nodes = "".join(f'<node id="{name}" uname="{name}"/>' for name in ("n1", "n2"))
    options = (
        f'<cluster_property_set id="o"><nvpair id="f" name="stonith-enabled" value="{fencing}"/></cluster_property_set>'
    )
    document = xml.parse(
        f'<cib validate-with="pacemaker-3.9" have-quorum="1"><configuration><crm_config>{options}</crm_config><nodes>{nodes}</nodes>'
        f"<resources>{resources}</resources><constraints/></configuration><status>{''.join(states)}</status></cib>"
    )
    graph = etree.fromstring(schedule(document, 200).to_xml())
    return sorted(f"{each.get('operation_key')} on {each.get('on_node')}" for each in graph.iter("rsc_op"))


STOPPED = history("web", operation("web", "stop", 0, "n1", 9))
ABSENT = history("web", operation("web", "monitor", 7, "n2", 3))
MARK = 'migrating-from="n1"'


def connection(holder: str, found: int = 0) -> str:
    task = "monitor" if found else "start"
    return history("r1", operation("r1", task, found, holder, 2))


def test_the_resource_starts_nowhere_else_while_its_target_cannot_be_probed() -> None:
    """Seed 5577001063: the member that held the connection to the target has left."""
    remote = 'remote_node="true" in_ccm="true"'
    members = state("n1", STOPPED, connection("n1", 7)), state("n2", ABSENT, connection("n2", 7))
    resources = WEB + REMOTE + '<primitive id="power" class="stonith" type="fence_sim"/>'
    unmarked = planned(resources, *members, state("r1", attributes=remote), fencing="true")
    assert any(each.startswith("web_start_0") for each in unmarked)
    marked = planned(resources, *members, state("r1", history("web", "", MARK), attributes=remote), fencing="true")
    assert [each for each in marked if each.startswith("web_start_0")] == []
    assert any(each.startswith("r1_start_0") for each in marked), "the target can be probed once it is connected"


def test_a_reachable_target_is_probed_whatever_it_had_found_before() -> None:
    found_before = history("web", operation("web", "monitor", 7, "n2", 3), MARK)
    assert "web_monitor_0 on n2" in planned(WEB, state("n1", STOPPED), state("n2", found_before))


def test_nothing_is_probed_while_the_source_is_still_sending() -> None:
    ends = 'migrate_source="n1" migrate_target="n2"'
    sending = history(
        "web", operation("web", "start", 0, "n1", 4) + operation("web", "migrate_to", 193, "n1", -1, ends)
    )
    found_before = history("web", operation("web", "monitor", 7, "n2", 3), MARK)
    assert "web_monitor_0 on n2" not in planned(WEB, state("n1", sending), state("n2", found_before))


def test_a_resource_that_was_removed_meanwhile_is_stopped_where_it_may_have_arrived() -> None:
    """Nothing probes a resource that is not configured."""
    assert "web_stop_0 on n2" in planned("", state("n1"), state("n2", history("web", "", MARK)))
