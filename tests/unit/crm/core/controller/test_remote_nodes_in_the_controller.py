"""Remote nodes among controllers: their places in the interlock, and their state when the connection changes hands."""

from typing import Final

import pytest
from controller_world import NOTHING, World, graph, idle, on_remote, rsc_op, status_of, two
from lxml import etree
from test_interlock_in_the_controller import Whims, order, refusals

from crm.cib import xml
from crm.cib.records.live_migrations import SOURCE
from crm.core.controller import remote, status
from crm.core.controller.effects import Forget
from crm.core.controller.transitions.graph import ResourceDefinition
from crm.core.controller.types import OperationReport

CONNECTION: Final = '<primitive id="r1" class="ocf" provider="pacemaker" type="remote"/>'
NOTHING_THERE: Final = '<lrm id="r1"><lrm_resources/></lrm>'


def history(task: str, rc: int = 0, key: str = "9:9:0:x") -> str:
    """Return the remote node's history of db."""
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


def test_a_resource_active_on_a_remote_node_starts_on_no_member() -> None:
    world = running_on_r1()
    order(world, rsc_op(1, "start", "db", 2))
    assert refusals(world.nodes[2]) == ["the interlock refuses it: db may be active on r1 already"]
    order(world, on_remote(rsc_op(1, "stop", "db", 1), 1, "r1"))
    world.finish(world.nodes[1], world.nodes[1].run("db_stop_0"))
    order(world, rsc_op(1, "start", "db", 2))
    assert [each.action.key for each in world.nodes[2].orders] == ["db_start_0"]


def test_a_resource_active_on_a_member_starts_on_no_remote_node() -> None:
    world = connected()
    order(world, rsc_op(1, "start", "db", 2))
    world.finish(world.nodes[2], world.nodes[2].run("db_start_0"))
    order(world, on_remote(rsc_op(1, "start", "db", 1), 1, "r1"))
    assert refusals(world.nodes[1]) == ["the interlock refuses it: db may be active on n2 already"]
    assert world.nodes[1].orders == []


def test_the_death_of_the_connection_host_frees_no_place_on_the_remote_node() -> None:
    world = running_on_r1()
    world.install(2)
    world.perform(world.nodes[2], world.nodes[2].controller.confirmed_off("n1", "off", "", 1))
    order(world, rsc_op(1, "start", "db", 2))
    assert refusals(world.nodes[2]) == ["the interlock refuses it: db may be active on r1 already"]
    connect(world, 2, history("start"))
    order(world, rsc_op(1, "start", "db", 2))
    assert len(refusals(world.nodes[2])) == 2, "the remote node itself reports the resource as active"


def test_a_new_connection_host_learns_of_stops_in_the_meantime() -> None:
    world = running_on_r1()
    connect(world, 2, history("stop"))
    order(world, rsc_op(1, "start", "db", 2))
    assert [each.action.key for each in world.nodes[2].orders] == ["db_start_0"]


def test_a_fenced_or_shut_down_remote_node_holds_no_place() -> None:
    world = running_on_r1()
    world.perform(world.nodes[2], world.nodes[2].controller.confirmed_off("r1", "off", "", 1))
    order(world, rsc_op(1, "start", "db", 2))
    assert [each.action.key for each in world.nodes[2].orders] == ["db_start_0"]
    assert not remote.is_up(world.nodes[1].replica.document, "r1")

    world = running_on_r1()
    world.perform(world.nodes[1], world.nodes[1].controller.on_remote_gone("r1", left=True))
    order(world, rsc_op(1, "start", "db", 2))
    assert [each.action.key for each in world.nodes[2].orders] == ["db_start_0"]


def test_a_failure_during_a_disconnection_is_counted_once() -> None:
    """A monitor fails while no member is connected. Two members then receive the failure, one after the other."""
    world = running_on_r1()
    failed = history("monitor", 7).replace("db_last_0", "db_last_failure_0").replace('interval="0"', 'interval="2000"')
    for holder in (2, 1):
        connect(world, holder, failed)
    document = world.nodes[1].replica.document
    assert status.transient_attributes(document, "r1")["fail-count-db#monitor_2000"] == "1"
    assert world.equal()


def test_a_slow_stop_is_recorded_also_on_a_remote_node() -> None:
    """A slightly slower stop would get its node fenced, whether that is a member or a remote node."""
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


def test_a_rebooted_remote_node_triggers_a_decision_even_if_its_loss_was_never_recorded() -> None:
    """Seed 587799678: the member that held the connection died together with the remote node."""
    world = connected()
    dc = world.dc()
    world.deciding = False
    connect(world, 2, NOTHING_THERE, fresh=True)
    assert [each.reason for each in dc.decisions] == ["the remote node r1 is connected"]


def test_a_new_connection_triggers_a_decision_even_if_it_changes_no_status() -> None:
    """The last decision may have left the resources of the node alone, because it had no connection."""
    world = connected()
    dc = world.dc()
    world.deciding = False
    connect(world, 1, NOTHING_THERE)
    assert [each.reason for each in dc.decisions] == ["the remote node r1 is connected"]


def test_a_resource_migrated_to_a_disconnected_remote_node_is_probed_there() -> None:
    """Seed 460820714: the remote node repeats a probe from before the arrival.

    Trusting that probe would start the resource a second time.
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
    assert known is not None and len(known) == 0 and known.get(SOURCE) == "n1", "the resource will be probed"
    order(world, rsc_op(1, "start", "db", 2))
    assert refusals(world.nodes[2]) == ["the interlock refuses it: db may be active on r1 already"]


@pytest.mark.parametrize(("source", "target"), [("n1", "r1"), ("r1", "n1")])
def test_the_target_of_a_migration_forgets_its_probe_if_one_member_speaks_for_both_ends(
    source: str, target: str
) -> None:
    world = connected()
    node, probe = world.nodes[1], rsc_op(1, "monitor", "db", 1, op_target_rc=7)
    for each in (probe, on_remote(probe, 1, "r1")):
        order(world, each)
        world.finish(node, node.run("db_monitor_0"))
    entry = {"id": "db_last_0", "operation": "migrate_to", "call-id": "8", "rc-code": "0", "migrate_target": target}
    resource = ResourceDefinition("db", None, "ocf", "vigil", "Dummy")
    report = OperationReport("migrate_to", resource, 0, 0, 0, 0, "1:9:0:x", entry)
    world.perform(node, node.controller.on_operation(report, world.epoch_s, world.now_ms, source.replace("n1", "")))
    assert [each for each in node.told if isinstance(each, Forget)] == [Forget("db", None, target.replace("n1", ""))]


def test_a_remote_node_that_reconnects_during_a_migration_does_not_deny_the_arrival() -> None:
    """Seed 5577001063: the connection returns during the migration, and the remote node repeats its earlier probe."""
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


def test_a_shut_down_remote_node_gets_no_resources_until_it_is_connected_again() -> None:
    """Otherwise actions planned there would wait for a machine that is off, while each member tries to connect."""
    world = connected()
    node = world.nodes[1]
    document = node.replica.document
    world.perform(node, node.controller.on_remote_gone("r1", left=True))
    assert status.transient_attributes(document, "r1") == {}, "the connection was stopped, but the machine still runs"
    connect(world, 1, NOTHING_THERE)
    world.perform(node, node.controller.set_attributes("r1", "r1", {"shutdown": "1"}, "it ends"))
    world.perform(node, node.controller.on_remote_gone("r1", left=True))
    assert status.transient_attributes(document, "r1")["standby"] == "on"
    connect(world, 2, NOTHING_THERE)
    assert status.transient_attributes(document, "r1") == {"#held-by": "n2"}


def reconfigure(world: World, *connections: str) -> None:
    """Configure exactly these remote nodes, as a client would."""
    for node in world.nodes.values():
        resources = xml.ensure_section(node.replica.document, "resources")
        resources[:] = [xml.parse(f"<cib>{CONNECTION.replace('r1', name)}</cib>")[0] for name in connections]
    for node in world.nodes.values():
        world.perform(node, node.controller.on_configuration_changed("resources changed", world.now_ms))


def test_a_never_connected_remote_node_is_marked_down_before_the_next_decision() -> None:
    """The policy engine fences a node that has no node_state."""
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
    assert all(written), "the new DC has the node_state, too"


def test_a_remote_node_configured_before_the_cluster_started_has_an_unknown_state() -> None:
    world = World(idle)
    for number in (1, 2):
        world.add(number, f'<cib epoch="4"><configuration><resources>{CONNECTION}</resources></configuration></cib>')
    world.install(1, 2)
    reconfigure(world)
    assert status_of(world.nodes[1], "r1") == {}


def test_a_lost_remote_node_is_still_fenced_after_its_removal() -> None:
    world = two()
    reconfigure(world, "r1")
    connect(world, 1, NOTHING_THERE, fresh=True)
    reconfigure(world)
    assert status_of(world.nodes[1], "r1")["in_ccm"] == "true"


def test_a_late_fencing_confirmation_does_not_cover_a_returned_remote_node() -> None:
    """Seed 4 of the whole clusters: the device answers after the machine has restarted and is connected again."""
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
    """With 200 remote nodes, aborting the transition for each of them would need dozens of decisions.

    The transition goes on if a remote node has nothing to report. Otherwise only the connections go on.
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
    """The machine reports that it runs nothing, and receives a start order a moment later."""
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


def decide_on(world: World, task: str) -> None:
    """Let the DC send an order for db on r1. Deliver nothing."""
    assert isinstance(world.policy, Whims)
    world.policy.wanted = [graph((on_remote(rsc_op(1, task, "db", 1), 1, "r1"), ()))]
    dc = world.dc()
    world.effects(dc, dc.controller.on_configuration_changed("a test wants it", world.now_ms))


@pytest.mark.parametrize("task", ["start", "promote", "stop"])
@pytest.mark.parametrize("delivered", [0, 1], ids=["order-on-its-way", "order-has-arrived"])
def test_no_operation_runs_on_a_remote_node_that_its_history_has_erased(task: str, delivered: int) -> None:
    """The history is composed after the DC has sent the order, and arrives after it."""
    world, ran_before = connected(history("monitor", 7)), task != "start"
    holder = world.nodes[1]
    decide_on(world, task)
    world.deliver(delivered)
    sent = list(holder.orders)
    told = history("start") if ran_before else history("monitor", 7)
    world.perform(holder, holder.controller.on_remote_up("r1", told, fresh=False, epoch_s=1, on_their_way=sent))
    for each in world.nodes.values():
        known = status.lrm_resource(each.replica.document, "r1", "db")
        assert known is not None
        pending = [entry.get("operation") for entry in known if entry.get("op-status") == "-1"]
        assert pending == [each.action.task for each in holder.orders] == [task] * delivered
