"""All members have restarted, and an ordering delays the connection to r1. A may still run there."""

import pytest
from history_cib import DEVICE, FENCING, dummy, entry, history, state, text
from planned import Planned
from policy_cib import location

CONNECTION = '<primitive id="r1" class="ocf" provider="pacemaker" type="remote"/>'
ORDERED = '<rsc_order id="o" first="T" then="r1"/>'
ORDERINGS = {
    "plain": ORDERED,
    "one way": '<rsc_order id="o" first="T" then="r1" symmetrical="false"/>',
    "chain": '<rsc_order id="o" first="T" then="U"/><rsc_order id="p" first="U" then="r1"/>',
    "one of a set": '<rsc_order id="o"><resource_set id="s" sequential="false" require-all="false">'
    '<resource_ref id="T"/></resource_set><resource_set id="t"><resource_ref id="r1"/></resource_set></rsc_order>',
}
SERVICES = {
    "primitive": dummy("A"),
    "group": f'<group id="G">{dummy("A")}</group>',
    "clone": f'<clone id="C">{dummy("A")}</clone>',
    "unique clone": '<clone id="C"><meta_attributes id="m"><nvpair id="u" name="globally-unique" value="true"/>'
    f"</meta_attributes>{dummy('A')}</clone>",
}
NOT_PROBED = '<rsc_location id="no-{0}" rsc="{0}" node="r1" score="-INFINITY" resource-discovery="never"/>'
BANNED = location("T", "n1", "-INFINITY") + location("T", "n2", "-INFINITY")


def planned(constraints: str, first: str = dummy("T"), service: str = dummy("A"), member: str = "") -> Planned:
    constraints += location("A", "r1", "-INFINITY") + NOT_PROBED.format("T") + NOT_PROBED.format("U")
    states = [member or state(), member or state()]
    return Planned(
        text([service, first, dummy("U"), CONNECTION, DEVICE], states, options=FENCING, constraints=constraints)
    )


def has(plan: Planned, action: str) -> bool:
    return any(name.startswith(action) for name in plan.real)


@pytest.mark.parametrize("service", SERVICES)
@pytest.mark.parametrize("ordering", ORDERINGS)
def test_a_service_waits_for_its_probe(ordering: str, service: str) -> None:
    plan = planned(ORDERINGS[ordering] + BANNED, service=SERVICES[service])
    assert not has(plan, "start A") and not has(plan, "stonith")


@pytest.mark.parametrize("ordering", ORDERINGS)
def test_nothing_is_blocked_if_the_ordering_can_be_met(ordering: str) -> None:
    plan = planned(ORDERINGS[ordering])
    assert plan.before("start T", "start r1") and plan.before("monitor A on r1", "start A")
    assert not has(plan, "stonith")


def test_a_clone_starts_if_the_connection_waits_for_its_promotion() -> None:
    meta = '<meta_attributes id="m"><nvpair id="p" name="promotable" value="true"/></meta_attributes>'
    ordering = '<rsc_order id="o" first="T" first-action="promote" then="r1" then-action="start"/>'
    beside = '<rsc_colocation id="c" rsc="T" with-rsc="U" score="INFINITY"/>'
    plan = planned(ordering + beside, f'<clone id="T">{meta}{dummy("db")}</clone>')
    assert has(plan, "start db") and has(plan, "start U")
    assert not has(plan, "start A") and not has(plan, "stonith")


@pytest.mark.parametrize("ordering", ["plain", "one way", "chain"])
def test_the_machine_is_fenced_if_a_needed_resource_is_disabled(ordering: str) -> None:
    plan = planned(ORDERINGS[ordering], dummy("T", meta={"target-role": "Stopped"}))
    assert has(plan, "stonith on r1") and not has(plan, "start A")


def test_the_machine_is_fenced_if_a_needed_resource_has_failed_everywhere() -> None:
    failed = state(history("T", entry("start", rc=1)), transient={"fail-count-T#start_0": "INFINITY"})
    assert has(planned(ORDERED, member=failed), "stonith on r1")


def test_an_optional_ordering_costs_no_machine() -> None:
    plan = planned(ORDERED.replace("/>", ' kind="Optional"/>'), dummy("T", meta={"target-role": "Stopped"}))
    assert has(plan, "start A") and not has(plan, "stonith")


def test_no_machine_is_fenced_while_nothing_may_start_for_lack_of_quorum() -> None:
    resources = [dummy("A"), dummy("T", meta={"target-role": "Stopped"}), CONNECTION, DEVICE]
    plan = Planned(text(resources, [state(), state()], options=FENCING, constraints=ORDERED, quorate=False))
    assert not has(plan, "stonith") and not has(plan, "start A")
