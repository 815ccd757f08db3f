"""A service that may run under a former name starts nowhere else."""

import pytest
from history_cib import DEVICE, OFFLINE, dummy, entry, history, pending, state, text
from planned import Planned
from policy_cib import clone

from crm.cib.digest import operation_digest

ANONYMOUS = clone("c", dummy("db"), {"clone-max": "2"})
PORT = '<instance_attributes id="i"><nvpair id="port" name="port" value="80"/></instance_attributes>'
NEW = f'<primitive id="new" class="ocf" provider="pacemaker" type="Dummy">{PORT}</primitive>'
MAINTENANCE = {"maintenance": "true"}


def starts(plan: Planned) -> list[str]:
    return [name for name in plan.real if name.startswith("start")]


@pytest.mark.parametrize("second", ["", pending("stop")], ids=["unseen", "stopping"])
@pytest.mark.parametrize("first", ["", entry("monitor")], ids=["unseen", "found"])
def test_unseen_surplus_instances_of_a_formerly_unique_clone_stop_first(first: str, second: str) -> None:
    plan = Planned(text([ANONYMOUS], [state(history("db:0", first), history("db:1", second)), state()]))
    stops = [name for name in plan.real if name.startswith("stop")]
    keys = {plan.transition.operation_key(plan.action(stop)) for stop in stops}
    assert keys == ({"db:1_stop_0"} if first else {"db:0_stop_0", "db:1_stop_0"})
    assert starts(plan)
    assert all(plan.before(stop, start) for stop in stops for start in starts(plan))


def test_a_stopped_instance_does_not_hide_an_unseen_one() -> None:
    plan = Planned(text([ANONYMOUS], [state(history("db:0", entry("monitor", 7)), history("db:1")), state()]))
    (probe,) = (name for name in plan.real if name.startswith("monitor ") and name.endswith("n1"))
    assert plan.transition.operation_key(plan.action(probe)) == "db:1_monitor_0"
    assert all(plan.before(probe, start) for start in starts(plan))


def old(agent: str = "Dummy", port: str = "80") -> str:
    return history("old", entry("start", call=5, like={"op-digest": operation_digest({"port": port})}), agent=agent)


@pytest.mark.parametrize("probed", ["", history("new", entry("monitor", 7, call=9))], ids=["new", "probed"])
def test_a_renamed_resource_waits_for_the_end_of_maintenance(probed: str) -> None:
    assert not starts(Planned(text([NEW], [state(), state(old(), probed, transient=MAINTENANCE)])))
    plan = Planned(text([NEW], [state(), state(old(), probed)]))
    assert plan.before("stop old on n2", "start new on n1")


@pytest.mark.parametrize(
    "histories",
    [
        old("Other"),
        old(port="81"),
        old() + history("new", entry("monitor", 7, call=2)),
        old() + history("new", entry("stop", call=9)),
    ],
    ids=["another agent", "other parameters", "older", "has run"],
)
def test_another_service_does_not_wait(histories: str) -> None:
    plan = Planned(text([NEW], [state(), state(histories, transient=MAINTENANCE)]))
    assert starts(plan) == ["start new on n1"]


@pytest.mark.parametrize("runs", [True, False])
def test_a_node_that_has_left_in_maintenance_holds_a_renamed_resource_without_parameters(runs: bool) -> None:
    left = state(history("old", entry("start" if runs else "stop")), transient=MAINTENANCE, like=OFFLINE)
    plan = Planned(text([dummy("new"), DEVICE], [state(), left], options={"fencing-enabled": "true"}))
    assert ("start new on n1" in plan.real) is not runs
