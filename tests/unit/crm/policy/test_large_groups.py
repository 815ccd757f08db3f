"""The work for a decision grows with the number of a group's members, and not with its square."""

import call_count
import pytest
from lxml import etree
from lxml.etree import _Element

from crm.forecast.rehearsal.fault_simulation import fail
from crm.policy.inject import OperationSpec
from crm.policy.schedule import schedule
from crm.policy.simulate import execute

NOW = 1_800_000_000


def new_cluster(members: int, cloned: bool) -> _Element:
    """Return a CIB with a group, or with a clone of it, on three nodes that have no history."""
    member = (
        '<primitive id="m{0}" class="ocf" provider="pacemaker" type="Dummy"><operations>'
        '<op id="m{0}-monitor" name="monitor" interval="10s"/></operations></primitive>'
    )
    group = f'<group id="g">{"".join(member.format(number) for number in range(members))}</group>'
    resources = f'<clone id="c">{group}</clone>' if cloned else group
    numbers = (1, 2, 3)
    nodes = "".join(f'<node id="{n}" uname="n{n}"/>' for n in numbers)
    states = "".join(
        f'<node_state id="{n}" uname="n{n}" in_ccm="true" crmd="online" join="member" expected="member"/>'
        for n in numbers
    )
    return etree.fromstring(
        '<cib have-quorum="1" dc-uuid="1"><configuration><crm_config><cluster_property_set id="o"><nvpair id="f" '
        f'name="stonith-enabled" value="false"/></cluster_property_set></crm_config><nodes>{nodes}</nodes><resources>'
        f"{resources}</resources><constraints/></configuration>"
        f"<status>{states}</status></cib>"
    )


def calls(cib: _Element) -> int:
    """Return how many functions a decision calls."""
    return call_count.calls(lambda: schedule(cib, NOW, masked=False).to_xml())


def situations(members: int, cloned: bool) -> dict[str, int]:
    """Return the calls for a new cluster, for a running one, and after the first member has failed."""
    cib = new_cluster(members, cloned)
    found = {"new": calls(cib)}
    while not (transition := schedule(cib, NOW, masked=False)).idle:
        execute(cib, transition, NOW, realistic=True)
    found["running"] = calls(cib)
    entry = next(each for each in cib.iter("lrm_rsc_op") if each.get("operation_key") == "m0_monitor_10000")
    fail(cib, OperationSpec("m0", "monitor", 10_000, str(entry.get("on_node")), 1), NOW)
    found["failed"] = calls(cib)
    return found


@pytest.mark.parametrize("cloned", [False, True])
def test_four_times_as_many_members_need_about_four_times_as_many_calls(cloned: bool) -> None:
    few, many = situations(20, cloned), situations(80, cloned)
    growth = {name: many[name] / few[name] for name in few}
    assert max(growth.values()) < 5, growth
