"""Plans and rehearsals agree with simulated agents that set an attribute, and with the loss of the ping tie-breaker."""

import random

import calm_cluster
import pytest
from calm_cluster import fence_device, play, primitive

from crm.admin.commands import resources
from crm.policy.agent_values import effects
from crm.simulator.cluster import course, swarm, tie_breaker
from crm.simulator.cluster.configuration import Configuration
from crm.simulator.cluster.statements import faults, measured, plans, sequence
from crm.simulator.cluster.statements.terminal import Terminal, virtual_time

PAIR = calm_cluster.seed_for(2)


def stop_start_and_lose_the_router(monkeypatch: pytest.MonkeyPatch, agent: str) -> course.Outcome:
    draw = swarm.draw
    monkeypatch.setattr(swarm, "draw", lambda dice: tie_breaker.with_ping(draw(dice)))
    monkeypatch.setattr(calm_cluster, "seed_for", lambda *_: PAIR)

    def story(run: course.Course) -> None:
        world = run.world
        sequence.prepare(world)
        with virtual_time(world):
            terminal = Terminal(world, world.boxes[1])
            measured.install(world, terminal, agent, "p0")
            for command in (resources.stop(measured.CLONE), resources.start(measured.CLONE)):
                plans.check(world, terminal, command)
            faults.check(world, terminal, random.Random(1), "tie-breaker")
        assert any("p0" in box.running for box in world.places) is (agent == "Check")
        for node_id, machine in world.machines.items():
            machine.sees_target = True
            world.probe(node_id)

    resources_of_site = [fence_device("n1 n2"), primitive("p0")]
    configuration = Configuration({"stonith-enabled": "true"}, resources_of_site, primitives=["p0"], tops=["p0"])
    return play(story, configuration, size=2)


@pytest.mark.parametrize("agent", ["ping", "Check"])
def test_the_forecasts_are_right(monkeypatch: pytest.MonkeyPatch, agent: str) -> None:
    outcome = stop_start_and_lose_the_router(monkeypatch, agent)
    assert (outcome.failure, outcome.counts.statements) == ("", {"plans": 2, "rehearsals": 1})


@pytest.mark.parametrize(
    ("owner", "name", "said"), [(effects.Effects, "follow", "wrong plan"), (effects, "lose", "wrong rehearsal")]
)
def test_a_forecast_that_ignores_the_agent_is_caught(
    monkeypatch: pytest.MonkeyPatch, owner: object, name: str, said: str
) -> None:
    monkeypatch.setattr(owner, name, lambda *_: False)
    assert stop_start_and_lose_the_router(monkeypatch, "ping").failure.startswith(said)


@pytest.mark.long
@pytest.mark.parametrize("seed", range(1, 5))
def test_the_statements_hold_for_two_nodes_with_a_ping_node(seed: int) -> None:
    outcome = course.run(seed, statements=True, tied=True)
    assert outcome.failure == "", f"python -m crm.simulator --scope tie-breaker --seeds {seed} --trace"
