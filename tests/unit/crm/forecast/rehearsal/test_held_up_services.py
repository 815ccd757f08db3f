"""An unmanaged member of a group delays the stops before it. Forecasts, the status and `crm why` say so."""

from typing import Any

import pytest
from lxml import etree
from test_fence_reach import EACH_ITS_OWN, edited, notices, site
from test_rehearsal import NOW
from typer.testing import CliRunner

from crm.admin.verbs import lifecycle
from crm.admin.verbs.documents import DocumentTarget
from crm.admin.verbs.problems import VerbError
from crm.forecast.review import plan
from crm.forecast.review.node_removal import ESCALATION, lost_services
from crm.policy.explain import Explanation
from crm.policy.schedule import schedule
from crm.shell.commands import resource
from crm.shell.session import LiveSession
from crm.shell.shell import Shell

APP = "primitive app ocf:vigil:Dummy"
SERVICES = f"primitive fs ocf:vigil:Dummy\nprimitive ip ocf:vigil:Dummy\n{APP}"
ON_B = "location near-{0} {0} 10: b"
LAYOUTS = {
    "group": ("group g fs ip app", ON_B.format("g")),
    "before-the-group": ("group g ip app", "order first fs g", ON_B.format("g"), ON_B.format("fs")),
    "before-a-member": ("group g ip app", "order first fs ip", ON_B.format("g"), ON_B.format("fs")),
    "two-groups": ("group f fs", "group g ip app", "order first f g", ON_B.format("g"), ON_B.format("f")),
    "clone": ("clone c fs", "group g ip app", "order first c g", ON_B.format("g")),
}
STANDBY = "node 2: b attributes standby=on"
WAITS = "fs and ip cannot stop on b before app: app is "


def unmanaged(layout: str, setting: str = "is-managed=false") -> etree._Element:
    return edited(site("a b", EACH_ITS_OWN, SERVICES, *LAYOUTS[layout]), f"{APP} meta {setting}")


@pytest.mark.parametrize("layout", LAYOUTS)
def test_nothing_stops_below_the_group(layout: str) -> None:
    graph = schedule(edited(unmanaged(layout), STANDBY), NOW)
    stops = [each for each in graph.plan.actions if each.task == "stop" and each.runnable and not each.optional]
    assert {each.rsc.id for each in stops if each.rsc and each.node} == {"bmc-a"}


@pytest.mark.parametrize("setting", ["is-managed=false", "maintenance=true"])
@pytest.mark.parametrize("layout", LAYOUTS)
def test_a_command_says_that_the_node_would_wait(layout: str, setting: str) -> None:
    cib = unmanaged(layout, setting)
    shutdown, standby = lost_services(cib, ["b"]), lost_services(cib, ["b"], standby=True)
    assert standby.startswith(WAITS)
    assert shutdown == f"{standby} {ESCALATION}"
    assert "cannot stop" not in lost_services(cib, ["b"], power=True) + lost_services(cib, ["a"])


@pytest.mark.parametrize("edit", ["primitive fs ocf:vigil:Dummy meta target-role=Stopped", "location no fs -inf: b"])
def test_a_plan_does_not_promise_a_stop_that_has_to_wait(edit: str) -> None:
    cib = unmanaged("group")
    found = plan.of(cib, edited(cib, edit))
    assert found is not None
    assert found.lines == ("  * Stop fs (b) blocked", "  * Stop ip (b) blocked")
    assert [note.startswith(WAITS) for note in found.notes] == [True]
    assert found.lost(["fs"]) == ()


@pytest.mark.parametrize("what", ["shutdown", "standby"])
def test_the_status_says_what_the_node_waits_for(what: str) -> None:
    cib = unmanaged("group")
    assert "waits" not in notices(cib)
    if what == "standby":
        cib = edited(cib, STANDBY)
    else:
        pair = '<instance_attributes id="t"><nvpair id="t1" name="shutdown" value="1"/></instance_attributes>'
        (state,) = cib.xpath("status/node_state[@uname='b']")
        state.insert(0, etree.fromstring(f'<transient_attributes id="2">{pair}</transient_attributes>'))
    assert f"The {what} of b waits. {WAITS}" in notices(cib)


@pytest.mark.parametrize("layout", LAYOUTS)
def test_the_explanation_ends_at_the_unmanaged_member(layout: str) -> None:
    explanation = Explanation.of(edited(unmanaged(layout), STANDBY), NOW)
    text = " ".join(explanation.why_restarts(explanation.resource("c" if layout == "clone" else "fs")))
    assert text.count("until app stops") == 1, text
    assert "because app is unmanaged (meta-attribute is-managed)." in text


@pytest.mark.parametrize("layout", LAYOUTS)
def test_a_restart_is_refused_before_anything_changes(layout: str) -> None:
    cib = unmanaged(layout)
    before = etree.tostring(cib)
    with pytest.raises(VerbError, match=f"cannot be restarted. {WAITS}"):
        lifecycle.restart(DocumentTarget(cib, check=False), "fs")
    assert etree.tostring(cib) == before


class OnDocument(LiveSession):
    def __init__(self, cib: etree._Element) -> None:
        super().__init__()
        self._document = DocumentTarget(cib, check=False)

    def call(self, method: str, /, **parameters: Any) -> Any:
        return {} if method == "status" else self._document.call(method, **parameters)


@pytest.mark.parametrize("name", ["fs", "app", "g"])
def test_the_shell_refuses_a_restart_before_it_forecasts_or_asks(name: str) -> None:
    shell = Shell()
    shell.use(OnDocument(unmanaged("group")))

    result = CliRunner().invoke(resource.app, ["restart", name], obj=shell)

    assert "cannot be restarted" in str(result.exception)
    assert result.stderr == ""
