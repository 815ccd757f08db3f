"""A resource that needs some of several groups or clones starts after their members, not beside them."""

from __future__ import annotations

import pytest
from history_cib import dummy, entry, history, pending, state, text
from planned import Planned
from policy_cib import clone, group, location
from policy_parts import NO_PROBES, order

ONE_OF = (
    '<rsc_order id="o"><resource_set id="some" sequential="false" require-all="false"><resource_ref id="C"/>'
    '<resource_ref id="X"/></resource_set><resource_set id="then"><resource_ref id="B"/></resource_set></rsc_order>'
)
GROUP = group("C", dummy("first"), dummy("A"))
CASES = pytest.mark.parametrize(
    ("counted", "constraint", "member"),
    [
        (clone("C", group("G", dummy("A")), {"clone-min": "1"}), order("C", "B"), "A:0"),
        (GROUP, ONE_OF, "A"),
        (clone("C", dummy("A")), ONE_OF, "A:0"),
        (clone("C", dummy("A"), {"notify": "true"}), ONE_OF, "A:0"),
    ],
    ids=["cloned group", "group", "clone", "notify"],
)


def decided(counted: str, constraints: str, *histories: str) -> Planned:
    resources = [counted, dummy("X"), dummy("B")]
    return Planned(text(resources, [state(*histories)], options=NO_PROBES, constraints=constraints), for_dc=True)


@CASES
def test_the_dependent_resource_waits_for_the_last_member(counted: str, constraint: str, member: str) -> None:
    assert decided(counted, constraint).before(f"start {member}", "start B")


@CASES
def test_it_waits_for_a_start_that_is_under_way(counted: str, constraint: str, member: str) -> None:
    begun = [history("first", entry("start"))] * (counted == GROUP) + [history("A", pending("start"))]
    assert decided(counted, constraint, *begun).before(f"start {member}", "start B")


def test_it_does_not_wait_for_a_group_that_cannot_start() -> None:
    assert decided(GROUP, ONE_OF + location("C", "n1", "-INFINITY")).real == ["start B on n1", "start X on n1"]


def test_a_counted_group_may_have_a_member_that_needs_the_dependent_resource() -> None:
    plan = decided(GROUP, ONE_OF + order("B", "A"))
    assert plan.before("start X", "start B") and plan.before("start B", "start A")
