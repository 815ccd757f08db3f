"""`crm resource fail`: a declared failure survives restarts of the node's crm, until a later operation has run."""

from controller_world import operation_entry
from lxml import etree

from crm.cib import xml
from crm.core.controller import status
from crm.core.controller.status import ForgetOperation, History, Operation
from crm.core.controller.transitions.graph import ResourceDefinition

WEB = ResourceDefinition("web", None, "ocf", "vigil", "Dummy")
MARK = "web_last_failure_0"


def history(*entries: tuple[str, str, int]) -> str:
    """Return the `<lrm>` of one resource. Each entry is (id, operation, call id)."""
    ops = "".join(f'<lrm_rsc_op id="{i}" operation="{op}" call-id="{call}" interval="0"/>' for i, op, call in entries)
    return f'<lrm id="1"><lrm_resources><lrm_resource id="web">{ops}</lrm_resource></lrm_resources></lrm>'


def declared(call_id: int = 4) -> etree._Element:
    """Return a document in which web was started on n1 and then declared failed."""
    document = xml.empty()
    mark = {"id": MARK, "operation": status.DECLARED, "call-id": str(call_id), "rc-code": "1", "op-status": "0"}
    status.apply(document, [History("1", "n1", history(("web_last_0", "start", 4)))])
    status.apply(document, [Operation("1", "n1", WEB, {**mark, "operation_key": f"web_{status.DECLARED}_0"})])
    return document


def mark(document: etree._Element) -> etree._Element | None:
    return operation_entry(document, "1", "web", MARK)


def test_a_declared_failure_survives_a_restart_of_the_nodes_crm() -> None:
    document = declared()
    status.apply(document, [History("1", "n1", history(("web_last_0", "start", 4)))])
    assert mark(document) is not None


def test_a_later_operation_ends_a_declared_failure() -> None:
    document = declared()
    status.apply(document, [History("1", "n1", history(("web_last_0", "start", 6)))])
    assert mark(document) is None


def test_a_declared_failure_ends_when_the_node_forgets_the_resource() -> None:
    for nothing in (None, '<lrm id="1"><lrm_resources/></lrm>'):
        document = declared()
        status.apply(document, [History("1", "n1", nothing)])
        assert mark(document) is None


def test_a_real_failure_replaces_a_declared_one() -> None:
    document = declared()
    own = history(("web_last_0", "start", 4), (MARK, "monitor", 4))
    status.apply(document, [History("1", "n1", own)])
    found = mark(document)
    assert found is not None
    assert found.get("operation") == "monitor"


def test_a_clean_up_ends_a_declared_failure() -> None:
    document = declared()
    status.apply(document, [ForgetOperation("1", "web", MARK)])
    status.apply(document, [History("1", "n1", history(("web_last_0", "start", 4)))])
    assert mark(document) is None
