"""What a view means for the nodes that are not in it."""

from unittest.mock import Mock

import pytest
from lxml import etree

from crm.cib import xml
from crm.core.controller import membership, status
from crm.core.controller.election import Facts
from crm.core.controller.expected_members import ExpectedMembers
from crm.core.controller.retained_state import RetainedState
from crm.core.controller.status import Attributes, History, NodeState
from crm.core.controller.transitions.graph import parse
from crm.policy.schedule import schedule
from messaging.types import Member, View, ViewId

CIB = b"""<cib epoch="1" num_updates="0" admin_epoch="0"><configuration><crm_config/>
<nodes><node id="1" uname="n1"/><node id="2" uname="n2"/></nodes>
<resources>
<primitive id="fence" class="stonith" type="fence_sim"/>
<primitive id="web" class="ocf" provider="sim" type="Dummy"/>
</resources><constraints/></configuration><status/></cib>"""


def _fenced(document: etree._Element) -> list[str | None]:
    graph = parse(schedule(document, 1_700_000_000).to_xml().encode())
    return [each.action.node for each in graph.synapses if each.action.task == "stonith"]


def _with_option(pair: str) -> etree._Element:
    properties = f'<crm_config><cluster_property_set id="o">{pair}</cluster_property_set></crm_config>'
    return xml.parse(CIB.replace(b"<crm_config/>", properties.encode()))


@pytest.mark.parametrize(
    ("option", "wait_ms"),
    [
        ("", 20_000),
        ('<nvpair id="s" name="dc-deadtime" value="1min"/>', 60_000),
        ('<nvpair id="s" name="node-pending-timeout" value="7s"/>', 7_000),
        ('<nvpair id="s" name="startup-fencing" value="false"/>', None),
        ('<nvpair id="s" name="stonith-enabled" value="false"/>', None),
    ],
)
def test_an_unknown_member_is_fenced_when_its_crm_has_not_come_in_time(option: str, wait_ms: int | None) -> None:
    document = _with_option(option)
    half_there = View(ViewId(2, 1), (Member(1, "n1", 1), Member(2, "n2", 1)), frozenset((2,)), True, "two_node")
    expected = ExpectedMembers.of(document, half_there, frozenset(), RetainedState("crm", "n2"), ["n1"], 0)
    assert expected.next_wake_ms() == wait_ms
    assert expected.restarting_names(document) == (["n1"] if wait_ms else [])
    status.apply(document, membership.updates_for(document, half_there, {}, 2, ()))
    assert _fenced(document) == (["n1"] if wait_ms else [])


def test_an_unseen_node_is_fenced_even_if_it_has_an_attribute() -> None:
    """Seed 145 of the cluster simulator: the node ran resources in another partition."""
    document = xml.parse(CIB)
    alone = View(ViewId(3, 2), (Member(2, "n2", 1),), frozenset((2,)), True, "two_node")
    status.apply(document, [Attributes("1", "n1", {"mark": "1"})])
    status.apply(document, membership.updates_for(document, alone, {}, 2, ()))
    state = status.node_state(document, "1")
    assert state is not None
    assert state.get("in_ccm") is None, "it has never been a member"
    assert "n1" in _fenced(document)


@pytest.mark.parametrize(
    ("option", "left", "fenced"),
    [("", False, True), ("", True, False), ('<nvpair id="s" name="startup-fencing" value="false"/>', False, False)],
    ids=["lost", "stopped on purpose", "startup-fencing=false"],
)
def test_a_node_whose_crm_never_came_is_fenced_when_it_is_lost(option: str, left: bool, fenced: bool) -> None:
    """Seed 460820184: only the node's messaging had joined, and the node ran resources all the time."""
    document = _with_option(option)
    both = (Member(1, "n1", 1), Member(2, "n2", 1))
    half_there = View(ViewId(2, 1), both, frozenset((2,)), True, "two_node")
    status.apply(document, [NodeState("1", "n1", True, "offline", "down")])  # as a DC of version 0.1 writes it
    status.apply(document, membership.updates_for(document, half_there, {}, 2, (1,)))
    assert _fenced(document) == [], "it may be starting"
    gone = View(
        ViewId(3, 2), both[1:], frozenset((2,)), True, "two_node", (), both[:1], frozenset((1,) if left else ())
    )
    status.apply(document, membership.updates_for(document, gone, {}, 2, ()))
    assert _fenced(document) == (["n1"] if fenced else [])
    later = View(ViewId(4, 2), both[1:], frozenset((2,)), True, "two_node")
    status.apply(document, membership.updates_for(document, later, {}, 2, ()))
    assert _fenced(document) == (["n1"] if fenced else [])


@pytest.mark.parametrize(
    ("policy", "booted", "quorate", "left", "fenced"),
    [
        ("ignore", True, False, False, True),
        ("ignore", True, False, True, False),
        ("ignore", True, True, False, False),
        ("ignore", False, False, False, False),
        ("stop", True, False, False, False),
    ],
    ids=["fenced before", "left cleanly", "quorum", "nobody has booted", "quorum counts"],
)
def test_a_node_that_boots_into_a_partition_without_quorum_distrusts_earlier_fencing(
    policy: str, booted: bool, quorate: bool, left: bool, fenced: bool
) -> None:
    """Seed 2796000043: two partitions had fenced each other, and each went on with a node that had booted since."""
    document = _with_option(f'<nvpair id="q" name="no-quorum-policy" value="{policy}"/>')
    status.apply(document, [NodeState("1", "n1", False, "offline", "down", "down")])
    if left:
        status.apply(document, [History("1", "n1", '<lrm id="1"><lrm_resources/></lrm>')])
    view = View(ViewId(3, 2), (Member(2, "n2", 1), Member(3, "n3", 1)), frozenset((2, 3)), quorate, "2 of 4 votes")
    facts = {n: Mock(Facts, leaving=False, same_boot=n == 2 or not booted) for n in (2, 3)}
    status.apply(document, membership.updates_for(document, view, facts, 2, ()))
    assert membership.is_off(document, "n1") is not fenced
    assert _fenced(document) == (["n1"] if fenced else [])


@pytest.mark.parametrize("killed", ["machine", "crm"])
@pytest.mark.parametrize("said_goodbye", [False, True])
def test_a_node_lost_during_shutdown_is_fenced_even_after_a_refresh(killed: str, said_goodbye: bool) -> None:
    """Seed 7000439 of the cluster simulator: a refresh, then a shutdown request, then the loss of the node."""
    document = xml.parse(CIB)
    both = (Member(1, "n1", 1), Member(2, "n2", 1))
    together = View(ViewId(2, 1), both, frozenset((1, 2)), True, "two_node")
    status.apply(document, membership.updates_for(document, together, {}, 2, ()))
    status.apply(document, [Attributes("1", "n1", {"shutdown": "1700000000", "mark": "1"})])
    if said_goodbye:
        status.apply(document, [NodeState("1", "n1", expected="down")])
    members = both[1:] if killed == "machine" else both
    without = View(ViewId(3, 2), members, frozenset((2,)), True, "two_node")
    status.apply(document, membership.updates_for(document, without, {}, 2, ()))
    assert _fenced(document) == ([] if said_goodbye else ["n1"])
    assert status.transient_attributes(document, "1")["mark"] == "1"


def test_accepting_changes_at_once_needs_a_majority_of_votes_not_of_nodes() -> None:
    document = xml.parse(CIB)
    members = tuple(Member(number, f"n{number}", 1) for number in (1, 2, 3))
    nodes, votes = frozenset(("n1", "n2", "n3")), {"n1": 3, "n2": 1, "n3": 1}
    without_the_first = View(ViewId(3, 1), members, frozenset((2, 3)), True, "")
    the_first_alone = View(ViewId(4, 1), members, frozenset((1,)), True, "")
    assert not membership.may_change(document, without_the_first, nodes, votes)
    assert membership.may_change(document, the_first_alone, nodes, votes)
    assert membership.may_change(document, without_the_first, nodes, {}), "one vote each"
