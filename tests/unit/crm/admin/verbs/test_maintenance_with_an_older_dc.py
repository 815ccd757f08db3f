"""A DC of an earlier version does not look when a maintenance ends, so the command passes on what it has found."""

import pytest

from crm.admin.verbs import maintenance_check
from crm.cib import xml
from crm.core.controller import status
from crm.policy.state import unpack

CIB = """<cib><configuration><crm_config/><nodes><node id="1" uname="n1"/></nodes><resources/><constraints/>
</configuration><status><node_state id="1" uname="n1" in_ccm="true" crmd="online" join="member"/></status></cib>"""


class Calls(list):
    def call(self, method: str, /, **params: object) -> None:
        self.append((method, params["resource"], params["node"]))


@pytest.mark.parametrize(("mark", "expected"), [(None, [("resource.refresh", "web", "n1")]), ("*", [])])
def test_a_change_is_probed_only_if_the_dc_has_marked_no_node(
    mark: str | None, expected: list[tuple[str, ...]], monkeypatch: pytest.MonkeyPatch
) -> None:
    cib, calls = xml.parse(CIB), Calls()
    status.apply(cib, [status.Attributes("1", "n1", {"#unwatched": mark})])
    monkeypatch.setattr(maintenance_check, "state_of", lambda target: unpack(cib, 0))
    maintenance_check.pass_on(calls, [("web", "n1")])
    assert calls == expected
