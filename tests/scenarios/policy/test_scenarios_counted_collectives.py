"""A resource that needs some of several groups or clones starts after their members, not beside them."""

import pytest
from history_cib import dummy, entry, history, pending, state, text
from planned import Planned
from policy_cib import clone, group, location
from policy_parts import NO_PROBES, order

from crm.policy.explain import explain_text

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
    return Planned(text(resources, [state(*histories)], options=NO_PROBES, constraints=constraints))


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


TWO_NODES = {
    "clone-min": (clone("C", dummy("A"), {"clone-min": "2"}), order("C", "B")),
    "require-all": (clone("C", dummy("A")), order("C", "B", **{"require-all": "false"})),
    "cloned group": (clone("C", group("G", dummy("A")), {"clone-min": "1"}), order("C", "B")),
    "notify": (clone("C", dummy("A"), {"clone-min": "1", "notify": "true"}), order("C", "B")),
}
RUNS, OUTDATED = history("A", entry("start")), history("A", entry("start", op_digest="0" * 32))
FAILED = history("A", entry("start"), entry("monitor", 7, every=10, name="last_failure_0"))
DEPENDENT = history("B", entry("start"))


def on_two_nodes(counted: str, constraint: str, first: str, second: str) -> Planned:
    resources = [counted, dummy("B", meta={"resource-stickiness": "100"})]
    states = [state(first, DEPENDENT), state(second)]
    return Planned(text(resources, states, options=NO_PROBES, constraints=constraint))


@pytest.mark.parametrize("case", TWO_NODES)
@pytest.mark.parametrize("instances", [(OUTDATED, OUTDATED), (FAILED, OUTDATED), (FAILED, FAILED), (OUTDATED, "")])
def test_it_restarts_if_no_counted_instance_keeps_running(case: str, instances: tuple[str, str]) -> None:
    plan = on_two_nodes(*TWO_NODES[case], *instances)
    assert plan.before("stop B", "stop A:0") and plan.before("start A:0", "start B")
    assert "and none keeps running" in explain_text(plan.cib, "B", None, plan.now)


@pytest.mark.parametrize("case", TWO_NODES)
@pytest.mark.parametrize("instances", [(OUTDATED, RUNS), (RUNS, FAILED), (RUNS, ""), (RUNS, RUNS), ("", "")])
def test_it_runs_on_while_an_instance_does_or_none_is_known(case: str, instances: tuple[str, str]) -> None:
    assert "stop B on n1" not in on_two_nodes(*TWO_NODES[case], *instances).real


@pytest.mark.parametrize("other", ["runs", "restarts", "stopped"])
def test_the_same_holds_for_one_of_a_set(other: str) -> None:
    second = {"runs": RUNS, "restarts": OUTDATED, "stopped": ""}[other].replace("'A", "'X")
    plan = decided(group("C", dummy("A")), ONE_OF, OUTDATED, second, DEPENDENT)
    assert ("stop B on n1" in plan.real) == (other != "runs")


def test_an_optional_ordering_restarts_nothing() -> None:
    plan = on_two_nodes(TWO_NODES["clone-min"][0], order("C", "B", "Optional"), OUTDATED, OUTDATED)
    assert "stop B on n1" not in plan.real
