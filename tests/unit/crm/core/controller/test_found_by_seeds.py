"""Faults found by seeds of the cluster simulator, each reduced to its shortest scenario."""

import pytest
from controller_world import NOTHING, World, graph, rsc_op, two
from lxml import etree

from crm.cib import xml
from crm.cib.records.live_migrations import SOURCE
from crm.core.controller import status
from crm.core.controller.core import Controller
from crm.core.controller.messages import Changes
from crm.core.controller.status import Operation
from crm.core.controller.transitions.graph import ResourceDefinition


class Plans:
    """A policy engine that returns the given plans in order, and then empty ones."""

    def __init__(self, *plans: str) -> None:
        self.plans = list(plans)

    def __call__(self, document: etree._Element) -> str:
        return self.plans.pop(0) if self.plans else NOTHING


ENDS = {"migrate_source": "n1", "migrate_target": "n2"}


def test_a_migration_invalidates_earlier_probes_of_its_target() -> None:
    """Seed 700033: the source's next stop hides the migration.

    With the old probe, the resource would start elsewhere while it may still run on the target.
    """
    world = two(Plans(graph((rsc_op(1, "monitor", "vm", 2, op_target_rc=7), ()))))
    world.finish(world.nodes[2], world.nodes[2].run("vm_monitor_0"))
    assert status.lrm_resource(world.nodes[1].replica.document, "2", "vm") is not None
    world.policy = Plans(graph((rsc_op(1, "migrate_to", "vm", 1, **ENDS), ())))
    world.perform(world.nodes[1], world.nodes[1].controller.on_configuration_changed("move it", world.now_ms))
    order = world.nodes[1].run("vm_migrate_to_0")
    entry = status.pending(order.action, order.transition_key)
    assert entry is not None and entry.entry["migrate_target"] == "n2"
    _finish_migration(world)
    known = status.lrm_resource(world.nodes[1].replica.document, "2", "vm")
    assert known is not None and len(known) == 0 and known.get(SOURCE) == "n1", "n2 is probed again"


def _finish_migration(world: World) -> None:
    from crm.core.controller.types import OperationReport

    definition = ResourceDefinition("vm", None, "ocf", "vigil", "Dummy")
    entry = {
        "id": "vm_last_0",
        "operation_key": "vm_migrate_to_0",
        "operation": "migrate_to",
        "rc-code": "0",
        "op-status": "0",
        "interval": "0",
        **ENDS,
    }
    report = OperationReport("migrate_to", definition, 0, 0, 0, 0, "1:1:0:x", entry)
    node = world.nodes[1]
    world.perform(node, node.controller.on_operation(report, world.epoch_s, world.now_ms))


def test_attributes_of_a_node_survive_a_second_view_while_it_adopts_the_clusters_cib() -> None:
    """Seed 951072540: the newly adopted CIB lacks the attributes, so it must not count as the node's own state."""
    world = two()
    node = world.nodes[2]
    world.install(2, quorate=False)
    world.perform(node, node.controller.set_attributes("2", "n2", {"mark": "1"}, "a test"))
    world.nodes[1].replica.stands = (9, 9, 9, 9)
    world.install(1, 2, deliver=False)
    for _ in range(20):
        world.deliver(1)
        if xml.digest(node.replica.document) == xml.digest(world.nodes[1].replica.document):
            break
    world.install(1, 2)
    assert status.transient_attributes(world.nodes[1].replica.document, "2") == {"mark": "1"}


def test_a_fail_count_is_checked_again_after_its_resource_is_probed() -> None:
    """Seed 7001117: expiry can be checked only after the probe, so the probe must trigger a decision."""
    world = two()
    node = world.nodes[2]
    counted = status.Attributes("2", "n2", {"fail-count-web#monitor_3": "1"})
    world.perform(node, node.controller.publish(Changes((counted,))))
    plans = world.policy = Plans(graph((rsc_op(1, "monitor", "web", 2, op_target_rc=7), ())), NOTHING)
    world.perform(world.dc(), world.dc().controller.on_configuration_changed("web is new", world.now_ms))
    assert plans.plans == [NOTHING]
    world.finish(node, node.run("web_monitor_0"))
    assert plans.plans == [], "the policy engine was asked again"


@pytest.mark.parametrize("told", [False, True])
def test_the_history_of_a_fenced_incarnation_is_removed_even_if_the_node_is_back(told: bool) -> None:
    """A fenced node returns as a new incarnation. Until it reports, the status section holds only the old history."""
    world = two()
    definition = ResourceDefinition("web", None, "ocf", "vigil", "Dummy")
    entry = {"id": "web_last_0", "operation": "start", "rc-code": "0", "op-status": "0", "interval": "0"}
    dc: Controller = world.nodes[1].controller
    world.perform(world.nodes[1], dc.publish(Changes((Operation("2", "n2", definition, entry),))))
    world.install(1)
    world.add(2, life=2)
    world.install(1, 2, group=(1, 2) if told else (1,))
    world.perform(world.nodes[1], dc.confirmed_off("n2", "reboot", "", 1))
    assert status.lrm_resource(world.nodes[1].replica.document, "2", "web") is None


def test_a_history_loses_its_provider_when_its_agent_has_none() -> None:
    """Otherwise the history would differ from the definition, and the resource would restart once more."""
    document = xml.empty()
    for agent in (("ocf", "heartbeat", "nginx"), ("systemd", None, "nginx")):
        status.apply(document, [Operation("1", "n1", ResourceDefinition("web", None, *agent), {"id": "web_last_0"})])
    history = status.lrm_resource(document, "1", "web")
    assert history is not None
    assert dict(history.items()) == {"id": "web", "class": "systemd", "type": "nginx"}


def test_a_new_agent_probes_the_nodes_whose_histories_were_deleted() -> None:
    """Seed 2820000047: the probes waited for the next recheck."""
    plans = Plans(graph((rsc_op(1, "delete", "vm", 2), ())), graph((rsc_op(1, "monitor", "vm", 2, op_target_rc=7), ())))
    world = two(plans)
    resources = xml.section(world.nodes[1].replica.document, "resources")
    assert resources is not None
    etree.SubElement(resources, "primitive", id="vm")
    world.finish(world.nodes[2], world.nodes[2].run("vm_delete_0"))
    assert world.nodes[2].run("vm_monitor_0")


def test_one_result_ends_all_actions_that_mean_the_same_operation() -> None:
    """Seed 2824000427: each instance of a clone with a new agent deletes the same history. The clone never started."""
    deletions = [(rsc_op(number, "delete", "vm", 2), ()) for number in (1, 2, 3)]
    world = two(Plans(graph(*deletions, (rsc_op(4, "start", "vm", 2), (1, 2, 3)))))
    world.finish(world.nodes[2], world.nodes[2].run("vm_delete_0"))
    assert world.nodes[2].run("vm_start_0")
