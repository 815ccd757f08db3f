"""Each phase of a live migration from n2 to n3 meets each event. The machine never runs twice."""

from collections.abc import Mapping

import pytest
from calm_cluster import Story, fence_device, play, primitive
from test_live_migration_meanwhile import prefer

from agents.types import Operation as AgentCall
from crm.cib.operations import Kind, Operation
from crm.cib.states import State, state_of
from crm.core.controller import status
from crm.daemon.node.assembly import Node
from crm.simulator.cluster.agents import Temper
from crm.simulator.cluster.box import Box, Job
from crm.simulator.cluster.configuration import Configuration
from crm.simulator.cluster.course import Course

REMOTE = '<primitive id="r1" class="ocf" provider="pacemaker" type="remote"/>'


def cluster(remote: bool = False) -> Configuration:
    scores = [("p0", "n2", 10), ("p0", "n1", 5), *[("r1", "n3", 10)] * remote]
    return Configuration(
        options={"stonith-enabled": "true"},
        resources=[fence_device("n1 n2 n3 r1"), primitive("p0", "Moving"), *[REMOTE] * remote],
        constraints=[f'<rsc_location id="{r}-{n}" rsc="{r}" node="{n}" score="{score}"/>' for r, n, score in scores],
        defaults={"allow-migrate": "true"},
        primitives=["p0"],
        tops=["p0"],
    )


def places(run: Course) -> list[str]:
    return [box.name for box in run.world.places if "p0" in box.running]


def slow_down(run: Course, patch: pytest.MonkeyPatch, times_ms: Mapping[str, int]) -> list[str]:
    """Let the first run of these actions take so long. The returned list gets the nodes that stop the machine."""
    left, action, stopped, begun = dict(times_ms), [""], [], run.world.watch.action_begun

    def watched(box: Box, call: AgentCall) -> None:
        action[0] = call.action if call.resource == "p0" else ""
        if action[0] == "stop" and "p0" in box.running:
            stopped.append(box.name)
        begun(box, call)

    patch.setattr(run.world.watch, "action_begun", watched)
    patch.setattr(Temper, "takes_ms", lambda *_: left.pop(action[0], 10))
    return stopped


def standby(run: Course, number: int) -> None:
    name = f"nodes-{number}"
    pair = f'<instance_attributes id="{name}"><nvpair id="{name}-standby" name="standby" value="on"/></instance_attributes>'
    change = Operation(Kind.MODIFY, xml=f'<node id="{number}">{pair}</node>', scope="nodes", allow_create=True)
    run.clients.load(run.world.boxes[1], (change,))


def lose(run: Course, number: int) -> None:
    run.world.boxes[number].burnt_out = True
    run.world.cut_power(number)


PHASES = {
    "migrate_to": [State.SENDING, State.ARRIVING],
    "migrate_from": [State.SENT, State.ARRIVING],
    "stop": [State.STOPPING, State.ACTIVE],
}
"""The operation under way, with the states at the source and at the target."""
EVENTS: dict[str, tuple[Story, str]] = {
    "ban of the source": (lambda run: prefer(run, "n2", "-INFINITY"), "n3"),
    "ban of the target": (lambda run: prefer(run, "n3", "-INFINITY"), "n2"),
    "standby of the source": (lambda run: standby(run, 2), "n3"),
    "standby of the target": (lambda run: standby(run, 3), "n2"),
    "refresh": (lambda run: run.clients.cleanup(run.world.boxes[1]), "n3"),
    "new DC": (lambda run: lose(run, 1), "n3"),
    "loss of the source": (lambda run: lose(run, 2), "n3"),
    "loss of the target": (lambda run: lose(run, 3), "n2"),
}
"""What happens meanwhile, and where the machine runs in the end."""
INTERRUPTED = {
    ("migrate_to", "loss of the target"): "only a stop shows that the source has nothing left",
    ("migrate_from", "loss of the source"): "the target had not confirmed the arrival, and may need the source for it",
}
"""The cases in which the cluster stops the running machine, with the reason."""


@pytest.mark.parametrize("event", EVENTS)
@pytest.mark.parametrize("phase", PHASES)
def test_an_event_in_a_phase(phase: str, event: str, monkeypatch: pytest.MonkeyPatch) -> None:
    happen, last = EVENTS[event]
    states: list[State] = []

    async def look(node: Node) -> None:
        states.extend(state_of(status.lrm_resource(node.cib.document, end, "p0")) for end in "23")

    def story(run: Course) -> None:
        world = run.world
        stopped = slow_down(run, monkeypatch, {phase: 8_000})
        prefer(run, "n3", 100)
        world.run_for(500)
        run.clients.ask(world.boxes[1], look)
        world.run_for(100)
        assert (states, world.dc()) == (PHASES[phase], world.boxes[1])
        happen(run)
        world.run_for(15_000)
        assert (places(run), bool(stopped)) == ([last], (phase, event) in INTERRUPTED)

    outcome = play(story, cluster())
    assert (outcome.failure, outcome.refused) == ("", [])


@pytest.mark.parametrize("target", ["n3", "r1"])
def test_a_source_that_nobody_remembers_sends_until_it_is_fenced(target: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """The source is cut off, and the other members restart. The machine arrives in the last moment."""

    def story(run: Course) -> None:
        world = run.world
        source, there, cut_power, begin = world.boxes[2], world.box_named(target), world.cut_power, world.power.begin
        assert there is not None

        def arrive_and_cut(number: int) -> None:
            if number == 2 and "p0" in source.running:
                there.running["p0"] = source.running.pop("p0")
                there.guests.add("p0")
                world.watch.moved(source, "p0")
                world.watch.active(there, "p0")
            cut_power(number)

        def fence_slowly(box: Box, job: Job) -> None:
            world.clock.after(3_000 if job.operation.action == "reboot" else 0, lambda: begin(box, job))

        monkeypatch.setattr(world, "cut_power", arrive_and_cut)
        monkeypatch.setattr(world.power, "begin", fence_slowly)
        slow_down(run, monkeypatch, {"migrate_to": 19_000})
        prefer(run, target, 100)
        world.run_for(300)
        prefer(run, "n1", 200)
        world.run_for(300)
        (sending,) = source.jobs
        sending.alive = False  # The story decides when the machine arrives.
        source.burnt_out = True
        world.network.cut = {pair for other in (1, 3) for pair in ((2, other), (other, 2))}
        world.kill_crm(1)
        world.kill_crm(3)
        world.run_for(40_000)
        assert (source.powered, places(run)) == (False, ["n1"])

    outcome = play(story, cluster(remote=target == "r1"), remotes=int(target == "r1"))
    assert (outcome.failure, outcome.refused) == ("", [])
