"""The interlock among controllers: refused orders, the DC's reaction, and orders that must never be refused."""

import pytest
from controller_world import NOTHING, Node, World, crm_event, graph, on_remote, operation_entry, rsc_op, two
from lxml import etree

from crm.cib import xml
from crm.cib.records.live_migrations import ORDERED
from crm.core.controller import status
from crm.core.controller.interlock_guard import InterlockGuard
from crm.core.controller.messages import Changes
from crm.core.controller.types import OperationReport, Settings


class Whims:
    """A policy engine that returns a test's plan once."""

    def __init__(self) -> None:
        self.wanted: list[str] = []

    def __call__(self, document: etree._Element) -> str:
        return self.wanted.pop(0) if self.wanted else NOTHING


def order(world: World, *steps: str) -> None:
    """Make the DC decide on these actions and send them."""
    policy = world.policy
    assert isinstance(policy, Whims)
    policy.wanted = [graph(*((step, ()) for step in steps))]
    dc = world.dc()
    world.perform(dc, dc.controller.on_configuration_changed("a test wants it", world.now_ms))


def refusals(node: Node) -> list[str]:
    return [str(record.fields["text"]) for record in node.records if record.name == "interlock"]


def running_on_n1() -> World:
    world = two(Whims())
    order(world, rsc_op(1, "start", "db", 1))
    world.finish(world.nodes[1], world.nodes[1].run("db_start_0"))
    return world


def test_a_second_start_is_refused_by_the_node_that_receives_it() -> None:
    world = running_on_n1()
    order(world, rsc_op(1, "start", "db", 2))
    assert world.nodes[2].orders == []
    assert refusals(world.nodes[2]) == ["the interlock refuses it: db may be active on n1 already"]
    assert world.equal(), "all members have forgotten the order"
    assert operation_entry(world.nodes[1].replica.document, "2", "db", "pending-db_start_0") is None


def test_of_two_starts_in_one_message_one_is_refused() -> None:
    world = two(Whims())
    order(world, rsc_op(1, "start", "db", 1), rsc_op(2, "start", "db", 2))
    assert len(world.nodes[1].orders) + len(world.nodes[2].orders) == 1


def test_a_stopped_resource_may_start_elsewhere() -> None:
    world = running_on_n1()
    order(world, rsc_op(1, "stop", "db", 1))
    world.finish(world.nodes[1], world.nodes[1].run("db_stop_0"))
    order(world, rsc_op(1, "start", "db", 2))
    assert [each.action.key for each in world.nodes[2].orders] == ["db_start_0"]


def test_fencing_frees_a_place_but_a_failed_stop_does_not() -> None:
    world = running_on_n1()
    order(world, rsc_op(1, "stop", "db", 1))
    world.finish(world.nodes[1], world.nodes[1].run("db_stop_0"), rc=1)
    order(world, rsc_op(1, "start", "db", 2))
    assert world.nodes[2].orders == []
    world.perform(world.nodes[2], world.nodes[2].controller.confirmed_off("n1", "off", "", 1))
    order(world, rsc_op(1, "start", "db", 2))
    assert [each.action.key for each in world.nodes[2].orders] == ["db_start_0"]


def test_a_stop_whose_failure_is_ignored_counts_as_done() -> None:
    world = running_on_n1()
    order(world, rsc_op(1, "stop", "db", 1, on_fail="ignore"))
    world.finish(world.nodes[1], world.nodes[1].run("db_stop_0"), rc=1)
    order(world, rsc_op(1, "start", "db", 2))
    assert [each.action.key for each in world.nodes[2].orders] == ["db_start_0"]


@pytest.mark.parametrize(("rc", "op_status"), [(7, 0), (7, 4), (5, 0), (5, 4), (5, 5), (5, 7), (2, 0), (2, 4)])
def test_a_node_without_the_resource_or_its_agent_holds_no_place(rc: int, op_status: int) -> None:
    """A missing init script is reported as rc 5 with its own status, a missing file often as rc 2.

    The resource may run on the nodes that have these files.
    """
    world = two(Whims())
    order(world, rsc_op(1, "monitor", "db", 1, op_target_rc=7))
    world.finish(world.nodes[1], world.nodes[1].run("db_monitor_0"), rc=rc, op_status=op_status)
    order(world, rsc_op(1, "start", "db", 2))
    assert [each.action.key for each in world.nodes[2].orders] == ["db_start_0"]


def test_a_clean_up_does_not_free_a_place() -> None:
    world = running_on_n1()
    forget = status.ForgetResource(None, "db")
    world.perform(world.nodes[1], world.nodes[1].controller.publish(_changes(forget)))
    order(world, rsc_op(1, "start", "db", 2))
    assert refusals(world.nodes[2])


def test_the_next_dc_and_later_members_know_the_places_too() -> None:
    world = running_on_n1()
    world.add(3)
    world.install(1, 2, 3)
    world.install(2, 3)  # n1 is lost with its resources
    order(world, rsc_op(1, "start", "db", 3))
    assert refusals(world.nodes[3]) == ["the interlock refuses it: db may be active on n1 already"]


@pytest.mark.parametrize("heard_by_n3", [True, False])
def test_a_lost_node_may_run_a_resource_whose_stop_only_it_has_seen(heard_by_n3: bool) -> None:
    """Messages are delivered on arrival.

    So the node that orders messages may be lost with one that no other node has.
    """
    world = running_on_n1()
    world.add(3)
    world.install(1, 2, 3)
    for node in world.nodes.values():
        nodes = xml.ensure_section(node.replica.document, "nodes")
        for number in "123":
            etree.SubElement(nodes, "node", {"id": number, "uname": f"n{number}"})
    order(world, rsc_op(1, "stop", "db", 1))
    stop = world.nodes[1].run("db_stop_0")
    if heard_by_n3:
        world.finish(world.nodes[1], stop, deliver=False)
    world.install(1, 2)
    if not heard_by_n3:
        world.finish(world.nodes[1], stop)
    order(world, rsc_op(1, "start", "db", 2))
    assert refusals(world.nodes[2]) == (
        ["the interlock refuses it: db may be active on n3 already"] if heard_by_n3 else []
    )


def test_a_restarted_crm_knows_its_stored_places() -> None:
    world = running_on_n1()
    world.add(1, settings=Settings(places={"db": True}), life=2)  # its executor forgot the operations in flight
    world.install(1, 2)
    order(world, rsc_op(1, "start", "db", 2))
    assert refusals(world.nodes[2])


def test_a_restarted_crm_remembers_a_stop_that_no_other_member_saw() -> None:
    """Seed 1224010165: the other half remembers that the resource runs here."""
    world = running_on_n1()
    for node in world.nodes.values():
        nodes = xml.ensure_section(node.replica.document, "nodes")
        for number in "12":
            etree.SubElement(nodes, "node", {"id": number, "uname": f"n{number}"})
    n1 = world.nodes[1]
    order(world, rsc_op(1, "stop", "db", 1))
    stop = n1.run("db_stop_0")
    world.install(1)
    world.finish(n1, stop)
    assert n1.places == {"db": False}
    world.add(1, settings=Settings(places=n1.places), life=2)
    world.install(1, 2)
    order(world, rsc_op(1, "start", "db", 2))
    assert [each.action.key for each in world.nodes[2].orders] == ["db_start_0"]


@pytest.mark.parametrize(("last", "believed"), [("stop", True), ("monitor", False)])
def test_a_restarted_crm_trusts_its_executors_stops_but_not_its_old_probes(last: str, believed: bool) -> None:
    """Seed 587800023: a live migration brings the resource while the crm is away.

    The executor still remembers the probe from before the migration.
    """
    world = running_on_n1()
    entry = f'<lrm_rsc_op id="db_last_0" operation="{last}" rc-code="{0 if believed else 7}" call-id="3" interval="0"/>'
    resource = f'<lrm_resource id="db" class="ocf" provider="vigil" type="Dummy">{entry}</lrm_resource>'
    lrm = f'<lrm id="1"><lrm_resources>{resource}</lrm_resources></lrm>'
    world.add(1, settings=Settings(places={"db": True}), lrm=lrm, life=2)
    world.install(1, 2)
    order(world, rsc_op(1, "start", "db", 2))
    assert [each.action.key for each in world.nodes[2].orders] == (["db_start_0"] if believed else [])


def test_a_stop_before_a_live_migration_does_not_deny_the_arrival() -> None:
    """The resource ran on n1, moved to n2, and comes back while the crm of n1 restarts."""
    world = running_on_n1()
    for source, target in ((1, 2), (2, 1)):
        ends = {"migrate_source": f"n{source}", "migrate_target": f"n{target}"}
        order(world, rsc_op(1, "migrate_to", "db", source, **ends))
        if target == 1:
            break
        world.finish(world.nodes[source], world.nodes[source].run("db_migrate_to_0"))
        order(world, rsc_op(1, "migrate_from", "db", target, **ends), rsc_op(2, "stop", "db", source))
        world.finish(world.nodes[target], world.nodes[target].run("db_migrate_from_0"))
        world.finish(world.nodes[source], world.nodes[source].run("db_stop_0"))
    entry = '<lrm_rsc_op id="db_last_0" operation="stop" rc-code="0" call-id="3" interval="0"/>'
    lrm = f'<lrm id="1"><lrm_resources><lrm_resource id="db">{entry}</lrm_resource></lrm_resources></lrm>'
    world.add(1, settings=Settings(places=world.nodes[1].places), lrm=lrm, life=2)
    world.install(1, 2)
    world.finish(world.nodes[2], world.nodes[2].run("db_migrate_to_0"))
    order(world, rsc_op(1, "stop", "db", 2))
    world.finish(world.nodes[2], world.nodes[2].run("db_stop_0"))
    order(world, rsc_op(1, "start", "db", 2))
    assert refusals(world.nodes[2]) == ["the interlock refuses it: db may be active on n1 already"]


@pytest.mark.parametrize(
    ("last", "marked"), [(None, True), (("monitor", 7), True), (("stop", 0), True), (("migrate_from", 0), False)]
)
def test_a_live_migration_outlives_the_status_section(last: tuple[str, int] | None, marked: bool) -> None:
    """Both crm processes restart, so only the target's interlock remembers the migration."""
    world = running_on_n1()
    order(world, rsc_op(1, "migrate_to", "db", 1, migrate_source="n1", migrate_target="n2"))
    lrm = None
    if last is not None:
        entry = f'<lrm_rsc_op id="db_last_0" operation="{last[0]}" rc-code="{last[1]}" call-id="3" interval="0"/>'
        lrm = f'<lrm id="2"><lrm_resources><lrm_resource id="db">{entry}</lrm_resource></lrm_resources></lrm>'
    world.add(2, settings=Settings(places=world.nodes[2].places), lrm=lrm, life=2)
    world.add(1, life=2)
    world.install(1, 2)
    for node in world.nodes.values():
        known = status.lrm_resource(node.replica.document, "2", "db")
        assert known is not None
        assert (known.get("migrating-from") is not None, len(known)) == (marked, 0 if marked else 1)


@pytest.mark.parametrize("restarts", [True, False])
@pytest.mark.parametrize("stage", ["under way", "sent", "taken back"])
def test_the_target_of_a_live_migration_does_not_leave_without_asking(stage: str, restarts: bool) -> None:
    """The target has lost its cluster. Its goodbye would disarm the watchdog while the resource may run there."""
    world = running_on_n1()
    order(world, rsc_op(1, "migrate_to", "db", 1, migrate_source="n1", migrate_target="n2"))
    if stage != "under way":
        world.finish(world.nodes[1], world.nodes[1].run("db_migrate_to_0"))
    if stage == "taken back":
        order(world, rsc_op(1, "stop", "db", 2))
        world.finish(world.nodes[2], world.nodes[2].run("db_stop_0"))
    target = world.nodes[2]
    if restarts:
        target = world.add(2, settings=Settings(places=target.places), life=2)
    else:
        world.perform(target, target.controller.on_disconnected(world.now_ms))
    world.perform(target, target.controller.request_shutdown(world.epoch_s, world.now_ms))
    assert (target.left is not None) == (stage == "taken back")


@pytest.mark.parametrize("stopped", [True, False])
def test_a_departed_node_keeps_only_the_places_of_resources_left_running(stopped: bool) -> None:
    """A node in maintenance leaves with running resources."""
    world = running_on_n1()
    for node in world.nodes.values():
        nodes = xml.ensure_section(node.replica.document, "nodes")
        for number in "12":
            etree.SubElement(nodes, "node", {"id": number, "uname": f"n{number}"})
    if stopped:
        order(world, rsc_op(1, "stop", "db", 1))
        world.finish(world.nodes[1], world.nodes[1].run("db_stop_0"))
    order(
        world,
        '<crm_event id="9" operation="do_shutdown" operation_key="do_shutdown-n1" on_node="n1" on_node_uuid="1"/>',
    )
    assert world.nodes[1].left is not None
    world.install(2)
    order(world, rsc_op(1, "start", "web", 2), rsc_op(2, "start", "db", 2))
    assert [each.action.key for each in world.nodes[2].orders] == ["web_start_0", *(["db_start_0"] if stopped else [])]


def test_a_refresh_just_before_a_node_leaves_frees_no_place() -> None:
    world = running_on_n1()
    world.perform(world.nodes[2], world.nodes[2].controller.publish(_changes(status.ForgetResource("1", "db"))))
    order(
        world,
        '<crm_event id="9" operation="do_shutdown" operation_key="do_shutdown-n1" on_node="n1" on_node_uuid="1"/>',
    )
    world.install(2)
    order(world, rsc_op(1, "start", "db", 2))
    assert refusals(world.nodes[2]) == ["the interlock refuses it: db may be active on n1 already"]


@pytest.mark.parametrize("fenced", [True, False])
def test_a_resource_that_has_arrived_from_a_lost_node_migrates_on_after_the_fencing(fenced: bool) -> None:
    world = World(Whims())
    for number in (1, 2, 3):
        world.add(number)
    world.install(1, 2, 3)
    order(world, rsc_op(1, "start", "db", 1))
    world.finish(world.nodes[1], world.nodes[1].run("db_start_0"))
    order(world, rsc_op(1, "migrate_to", "db", 1, migrate_source="n1", migrate_target="n2"))
    world.install(2, 3)
    order(world, rsc_op(1, "monitor", "db", 2))
    world.finish(world.nodes[2], world.nodes[2].run("db_monitor_0"))
    if fenced:
        order(world, crm_event(1, "stonith", 1, stonith_action="reboot"))
        world.fenced(world.dc())
    order(world, rsc_op(1, "migrate_to", "db", 2, migrate_source="n2", migrate_target="n3"))
    assert [each.action.key for each in world.nodes[2].orders] == (["db_migrate_to_0"] if fenced else [])
    assert bool(refusals(world.nodes[2])) != fenced


def test_a_probe_that_began_before_a_live_migration_does_not_deny_the_arrival() -> None:
    world = running_on_n1()
    order(world, rsc_op(1, "monitor", "db", 2, op_target_rc=7))
    slow = world.nodes[2].run("db_monitor_0")
    world.install(1, 2)
    ends = {"migrate_source": "n1", "migrate_target": "n2"}
    order(world, rsc_op(1, "migrate_to", "db", 1, **ends))
    world.finish(world.nodes[1], world.nodes[1].run("db_migrate_to_0"))
    world.finish(world.nodes[2], slow)
    for node in world.nodes.values():
        arrived = status.lrm_resource(node.replica.document, "2", "db")
        assert arrived is not None
        assert (arrived.get("migrating-from"), len(arrived)) == ("n1", 0), "the resource has to be probed again"


@pytest.mark.parametrize("stopped", [True, False])
def test_a_guest_holds_its_places_while_its_container_may_be_active(stopped: bool) -> None:
    """Seed 777321175: the virtual machine dies, and the history of the guest's connection is erased.

    The resources inside the guest must still be started again.
    """
    world = two(Whims())
    for node in world.nodes.values():
        resources = xml.ensure_section(node.replica.document, "resources")
        meta = '<meta_attributes id="m"><nvpair id="m-r" name="remote-node" value="guest"/></meta_attributes>'
        resources.append(
            etree.fromstring(f'<primitive id="vm" class="ocf" provider="vigil" type="Dummy">{meta}</primitive>')
        )
    order(world, rsc_op(1, "start", "vm", 1))
    world.finish(world.nodes[1], world.nodes[1].run("vm_start_0"))
    order(world, on_remote(rsc_op(1, "start", "db", 1), 1, "guest"))
    world.finish(world.nodes[1], world.nodes[1].run("db_start_0"))
    if stopped:
        order(world, rsc_op(1, "monitor", "vm", 1, op_target_rc=7))
        world.finish(world.nodes[1], world.nodes[1].run("vm_monitor_0"), rc=7)
    # The policy engine considers the guest off while its container has not been probed.
    world.perform(world.nodes[1], world.nodes[1].controller.publish(_changes(status.EraseNode("guest", "guest"))))
    order(world, rsc_op(1, "start", "db", 2))
    assert bool(refusals(world.nodes[2])) is not stopped


def test_a_node_that_was_taken_out_of_the_configuration_holds_nothing() -> None:
    world = running_on_n1()
    for node in world.nodes.values():
        nodes = xml.ensure_section(node.replica.document, "nodes")
        for number in "12":
            etree.SubElement(nodes, "node", {"id": number, "uname": f"n{number}"})
    world.install(2)
    order(world, rsc_op(1, "start", "db", 2))
    assert refusals(world.nodes[2])
    nodes.remove(nodes[0])
    world.pass_time(5_000)
    order(world, rsc_op(1, "start", "db", 2))
    assert [each.action.key for each in world.nodes[2].orders] == ["db_start_0"]


def test_instances_of_a_clone_may_be_anywhere() -> None:
    world = two(Whims())
    order(world, rsc_op(1, "start", "web", 1, clone=0), rsc_op(2, "start", "web", 2, clone=1))
    assert len(world.nodes[1].orders) == len(world.nodes[2].orders) == 1


def test_an_instance_of_a_clone_may_migrate_while_another_one_runs() -> None:
    """Seed 2824000038: the migration was refused for as long as the clone ran."""
    world = running_on_n1()
    order(world, rsc_op(1, "migrate_to", "db", 2, clone=1, migrate_source="n2", migrate_target="r1"))
    assert refusals(world.nodes[2]) == []
    assert world.nodes[2].run("db_migrate_to_0")


def test_a_live_migration_is_let_through_and_seen() -> None:
    world = running_on_n1()
    ends = {"migrate_source": "n1", "migrate_target": "n2"}
    order(world, rsc_op(1, "migrate_to", "db", 1, **ends))
    world.finish(world.nodes[1], world.nodes[1].run("db_migrate_to_0"))
    order(world, rsc_op(1, "stop", "db", 1))
    world.finish(world.nodes[1], world.nodes[1].run("db_stop_0"))
    order(world, rsc_op(1, "start", "db", 1))
    assert refusals(world.nodes[1]) == ["the interlock refuses it: db may be active on n2 already"]
    order(world, rsc_op(1, "migrate_from", "db", 2, **ends))
    assert [each.action.key for each in world.nodes[2].orders] == ["db_migrate_from_0"]


def test_only_the_migration_target_is_warned_of_a_possible_arrival() -> None:
    """Otherwise its executor takes "not installed" for "not running", and the resource would start a second time."""
    world = running_on_n1()
    ends = {"migrate_source": "n1", "migrate_target": "n2"}
    order(world, rsc_op(1, "migrate_to", "db", 1, **ends))
    world.finish(world.nodes[1], world.nodes[1].run("db_migrate_to_0"), rc=1, op_status=4)
    order(world, rsc_op(1, "monitor", "db", 2, op_target_rc=7), rsc_op(2, "monitor", "web", 2, op_target_rc=7))
    told = {each.action.key: each.action.meta(ORDERED) for each in world.nodes[2].orders}
    assert told == {"db_monitor_0": "n1", "web_monitor_0": None}


@pytest.mark.parametrize(("rc", "free"), [("7", True), ("5", True), ("2", True), ("0", False), ("1", False)])
def test_a_remote_node_that_lacks_the_agent_holds_no_place(rc: str, free: bool) -> None:
    """A remote node reports its whole history to each member that connects."""
    guard = InterlockGuard("n1")
    entry = f'<lrm_rsc_op id="db_last_0" operation="monitor" rc-code="{rc}" call-id="3" interval="0"/>'
    lrm = f'<lrm id="far"><lrm_resources><lrm_resource id="db">{entry}</lrm_resource></lrm_resources></lrm>'
    guard.on_changes("n1", _changes(status.History("far", "far", lrm)))
    assert guard.is_taken("far", "db") is not free


def test_a_repeated_refusal_leads_to_a_probe_or_to_fencing() -> None:
    world = running_on_n1()
    again = graph((rsc_op(1, "start", "db", 2), ()))
    world.policy = Whims()
    world.policy.wanted = [again] * 3
    world.perform(world.dc(), world.dc().controller.on_configuration_changed("a test wants it", world.now_ms))
    assert len(refusals(world.nodes[2])) == 1, "the same plan waits a while"
    world.pass_time(2_000)
    assert len(refusals(world.nodes[2])) == 2
    document = world.nodes[2].replica.document
    assert len(status.lrm_resource(document, "1", "db")) == 0, "n1 will be probed"


def test_a_repeated_refusal_leads_to_a_probe_without_startup_probes_too() -> None:
    """A node that had rebooted unfenced kept its places, and had no history whose deletion would cause a probe."""
    world = running_on_n1()
    pair = '<cluster_property_set id="p"><nvpair id="q" name="enable-startup-probes" value="false"/></cluster_property_set>'
    for node in world.nodes.values():
        status.apply(node.replica.document, [status.History("1", "n1", None)])
        node.replica.document.findall("configuration/crm_config")[0].append(etree.fromstring(pair))
    world.policy = Whims()
    world.policy.wanted = [graph((rsc_op(1, "start", "db", 2), ()))] * 3
    world.perform(world.dc(), world.dc().controller.on_configuration_changed("a test wants it", world.now_ms))
    world.pass_time(2_000)
    emptied = status.lrm_resource(world.nodes[2].replica.document, "1", "db")
    assert emptied is not None and len(emptied) == 0, "n1 will be probed"


def _changes(*updates: status.Update) -> Changes:
    return Changes(tuple(updates), (), "a refresh")


@pytest.mark.parametrize("unheard", [True, False])
def test_a_start_on_a_lost_remote_node_stays_recorded_if_it_may_have_run(unheard: bool) -> None:
    """The policy engine then has the node fenced first, so the interlock is not the only protection."""
    world = two(Whims())
    order(world, on_remote(rsc_op(1, "start", "db", 1), 1, "far"))
    n1 = world.nodes[1]
    start = n1.run("db_start_0")
    report = OperationReport("start", start.action.resource, 0, 1, 0, 1, start.transition_key, unheard=unheard)
    world.perform(n1, n1.controller.on_operation(report, world.epoch_s, world.now_ms, "far"))
    entry = operation_entry(world.nodes[2].replica.document, "far", "db", "pending-db_start_0")
    assert (entry is not None) is unheard


@pytest.mark.parametrize("sent", [True, False])
def test_an_order_that_never_reached_its_remote_node_takes_no_place(sent: bool) -> None:
    """Seed 278531077: the connection was lost before the start could be sent."""
    world = two(Whims())
    order(world, on_remote(rsc_op(1, "start", "db", 1), 1, "far"))
    n1 = world.nodes[1]
    start = n1.run("db_start_0")
    report = OperationReport("start", start.action.resource, 0, 1, 0, 1, start.transition_key, sent=sent, unheard=sent)
    world.perform(n1, n1.controller.on_operation(report, world.epoch_s, world.now_ms, "far"))
    order(world, rsc_op(1, "start", "db", 2))
    assert bool(refusals(world.nodes[2])) is sent
