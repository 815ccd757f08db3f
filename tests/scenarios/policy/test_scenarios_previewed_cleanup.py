"""The plan after a clean-up or a refresh in a copy of the CIB starts only what does not run."""

import pytest
from history_cib import DEVICE, OFFLINE, dummy, entry, history, state, text
from planned import Planned
from policy_cib import parsed

from crm.admin.verbs.failures import forget_in
from crm.cib import xml

COUNT = {"fail-count-web#monitor_10000": "1"}
STARTED = entry("start", call=5)


def failure(rc: int, call: int) -> str:
    return entry("monitor", rc, every=10, call=call, name="last_failure_0")


def changes_after(cib: str, refresh: bool) -> list[str]:
    copy = parsed(cib)
    assert forget_in(copy, "web", None, refresh=refresh)
    assert "fail-count" not in xml.to_text(copy)
    return [line.split()[0] for line in Planned(xml.to_text(copy)).changes if " web " in line]


@pytest.mark.parametrize("refresh", [False, True])
@pytest.mark.parametrize(
    ("entries", "changes"),
    [
        (STARTED, []),
        (failure(7, 2) + STARTED, []),
        (STARTED + failure(1, 6), []),
        (STARTED + failure(7, 6), ["Start"]),
        (entry("monitor", every=10, call=2) + entry("start", 1, call=5), ["Start"]),
    ],
    ids=["healthy", "recovered", "failed", "died", "not restarted"],
)
def test_only_a_service_that_is_down_starts(entries: str, changes: list[str], refresh: bool) -> None:
    assert changes_after(text([dummy("web")], [state(history("web", entries), transient=COUNT)]), refresh) == changes


def test_an_absent_node_keeps_a_service_that_a_monitor_of_the_role_stopped_has_found() -> None:
    found = entry("stop", call=5) + entry("monitor", every=11, expected=7, call=6, name="last_failure_0")
    left = state(history("web", found), transient={**COUNT, "maintenance": "true"}, like=OFFLINE)
    cib = text([dummy("web"), DEVICE], [state(), left], options={"fencing-enabled": "true"})
    assert "Start" not in changes_after(cib, refresh=True)
