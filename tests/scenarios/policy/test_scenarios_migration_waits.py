"""A live migration obeys the constraints of its resource, and those of the group or clone around it."""

import pytest
from history_cib import FENCING, dummy, entry, history, state, text
from planned import Planned
from policy_cib import clone, colocation, group, location
from policy_parts import order

OPTIONS = {"enable-startup-probes": "false"}
UNFENCED = {"#node-unfenced": "1"}


def machine(name: str) -> str:
    return dummy(name, meta={"allow-migrate": "true"})


SERVICES = {
    "primitive": (machine("VMS"), ["VMS"]),
    "group": (group("VMS", machine("vm1"), machine("vm2")), ["vm1", "vm2"]),
    "clone": (clone("VMS", machine("vm1"), {"clone-max": "1"}), ["vm1:0"]),
    "cloned-group": (clone("VMS", group("G", machine("vm1"), machine("vm2")), {"clone-max": "1"}), ["vm1:0", "vm2:0"]),
}
"""For each kind of service: its XML, and the ids of its machines."""
SHARED = clone("S", dummy("disk"))
COUNTED = clone("S", dummy("disk"), {"clone-min": "1"})
each_service = pytest.mark.parametrize("kind", SERVICES)


def running(*names: str) -> str:
    return state(*(history(name.partition(":")[0], entry("start")) for name in names))


def plan_of(resources: list[str], on_n1: list[str], on_n2: list[str], constraints: str) -> Planned:
    states = [running(*on_n1), running(*on_n2)]
    plan = Planned(text(resources, states, options=OPTIONS, constraints=constraints))
    assert not plan.transition.plan.unreachable
    return plan


def planned(kind: str, storage: str, disk: str, leaving: str, *, on_target: bool = False) -> Planned:
    """Return the DC's plan when `leaving` has to leave n1, where the service and its storage run."""
    service, machines = SERVICES[kind]
    constraints = order("S", "VMS") + colocation("VMS", "S", "INFINITY") + location(leaving, "n1", "-INFINITY")
    return plan_of([storage, service], [disk, *machines], [disk] * on_target, constraints)


@each_service
@pytest.mark.parametrize(
    ("storage", "stopped", "started"),
    [
        (dummy("S"), "S", "S"),
        (group("S", dummy("disk")), "disk", "disk"),
        (SHARED, "disk:0", "disk:1"),
        (COUNTED, "disk:0", "disk:1"),
    ],
    ids=["primitive", "group", "clone", "clone-min"],
)
def test_machines_stop_and_start_if_their_storage_moves_too(
    kind: str, storage: str, stopped: str, started: str
) -> None:
    plan = planned(kind, storage, stopped, leaving="S")
    assert not [name for name in plan.real if name.startswith("migrate")]
    assert not plan.transition.contradictions
    for name in SERVICES[kind][1]:
        assert plan.before(f"stop {name}", f"stop {stopped}")
        assert plan.before(f"start {started}", f"start {name}")


@each_service
def test_a_migration_waits_until_shared_storage_runs_on_its_target(kind: str) -> None:
    plan = planned(kind, SHARED, "disk", leaving="VMS")
    for name in SERVICES[kind][1]:
        assert plan.before("start disk:1", f"migrate_to {name}")


@each_service
def test_machines_migrate_live_before_shared_storage_stops_on_their_source(kind: str) -> None:
    plan = planned(kind, SHARED, "disk", leaving="S", on_target=True)
    (stop,) = (name for name in plan.real if name.startswith("stop disk"))
    for name in SERVICES[kind][1]:
        assert plan.before(f"migrate_from {name}", stop)


@each_service
def test_machines_migrate_live_together_with_a_predecessor_that_does(kind: str) -> None:
    plan = planned(kind, machine("S"), "S", leaving="S")
    assert {f"migrate_to {name} on n1" for name in ("S", *SERVICES[kind][1])} <= set(plan.real)
    assert plan.next().real == []


def test_a_migration_waits_until_a_resource_with_a_negative_colocation_has_left_its_target() -> None:
    constraints = colocation("other", "vm", "-INFINITY") + location("vm", "n1", "-INFINITY")
    plan = plan_of([machine("vm"), dummy("other")], ["vm"], ["other"], constraints)
    assert plan.before("stop other", "migrate_to vm")


def test_machines_with_a_negative_colocation_exchange_their_nodes_live() -> None:
    constraints = colocation("other", "vm", "-INFINITY") + location("vm", "n1", "-INFINITY")
    plan = plan_of([machine("vm"), machine("other")], ["vm"], ["other"], constraints)
    assert {"migrate_to vm on n1", "migrate_to other on n2"} <= set(plan.real)
    assert plan.next().real == []


def test_an_optional_ordering_never_costs_the_live_migration() -> None:
    constraints = order("S", "VMS", "Optional") + location("S", "n1", "-INFINITY") + location("VMS", "n1", "-INFINITY")
    plan = plan_of([dummy("S"), SERVICES["group"][0]], ["S", "vm1", "vm2"], [], constraints)
    assert {"migrate_to vm1 on n1", "migrate_to vm2 on n1"} <= set(plan.real)
    assert plan.next().real == []


@each_service
def test_a_migration_waits_until_its_target_is_unfenced(kind: str) -> None:
    service, machines = SERVICES[kind]
    device = (
        '<primitive id="scsi" class="stonith" type="fence_scsi"><meta_attributes id="s">'
        '<nvpair id="s1" name="provides" value="unfencing"/></meta_attributes></primitive>'
    )
    source = state(*(history(name.partition(":")[0], entry("start")) for name in machines), transient=UNFENCED)
    options, constraints = OPTIONS | FENCING, location("VMS", "n1", "-INFINITY")
    plan = Planned(text([device, service], [source, state()], options=options, constraints=constraints))
    for name in machines:
        assert plan.before("stonith on n2", f"migrate_to {name}")


@each_service
@pytest.mark.parametrize("user", [dummy("U"), group("U", dummy("agent"))], ids=["primitive", "group"])
def test_a_migration_waits_until_what_needs_the_resource_has_stopped(kind: str, user: str) -> None:
    service, machines = SERVICES[kind]
    leaf = "agent" if "agent" in user else "U"
    constraints = order("VMS", "U") + colocation("U", "VMS", "INFINITY") + location("VMS", "n1", "-INFINITY")
    plan = plan_of([service, user], [*machines, leaf], [], constraints)
    for name in machines:
        assert plan.before(f"stop {leaf}", f"migrate_to {name}")
        assert plan.before(f"migrate_from {name}", f"start {leaf}")


def test_a_group_of_machines_migrates_live_after_another_one() -> None:
    later = group("U", machine("vm3"))
    constraints = order("VMS", "U") + colocation("U", "VMS", "INFINITY") + location("VMS", "n1", "-INFINITY")
    plan = plan_of([SERVICES["group"][0], later], ["vm1", "vm2", "vm3"], [], constraints)
    assert plan.before("migrate_from vm2", "migrate_to vm3")


@each_service
def test_a_migration_waits_for_storage_with_a_minimum_of_instances(kind: str) -> None:
    plan = planned(kind, COUNTED, "disk", leaving="VMS")
    for name in SERVICES[kind][1]:
        assert plan.before("start disk:1", f"migrate_to {name}")


@each_service
def test_a_migration_waits_for_a_set_of_which_one_resource_is_enough(kind: str) -> None:
    service, machines = SERVICES[kind]
    constraints = (
        '<rsc_order id="o"><resource_set id="any" sequential="false" require-all="false">'
        '<resource_ref id="A"/><resource_ref id="B"/></resource_set>'
        '<resource_set id="then"><resource_ref id="VMS"/></resource_set></rsc_order>'
    ) + location("VMS", "n1", "-INFINITY")
    plan = plan_of([dummy("A"), group("B", dummy("b1"), dummy("b2")), service], machines, [], constraints)
    for name in machines:
        assert plan.before("start A", f"migrate_to {name}")
        assert plan.before("start b2", f"migrate_to {name}")
