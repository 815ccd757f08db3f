"""A resource that the cluster leaves alone does not start. So nothing restarts because of its start."""

import pytest
from history_cib import dummy, entry, history, state, text
from planned import Planned
from policy_cib import clone, group

RUNS = entry("start")
ORDER = '<rsc_order id="o" first="{}" then="B"/>'
HISTORIES = {
    "failed": ((RUNS, entry("monitor", 1, every=10)), (entry("monitor", 7),)),
    "active twice": ((RUNS,), (RUNS,)),
    "failed probe elsewhere": ((RUNS,), (entry("monitor", 1, status=2),)),
}


def resources(shape: str, meta: dict[str, str], once: bool) -> tuple[list[str], str]:
    """Return resources and constraints with which B depends on A. `once`: A is active on one node only."""
    first, then = dummy("A", meta=meta), dummy("B")
    return {
        "next member": ([group("G", first, then)], ""),
        "after it": ([first, then], ORDER.format("A")),
        "after its group": ([group("G", first), then], ORDER.format("G")),
        "after its clone": ([clone("C", first, {"clone-max": "1" if once else "2"}), then], ORDER.format("C")),
    }[shape]


@pytest.mark.parametrize("shape", ["next member", "after it", "after its group", "after its clone"])
@pytest.mark.parametrize("past", HISTORIES)
@pytest.mark.parametrize("setting", ["is-managed=false", "maintenance=true", "nodes in maintenance"])
def test_a_dependent_service_is_not_restarted(shape: str, past: str, setting: str) -> None:
    name, _, value = setting.partition("=")
    configured, constraints = resources(shape, {name: value} if value else {}, past == "failed")
    here, there = (history("A", *entries) for entries in HISTORIES[past])
    alone = {"maintenance": str(not value)}
    stopped = history("A", entry("monitor", 7)), history("B", entry("monitor", 7))
    states = [
        state(here, stopped[1], transient=alone),
        state(there, stopped[1], transient=alone),
        state(stopped[0], history("B", RUNS)),
    ]
    plan = Planned(text(configured, states, constraints=constraints))
    assert "start B on n3" not in plan.real
