"""A part without quorum gives no node its storage back. The other part may have cut it off."""

import pytest
from history_cib import FENCING, OFFLINE, OUTDATED, STORAGE, dummy, entry, history, state, text
from planned import Planned

LOST = state(like={**OFFLINE, "expected": "member"})
RUNS = history("A", entry("start"))
FAILED = history("A", entry("start"), entry("monitor", 1, every=10))
EDITED = history("fencer", entry("start", op_digest="other"), agent="fence_dummy").replace(
    "class='ocf' provider='pacemaker'", "class='stonith'"
)
DUE = {
    "it has found itself cut off": state(RUNS),
    "it is cut off, and its service has failed": state(FAILED),
    "it has just booted": state(),
    "it was unfenced with other parameters": state(RUNS, transient=OUTDATED),
    "its device runs with other parameters": state(RUNS, EDITED, transient={"#node-unfenced": "1"}),
}
"""Reasons to unfence n1."""


def planned(member: str, policy: str, *, quorate: bool = False) -> Planned:
    options = {**FENCING, "no-quorum-policy": policy}
    cib = text([dummy("A", "monitor 10s"), STORAGE], [member, LOST], options=options, quorate=quorate)
    return Planned(cib)


def unfences(plan: Planned) -> bool:
    return any(each.key == "stonith-n1-on" for each in plan.transition.synapses)


@pytest.mark.parametrize("policy", ["stop", "freeze", "demote", "fence"])
@pytest.mark.parametrize("member", DUE.values(), ids=DUE)
def test_the_unfencing_waits_for_quorum(member: str, policy: str) -> None:
    plan = planned(member, policy)
    assert not unfences(plan)
    assert "start A on n1" not in plan.real
    assert unfences(planned(member, policy, quorate=True))


@pytest.mark.parametrize("member", DUE.values(), ids=DUE)
def test_a_cluster_that_ignores_quorum_unfences(member: str) -> None:
    assert unfences(planned(member, "ignore"))


@pytest.mark.parametrize("member", [state(RUNS), state(RUNS, transient=OUTDATED)], ids=["never", "outdated"])
def test_a_frozen_service_runs_on_while_the_unfencing_waits(member: str) -> None:
    assert "stop A on n1" not in planned(member, "freeze").real


@pytest.mark.parametrize("member", [state(RUNS), state(RUNS, transient=OUTDATED)], ids=["never", "outdated"])
def test_the_loss_of_quorum_still_stops_a_service(member: str) -> None:
    assert "stop A on n1" in planned(member, "stop").real


def test_no_probe_runs_without_the_storage() -> None:
    assert planned(state(), "stop").real == []


def test_a_refreshed_service_is_still_looked_for() -> None:
    assert planned(state(history("A")), "stop").real == ["monitor A on n1"]
