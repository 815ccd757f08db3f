"""A mandatory ordering holds on the machines, also when the DC decides again while a slow operation runs.

All agents are slow and succeed. While one runs, an administrator takes a command back, or the crm of an idle node
restarts, which changes the view.
"""

from collections.abc import Callable

import pytest
from calm_cluster import fence_device, play, primitive, seed_for, set_role

from agents.types import Operation
from crm.policy import schedule
from crm.simulator.cluster import course
from crm.simulator.cluster.agents import CHANGING, Temper
from crm.simulator.cluster.box import PROMOTED, STARTED, Box
from crm.simulator.cluster.configuration import Configuration
from crm.simulator.cluster.watch import Watch
from crm.simulator.cluster.world import ClusterWorld

SEED = seed_for(3)
IDLE = 3
NEEDS = {"app": ("disk", STARTED), "address": ("db", PROMOTED)}
"""By resource: what must be complete on the same machine before it starts."""


def configuration(notify: bool) -> Configuration:
    meta = (
        f'<nvpair id="p" name="promotable" value="true"/><nvpair id="n" name="notify" value="{str(notify).lower()}"/>'
    )
    tops = ["g0", "dbs", "address"]
    return Configuration(
        options={"stonith-enabled": "true"},
        resources=[
            fence_device("n1 n2 n3"),
            f'<group id="g0">{primitive("disk")}{primitive("app")}</group>',
            f'<clone id="dbs"><meta_attributes id="m">{meta}</meta_attributes>{primitive("db", "Stateful")}</clone>',
            primitive("address"),
        ],
        constraints=[
            '<rsc_order id="o" first="dbs" first-action="promote" then="address" then-action="start"/>',
            '<rsc_colocation id="c" rsc="address" with-rsc="dbs" with-rsc-role="Promoted" score="INFINITY"/>',
            *(f'<rsc_location id="not-{top}" rsc="{top}" node="n{IDLE}" score="-INFINITY"/>' for top in tops),
        ],
        primitives=["disk", "app", "address"],
        tops=["g0"],
        clones=["db"],
        promotables=["db"],
    )


def wait_for_agent(world: ClusterWorld, action: str, name: str) -> None:
    for _ in range(400):
        if any(is_of(job.operation, name) == action for box in world.boxes.values() for job in box.jobs):
            return
        world.run_for(50)


def is_of(operation: Operation, name: str) -> str:
    """Return the action if the operation belongs to this resource or to an instance of it."""
    return operation.action if operation.resource.partition(":")[0] == name else ""


def started_during_a_stop(run: course.Course) -> None:
    set_role(run, "group", "g0", "Stopped")
    wait_for_agent(run.world, "stop", "disk")
    set_role(run, "group", "g0", "Started")
    wait_for_agent(run.world, "start", "app")


def new_view_during_a_promotion(run: course.Course) -> None:
    set_role(run, "clone", "dbs", "Unpromoted")
    wait_for_agent(run.world, "demote", "db")
    run.world.run_for(15_000)
    set_role(run, "clone", "dbs", "Promoted")
    wait_for_agent(run.world, "promote", "db")
    run.world.kill_crm(IDLE)
    wait_for_agent(run.world, "start", "address")


def promoted_during_a_demotion(run: course.Course) -> None:
    set_role(run, "clone", "dbs", "Unpromoted")
    wait_for_agent(run.world, "demote", "db")
    set_role(run, "clone", "dbs", "Promoted")
    run.world.kill_crm(IDLE)
    wait_for_agent(run.world, "start", "address")


def new_view_during_a_start(run: course.Course) -> None:
    set_role(run, "clone", "dbs", "Stopped")
    wait_for_agent(run.world, "stop", "db")
    run.world.run_for(15_000)
    set_role(run, "clone", "dbs", "Started")
    wait_for_agent(run.world, "start", "db")
    run.world.kill_crm(IDLE)
    wait_for_agent(run.world, "start", "address")


STORIES = (started_during_a_stop, new_view_during_a_promotion, promoted_during_a_demotion)


def agents_of(
    story: Callable[[course.Course], None], notify: bool, monkeypatch: pytest.MonkeyPatch
) -> tuple[str, list[str]]:
    """Play a story in a calm cluster. Return the failure of the run, and the agents that began during the story."""
    begun: list[str] = []
    early: list[str] = []
    action_begun = Watch.action_begun

    def check(watch: Watch, box: Box, operation: Operation) -> None:
        action_begun(watch, box, operation)
        when = operation.meta.get("CRM_meta_notify_type")
        action = f"{when}-{operation.meta['CRM_meta_notify_operation']}" if when else operation.action
        begun.append(f"{action} {operation.resource}")
        if operation.action == "start" and operation.resource in NEEDS:
            first, role = NEEDS[operation.resource]
            changing = any(is_of(job.operation, first) in CHANGING for job in box.jobs)
            if box.running.get(first) != role or changing:
                early.append(f"{operation.resource} starts before {first} is ready")

    def slowly(run: course.Course) -> None:
        begun.clear()
        with monkeypatch.context() as slow:
            slow.setattr(Temper, "takes_ms", lambda temper, rng: 2_500)
            story(run)

    monkeypatch.setattr(Watch, "action_begun", check)
    return play(slowly, configuration(notify)).failure or "; ".join(early), begun


@pytest.mark.parametrize("notify", [False, True])
@pytest.mark.parametrize("story", STORIES)
def test_a_resource_starts_only_after_the_one_that_it_needs(
    story: Callable[[course.Course], None], notify: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    failure, begun = agents_of(story, notify, monkeypatch)
    assert not failure, f"seed {SEED}: {failure}"
    assert begun.count("start app") + begun.count("start address") == 1, begun
    for operation in ("stop disk", "promote db", "demote db"):
        assert begun.count(operation) <= 1, begun


def test_a_promotion_is_announced_and_confirmed_once_although_the_view_changes(monkeypatch: pytest.MonkeyPatch) -> None:
    _, begun = agents_of(new_view_during_a_promotion, True, monkeypatch)
    told = [each for each in begun if "promote" in each]
    assert told == ["pre-promote db"] * 2 + ["promote db"] + ["post-promote db"] * 2


def test_a_start_is_confirmed_once_although_the_view_changes(monkeypatch: pytest.MonkeyPatch) -> None:
    failure, begun = agents_of(new_view_during_a_start, True, monkeypatch)
    assert not failure, f"seed {SEED}: {failure}"
    assert [each for each in begun if "start db" in each] == ["start db"] * 2 + ["post-start db"] * 2


@pytest.mark.parametrize("story", STORIES)
def test_the_stories_fail_if_the_graph_leaves_out_running_operations(
    story: Callable[[course.Course], None], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(schedule, "unfinished_operations", lambda plan: {})
    failure, _ = agents_of(story, False, monkeypatch)
    assert "starts before" in failure, f"seed {SEED}"
