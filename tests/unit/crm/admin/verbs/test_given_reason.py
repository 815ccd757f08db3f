"""`crm status` shows the reason that was given for the last change, for one day."""

import time

import pytest
from test_replication import cib

from crm.admin.verbs.resources import state_in
from crm.api.status_answer import StatusAnswer
from crm.health.status import notices


@pytest.mark.parametrize(
    ("client", "age_s", "expected"),
    [
        ("crm (new kernel)", 60, ["Last change, by root on n2: new kernel."]),
        ("crm_resource (disk (sdb) is full)", 60, ["Last change, by root on n2: disk (sdb) is full."]),
        ("crm (new kernel)", 2 * 24 * 3600, []),
        ("crm", 60, []),
    ],
)
def test_status_has_the_reason_of_the_last_change(client: str, age_s: int, expected: list[str]) -> None:
    document = cib("ocf:vigil:Dummy", {}, {})
    document.set("update-client", client)
    document.set("update-user", "root")
    document.set("update-origin", "n2")
    document.set("cib-last-written", time.ctime(time.time() - age_s))
    found = notices.read(state_in(document), StatusAnswer(), quorate=True, live=False)
    assert [each.cause for each in found if each.cause.startswith("Last change")] == expected
