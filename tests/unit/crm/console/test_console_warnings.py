"""The console has the warnings that `crm` has for the same command or edit."""

from typing import Any

import pytest
from test_console_commands import cluster

from agents.common.ipc.errors import ApiError
from crm.admin.commands.costs import Client, Stance
from crm.admin.commands.resources import Restart
from crm.admin.verbs.documents import DocumentTarget
from crm.cib import xml
from crm.console.commands import understand
from crm.console.drafts import Draft, examine
from crm.console.html import Html
from crm.console.jobs import Job
from crm.forecast.review.command import review
from messaging.quorum import forecast
from messaging.quorum.votes import Rules

LOST = """<node_state id="3" uname="n3" in_ccm="false" crmd="offline" join="down" expected="member"><lrm id="3"><lrm_resources>
<lrm_resource id="web" class="ocf" provider="heartbeat" type="Dummy"><lrm_rsc_op id="web_last_0" operation_key="web_start_0"
operation="start" transition-key="1:1:0:a" transition-magic="0:0;1:1:0:a" call-id="1" rc-code="0" op-status="0" interval="0"/>
</lrm_resource></lrm_resources></lrm></node_state>"""


def warnings(text: str, cib: xml.etree._Element) -> tuple[str, ...]:
    return tuple(each.text for each in understand(text).review(Live(cib)).costs(Client.CONSOLE.kinds(Stance.WARNS)))


def with_a_lost_node() -> xml.etree._Element:
    """Return a CIB in which `web` may still run on n3, and the cluster waits for fencing."""
    cib = cluster()
    cib.find("configuration/nodes").append(xml.parse_fragment('<node id="3" uname="n3"/>'))
    for state in list(cib.iterfind("status/node_state/lrm/lrm_resources")):
        state.clear()
    cib.find("status").append(xml.parse_fragment(LOST))
    cib.find(".//nvpair[@name='stonith-enabled']").set("value", "true")
    return cib


@pytest.mark.parametrize("quorate", ["1", "0"])
def test_a_change_without_quorum_may_be_lost(quorate: str) -> None:
    cib = cluster()
    cib.set("have-quorum", quorate)
    text = "This side of the cluster has no quorum. If the other side changes the configuration, too, its changes count"
    expected = quorate == "0"
    found = warnings("crm resource stop web", cib)
    assert any(each.startswith(text) for each in found) is expected
    assert any(text in each for each in examine(DocumentTarget(cib), cib, Draft(delete="l1")).warnings) is expected
    restart = review(Restart("web"), DocumentTarget(cib))
    assert not any(text in each.text for each in restart.costs()), "a restart does not change the configuration"


def test_the_warnings_of_the_daemon_are_on_the_page_of_the_action() -> None:
    job = Job("1", "root", "Stop web", "web", 1000, 2000, warnings=["this side <b>has no quorum"])
    shown = Html().parts("action.parts.html").progress(job, "good", "", [])
    assert "This side &lt;b&gt;has no quorum." in shown


@pytest.mark.parametrize("command", ["maintenance on", "resource unmanage web", "node maintenance n1"])
def test_maintenance_says_that_services_lose_their_protection(command: str) -> None:
    failover = "if it fails, it stays down. It starts elsewhere only if its node fails."
    assert warnings(command, cluster()) == (
        f"The cluster stops protecting web: {failover if 'n1' in command else 'if it or its node fails, it stays down.'}",
    )


@pytest.mark.parametrize(
    "command", ["configure property stonith-enabled=false", "configure set o.stonith-enabled false"]
)
def test_a_button_removes_a_safeguard_that_is_in_use_only_by_the_name_of_the_risk(command: str) -> None:
    cib = with_a_lost_node()
    before = xml.to_text(cib)
    with pytest.raises(ApiError, match="n3 is lost and may still run web"):
        understand(command).run(DocumentTarget(cib), "ann", lose=True)
    assert xml.to_text(cib) == before
    understand(command).run(DocumentTarget(cib), "ann", accept=["multiple-active"])
    assert xml.to_text(cib) != before


class Live(DocumentTarget):
    """A cluster of two nodes that knows its votes."""

    def call(self, method: str, /, **params: Any) -> Any:
        if method != "messaging.query":
            return super().call(method, **params)
        whole = forecast.whole({1: 1, 2: 1}, 2, Rules())
        return {
            "standing": forecast.standing_document(whole),
            "names": {"1": "n1", "2": "n2"},
            "members": [1, 2],
            "quorate": True,
        }


def test_fencing_a_node_warns_of_the_loss_of_quorum() -> None:
    cib = cluster()
    warning, stops = warnings("crm node fence n2", cib)
    assert stops == "web would stop or move."
    assert warning.startswith("Without n2 the rest (n1) has no quorum (")
    assert warning.endswith("it stops all its resources.")
    assert warnings("crm node standby n2", cib) == ()


def test_an_empty_text_does_not_remove_all_resources() -> None:
    cib = cluster()
    cib.find("configuration/resources").append(
        xml.parse_fragment('<primitive id="db" class="ocf" provider="heartbeat" type="Dummy"/>')
    )
    found = examine(DocumentTarget(cib), cib, Draft("node 1: n1\nnode 2: n2\n", whole=True))
    assert not found.possible
    assert found.errors[0].startswith("this would remove all 2 resources (db, web)")


def test_an_edit_has_the_advice_of_crm() -> None:
    cib = cluster()
    text = "primitive db ocf:vigil:Dummy\n"
    found = examine(DocumentTarget(cib), cib, Draft(text))
    assert any("no monitor: if one dies, the cluster does not notice" in each for each in found.warnings)
