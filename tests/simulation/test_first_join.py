"""A node that is lost during its very first join is fenced, although this side of a split has no `<node>` for it."""

from typing import Any

import pytest
from calm_cluster import play
from test_newcomer_in_a_split import configuration, hosts, split, switch_off_n2

from crm.cib.operations import Kind, Operation
from crm.daemon.node.assembly import Node
from crm.simulator.cluster.box import Box
from crm.simulator.cluster.course import Course


async def forget_n2(node: Node) -> None:
    await node.cib.request(Operation(Kind.DELETE, xml='<node id="2"/>', scope="nodes"))
    await node.cib.request(Operation(Kind.DELETE, xml='<node_state id="2"/>', scope="status"))


def test_a_new_node_is_fenced_before_the_service_starts_on_the_other_side(monkeypatch: pytest.MonkeyPatch) -> None:
    def story(run: Course) -> None:
        world, on_event = run.world, run.world.watch.event
        switch_off_n2(world)
        run.clients.ask(world.boxes[1], forget_n2)
        world.run_for(1_000)
        assert not world.boxes[3].node.cib.document.xpath("//*[@uname='n2']")

        def split_when_synchronised(box: Box, record: dict[str, Any]) -> None:
            on_event(box, record)
            if record["event"] == "dc" and box.name == "n1" and not world.network.cut:
                split(world)

        monkeypatch.setattr(world.watch, "event", split_when_synchronised)
        world.power_on(2)
        world.run_for(15_000)
        monkeypatch.undo()
        assert (hosts(world), world.boxes[2].powered) == (["n5"], False)
        assert world.boxes[3].node.cib.document.xpath("//node[@uname='n2']")

    assert play(story, configuration("freeze"), size=5).failure == ""
