"""The DC decides again while a live migration is under way. The resource stays on one machine, and is managed."""

import random

import pytest
from calm_cluster import Story, fence_device, play, primitive, seed_for

from agents.types import Operation as AgentCall
from crm.cib.operations import Kind, Operation
from crm.daemon.node.assembly import Node
from crm.simulator.cluster import course, watch
from crm.simulator.cluster.agents import Temper
from crm.simulator.cluster.box import Box
from crm.simulator.cluster.configuration import Configuration


def prefer(run: course.Course, name: str, score: int | str) -> None:
    async def change(node: Node) -> None:
        text = f'<rsc_location id="to-{name}-{score}" rsc="p0" node="{name}" score="{score}"/>'
        await node.cib.request(Operation(Kind.CREATE, xml=text, scope="constraints"))

    run.clients.ask(run.world.boxes[1], change)


def monitored_machine(inside: str, top: str) -> Configuration:
    """Return three nodes with the machine p0 on n1. `inside` is the text around it, and `top` the id of that."""
    monitor = '<operations><op id="m" name="monitor" interval="1s"/></operations>'
    return Configuration(
        options={"stonith-enabled": "true"},
        resources=[fence_device("n1 n2 n3"), inside.format(primitive("p0", "Moving", monitor))],
        constraints=['<rsc_location id="home" rsc="p0" node="n1" score="10"/>'],
        defaults={"allow-migrate": "true"},
        primitives=["p0"],
        tops=[top],
    )


def is_sending(run: course.Course) -> bool:
    return any(job.operation.action == "migrate_to" for box in run.world.boxes.values() for job in box.jobs)


@pytest.mark.parametrize("policy", ["stop_start", "block", "stop_only"])
@pytest.mark.parametrize("last", ["n2", "n3"], ids=["same-target", "another-target"])
def test_a_new_view_during_a_migration(policy: str, last: str) -> None:
    configuration = Configuration(
        options={"stonith-enabled": "true"},
        resources=[fence_device("n1 n2 n3 n4"), primitive("p0", "Moving")],
        constraints=['<rsc_location id="home" rsc="p0" node="n1" score="10"/>'],
        defaults={"multiple-active": policy, "allow-migrate": "true"},
        primitives=["p0"],
        tops=["p0"],
    )
    places: list[list[str]] = []

    def story(run: course.Course) -> None:
        world = run.world
        world.temper = Temper(slow=1.0, slow_ms=15_000)
        prefer(run, "n2", 100)
        world.run_for(100)
        world.temper = Temper()
        if last != "n2":
            prefer(run, last, 200)
        world.kill_crm(4)
        world.run_for(500)
        assert is_sending(run), "the story needs a slower migration"
        if last == "n2":
            prefer(run, "n4", 1)  # Any change ends the transition after `migrate_to`.
        world.run_for(20_000)
        places.append([box.name for box in world.boxes.values() if "p0" in box.running])

    outcome = play(story, configuration, size=4)
    assert (outcome.failure, outcome.refused) == ("", []), f"seed {seed_for(4)}"
    assert places == [[last]]


@pytest.mark.parametrize("inside", ["{}", '<group id="g">{}</group>'], ids=["alone", "group"])
@pytest.mark.parametrize(
    ("node", "score", "last", "new_view"),
    [
        ("n1", "INFINITY", "n1", False),
        ("n3", 200, "n3", False),
        ("n2", "-INFINITY", "n1", False),
        ("n1", "INFINITY", "n1", True),
        ("n3", 200, "n3", True),
        ("n3", 1, "n2", True),
    ],
)
def test_a_change_of_mind_does_not_stop_the_machine(
    node: str, score: int | str, last: str, new_view: bool, inside: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    configuration = monitored_machine(inside, "g" if "group" in inside else "p0")
    stopped: list[str] = []
    check = watch.Watch.action_begun

    def begun(self: watch.Watch, box: Box, call: AgentCall) -> None:
        stopped.extend([box.name] if call.action == "stop" and call.resource == "p0" and "p0" in box.running else [])
        check(self, box, call)

    def story(run: course.Course) -> None:
        world = run.world
        world.temper = Temper(slow=1.0, slow_ms=15_000)
        prefer(run, "n2", 100)
        world.run_for(100)
        world.temper = Temper()
        assert is_sending(run), "the story needs a slower migration"
        prefer(run, node, score)
        if new_view:
            world.run_for(100)
            world.kill_crm(3)
        world.run_for(20_000)
        assert [box.name for box in world.boxes.values() if "p0" in box.running] == [last]

    monkeypatch.setattr(watch.Watch, "action_begun", begun)
    outcome = play(story, configuration)
    assert (outcome.failure, outcome.refused, stopped) == ("", [], []), f"seed {seed_for(3)}"


class Slow(Temper):
    def takes_ms(self, rng: random.Random) -> int:
        return 6_000


MEANWHILE: dict[str, tuple[Story, str]] = {
    "another change": (lambda run: prefer(run, "n3", 1), "n2"),
    "back": (lambda run: prefer(run, "n1", "INFINITY"), "n1"),
    "onward": (lambda run: prefer(run, "n3", 200), "n3"),
    "a ban": (lambda run: prefer(run, "n2", "-INFINITY"), "n1"),
    "a new view": (lambda run: run.world.kill_crm(3), "n2"),
    "a lost node": (lambda run: run.world.cut_power(3), "n2"),
}
"""What may happen during a migration from n1 to n2, and where the resource is in the end."""
SHAPES = {
    "alone": ("p0", "{}"),
    "group": ("g", '<group id="g">{}</group>'),
    "clone": (
        "c",
        '<clone id="c"><meta_attributes id="c-m"><nvpair id="c-1" name="clone-max" value="1"/></meta_attributes>{}</clone>',
    ),
}


@pytest.mark.parametrize("event", MEANWHILE)
@pytest.mark.parametrize(
    ("step", "shape"), [("migrate_to", "alone"), ("migrate_from", "alone"), *(("stop", shape) for shape in SHAPES)]
)
def test_a_decision_during_a_slow_step_does_not_stop_the_machine(
    step: str, event: str, shape: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    (happen, last), (top, inside) = MEANWHILE[event], SHAPES[shape]
    configuration = monitored_machine(inside, top)
    stopped: list[str] = []
    check = watch.Watch.action_begun

    def story(run: course.Course) -> None:
        world = run.world
        slowed: list[AgentCall] = []

        def begun(self: watch.Watch, box: Box, call: AgentCall) -> None:
            ours = call.resource.startswith("p0")
            stopped.extend([box.name] if ours and call.action == "stop" and runs(box) else [])
            slow = ours and call.action == step and not slowed
            slowed.extend([call] if slow else [])
            world.temper = Slow() if slow else Temper()
            check(self, box, call)

        def runs(box: Box) -> bool:
            return any(name.startswith("p0") for name in box.running)

        monkeypatch.setattr(watch.Watch, "action_begun", begun)
        prefer(run, "n2", 100)
        world.run_for(1_000)
        assert slowed
        happen(run)
        world.run_for(12_000)
        assert [box.name for box in world.boxes.values() if runs(box)] == [last]

    outcome = play(story, configuration)
    assert (outcome.failure, outcome.refused, stopped) == ("", [], []), f"seed {seed_for(3)}"
