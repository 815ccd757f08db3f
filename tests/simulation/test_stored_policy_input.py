"""The stored input of a decision has no attribute that Pacemaker's tools refuse, unless the decision needs it."""

from __future__ import annotations

from calm_cluster import play, primitive, seed_for

from crm.simulator.cluster import course
from crm.simulator.cluster.configuration import Configuration


def test_a_cluster_with_watchdogs_names_them_only_by_the_option() -> None:
    options = {"stonith-enabled": "true", "fencing-watchdog-timeout": "-1"}
    configuration = Configuration(options=options, resources=[primitive("p0")], primitives=["p0"], tops=["p0"])
    inputs: list[bytes] = []

    def story(run: course.Course) -> None:
        dc = run.world.dc()
        assert dc is not None and dc.node is not None
        inputs.append(dc.node.deciding.last.document)

    assert play(story, configuration, watchdogs=True).failure == "", f"seed {seed_for(3, True)}"
    assert b'name="have-watchdog"' in inputs[0] and b"dc-has-watchdog" not in inputs[0]
