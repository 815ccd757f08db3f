"""An edit hides a running service from the cluster. Either the cluster waits, or the review of the edit objects."""

from copy import deepcopy

import pytest
from calm_cluster import Story, play, primitive
from lxml import etree
from test_live_migration_meanwhile import prefer
from test_migration_phases import cluster, lose, places, slow_down

from crm.admin.commands import costs
from crm.cib.operations import Kind, Operation
from crm.forecast.review.command import Review
from crm.simulator.cluster.agents import Temper
from crm.simulator.cluster.box import Box
from crm.simulator.cluster.course import Course

MAINTENANCE = (
    '<node id="2"><instance_attributes id="m"><nvpair id="m1" name="maintenance" value="true"/>'
    "</instance_attributes></node>"
)


def service(name: str, fixed: str = "", agent: str = "Moving") -> str:
    pair = f'<instance_attributes id="i"><nvpair id="i1" name="fixed" value="{fixed}"/></instance_attributes>'
    return primitive(name, agent, pair if fixed else "")


def force(run: Course, text: str) -> bool:
    """Replace the service. Return whether the review has objected."""
    before = deepcopy(run.world.boxes[1].node.cib.document)
    after, new = deepcopy(before), etree.fromstring(text)
    after.find("configuration/resources")[1] = new
    for constraint in after.iter("rsc_location"):
        if constraint.get("rsc") != "r1":
            constraint.set("rsc", new.get("id"))
    change = Operation(Kind.REPLACE, xml=etree.tostring(after[0], encoding="unicode"), scope="configuration")
    run.clients.load(run.world.boxes[1], (change,))
    run.world.run_for(1_000)
    return bool(Review(before, after).costs(frozenset((costs.Kind.TWO_WRITERS,))))


def copies(run: Course) -> int:
    return sum(name in box.running for box in run.world.places for name in ("p0", "new"))


@pytest.mark.parametrize(
    ("old", "new", "waits"),
    [("a", ["a"], True), ("a", ["b"], False), ("a", ["a", "b"], False), ("", [""], False)],
    ids=["same parameters", "other parameters", "in two edits", "no parameters"],
)
def test_a_rename_in_maintenance(old: str, new: list[str], waits: bool) -> None:
    seen = []

    def story(run: Course) -> None:
        assert not force(run, service("p0", old))
        run.clients.load(run.world.boxes[1], (Operation(Kind.MODIFY, xml=MAINTENANCE, scope="nodes"),))
        run.world.run_for(500)
        objections = sum(force(run, service("new", fixed)) for fixed in new)
        run.clients.cleanup(run.world.boxes[1])
        run.world.run_for(2_000)
        seen.append((copies(run), objections))

    play(story, cluster())
    assert seen == [(1, 0) if waits else (2, 1)]


@pytest.mark.parametrize("delay_ms", [0, 5, 300])
def test_a_rename_in_maintenance_during_a_refresh(delay_ms: int, monkeypatch: pytest.MonkeyPatch) -> None:
    seen = []

    def story(run: Course) -> None:
        force(run, service("p0", "a"))
        run.clients.load(run.world.boxes[1], (Operation(Kind.MODIFY, xml=MAINTENANCE, scope="nodes"),))
        run.world.run_for(500)
        with monkeypatch.context() as patch:
            patch.setattr(Temper, "takes_ms", lambda *_: 2_000)
            run.clients.cleanup(run.world.boxes[1])
            run.world.run_for(delay_ms)
        objected = force(run, service("new", "a"))
        run.world.run_for(3_000)
        seen.append((copies(run), objected))

    play(story, cluster())
    assert seen == [(1, delay_ms > 0)]  # Without a result, the engine cannot compare the parameters.


def restart_and_refresh(run: Course) -> None:
    run.world.kill_crm(3)
    run.world.run_for(2_000)
    run.clients.cleanup(run.world.boxes[1])


@pytest.mark.parametrize("new", [service("p0", "b"), service("p0", "a", "Dummy")], ids=["parameters", "agent"])
@pytest.mark.parametrize(
    ("target", "step", "meanwhile"),
    [
        ("n3", "migrate_to", None),
        ("n3", "migrate_from", None),
        ("n3", "migrate_to", restart_and_refresh),
        ("r1", "migrate_to", None),
    ],
)
def test_the_target_of_a_live_migration_ends_the_service_of_the_former_definition(
    new: str, target: str, step: str, meanwhile: Story | None, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The review objects, but the migration may have begun after it. Then the source is lost."""
    objected = []

    def story(run: Course) -> None:
        world = run.world
        force(run, service("p0", "a"))
        active, definition = world.watch.active, world.boxes[2].started_by["p0"]

        def arrive(box: Box, name: str) -> None:
            box.started_by.setdefault(name, definition)  # The agent finds the service only by this definition.
            active(box, name)

        monkeypatch.setattr(world.watch, "active", arrive)
        slow_down(run, monkeypatch, {step: 8_000})
        prefer(run, target, 100)
        world.run_for(300)
        objected.extend(force(run, text) for text in (service("p0", "a"), new))
        if meanwhile:
            meanwhile(run)
        for _ in range(800):
            if "p0" not in world.boxes[2].running:
                break
            world.run_for(10)
        assert places(run) == [target]
        lose(run, 2)
        world.run_for(20_000)
        (now,) = (box.started_by["p0"] for box in world.places if "p0" in box.running)
        assert now != definition

    outcome = play(story, cluster(remote=target == "r1"), remotes=int(target == "r1"))
    assert (objected, outcome.failure) == ([False, True], "")
