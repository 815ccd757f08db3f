"""Which histories show that a resource does not run on their node."""

import pytest
from lxml import etree

from crm.core.controller.status import found_inactive


@pytest.mark.parametrize(
    ("entries", "inactive"),
    [
        ("", False),
        ("stop 0 0", True),
        ("stop 0 1", False),
        ("monitor 0 7", True),
        ("monitor 0 5", True),
        ("monitor 0 0", False),
        ("monitor 9000 7", True),
        ("monitor 9000 0", False),
        ("monitor 9000 5", False),
        ("monitor 9000 7, monitor 5000 0", False),
        ("start 0 0, monitor 9000 7", False),  # It has failed, and only a stop removes what is left.
        ("start 0 0, stop 0 0, monitor 9000 7", True),
    ],
)
def test_the_last_single_operation_decides_or_else_all_monitors(entries: str, inactive: bool) -> None:
    history = etree.Element("lrm_resource")
    for call, entry in enumerate(filter(None, entries.split(", "))):
        operation, interval, rc = entry.split()
        values = {"operation": operation, "interval": interval, "rc-code": rc, "op-status": "0", "call-id": str(call)}
        etree.SubElement(history, "lrm_rsc_op", values)
    assert found_inactive(history) is inactive
