"""A running DC starts a new resource only after the resources that the same change has removed have stopped."""

from typing import Any

import pytest
from history_cib import DEVICE, OFFLINE, dummy, entry, history, pending, state, text
from planned import Planned
from policy_cib import clone, group

from crm.policy.explain import explain_text

RUNS = entry("start")
PROBES = pytest.mark.parametrize("probes", ["true", "false"])


def plan_of(resources: list[str], *states: str, probes: str = "true") -> Planned:
    return Planned(text(resources, states, options={"enable-startup-probes": probes}))


@PROBES
@pytest.mark.parametrize("new", [dummy("new"), group("g", dummy("new"))], ids=["primitive", "group"])
def test_a_renamed_resource_is_never_active_twice(new: str, probes: str) -> None:
    plan = plan_of([new], state(), state(history("old", RUNS)), probes=probes)
    later = [name for name in plan.real if " new " in name]
    assert "start new on n1" in later
    assert all(plan.before("stop old on n2", name) for name in later)


def test_it_still_waits_when_the_dc_decides_again_during_the_stop() -> None:
    plan = plan_of([dummy("new")], state(), state(history("old", RUNS, pending("stop"))))
    assert plan.before("stop old on n2", "start new on n1")


@PROBES
def test_a_clone_that_becomes_unique_is_not_promoted_beside_its_former_instance(probes: str) -> None:
    unique = clone("c", dummy("db"), {"promotable": "true", "globally-unique": "true"})
    nodes = state(transient={"master-db:0": "10"}), state(history("db", entry("promote")))
    assert plan_of([unique], *nodes, probes=probes).before("stop db on n2", "promote db:0 on n1")


def test_a_primitive_waits_for_the_instances_of_its_former_unique_clone() -> None:
    earlier = history("db", entry("monitor", 7))
    plan = plan_of([dummy("db")], state(earlier), state(earlier, history("db:0", RUNS)))
    assert plan.before("stop db:0 on n2", "start db on n1")


def test_known_resources_and_new_fence_devices_do_not_wait() -> None:
    stopped = history("web", entry("monitor", 7))
    plan = plan_of([dummy("web"), DEVICE], state(stopped), state(stopped, history("old", RUNS)))
    starts = [name for name in plan.real if name.startswith("start")]
    assert len(starts) == 2
    assert not any(plan.before("stop old on n2", name) for name in starts)


def test_a_removed_resource_that_cannot_be_stopped_holds_up_nothing() -> None:
    plan = plan_of([dummy("new")], state(), state(history("old", RUNS, entry("stop", 1))))
    assert "start new on n1" in plan.real


UNIQUE = clone("c", dummy("db"), {"globally-unique": "true"})


@pytest.mark.parametrize(
    ("now", "former"),
    [(UNIQUE, "db"), (clone("c", group("g", dummy("db")), {"globally-unique": "true"}), "db"), (dummy("db"), "db:1")],
    ids=["unique", "unique group", "primitive"],
)
def test_nothing_starts_beside_a_former_instance_that_runs_on_a_node_in_maintenance(now: str, former: str) -> None:
    def starts(maintenance: str) -> list[str]:
        nodes = state(history(former, RUNS)), state(history(former, RUNS), transient={"maintenance": maintenance})
        plan = plan_of([now, dummy("web")], *nodes, probes="false")
        return [name.split()[1].partition(":")[0] for name in plan.real if name.startswith("start")]

    assert starts("true") == ["web"]
    assert "db" in starts("false")


@pytest.mark.parametrize("whole", [0, 1, 2], ids="{} further instances".format)
@pytest.mark.parametrize("maintenance", ["true", "false"])
def test_a_surplus_instance_that_stays_counts_towards_clone_max(maintenance: str, whole: int) -> None:
    webs = clone("c", group("g", dummy("ip"), dummy("web")), {"clone-max": str(whole + 1)})
    ip, web = history("ip", RUNS), history("web", RUNS)
    last = state(web, transient={"maintenance": maintenance})
    options = {"enable-startup-probes": "false"}
    plan = Planned(text([webs], [state(ip), *[state(ip, web)] * whole, last], options=options))
    assert ("start web:0 on n1" in plan.real) == (maintenance == "false")
    assert not [name for name in plan.real if name.startswith("stop") and not name.endswith(f"n{whole + 2}")]


@pytest.mark.parametrize("policy", ["block", "stop_only", "stop_start", "stop_unexpected"])
@pytest.mark.parametrize("now", [dummy("new"), UNIQUE], ids=["deleted", "unique"])
def test_the_instances_of_a_removed_clone_stop_under_each_default_of_multiple_active(policy: str, now: str) -> None:
    pair = f'<nvpair id="policy" name="multiple-active" value="{policy}"/>'
    defaults = f'<rsc_defaults><meta_attributes id="defaults">{pair}</meta_attributes></rsc_defaults>'
    plan = Planned(text([now], [state(history("db", RUNS))] * 2, more=defaults))
    starts = [name for name in plan.real if name.startswith("start")]
    assert starts
    assert all(plan.before(f"stop db on {node}", start) for node in ("n1", "n2") for start in starts)


@pytest.mark.parametrize("operation", ["start", "promote"])
@pytest.mark.parametrize("in_maintenance", [{1}, {2}, {3}, {1, 3}, {1, 2, 3}], ids=str)
def test_a_deleted_clone_is_left_alone_only_on_nodes_in_maintenance(in_maintenance: set[int], operation: str) -> None:
    ran = history("db", entry(operation))
    plan = plan_of([], *(state(ran, transient={"maintenance": str(n in in_maintenance)}) for n in (1, 2, 3)))
    others = {f"n{number}" for number in {1, 2, 3} - in_maintenance}
    assert {name.split()[-1] for name in plan.real if name.startswith("stop db")} == others
    assert {name.split()[-1] for name in plan.real} == others


def test_a_deleted_clone_stays_everywhere_while_the_whole_cluster_is_in_maintenance() -> None:
    nodes = state(history("db", RUNS), transient={"maintenance": "true"}), state(history("db", RUNS))
    assert not Planned(text([], nodes, options={"maintenance-mode": "true"})).real


def test_why_names_the_former_instance() -> None:
    plan = plan_of([UNIQUE], state(), state(history("db", RUNS), transient={"maintenance": "true"}))
    assert "its former instance db is still active" in explain_text(plan.cib, "c", None, plan.now)


@pytest.mark.parametrize("name", ["old", "old:1"], ids=["primitive", "instance"])
def test_a_deleted_resource_with_an_empty_history_stops_first(name: str) -> None:
    plan = plan_of([dummy("new")], state(), state(history(name)))
    assert plan.before(f"stop {name} on n2", "monitor new on n2")
    assert plan.before(f"stop {name} on n2", "start new on n1")
    assert plan.action(f"stop {name} on n2").get_meta("only_if_active") == "true"


@PROBES
@pytest.mark.parametrize("operation", ["stop", "demote", "migrate_to", "monitor"])
def test_a_deleted_resource_with_nothing_but_a_running_operation_stops_first(operation: str, probes: str) -> None:
    plan = plan_of([dummy("new")], state(), state(history("old", pending(operation))), probes=probes)
    assert plan.before("stop old on n2", "start new on n1")
    assert plan.before("stop old on n2", "delete old on n2")


@PROBES
@pytest.mark.parametrize("operation", ["stop", "demote", "migrate_to"])
def test_a_service_with_nothing_but_a_running_operation_is_probed_before_its_start(operation: str, probes: str) -> None:
    plan = plan_of([dummy("web")], state(), state(history("web", pending(operation))), probes=probes)
    assert plan.before("monitor web on n2", "start web on n1")


def test_a_shutdown_waits_for_a_deleted_resource_with_an_empty_history() -> None:
    plan = plan_of([], state(), state(history("old"), transient={"shutdown": "1"}))
    assert plan.before("stop old on n2", "do_shutdown on n2")


def test_the_agent_always_stops_a_deleted_resource_that_was_seen() -> None:
    plan = plan_of([], state(history("old")), state(history("old", RUNS)))
    assert plan.action("stop old on n1").get_meta("only_if_active") == "true"
    assert plan.action("stop old on n2").get_meta("only_if_active") is None


@pytest.mark.parametrize(
    ("options", "node"),
    [
        ({"maintenance-mode": "true"}, {}),
        ({"stop-orphan-resources": "false"}, {}),
        ({}, {"transient": {"maintenance": "true"}}),
        ({}, {"like": OFFLINE}),
    ],
    ids=["maintenance", "left alone", "node in maintenance", "offline"],
)
def test_an_empty_history_shows_no_deleted_resource_where_the_cluster_stops_nothing(
    options: dict[str, str], node: dict[str, Any]
) -> None:
    plan = Planned(text([], [state(), state(history("old"), **node)], options=options))
    assert (plan.real, plan.transition.state.all_resources) == ([], [])


def test_a_refreshed_service_is_not_new() -> None:
    plan = plan_of([dummy("web")], state(history("web")), state(history("old", RUNS)))
    assert not plan.before("stop old on n2", "monitor web on n1")


@pytest.mark.parametrize("namesake", [False, True])
def test_a_refreshed_service_is_probed_in_a_deleted_guest(namesake: bool) -> None:
    connection = history("r1", RUNS, agent="remote", container="vm")
    host = state(history("vm", RUNS), connection, *[history("web:0", RUNS)] * namesake)
    plan = plan_of([dummy("web")], host, state(history("web"), remote="r1", in_ccm="true"))
    assert plan.before("monitor web on r1", "stop vm on n1")
    assert "start web on n1" in plan.real
