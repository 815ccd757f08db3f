"""DLM has lost a node, and asks whether it is fenced. It gives away the locks of that node when it gets the answer."""

import pytest
from calm_cluster import Story, fence_device, play, primitive

from crm.api.server import Call
from crm.daemon.base.clock import epoch_s
from crm.daemon.methods.fencing import FencingMethods
from crm.daemon.node.assembly import Node
from crm.simulator.cluster.clients import ROOT
from crm.simulator.cluster.configuration import Configuration
from crm.simulator.cluster.course import Course
from messaging.config import Timers

LONG_MS = 60_000


def tell(story: Story, action: str = "off", timers: Timers | None = None) -> None:
    configuration = Configuration(
        options={"stonith-enabled": "true", "stonith-action": action},
        resources=[fence_device("n1 n2 n3"), primitive("p0")],
        constraints=[],
        primitives=["p0"],
        tops=["p0"],
    )
    assert play(story, configuration, timers=timers).failure == ""


def take_requests(run: Course) -> None:
    for box in run.world.boxes.values():  # Simulated nodes have no API, which would register this.
        if box.node is not None:
            box.node.peers.handler("fence", FencingMethods(box.node).dc_fence)


def dlm_asks(run: Course, target: int = 3, at: int = 1, ago_ms: int = 0) -> list[str]:
    """Return a list that gets the true state of the machine at the moment of the answer."""
    answers: list[str] = []

    async def ask(node: Node) -> None:
        params = {"node": str(target), "failed": epoch_s() - ago_ms // 1000}
        await FencingMethods(node).node_await_fenced(Call("node.await_fenced", params, ROOT))
        answers.append("on" if run.world.boxes[target].powered else "off")

    take_requests(run)
    assert run.clients.ask(run.world.boxes[at], ask)
    return answers


def fenced(run: Course, at: int = 1) -> list[str]:
    node = run.world.boxes[at].node
    assert node is not None
    return [each["target"] for each in node.fencing.history() if each["outcome"] == "done"]


@pytest.mark.parametrize("late_ms", [0, LONG_MS])
def test_a_lost_node_is_fenced_once(late_ms: int) -> None:
    def story(run: Course) -> None:
        run.world.cut_power(3)
        run.world.run_for(late_ms)
        answers = dlm_asks(run, ago_ms=late_ms), dlm_asks(run, at=2, ago_ms=late_ms)
        run.world.run_for(LONG_MS)
        assert all(answers) and fenced(run) == ["n3"]

    tell(story)


@pytest.mark.parametrize("deadtime_ms", [2_000, 30_000])
@pytest.mark.parametrize("step", [1, 2])
def test_a_dc_is_fenced_once_however_late_its_loss_is_noticed(deadtime_ms: int, step: int) -> None:
    def story(run: Course) -> None:
        run.world.run_for(LONG_MS)
        dc = run.world.boxes[1].node.controller.dc
        asker, answers = (dc - 1 + step) % 3 + 1, []

        async def ask(node: Node) -> None:
            call = Call("node.fence", {"node": f"n{dc}", "action": "off"}, ROOT)
            answers.append(await FencingMethods(node).node_fence(call))

        take_requests(run)
        assert run.clients.ask(run.world.boxes[asker], ask)
        run.world.run_for(2 * LONG_MS)
        assert answers and fenced(run, asker) == [f"n{dc}"]

    tell(
        story,
        timers=Timers(
            keepalive_ms=500, warntime_ms=1_000, deadtime_ms=deadtime_ms, initdead_ms=LONG_MS, vouch_ms=LONG_MS
        ),
    )


def test_a_rebooted_node_is_fenced_again_only_for_a_new_failure() -> None:
    def story(run: Course) -> None:
        run.world.cut_power(3)
        run.world.run_for(LONG_MS)
        old = dlm_asks(run, ago_ms=LONG_MS)
        run.world.run_for(LONG_MS)
        assert old == ["on"] and fenced(run) == ["n3"]
        new = dlm_asks(run)
        run.world.run_for(LONG_MS)
        assert new and fenced(run) == ["n3", "n3"]

    tell(story, "reboot")


def test_there_is_no_answer_while_the_device_fails() -> None:
    def story(run: Course) -> None:
        run.world.power.dead_until = run.world.now + LONG_MS
        run.world.cut_power(3)
        answers = dlm_asks(run)
        run.world.run_for(LONG_MS - 1)
        assert answers == []

    tell(story)


def test_a_node_without_quorum_fences_nobody() -> None:
    def story(run: Course) -> None:
        run.world.cut_power(2)
        run.world.cut_power(3)
        answers = dlm_asks(run)
        run.world.run_for(LONG_MS)
        assert answers == [] and fenced(run) == []
        run.world.power_on(2)
        run.world.run_for(LONG_MS)
        assert answers == ["off"] and fenced(run) == ["n3"]

    tell(story)


def test_of_two_members_that_accuse_each_other_one_survives() -> None:
    def story(run: Course) -> None:
        answers = dlm_asks(run, target=3, at=2), dlm_asks(run, target=2, at=3)
        run.world.run_for(LONG_MS)
        assert answers == (["off"], []) and fenced(run) == ["n3"]

    tell(story)
