"""A member of a group migrates live only to a node that has what the group is ordered after."""

from __future__ import annotations

import pytest
from history_cib import dummy, entry, history, state, text
from planned import Planned
from policy_cib import clone, colocation, group, location
from policy_parts import order

MACHINES = group("VMS", *(dummy(name, meta={"allow-migrate": "true"}) for name in ("vm1", "vm2")))
OPTIONS = {"enable-startup-probes": "false"}


def running(*names: str) -> str:
    return state(*(history(name, entry("start")) for name in names))


def planned(storage: str, states: list[str], leaving: str = "VMS") -> Planned:
    """Return the DC's plan when `leaving` has to leave n1."""
    constraints = order("S", "VMS") + colocation("VMS", "S", "INFINITY") + location(leaving, "n1", "-INFINITY")
    plan = Planned(text([storage, MACHINES], states, options=OPTIONS, constraints=constraints), for_dc=True)
    assert not plan.transition.plan.unreachable
    return plan


@pytest.mark.parametrize("storage", [dummy("S"), group("S", dummy("disk"))], ids=["primitive", "group"])
def test_machines_stop_and_start_if_their_storage_moves_too(storage: str) -> None:
    disk = "disk" if "disk" in storage else "S"
    plan = planned(storage, [running(disk, "vm1", "vm2"), running()], leaving="S")
    assert not [name for name in plan.real if name.startswith("migrate")]
    for machine in ("vm1", "vm2"):
        assert plan.before(f"stop {machine}", f"stop {disk}")
        assert plan.before(f"start {disk}", f"start {machine}")


def test_a_migration_waits_until_shared_storage_runs_on_its_target() -> None:
    plan = planned(clone("S", dummy("disk")), [running("disk", "vm1", "vm2"), running()])
    assert plan.before("start disk:1", "migrate_to vm1")
    assert plan.before("start disk:1", "migrate_to vm2")


def test_machines_migrate_live_before_shared_storage_stops_on_their_source() -> None:
    plan = planned(clone("S", dummy("disk")), [running("disk", "vm1", "vm2"), running("disk")], leaving="S")
    (stop,) = (name for name in plan.real if name.startswith("stop disk"))
    assert plan.before("migrate_from vm1", stop)
    assert plan.before("migrate_from vm2", stop)
