"""vigil-remote restarts during an operation. The cluster decides again from the probe, as after a restart of a crm."""

import pytest
from calm_cluster import fence_device, play, primitive, seed_for, set_role
from test_guest_in_maintenance import CARRIERS
from test_live_migration_meanwhile import prefer

from agents.types import Operation
from crm.simulator.cluster import course, watch
from crm.simulator.cluster.agents import Temper
from crm.simulator.cluster.box import Box
from crm.simulator.cluster.configuration import Configuration
from crm.simulator.cluster.remotes import FIRST_ID

PLACE_AFTER = {"start": ["r1"], "stop": [], "migrate_to": ["n2"]}


@pytest.mark.parametrize("action", PLACE_AFTER)
@pytest.mark.parametrize("had_effect", [True, False], ids=["after-its-effect", "before-its-effect"])
@pytest.mark.parametrize("probe_ms", [1, 3_000], ids=["quick-probe", "slow-probe"])
def test_an_interrupted_operation_runs_again_only_if_it_is_still_needed(
    action: str, had_effect: bool, probe_ms: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    configuration = Configuration(
        options={"stonith-enabled": "true"},
        resources=[fence_device("n1 n2 n3 r1"), primitive("p0", "Moving"), CARRIERS["machine"]],
        constraints=['<rsc_location id="home" rsc="p0" node="r1" score="10"/>'],
        defaults={"allow-migrate": "true"},
        primitives=["p0"],
        tops=["p0"],
    )
    begun: list[str] = []
    check = watch.Watch.action_begun

    def noted(self: watch.Watch, box: Box, operation: Operation) -> None:
        if operation.resource == "p0" and operation.action in PLACE_AFTER:
            begun.append(operation.action)
        check(self, box, operation)

    def story(run: course.Course) -> None:
        world, remote = run.world, run.world.remotes.boxes[FIRST_ID]
        if action == "start":
            set_role(run, "primitive", "p0", "Stopped")
            world.run_for(2_000)
        world.temper = Temper(slow=1.0, slow_ms=15_000)
        if action == "migrate_to":
            prefer(run, "n2", 100)
        else:
            set_role(run, "primitive", "p0", "Started" if action == "start" else "Stopped")
        ran = "p0" in remote.running
        world.run_for(100)
        while had_effect and ran == ("p0" in remote.running):
            world.run_for(5)
        assert [job.operation.action for job in remote.jobs] == [action], "the story needs a slower operation"
        if not had_effect:
            remote.jobs.pop().alive = False
        world.temper = Temper(quick_ms=probe_ms)
        begun.clear()
        world.remotes.kill(remote)
        world.run_for(30_000)
        assert [box.name for box in world.places if "p0" in box.running] == PLACE_AFTER[action]
        assert begun.count(action) == (0 if had_effect else 1), begun
        assert action == "start" or "start" not in begun, "the service was restarted"

    monkeypatch.setattr(watch.Watch, "action_begun", noted)
    outcome = play(story, configuration, remotes=1)
    assert (outcome.failure, outcome.refused) == ("", []), f"seed {seed_for(3)}"
