"""Half of a cluster accepts configuration changes as soon as no node is left to fence, even while agents run.

An agent that promotes a database writes which copy is the latest, and waits for that write. If the configuration stayed
closed until the agent ended, they would deadlock.
"""

from controller_world import NOTHING, World, graph, rsc_op
from lxml import etree

from crm.cib import xml
from crm.core.controller.types import Settings


def starts_web(document: etree._Element) -> str:
    return graph((rsc_op(1, "start", "web", 1), ()), (rsc_op(2, "monitor", "web", 1, interval=10000), (1,)))


def test_without_fencing_the_configuration_opens_while_recovery_agents_run() -> None:
    world = World(starts_web)
    for number in (1, 2):
        world.add(number, settings=Settings(expected_nodes=frozenset(("n1", "n2"))))
    world.deciding = False
    world.install(1, 2)
    for node in world.nodes.values():
        node.decisions.clear()
    world.install(1)
    assert not world.nodes[1].synced, "nothing has been decided"
    world.answer(world.nodes[1])
    assert [order.action.key for order in world.nodes[1].orders] == ["web_start_0"]
    assert world.nodes[1].synced


def test_members_are_added_again_to_an_erased_configuration() -> None:
    world = World(lambda document: NOTHING)
    for number in (1, 2):
        world.add(number)
    world.install(1, 2)
    dc = world.dc()
    assert dc.strangers == [(("1", "n1"), ("2", "n2"))], "a new cluster"
    for node in world.nodes.values():  # as the daemon would, and as `cibadmin --erase` leaves it
        nodes = xml.ensure_section(node.replica.document, "nodes")
        for number in (1, 2):
            etree.SubElement(nodes, "node", {"id": str(number), "uname": f"n{number}"})
    world.perform(dc, dc.controller.on_configuration_changed("a change", world.now_ms))
    assert len(dc.strangers) == 1, "all members are known"
    for node in world.nodes.values():
        xml.ensure_section(node.replica.document, "nodes").clear()
    world.perform(dc, dc.controller.on_configuration_changed("erased", world.now_ms))
    assert dc.strangers[1:] == [(("1", "n1"), ("2", "n2"))]
