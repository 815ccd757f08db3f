"""Remote nodes among controllers: what the interlock keeps apart there, and what is known of them whoever holds the
connection.
"""

from __future__ import annotations

from typing import Final

import pytest
from controller_world import NOTHING, World, graph, idle, on_remote, rsc_op, status_of, two
from lxml import etree
from test_interlock_in_the_controller import Whims, order, refusals

from crm.cib import xml
from crm.cib.live_migrations import SOURCE
from crm.controller import remote, status

CONNECTION: Final = '<primitive id="r1" class="ocf" provider="pacemaker" type="remote"/>'
NOTHING_THERE: Final = '<lrm id="r1"><lrm_resources/></lrm>'


def history(task: str, rc: int = 0, key: str = "9:9:0:x") -> str:
    """What the machine knows of db."""
    return (
        '<lrm id="r1"><lrm_resources><lrm_resource id="db" class="ocf" provider="vigil" type="Dummy">'
        f'<lrm_rsc_op id="db_last_0" operation="{task}" operation_key="db_{task}_0" transition-key="{key}" transition-magic="0:{rc};{key}" '
        f'call-id="7" rc-code="{rc}" op-status="0" interval="0"/></lrm_resource></lrm_resources></lrm>'
    )


def connected(lrm: str = NOTHING_THERE, holder: int = 1) -> World:
    world = two(Whims())
    for node in world.nodes.values():
        resources = xml.ensure_section(node.replica.document, "resources")
        resources.append(xml.parse(f"<cib>{CONNECTION}</cib>")[0])
    connect(world, holder, lrm, fresh=True)
    return world


def connect(world: World, holder: int, lrm: str, *, fresh: bool = False) -> None:
    node = world.nodes[holder]
    world.perform(node, node.controller.on_remote_up("r1", lrm, fresh=fresh, epoch_s=world.epoch_s))


def running_on_r1() -> World:
    world = connected()
    order(world, on_remote(rsc_op(1, "start", "db", 1), 1, "r1"))
    world.finish(world.nodes[1], world.nodes[1].run("db_start_0"))
    return world


def test_what_runs_on_a_remote_node_starts_on_no_member() -> None:
    world = running_on_r1()
    order(world, rsc_op(1, "start", "db", 2))
    assert refusals(world.nodes[2]) == ["the interlock refuses it: db may be active on r1 already"]
    order(world, on_remote(rsc_op(1, "stop", "db", 1), 1, "r1"))
    world.finish(world.nodes[1], world.nodes[1].run("db_stop_0"))
    order(world, rsc_op(1, "start", "db", 2))
    assert [each.action.key for each in world.nodes[2].orders] == ["db_start_0"]


def test_what_runs_on_a_member_starts_on_no_remote_node() -> None:
    world = connected()
    order(world, rsc_op(1, "start", "db", 2))
    world.finish(world.nodes[2], world.nodes[2].run("db_start_0"))
    order(world, on_remote(rsc_op(1, "start", "db", 1), 1, "r1"))
    assert refusals(world.nodes[1]) == ["the interlock refuses it: db may be active on n2 already"]
    assert world.nodes[1].orders == []


def test_the_death_of_the_holder_frees_nothing_on_the_machine() -> None:
    world = running_on_r1()
    world.install(2)
    world.perform(world.nodes[2], world.nodes[2].controller.confirmed_off("n1", "off", "", 1))
    order(world, rsc_op(1, "start", "db", 2))
    assert refusals(world.nodes[2]) == ["the interlock refuses it: db may be active on r1 already"]
    connect(world, 2, history("start"))
    order(world, rsc_op(1, "start", "db", 2))
    assert len(refusals(world.nodes[2])) == 2, "the machine says so itself"


def test_who_takes_over_hears_what_was_stopped_meanwhile() -> None:
    world = running_on_r1()
    connect(world, 2, history("stop"))
    order(world, rsc_op(1, "start", "db", 2))
    assert [each.action.key for each in world.nodes[2].orders] == ["db_start_0"]


def test_a_remote_node_that_was_fenced_or_let_go_holds_nothing() -> None:
    world = running_on_r1()
    world.perform(world.nodes[2], world.nodes[2].controller.confirmed_off("r1", "off", "", 1))
    order(world, rsc_op(1, "start", "db", 2))
    assert [each.action.key for each in world.nodes[2].orders] == ["db_start_0"]
    assert not remote.is_up(world.nodes[1].replica.document, "r1")

    world = running_on_r1()
    world.perform(world.nodes[1], world.nodes[1].controller.on_remote_gone("r1", left=True))
    order(world, rsc_op(1, "start", "db", 2))
    assert [each.action.key for each in world.nodes[2].orders] == ["db_start_0"]


def test_a_failure_that_nobody_heard_of_is_counted_once() -> None:
    """A monitor has failed while no member was connected; two members are told of it, one after the other."""
    world = running_on_r1()
    failed = history("monitor", 7).replace("db_last_0", "db_last_failure_0").replace('interval="0"', 'interval="2000"')
    for holder in (2, 1):
        connect(world, holder, failed)
    document = world.nodes[1].replica.document
    assert status.transient_attributes(document, "r1")["fail-count-db#monitor_2000"] == "1"
    assert world.equal()


def test_a_slow_stop_is_recorded_also_on_a_remote_node() -> None:
    """Its node would be fenced if it had taken a little longer, wherever it ran."""
    world = running_on_r1()
    for took_ms, expected in ((17_000, "17000"), (200, None)):
        order(world, on_remote(rsc_op(1, "stop", "db", 1, timeout="20000"), 1, "r1"))
        world.finish(world.nodes[1], world.nodes[1].run("db_stop_0"), took_ms=took_ms)
        there = status.transient_attributes(world.nodes[2].replica.document, "r1")
        assert there.get("slow-stop-db") == expected
        order(world, on_remote(rsc_op(1, "start", "db", 1), 1, "r1"))
        world.finish(world.nodes[1], world.nodes[1].run("db_start_0"))
    order(world, on_remote(rsc_op(1, "stop", "db", 1), 1, "r1"))
    world.finish(world.nodes[1], world.nodes[1].run("db_stop_0"))
    order(world, rsc_op(1, "start", "db", 2))
    world.finish(world.nodes[2], world.nodes[2].run("db_start_0"))
    order(world, rsc_op(1, "stop", "db", 2, timeout="20000"))
    world.finish(world.nodes[2], world.nodes[2].run("db_stop_0"), rc=1, took_ms=17_000)
    there = status.transient_attributes(world.nodes[1].replica.document, "2")
    assert "slow-stop-db" not in there, "a failed stop has other consequences"


def test_a_machine_that_was_started_again_is_looked_at_although_it_was_never_written_down_as_gone() -> None:
    """Seed 587799678: whoever held the connection had died together with the machine."""
    world = connected()
    dc = world.dc()
    world.deciding = False
    connect(world, 1, NOTHING_THERE)
    assert dc.decisions == [], "it is known that the machine is there"
    connect(world, 2, NOTHING_THERE, fresh=True)
    assert [each.reason for each in dc.decisions] == ["the remote node r1 is connected"]


def test_what_was_sent_to_a_machine_while_nobody_was_connected_is_looked_for_there() -> None:
    """Seed 460820714: the machine had been asked before it arrived, said that it was not there, and it was started once
    more.
    """
    world = connected(history("monitor", rc=7))
    order(world, rsc_op(1, "start", "db", 1))
    world.finish(world.nodes[1], world.nodes[1].run("db_start_0"))
    order(world, rsc_op(1, "migrate_to", "db", 1, migrate_source="n1", migrate_target="r1"))
    world.finish(world.nodes[1], world.nodes[1].run("db_migrate_to_0"))
    order(world, rsc_op(1, "stop", "db", 1))
    world.finish(world.nodes[1], world.nodes[1].run("db_stop_0"))
    connect(world, 2, history("monitor", rc=7))
    document = world.nodes[1].replica.document
    known = status.lrm_resource(document, "r1", "db")
    assert known is not None and len(known) == 0 and known.get(SOURCE) == "n1", "so that it is probed"
    order(world, rsc_op(1, "start", "db", 2))
    assert refusals(world.nodes[2]) == ["the interlock refuses it: db may be active on r1 already"]


def test_a_machine_that_is_connected_while_something_is_sent_to_it_does_not_deny_the_arrival() -> None:
    """Seed 5577001063: the connection came back during the migration, and the machine repeated what it had found
    before.
    """
    world = connected(history("monitor", rc=7))
    order(world, rsc_op(1, "start", "db", 1))
    world.finish(world.nodes[1], world.nodes[1].run("db_start_0"))
    order(world, rsc_op(1, "migrate_to", "db", 1, migrate_source="n1", migrate_target="r1"))
    connect(world, 2, history("monitor", rc=7))
    world.finish(world.nodes[1], world.nodes[1].run("db_migrate_to_0"))
    order(world, rsc_op(1, "stop", "db", 1))
    world.finish(world.nodes[1], world.nodes[1].run("db_stop_0"))
    order(world, rsc_op(1, "start", "db", 2))
    assert refusals(world.nodes[2]) == ["the interlock refuses it: db may be active on r1 already"]


def test_a_machine_that_was_shut_down_is_given_nothing_until_somebody_is_connected_again() -> None:
    """What is planned there would wait for a machine that is off, for as long as each member tries to connect."""
    world = connected()
    node = world.nodes[1]
    document = node.replica.document
    world.perform(node, node.controller.on_remote_gone("r1", left=True))
    assert status.transient_attributes(document, "r1") == {}, "the connection was stopped, the machine lives"
    connect(world, 1, NOTHING_THERE)
    world.perform(node, node.controller.set_attributes("r1", "r1", {"shutdown": "1"}, "it ends"))
    world.perform(node, node.controller.on_remote_gone("r1", left=True))
    assert status.transient_attributes(document, "r1")["standby"] == "on"
    connect(world, 2, NOTHING_THERE)
    assert status.transient_attributes(document, "r1") == {"#held-by": "n2"}


def reconfigure(world: World, *connections: str) -> None:
    """A client has given the cluster these remote nodes, and no others."""
    for node in world.nodes.values():
        resources = xml.ensure_section(node.replica.document, "resources")
        resources[:] = [xml.parse(f"<cib>{CONNECTION.replace('r1', name)}</cib>")[0] for name in connections]
    for node in world.nodes.values():
        world.perform(node, node.controller.on_configuration_changed("resources changed", world.now_ms))


def test_a_remote_node_that_nobody_was_ever_connected_to_is_let_go_before_it_is_decided() -> None:
    """The policy engine fences a node of which nothing is written."""
    written: list[bool] = []

    def policy(document: etree._Element) -> str:
        written.append(status.node_state_by_name(document, "r8") is not None)
        return NOTHING

    world = two(policy)
    reconfigure(world, "r8")
    world.install(2)
    written.clear()
    reconfigure(world)
    assert written, "another member has become the DC meanwhile"
    assert all(written), "and knows it, too"


def test_nobody_knows_what_runs_on_a_remote_node_that_was_configured_before_this_cluster_was_at_work() -> None:
    world = World(idle)
    for number in (1, 2):
        world.add(number, f'<cib epoch="4"><configuration><resources>{CONNECTION}</resources></configuration></cib>')
    world.install(1, 2)
    reconfigure(world)
    assert status_of(world.nodes[1], "r1") == {}


def test_a_remote_node_that_is_lost_when_it_is_taken_out_stays_to_be_fenced() -> None:
    world = two()
    reconfigure(world, "r1")
    connect(world, 1, NOTHING_THERE, fresh=True)
    reconfigure(world)
    assert status_of(world.nodes[1], "r1")["in_ccm"] == "true"


def test_a_fencing_that_is_confirmed_late_says_nothing_of_a_machine_that_is_back() -> None:
    """Seed 4 of the whole clusters: the device answered when the machine had started again and somebody was connected
    to it.
    """
    world = running_on_r1()
    node = world.nodes[1]
    world.perform(node, node.controller.fence_on_request("r1", "reboot"))
    connect(world, 2, NOTHING_THERE, fresh=True)
    order(world, on_remote(rsc_op(1, "start", "db", 2), 2, "r1"))
    world.finish(world.nodes[2], world.nodes[2].run("db_start_0"))
    world.fenced(node)
    assert remote.is_up(node.replica.document, "r1")
    order(world, rsc_op(2, "start", "db", 1))
    assert refusals(node) == ["the interlock refuses it: db may be active on r1 already"]


def test_a_machine_that_came_back_and_went_again_has_not_been_fenced() -> None:
    world = running_on_r1()
    node = world.nodes[1]
    world.perform(node, node.controller.fence_on_request("r1", "reboot"))
    connect(world, 2, history("start"), fresh=True)
    world.perform(world.nodes[2], world.nodes[2].controller.on_remote_gone("r1", left=False))
    world.fenced(node)
    order(world, rsc_op(2, "start", "db", 1))
    assert refusals(node) == ["the interlock refuses it: db may be active on r1 already"]


@pytest.mark.parametrize("known", [None, history("monitor")], ids=["nothing runs there", "something runs there"])
def test_remote_nodes_that_connect_one_after_the_other_need_one_decision(known: str | None) -> None:
    """With 200 remote nodes, each of which ended the transition, dozens of decisions were needed.

    The transition goes on where a remote node has nothing to tell. Otherwise only the connections go on.
    """
    asked: list[bool] = []

    def connect_all(document: etree._Element) -> str:
        asked.append(remote.is_up(document, "r3"))
        starts = [
            rsc_op(number, "start", f"r{number}", 1).replace('"vigil" type="Dummy"', '"pacemaker" type="remote"')
            for number in (1, 2, 3)
        ]
        return NOTHING if asked[-1] else graph(*((start, ()) for start in starts), (rsc_op(4, "start", "web", 1), (1,)))

    world = two()
    limit = '<crm_config><cluster_property_set id="o"><nvpair id="l" name="node-action-limit" value="1"/></cluster_property_set></crm_config>'
    for node in world.nodes.values():
        xml.ensure_section(node.replica.document, "crm_config").extend(list(xml.parse_fragment(limit)))
    world.policy = connect_all
    dc, holder = world.dc(), world.nodes[1]
    world.perform(dc, dc.controller.on_configuration_changed("remote nodes were added", world.now_ms))
    for name in ("r1", "r2", "r3"):
        assert asked == [False]
        world.perform(holder, holder.controller.on_remote_up(name, known, fresh=True, epoch_s=world.epoch_s))
        world.finish(holder, holder.run(f"{name}_start_0"))
    if known is None:
        world.finish(holder, holder.run("web_start_0"))
    assert holder.orders == []
    assert asked == [False, True]


@pytest.mark.parametrize("fresh", [True, False])
def test_an_order_that_a_remote_node_has_not_received_yet_stays_in_its_history(fresh: bool) -> None:
    """The machine reports that it runs nothing, and receives the order to start it a moment later."""
    world = connected()
    order(world, on_remote(rsc_op(1, "start", "db", 1), 1, "r1"))
    node = world.nodes[1]
    sent = [node.run("db_start_0")]
    world.perform(
        node,
        node.controller.on_remote_up("r1", NOTHING_THERE, fresh=fresh, epoch_s=world.epoch_s, on_their_way=sent),
    )
    for each in world.nodes.values():
        history = status.lrm_resource(each.replica.document, "r1", "db")
        assert history is not None
        assert [entry.get("id") for entry in history] == ["pending-db_start_0"]
    world.install(1, 2)
    order(world, rsc_op(1, "start", "db", 2))
    assert refusals(world.nodes[2]) == ["the interlock refuses it: db may be active on r1 already"]
