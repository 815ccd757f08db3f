"""The simulated DC takes the shortcut for small changes, and the simulator notices when that changes a decision."""

import pytest
from calm_cluster import play, primitive

from crm.daemon.scheduler import incremental
from crm.simulator.cluster.configuration import Configuration
from crm.simulator.cluster.course import Course


def failure_after_a_crash() -> str:
    """Let p0 die, which p1 is ordered after. Return what the checkers say."""

    def story(run: Course) -> None:
        (home,) = (box for box in run.world.boxes.values() if "p0" in box.running)
        del home.running["p0"]
        run.world.run_for(5_000)

    names = ["p0", "p1", "p2"]
    monitor = '<operations><op id="m" name="monitor" interval="1s"/></operations>'
    configuration = Configuration(
        options={"stonith-enabled": "false"},
        resources=[primitive("p0", inside=monitor), primitive("p1"), primitive("p2")],
        constraints=['<rsc_order id="o" first="p0" then="p1"/>'],
        defaults={"resource-stickiness": "100"},
        primitives=names,
        tops=names,
    )
    return play(story, configuration).failure


def test_a_failed_service_is_recovered_as_by_the_whole_decision() -> None:
    assert failure_after_a_crash() == ""


def test_a_shortcut_that_overlooks_a_dependent_service_is_caught(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(incremental, "related", lambda _: {"p0": 0, "p1": 1, "p2": 2})
    failure = failure_after_a_crash()
    assert "differs from the whole one" in failure and "p1_stop_0" in failure


def test_an_error_in_the_shortcut_is_caught(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(incremental, "schedule", None)
    assert "the decision about a small change failed" in failure_after_a_crash()
