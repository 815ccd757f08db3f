"""A living node that the fencing budget spares blocks only the resource that failed there."""

import pytest
from lxml import etree
from test_arrivals import DUMMY, history, operation, state

from crm.cib import xml
from crm.policy.schedule import schedule


def planned(refused: str, lost: bool = False) -> set[str]:
    """Return the plan after the stop of `web` has failed on n1, while `other` has to start."""
    failed = history("web", operation("web", "start", 0, "n1", 3) + operation("web", "stop", 1, "n1", 4))
    out = 'crmd="offline" join="down" expected="member" in_ccm="false"'
    n1 = state("n1", failed, attributes=out) if lost else state("n1", failed)
    nodes = "".join(f'<node id="{name}" uname="{name}"/>' for name in ("n1", "n2"))
    resources = f'<primitive id="web" {DUMMY}/><primitive id="other" {DUMMY}/><primitive id="power" class="stonith" type="fence_sim"/>'
    document = xml.parse(
        f'<cib validate-with="pacemaker-3.9" have-quorum="1" fencing-refused="{refused}"><configuration><crm_config/><nodes>{nodes}</nodes><resources>{resources}'
        f"</resources><constraints/></configuration><status>{n1}{state('n2')}</status></cib>"
    )
    graph = etree.fromstring(schedule(document, 200).to_xml())
    return {str(each.get("operation_key") or each.get("operation")) for each in graph.iter("rsc_op", "crm_event")}


@pytest.mark.parametrize(
    ("refused", "lost", "fenced"),
    [("", False, True), ("n1", False, False), ("n3 n1", False, False), ("n2", False, True), ("n1", True, True)],
)
def test_only_a_living_node_is_spared(refused: str, lost: bool, fenced: bool) -> None:
    tasks = planned(refused, lost)
    assert ("stonith-n1-reboot" in tasks) is fenced
    assert "other_start_0" in tasks
    assert fenced or "web_start_0" not in tasks, "it may still run on n1"
