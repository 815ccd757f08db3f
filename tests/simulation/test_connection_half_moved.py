"""Something happens between the two halves of the move of a connection. The remote node is healthy."""

import asyncio

import pytest
from calm_cluster import Story, play, seed_for
from test_guest_in_maintenance import cluster_with

from agents.types import Operation, OperationResult
from crm.cib.operations import Kind
from crm.cib.operations import Operation as Change
from crm.core.remote_link.channel import Stream
from crm.core.remote_link.frames import Unreachable
from crm.daemon.executor.remotes import Remotes
from crm.daemon.node.assembly import Node
from crm.policy.state import unpack
from crm.simulator.cluster.box import Box
from crm.simulator.cluster.configuration import Configuration
from crm.simulator.cluster.course import Course

TARGET = 3


def connected_to_n1() -> Configuration:
    configuration = cluster_with("machine")
    configuration.constraints.append('<rsc_location id="from" rsc="r1" node="n1" score="5"/>')
    return configuration


async def move(node: Node) -> None:
    text = f'<rsc_location id="to" rsc="r1" node="n{TARGET}" score="500"/>'
    await node.cib.request(Change(Kind.CREATE, xml=text, scope="constraints"))


async def ban_n1(node: Node) -> None:
    text = '<rsc_location id="away" rsc="r1" node="n1" score="-INFINITY"/>'
    await node.cib.request(Change(Kind.CREATE, xml=text, scope="constraints"))


def cut_off(run: Course, node_id: int) -> None:
    run.world.network.cut = {
        (a, b) for a in run.world.boxes for b in run.world.boxes if (a == node_id) != (b == node_id)
    }


FAULTS: dict[str, Story] = {
    "refresh": lambda run: run.clients.cleanup(run.world.boxes[2]),
    "crm-crashes": lambda run: run.world.kill_crm(TARGET),
    "power-cut": lambda run: run.world.cut_power(TARGET),
    "target-cut-off": lambda run: cut_off(run, TARGET),
    "source-cut-off": lambda run: cut_off(run, 1),
    "source-power-cut": lambda run: run.world.cut_power(1),
    "shutdown": lambda run: run.world.restart_unit(run.world.boxes[TARGET], away_ms=20_000),
}


@pytest.mark.parametrize("fault", FAULTS)
@pytest.mark.parametrize("during", ["migrate_to", "migrate_from"])
def test_the_remote_node_is_not_fenced(during: str, fault: str, monkeypatch: pytest.MonkeyPatch) -> None:
    operate, struck = Remotes.run, []

    def story(run: Course) -> None:
        world = run.world

        async def with_fault(self: Remotes, operation: Operation) -> OperationResult:
            if operation.action == during and not struck:
                struck.append(fault)
                world.clock.after(0, FAULTS[fault], run)
            return await operate(self, operation)

        monkeypatch.setattr(Remotes, "run", with_fault)
        (remote,) = world.remotes.boxes.values()
        starts, boots = world.watch.counts.starts, remote.boots
        run.clients.ask(world.boxes[2], move)
        world.run_for(60_000)
        assert struck == [fault]
        assert (remote.boots, set(remote.running)) == (boots, {"p0"})
        # A member that holds the connection without quorum stops the service.
        assert world.watch.counts.starts == starts or fault.endswith("cut-off")

    assert play(story, connected_to_n1(), remotes=1).failure == "", f"seed {seed_for(3)}"


@pytest.mark.parametrize("then", ["nothing", "ban", "power-cut", "refresh"])
def test_a_target_that_cannot_reach_the_remote_node_is_left_out(then: str, monkeypatch: pytest.MonkeyPatch) -> None:
    def story(run: Course) -> None:
        world, reach = run.world, run.world.remotes.reach

        async def filtered(member: Box, name: str, limit_s: float) -> Stream:
            if member.node_id == TARGET:
                await asyncio.sleep(limit_s)
                raise Unreachable(f"{name} does not answer")
            return await reach(member, name, limit_s)

        monkeypatch.setattr(world.remotes, "reach", filtered)
        (remote,) = world.remotes.boxes.values()
        before = world.watch.counts.starts, remote.boots
        run.clients.ask(world.boxes[2], move)
        world.run_for(100 if then == "ban" else 30_000)
        if then == "ban":
            run.clients.ask(world.boxes[2], ban_n1)
        elif then == "power-cut":
            world.cut_power(1)
        elif then == "refresh":
            run.clients.cleanup(world.boxes[2])
        world.run_for(60_000)
        monkeypatch.undo()
        state = unpack(world.boxes[2].node.cib.document, 0)
        assert [(node.online, node.unclean) for node in state.nodes if node.is_remote] == [(True, False)], (
            "as in status"
        )
        assert (world.watch.counts.starts, remote.boots, set(remote.running)) == (*before, {"p0"})

    assert play(story, connected_to_n1(), remotes=1).failure == "", f"seed {seed_for(3)}"
