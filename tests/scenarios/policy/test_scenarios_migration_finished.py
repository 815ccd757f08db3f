"""A running DC finishes a live migration from n1 to n2 that has begun, before the resource moves anywhere else."""

import pytest
from history_cib import DEVICE, FENCING, dummy, entry, history, pending, state, text
from planned import Planned
from policy_cib import clone, colocation, location

from crm.policy.explain import explain_text

ENDS = {"migrate_source": "n1", "migrate_target": "n2"}
VM = dummy("vm", "monitor 10s", meta={"allow-migrate": "true"})
SENT = history("vm", entry("start"), entry("migrate_to", like=ENDS))
ABSENT = history("vm", entry("monitor", 7))
MARKED = history("vm", migrating_from="n1")
STOPPING = history("vm", entry("start"), entry("migrate_to", like=ENDS), pending("stop"))
RECEIVED = history("vm", entry("migrate_from", like=ENDS))
STEPS = {
    "sending": (history("vm", entry("start"), entry("migrate_to", 193, status=-1, call=-1, like=ENDS)), ABSENT),
    "sent": (SENT, MARKED),
    "probed": (SENT, history("vm", entry("monitor"))),
    "received": (SENT, RECEIVED),
    "stopping": (STOPPING, RECEIVED),
}


def plan_at(step: str, constraints: str, *more: str) -> Planned:
    states = [state(each) for each in (*STEPS[step], ABSENT)]
    return Planned(text([VM, *more], states, constraints=constraints))


@pytest.mark.parametrize("step", STEPS)
@pytest.mark.parametrize("better", ["n1", "n3"])
def test_a_better_node_has_to_wait(step: str, better: str) -> None:
    plan = plan_at(step, location("vm", better, "INFINITY"))
    assert [name for name in plan.real if name.startswith(("start", "stop"))] == ["stop vm on n1"]
    assert [name for name in plan.real if name.startswith("monitor=")] == ["monitor=10000 vm on n2"]


@pytest.mark.parametrize("step", STEPS)
def test_a_service_that_needs_the_resource_starts_on_the_target(step: str) -> None:
    assert "start web on n2" in plan_at(step, colocation("web", "vm", "INFINITY"), dummy("web")).real


def test_a_ban_of_the_target_still_holds() -> None:
    plan = plan_at("sent", location("vm", "n2", "-INFINITY"))
    assert plan.before("stop vm on n2", "start vm")


@pytest.mark.parametrize("policy", ["stop_start", "stop_only", "stop_unexpected", "block"])
def test_the_stop_on_the_source_is_no_second_instance(policy: str) -> None:
    vm = dummy("vm", meta={"allow-migrate": "true", "multiple-active": policy})
    assert Planned(text([vm], [state(STOPPING), state(RECEIVED)])).real == ["stop vm on n1"]


def test_the_resource_runs_on_if_the_source_is_lost_during_its_stop() -> None:
    states = [state(STOPPING, in_ccm="false", crmd="offline"), state(RECEIVED)]
    plan = Planned(text([VM, DEVICE], states, options=FENCING))
    assert "stonith on n1" in plan.real
    assert [name for name in plan.real if " vm " in name] == ["monitor=10000 vm on n2"]


@pytest.mark.parametrize("last", ["promote", "demote"])
def test_a_change_of_role_shows_that_the_migration_is_long_over(last: str) -> None:
    """The instance has stopped and started on n1 since. A history keeps only the last of these results."""
    vms = clone("vms", dummy("vm", meta={"allow-migrate": "true"}), {"promotable": "true"})
    score = {"master-vm": "10"} if last == "promote" else {}
    states = [state(history("vm", entry("migrate_to", like=ENDS), entry(last)), transient=score), state(RECEIVED)]
    assert Planned(text([vms], states)).real == []


@pytest.mark.parametrize("step", STEPS)
def test_the_explanation_speaks_of_a_live_migration_and_not_of_a_stop(step: str) -> None:
    plan = plan_at(step, "")
    said = explain_text(plan.cib, "vm", None, plan.now)
    assert said.startswith("vm stays on n2" if step in ("received", "stopping") else "vm will run on n2"), said
    assert "by live migration" in said and "at once" not in said and "stops on" not in said, said


@pytest.mark.parametrize("step", ["received", "stopping"])
def test_no_bystander_makes_room_for_a_resource_that_will_move_on(step: str) -> None:
    source, target = STEPS[step]
    states = [state(source), state(target, history("web", entry("start")))]
    plan = Planned(text([VM, dummy("web")], states, constraints=location("vm", "n1", 100)))
    assert [name for name in plan.real if name.startswith(("start", "stop"))] == ["stop vm on n1"]
