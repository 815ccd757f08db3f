"""A live migration occupies its target until the target has reported, whatever happens to the source.

The code is in `crm.cib.records.live_migrations`.
"""

import pytest
from lxml import etree

from crm.cib import xml
from crm.cib.records.live_migrations import SOURCE
from crm.core.controller import status
from crm.core.controller.status import EraseNode, ForgetResource, History, Operation
from crm.core.controller.transitions.graph import ResourceDefinition

WEB = ResourceDefinition("web", None, "ocf", "vigil", "Dummy")
SENT = {"operation": "migrate_to", "migrate_source": "n1", "migrate_target": "n2", "rc-code": "0", "op-status": "0"}
UNDER_WAY = {"id": "pending-web_migrate_to_0", **SENT, "call-id": "-1", "rc-code": "193", "op-status": "-1"}
ABSENT = {"id": "web_last_0", "operation": "monitor", "call-id": "2", "rc-code": "7", "op-status": "0"}
STARTED = {"id": "web_last_0", "operation": "start", "call-id": "5", "rc-code": "0", "op-status": "0"}
STOPPED = {"id": "web_last_0", "operation": "stop", "call-id": "15", "rc-code": "0", "op-status": "0"}
CAME = {"id": "web_migrate_from_0", "operation": "migrate_from", "call-id": "3", "rc-code": "0", "op-status": "0"}


def lrm(*entries: dict[str, str]) -> str:
    holder = etree.Element("lrm")
    resource = etree.SubElement(etree.SubElement(holder, "lrm_resources"), "lrm_resource", {"id": "web"})
    for entry in entries:
        etree.SubElement(resource, "lrm_rsc_op", {"interval": "0", **entry})
    return etree.tostring(holder, encoding="unicode")


def document(source: tuple[dict[str, str], ...], target: tuple[dict[str, str], ...]) -> etree._Element:
    root = xml.empty()
    status.apply(root, [History("1", "n1", lrm(*source)), History("2", "n2", lrm(*target))])
    return root


def report(root: etree._Element, node: str, entry: dict[str, str]) -> None:
    """Record an operation of a node, as a result or as an order."""
    status.apply(root, [Operation(node, f"n{node}", WEB, {"interval": "0", "operation_key": "web_x_0", **entry})])


def known_at_target(root: etree._Element) -> tuple[str | None, list[str | None]]:
    """Return the target's migration mark and its recorded operations."""
    found = status.lrm_resource(root, "2", "web")
    return (None, []) if found is None else (found.get(SOURCE), [entry.get("operation") for entry in found])


def under_way() -> etree._Element:
    root = document((STARTED,), (ABSENT,))
    report(root, "1", UNDER_WAY)
    return root


def test_an_order_to_migrate_occupies_the_target() -> None:
    assert known_at_target(under_way()) == ("n1", ["monitor"])


@pytest.mark.parametrize("forget", [ForgetResource(None, "web"), ForgetResource("2", "web")])
def test_a_cleanup_does_not_free_the_target(forget: ForgetResource) -> None:
    root = under_way()
    status.apply(root, [forget])
    assert known_at_target(root) == ("n1", [])


@pytest.mark.parametrize("rc", ["7", "5", "2"])
def test_a_target_that_repeats_an_old_probe_does_not_free_itself(rc: str) -> None:
    before = {**ABSENT, "rc-code": rc}
    root = under_way()
    status.apply(root, [History("2", "n2", lrm(before))])
    assert known_at_target(root) == ("n1", ["monitor"]), "the source still has the resource"
    status.apply(root, [History("1", "n1", None), History("2", "n2", lrm(before))])
    assert known_at_target(root) == ("n1", [])
    status.apply(root, [History("2", "n2", None)])
    assert known_at_target(root) == ("n1", [])


@pytest.mark.parametrize("answer", [ABSENT, STOPPED, CAME, {**CAME, "rc-code": "1"}])
def test_the_target_frees_itself_by_a_new_result(answer: dict[str, str]) -> None:
    root = under_way()
    report(root, "2", answer)
    assert known_at_target(root)[0] == "n1", "this result is from before the end of the migration"
    status.apply(root, [History("1", "n1", None)])
    report(root, "2", {**answer, "op-status": "1"})
    assert known_at_target(root)[0] == "n1", "a cancelled operation says nothing"
    report(root, "2", answer)
    assert known_at_target(root)[0] is None


@pytest.mark.parametrize(
    ("answer", "mark"),
    [
        ({**ABSENT, "rc-code": "0"}, None),
        ({**ABSENT, "rc-code": "1"}, None),
        (STARTED, None),
        (CAME, None),
        (ABSENT, "n1"),
        (STOPPED, "n1"),
    ],
)
def test_without_its_source_a_migration_ends_when_the_target_has_the_resource(
    answer: dict[str, str], mark: str | None
) -> None:
    """With the mark, the policy engine ignores the result. It would probe forever, and never stop the resource."""
    root = under_way()
    root.find("status/node_state[@uname='n1']").set("crmd", "offline")
    report(root, "2", answer)
    assert known_at_target(root)[0] == mark


def test_a_target_that_is_off_is_free() -> None:
    root = under_way()
    status.apply(root, [EraseNode("2", "n2")])
    assert known_at_target(root) == (None, [])


def test_a_target_that_has_restarted_no_longer_has_the_orders_from_before() -> None:
    """If an order to a dead node stayed in its history, the cluster would wait forever for the result."""
    root = under_way()
    report(root, "2", {**CAME, "id": "pending-web_migrate_from_0", "rc-code": "193", "op-status": "-1"})
    assert known_at_target(root) == ("n1", ["monitor", "migrate_from"])
    status.apply(root, [History("2", "n2", None)])
    assert known_at_target(root) == ("n1", ["monitor"])


@pytest.mark.parametrize("name", ["web", "web:1"])
def test_a_forgotten_arrival_without_a_history_gets_the_configured_agent(name: str) -> None:
    root = document((), ())
    resources = xml.ensure_section(root, "resources")
    etree.SubElement(resources, "template", {"id": "vm", "class": "ocf", "provider": "vigil", "type": "Dummy"})
    etree.SubElement(resources, "primitive", {"id": "web", "template": "vm"})
    status.apply(root, [History("2", "n2", status.with_forgotten_arrivals(root, "2", None, [name]))])
    found = status.lrm_resource(root, "2", name)
    assert found is not None
    assert dict(found.attrib) == {"id": name, "class": "ocf", "provider": "vigil", "type": "Dummy", SOURCE: "?"}


def test_an_arrival_that_the_status_section_knows_leaves_the_history_as_it_is() -> None:
    assert status.with_forgotten_arrivals(under_way(), "2", lrm(ABSENT), ["web"]) == lrm(ABSENT)
