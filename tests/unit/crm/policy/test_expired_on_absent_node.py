"""A failure that has expired does not show that its resource has stopped on a member that cannot be probed."""

import pytest
from lxml import etree
from test_arrivals import ABSENT, DUMMY, history, operation, state

from crm.cib import xml
from crm.policy.schedule import schedule

LEFT = 'crmd="offline" join="down" expected="down" in_ccm="false"'
LONG_AGO = 'last-rc-change="100"'


def planned(entries: str, *, maintenance: bool = True) -> set[str]:
    """Return the plan after n1 has left with this history of `web`."""
    mode = (
        f'<instance_attributes id="i"><nvpair id="m" name="maintenance" value="{maintenance}"/></instance_attributes>'
    )
    timeout = '<meta_attributes id="t"><nvpair id="f" name="failure-timeout" value="10s"/></meta_attributes>'
    document = xml.parse(
        '<cib validate-with="pacemaker-3.9" have-quorum="1"><configuration><crm_config/>'
        f'<nodes><node id="n1" uname="n1">{mode}</node><node id="n2" uname="n2"/></nodes><resources>'
        f'<primitive id="web" {DUMMY}>{timeout}</primitive><primitive id="power" class="stonith" type="fence_sim"/>'
        "</resources><constraints/></configuration>"
        f"<status>{state('n1', history('web', entries), attributes=LEFT)}{state('n2', ABSENT)}</status></cib>"
    )
    graph = etree.fromstring(schedule(document, 200).to_xml())
    return {str(each.get("operation_key") or each.get("operation")) for each in graph.iter("rsc_op", "crm_event")}


@pytest.mark.parametrize("task", ["monitor", "start", "stop", "demote", "promote"])
def test_the_resource_starts_elsewhere_only_after_fencing(task: str) -> None:
    failed = operation("web", task, 1, "n1", 3, LONG_AGO)
    assert not planned(failed) & {"web_start_0", "stonith-n1-reboot"}
    assert planned(failed, maintenance=False) >= {"web_start_0", "stonith-n1-reboot"}


@pytest.mark.parametrize(
    "entries",
    [
        operation("web", "start", 1, "n1", 3, LONG_AGO) + operation("web", "stop", 0, "n1", 4, LONG_AGO),
        operation("web", "monitor", 5, "n1", 3, LONG_AGO),
    ],
    ids=["stopped afterwards", "not installed"],
)
def test_a_resource_that_cannot_run_there_starts_elsewhere(entries: str) -> None:
    assert planned(entries) & {"web_start_0", "stonith-n1-reboot"} == {"web_start_0"}
