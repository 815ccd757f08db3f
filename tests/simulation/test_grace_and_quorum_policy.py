"""Without fencing, recovery waits for a lost node only if its policy makes it stop something."""

import pytest
from calm_cluster import play, primitive

from crm.simulator.cluster import course
from crm.simulator.cluster.configuration import Configuration
from crm.simulator.cluster.world import ClusterWorld

WITHIN_THE_GRACE_MS = 2_400
"""The loss is noticed after 1 s, and the usual grace is 2 s more."""


def configuration(options: dict[str, str], requires: str = "quorum", elsewhere: str = "0") -> Configuration:
    meta = f'<meta_attributes id="m"><nvpair id="m1" name="requires" value="{requires}"/></meta_attributes>'
    scores = {"n3": "100", "n1": elsewhere, "n2": "-INFINITY"}
    return Configuration(
        options={"stonith-enabled": "false", **options},
        resources=[primitive("p0", inside=meta)],
        constraints=[f'<rsc_location id="{k}" rsc="p0" node="{k}" score="{v}"/>' for k, v in scores.items()],
        primitives=["p0"],
        tops=["p0"],
    )


def places(given: Configuration, *, split: bool) -> list[list[str]]:
    """Lose n3. Return where the service is within the grace, and long after it. The checkers forbid two places."""
    found = []

    def story(run: course.Course) -> None:
        world: ClusterWorld = run.world
        assert "p0" in world.boxes[3].running
        if split:
            world.network.cut = {(a, b) for a in world.boxes for b in world.boxes if (a == 3) != (b == 3)}
        else:
            world.cut_power(3)
        for wait_ms in (WITHIN_THE_GRACE_MS, 10_000):
            world.run_for(wait_ms)
            found.append([box.name for box in world.boxes.values() if box.powered and "p0" in box.running])
        if not split:
            world.power_on(3)

    assert play(story, given).failure == ""
    return found


def test_recovery_does_not_wait_if_quorum_is_ignored() -> None:
    assert places(configuration({"no-quorum-policy": "ignore"}), split=False) == [["n1"], ["n1"]]


@pytest.mark.parametrize("requires", ["nothing", "quorum", "fencing"])
def test_a_node_that_ignores_quorum_makes_no_stop_to_wait_for(requires: str) -> None:
    assert places(configuration({"no-quorum-policy": "ignore"}, requires, "-INFINITY"), split=True) == [["n3"], ["n3"]]


@pytest.mark.parametrize("policy", ["stop", "demote", "suicide"])
def test_a_node_that_stops_its_service_gets_the_time_for_it(policy: str) -> None:
    assert places(configuration({"no-quorum-policy": policy}), split=True) == [[], ["n1"]]


@pytest.mark.parametrize(
    "options", [{"no-quorum-policy": "freeze"}, {"no-quorum-policy": "ignore", "cut-off-grace": "3s"}]
)
def test_other_policies_and_a_configured_grace_still_wait(options: dict[str, str]) -> None:
    assert places(configuration(options), split=False) == [[], ["n1"]]
