"""A saved CIB replaces the configuration of a running cluster, but never its status."""

import pytest

from crm.cib import operations, xml
from crm.cib.operations import Kind, Operation
from crm.cib.replication.saved_copy import without_status

CIB = (
    '<cib admin_epoch="0" epoch="{0}" num_updates="0" have-quorum="{0}" dc-uuid="{0}"><configuration><resources>'
    '<primitive id="r{0}"/></resources></configuration><status><node_state id="{0}"/></status></cib>'
)
SAVED = Operation(Kind.REPLACE, CIB.format(1))


@pytest.mark.parametrize(
    "operation",
    [SAVED, Operation(Kind.REPLACE, SAVED.xml, xpath="/cib"), Operation(Kind.TRANSACTION, steps=(SAVED,))],
)
def test_only_the_configuration_comes_from_the_file(operation: Operation) -> None:
    after = operations.trial(xml.parse(CIB.format(0)), without_status(operation))
    assert after is not None
    assert after.xpath("//primitive/@id | //node_state/@id | @have-quorum | @dc-uuid") == ["0", "0", "r1", "0"]


def test_a_stored_policy_input_leaves_behind_what_held_for_its_decision() -> None:
    stored = SAVED.xml.replace("<cib ", '<cib execution-date="5" fencing-refused="n2" no-quorum-panic="1" ')
    after = operations.trial(xml.parse(CIB.format(0)), without_status(Operation(Kind.REPLACE, stored)))
    assert after is not None
    assert after.xpath("//primitive/@id | @execution-date | @fencing-refused | @no-quorum-panic") == ["r1"]


@pytest.mark.parametrize("text", ['<status><node_state id="1"/></status>', "<cib><status>", "<cib_options/>"])
def test_other_replacements_stay_as_they_are(text: str) -> None:
    assert without_status(Operation(Kind.REPLACE, text)).xml == text
